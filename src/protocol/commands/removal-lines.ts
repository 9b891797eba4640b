/**
 * Log lines that free memory. Only leaders write them.
 *
 *     evict <key> <cas unique> <expires at> ...\r\n   removes each of these items if it still has
 *                                                     this CAS unique and expiry, and is evictable
 *     sweep <bucket> ...\r\n                          removes the expired items of these buckets
 *
 * Keys are escaped (escaped-key.ts). The expiry is in log time, or 0. A bucket is one 4096th of the
 * hash space. Under `when-full evict`, `evict` also removes kept items, except for locks.
 */

import { NO_BYTES, SPACE, ZERO } from '../bytes.ts'
import { type CasUnique, parseCas } from '../cas-unique.ts'
import { escapeKey, unescapeKey } from '../escaped-key.ts'
import { hashOfBytes } from '../key-hash.ts'

/** An item as it was when the leader chose it. `touch` changes its expiry, but not its unique. */
export interface Victim {
  readonly key: string
  readonly casUnique: CasUnique
  readonly expiresAtMs: number
}

const PERCENT = 37
/** The offset of the first victim in an `evict`. */
export const VICTIMS_START = 'evict '.length

const LINE = /^(?:evict(?: [!-~]+ \d+ \d+)+|sweep(?: \d+)+|flush_range(?: \d+){3}|flushed \d+)\r\n$/

/** Whether this is one of these lines, or of those in flush-lines.ts. */
export function isRemovalLine(command: Buffer): boolean {
  return LINE.test(command.toString('latin1'))
}

export function evictLine(victims: readonly Victim[]): Buffer {
  let line = 'evict'
  for (const { key, casUnique, expiresAtMs } of victims) {
    line += ` ${escapeKey(key)} ${casUnique} ${expiresAtMs}`
  }
  return Buffer.from(`${line}\r\n`, 'latin1')
}

/** A victim in an `evict`. The object is reused, because a start replays millions of victims. */
export class VictimPosition implements Victim {
  bytes: Buffer = NO_BYTES
  keyStart = 0
  keyEnd = 0
  hash = 0
  casUnique: CasUnique = 0
  expiresAtMs = 0
  /** The offset of the next word. */
  #at = 0

  get key(): string {
    return this.bytes.toString('latin1', this.keyStart, this.keyEnd)
  }

  /** @returns the offset of the next victim, or the command's length if there is none. */
  read(command: Buffer, start: number): number {
    const end = command.length - 2
    this.#readKey(command, start, end)
    const casStart = this.#at
    const casUnique = this.#readNumber(command, end)
    this.casUnique = Number.isSafeInteger(casUnique)
      ? casUnique
      : (parseCas(command.toString('latin1', casStart, this.#at - 1)) ?? 0)
    this.expiresAtMs = this.#readNumber(command, end)
    return this.#at < end ? this.#at : command.length
  }

  #readKey(command: Buffer, start: number, end: number): void {
    let at = start
    let isEscaped = false
    for (; at < end && command[at] !== SPACE; at++) isEscaped ||= command[at] === PERCENT
    this.#at = at + 1
    if (isEscaped) {
      const key = Buffer.from(unescapeKey(command.toString('latin1', start, at)), 'latin1')
      this.#pointAt(key, 0, key.length)
    } else this.#pointAt(command, start, at)
  }

  #pointAt(bytes: Buffer, start: number, end: number): void {
    this.bytes = bytes
    this.keyStart = start
    this.keyEnd = end
    this.hash = hashOfBytes(bytes, start, end)
  }

  /** Gives the same result as `Number` does for the next word. */
  #readNumber(command: Buffer, end: number): number {
    const start = this.#at
    let number = 0
    let at = start
    for (; at < end && command[at] !== SPACE; at++) {
      const digit = (command[at] as number) - ZERO
      number = digit >= 0 && digit <= 9 ? 10 * number + digit : Number.NaN
    }
    this.#at = at + 1
    return Number.isSafeInteger(number) ? number : Number(command.toString('latin1', start, at))
  }
}

/** @param command An `evict`. */
export function victimsIn(command: Buffer): Victim[] {
  const position = new VictimPosition()
  const victims: Victim[] = []
  for (let at = VICTIMS_START; at < command.length;) {
    at = position.read(command, at)
    const { key, casUnique, expiresAtMs } = position
    victims.push({ key, casUnique, expiresAtMs })
  }
  return victims
}

export function sweepLine(buckets: readonly number[]): Buffer {
  return Buffer.from(`sweep ${buckets.join(' ')}\r\n`)
}

/** @param command A `sweep`. */
export function bucketsIn(command: Buffer): number[] {
  return operandsOf(command).map(Number)
}

function operandsOf(command: Buffer): string[] {
  return command.toString('latin1', command.indexOf(' ') + 1, command.length - 2).split(' ')
}
