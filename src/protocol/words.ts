/**
 * Builds and sorts parts of messages for people. Pure.
 *
 * Nothing here uses `Intl`, whose first use stops a server for tens of milliseconds and takes 9 MiB.
 */
import { MIB } from './bytes.ts'

/** Follows the name of a peer whose reply cannot be parsed. */
export const WRONG_PROTOCOL = 'does not speak this protocol'

/** Such as `1 key` or `2 keys`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** Rounded, such as `12,345`. */
export function groupedDigits(count: number): string {
  return String(Math.round(count)).replace(/\B(?=(\d{3})+$)/g, ',')
}

/** Such as `a, b and c`. */
export function listed(names: readonly (string | number)[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

/** Rounded down, with at least two digits from 10 KiB on. */
export function sizeText(bytes: number): string {
  if (bytes >= 10 * 2 ** 30) return `${Math.floor(bytes / 2 ** 30)} GiB`
  if (bytes >= 10 * MIB) return `${Math.floor(bytes / MIB)} MiB`
  return `${Math.floor(bytes / 2 ** 10)} KiB`
}

export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/** Compares the numbers within two texts by value, so that `0.9.0` precedes `0.10.0`. */
export function compareNumbered(a: string, b: string): number {
  const padded = (text: string): string => text.replace(/\d+/g, (run) => run.padStart(20, '0'))
  return compareText(padded(a), padded(b))
}

/** Quotes a word for a shell, if necessary. */
export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}
