/**
 * Converts items to lines of JSON and back, for `raftcached client export` and
 * `raftcached client import`. Pure.
 *
 *     {"key":"greeting","value":"hello","flags":0,"expiresAt":"2026-12-31T23:59:59.000Z"}
 *
 * A value that is not UTF-8 is written in `base64` instead of `value`. A key that is not UTF-8, or
 * has control characters, is written in `keyBase64` instead of `key`; one with a space, in both.
 * `flags` may be missing if it
 * is 0, and `expiresAt` if the item does not expire. On import a field that is null counts as
 * missing, a key may be an integer, and a time without a zone is UTC.
 *
 * A line is either stored exactly or rejected.
 */

import { keyString } from '../client/key-strings.ts'
import { fitsCommand, KEY_BYTES_MAX } from '../protocol/commands/commands.ts'
import { valueJson } from '../protocol/printable.ts'

export interface TransferItem {
  /** On export, the key's bytes as latin1 text; on import, ordinary text. */
  readonly key: string
  readonly value: Buffer
  readonly flags: number
  /** Unix time in milliseconds; 0 if the item does not expire. */
  readonly expiresAtMs: number
  /** Whether the key was given in base64. It may then have any bytes; see key-strings.ts. */
  readonly isEncoded?: boolean
  /** See transient.ts. */
  readonly isTransient?: boolean
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: matching them is the purpose
const CONTROL = /[\x00-\x1f\x7f]/
const FLAGS_MAX = 2 ** 32 - 1
/** The latest time that a Date can have. */
const TIME_MS_MAX = 8.64e15
const FIELDS = ['key', 'keyBase64', 'value', 'base64', 'flags', 'expiresAt', 'transient']

export function exportLine({ key, value, flags, expiresAtMs, isTransient }: TransferItem): string {
  const shownKey = valueJson(Buffer.from(key, 'latin1'))
  const isText = 'value' in shownKey && !CONTROL.test(key)
  return JSON.stringify({
    ...(isText ? { key: shownKey.value } : {}),
    ...(isText && !key.includes(' ')
      ? {}
      : { keyBase64: Buffer.from(key, 'latin1').toString('base64') }),
    ...valueJson(value),
    ...(flags === 0 ? {} : { flags }),
    ...(expiresAtMs === 0
      ? {}
      : { expiresAt: new Date(Math.min(expiresAtMs, TIME_MS_MAX)).toISOString() }),
    ...(isTransient ? { transient: true } : {}),
  })
}

/**
 * @param onNoZone Called if `expiresAt` names no time zone.
 * @returns the item, with its key as plain text.
 * @throws Error that says what is wrong with the line.
 */
export function parseItemLine(line: string, onNoZone = (): void => {}): TransferItem {
  const fields = parseObject(line)
  const { value, base64, expiresAt } = fields
  const flags = fields.flags ?? 0
  const unknown = Object.keys(fields).find((name) => !FIELDS.includes(name))
  if (unknown !== undefined)
    throw new Error(`no such field: ${unknown}; the fields are ${FIELDS.join(', ')}`)
  const text = fields.key ?? undefined
  const encoded = fields.keyBase64 ?? undefined
  const key = encoded === undefined ? parseKey(text) : parseEncodedKey(encoded, text)
  if (!Number.isInteger(flags) || (flags as number) < 0 || (flags as number) > FLAGS_MAX) {
    throw new Error(`flags must be a number from 0 to ${FLAGS_MAX}, not ${shown(flags)}`)
  }
  const transient = fields.transient ?? false
  if (typeof transient !== 'boolean')
    throw new Error(`transient must be true or false, not ${shown(transient)}`)
  const item = {
    key,
    ...(encoded === undefined ? {} : { isEncoded: true }),
    ...(transient ? { isTransient: true } : {}),
    value: parseValue(value ?? undefined, base64 ?? undefined),
    flags: flags as number,
    expiresAtMs: expiresAt === undefined || expiresAt === null ? 0 : parseTime(expiresAt, onNoZone),
  }
  if (nameCount(line) > Object.keys(fields).length) throw new Error('it has a field twice')
  return item
}

function shown(field: unknown): string {
  return JSON.stringify(field).slice(0, 60)
}

function parseObject(line: string): Record<string, unknown> {
  let parsed: unknown
  try {
    parsed = JSON.parse(line)
  } catch (error) {
    const isUtf16 = line.startsWith('{\0') || line.startsWith('\0{')
    const why = isUtf16 ? 'it looks like UTF-16; save it as UTF-8' : (error as Error).message
    throw new Error(`it is not JSON: ${why}`)
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw new Error('it is not an object')
  }
  return parsed as Record<string, unknown>
}

function parseKey(key: unknown): string {
  if (key === undefined) throw new Error('it has no key')
  // Other numbers may have lost digits when they were parsed.
  if (Number.isSafeInteger(key)) return String(key)
  if (typeof key !== 'string') {
    throw new Error('its key is neither a string nor an integer below 2^53: put it in quotes')
  }
  assertText('key', key)
  return key
}

function parseEncodedKey(encoded: unknown, text: unknown): string {
  const bytes = Buffer.from(String(encoded), 'base64')
  if (bytes.toString('base64') !== encoded) throw new Error('its keyBase64 is not base64')
  const latin1 = bytes.toString('latin1')
  if (bytes.length === 0 || bytes.length > KEY_BYTES_MAX || !fitsCommand(latin1)) {
    throw new Error(
      `its keyBase64 must have 1 to ${KEY_BYTES_MAX} bytes, or 186 with a space or line feed`,
    )
  }
  const key = keyString(latin1)
  if (text !== undefined && text !== key) throw new Error('its key and keyBase64 differ')
  return key
}

function parseValue(value: unknown, base64: unknown): Buffer {
  if ((value === undefined) === (base64 === undefined)) {
    throw new Error('it needs either value or base64')
  }
  if (typeof value === 'string') {
    assertText('value', value)
    return Buffer.from(value)
  }
  if (typeof base64 !== 'string') throw new Error('its value is not a string')
  const bytes = Buffer.from(base64, 'base64')
  if (bytes.toString('base64') !== base64) throw new Error('its base64 is not base64')
  return bytes
}

/** Rejects a lone surrogate, which JSON can express (`\ud800`) but UTF-8 cannot. */
function assertText(what: string, text: string): void {
  const [half] = /\p{Surrogate}/u.exec(text) ?? []
  if (half === undefined) return
  const escaped = `\\u${half.charCodeAt(0).toString(16)}`
  throw new Error(`its ${what} has ${escaped}, which is half of a character`)
}

/** Counts the field names in a flat JSON object. */
function nameCount(line: string): number {
  let count = 0
  for (let start = line.indexOf('"'); start !== -1;) {
    const end = endOfString(line, start)
    let next = end + 1
    while (' \t\r\n'.includes(line[next] ?? '?')) next++
    if (line[next] === ':') count++
    start = line.indexOf('"', end + 1)
  }
  return count
}

/** @returns the index of the quote that ends the string. */
function endOfString(line: string, start: number): number {
  let end = line.indexOf('"', start + 1)
  for (;;) {
    let before = end
    while (line[before - 1] === '\\') before--
    if ((end - before) % 2 === 0) return end
    end = line.indexOf('"', end + 1)
  }
}

const ISO_TIME =
  /^(\d{4}|[+-]\d{6})-(\d\d)-(\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?) ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?)?$/i

