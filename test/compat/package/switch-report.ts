/** Reads what a takeover, a join or an undo says about its switch. */

/** In Unix milliseconds. @returns null if the command has made no switch. */
export function closedPeriodIn(output: string): { fromMs: number; toMs: number } | null {
  const [, seconds, from = ''] = /closed for at most (\S+) s, from (\S+Z)\./.exec(output) ?? []
  const fromMs = Date.parse(from)
  return seconds ? { fromMs, toMs: fromMs + 1_000 * Number(seconds) } : null
}
