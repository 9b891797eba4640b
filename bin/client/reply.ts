/** A command's reply in three forms: text for a person, exact bytes for a pipe, and JSON. */

import { keyBytes } from '../../src/client/key-strings.ts'
import { onOneLine, printable, printableKey, valueJson } from '../../src/protocol/printable.ts'

export interface CliReply {
  /** False for a negative answer, such as a missing key, which is not an error. */
  readonly isDone: boolean
  /** One line, or several for a table. Contains no control characters that affect a terminal. */
  readonly text: string
  /** Printed instead of `text` by a script whose output a program reads. */
  readonly line?: string
  /** Printed instead of `text` if the output is not a terminal. */
  readonly bytes?: Buffer
  /** The value alone, if the reply is about one. */
  readonly value?: Buffer
  readonly json: object
}

export function done(text: string, json: object): CliReply {
  return { isDone: true, text, json }
}

export function notDone(text: string, json: object): CliReply {
  return { isDone: false, text, json }
}

/** A reply that shows a value after a prefix. */
export function shown(before: string, value: Buffer, json: object): CliReply {
  const prefix = before === '' ? '' : `${before} `
  return {
    isDone: true,
    text: `${printable(Buffer.from(prefix))}${printable(value)}`,
    line: `${onOneLine(Buffer.from(prefix))}${onOneLine(value)}`,
    bytes: Buffer.concat([Buffer.from(prefix), value]),
    value,
    json: { ...json, ...valueJson(value) },
  }
}

export function noSuchKey(key: string): CliReply {
  return notDone(`no such key: ${printable(Buffer.from(key))}`, { key, found: false })
}

export function listedKey(key: string): CliReply {
  return done(printableKey(keyBytes(key)), { key })
}

export function noKeys(prefix: string): CliReply {
  const text =
    prefix === '' ? 'there are no keys' : `no key begins with ${printable(Buffer.from(prefix))}`
  return notDone(text, { prefix, found: false })
}

/** The value in quotes, as it could be typed. */
export function quotedValue(value: Buffer): string {
  return `"${printable(value).replaceAll('"', '\\"')}"`
}
