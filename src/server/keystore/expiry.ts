/** Expiry rules, as in memcached. Times are log times in Unix milliseconds; 0 means never. */

import { RELATIVE_EXPTIME_MAX } from '../../protocol/numbers.ts'

/** @returns the expiry time of an item written at `timeMs` with this exptime. */
export function expiryOf(exptime: number, timeMs: number): number {
  if (exptime === 0) return 0
  if (exptime < 0) return 1
  if (exptime <= RELATIVE_EXPTIME_MAX) return timeMs + exptime * 1000
  return exptime * 1000
}

export function isExpired(expiresAtMs: number, timeMs: number): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= timeMs
}

/** Remaining TTL in seconds, rounded up; -1 if the item never expires. */
export function secondsLeft(expiresAtMs: number, timeMs: number): number {
  if (expiresAtMs === 0) return -1
  return Math.max(0, Math.ceil((expiresAtMs - timeMs) / 1000))
}

/** The remaining lifetime of an item that is served, and so has not expired yet; 0 for never. */
export function millisecondsLeft(expiresAtMs: number, timeMs: number): number {
  return expiresAtMs === 0 ? 0 : Math.max(1, expiresAtMs - timeMs)
}
