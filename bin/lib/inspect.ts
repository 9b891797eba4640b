/** The output format that `raftcached log` and `raftcached keystore` share. */

/** The part of the help that explains how keys and values are printed. */
export const ESCAPES = `Keys and values are escaped so that each entry stays on one line: a backslash is \\\\, and
line ends and tabs are \\n, \\r and \\t. Other control bytes and invisible characters are \\xHH,
as is every non-ASCII byte of a value that is not UTF-8. bash's printf %b reverses this.`

/** The time in ISO format; the number itself if it is too large for a Date. */
export function isoTime(timeMs: number): string {
  const time = new Date(timeMs)
  return Number.isNaN(time.getTime()) ? String(timeMs) : time.toISOString()
}