function parseTime(text: unknown, onNoZone: () => void): number {
  const timeMs = typeof text === 'string' ? timeOf(text, onNoZone) : Number.NaN
  if (Number.isNaN(timeMs)) {
    throw new Error(`expiresAt must be a time like "2026-12-31T23:59:59Z", not ${shown(text)}`)
  }
  return Math.max(1, timeMs)
}

/**
 * Accepts ISO 8601 as databases write it, and the formats that a Date prints. Date.parse alone
 * accepts almost any text with a number, and reads February 30 as March 2.
 * @returns NaN for any other text.
 */
function timeOf(text: string, onNoZone: () => void): number {
  const [, year, month, day, time = '00:00', zone] = ISO_TIME.exec(text) ?? []
  if (year === undefined) {
    const date = new Date(text)
    return text === date.toUTCString() || text === date.toString() ? date.getTime() : Number.NaN
  }
  const date = `${year}-${month}-${day}`
  if (new Date(`${date}T00:00Z`).getUTCDate() !== Number(day)) return Number.NaN
  if (zone === undefined) onNoZone()
  const [, hours = '+00', minutes = '00'] = /^([+-]\d\d):?(\d\d)?$/.exec(zone ?? '') ?? []
  return Date.parse(`${date}T${time.replace(',', '.')}${hours}:${minutes}`)
}
