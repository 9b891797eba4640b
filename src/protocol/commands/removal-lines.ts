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
import { type CasUnique, parseCas } from '../cas-unique.ts'
import { escapeKey, unescapeKey } from '../escaped-key.ts'
import { keyCommand } from './commands.ts'

/** An item as it was when the leader chose it. `touch` changes its expiry, but not its unique. */
export interface Victim {
  readonly key: string
  readonly casUnique: CasUnique
  readonly expiresAtMs: number
}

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

/** @param command An `evict`. */
export function victimsIn(command: Buffer): Victim[] {
  const words = operandsOf(command)
  const victims: Victim[] = []
  for (let at = 0; at < words.length; at += 3) {
    victims.push({
      key: unescapeKey(words[at] as string),
      casUnique: parseCas(words[at + 1] as string) ?? 0,
      expiresAtMs: Number(words[at + 2]),
    })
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

/**
 * Removes one item if it has expired, in a cluster that is too old for `sweep`: an `add` leaves a
 * live item alone, and otherwise stores one that has already expired.
 */
export function removeIfExpired(key: string): Buffer {
  return keyCommand('add', key, [0, -1, 0], Buffer.alloc(0))
}

function operandsOf(command: Buffer): string[] {
  return command.toString('latin1', command.indexOf(' ') + 1, command.length - 2).split(' ')
}
