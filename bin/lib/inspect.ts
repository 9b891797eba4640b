/** The output format that `store log` and `store keystore` share. */

import { printable } from '../../src/protocol/printable.ts'

/** The part of the help that explains how keys and values are printed. */
export const ESCAPES = `Keys and values are printed as they are, so that each entry stays one line with these
exceptions: a backslash is \\\\, line ends and tabs are \\n, \\r and \\t, other control bytes
and characters that nobody would see \\xHH; in values that are not UTF-8 so is every byte past
ASCII. bash's printf %b undoes it.`

/** Prints a key, which is latin1 text with one character for each byte. */
export function printableKey(key: string): string {
  return printable(Buffer.from(key, 'latin1'))
}

/** The time in ISO format; the number itself if it is too large for a Date. */
export function isoTime(timeMs: number): string {
  const time = new Date(timeMs)
  return Number.isNaN(time.getTime()) ? String(timeMs) : time.toISOString()
}
