/**
 * How long the test files take in the release gate. The times only order and divide the files, so
 * outdated times fail nothing. `npm run suite -- all --record` measures them again.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../root.ts'

/** Seconds, by the file's path in the repository. */
export type Times = Record<string, number>

const PATH = join(ROOT, 'test', 'testdata', 'file-times.json')
/** Faster files are not recorded. */
const RECORDED_SECONDS_MIN = 5
const UNRECORDED_SECONDS = 1

export const RECORDED_TIMES: Readonly<Times> = JSON.parse(readFileSync(PATH, 'utf8'))

export function recordedSeconds(file: string): number {
  return RECORDED_TIMES[file] ?? UNRECORDED_SECONDS
}

/** Replaces the times of these files, and retains the times of other files. */
export function recordTimes(times: Times): void {
  const entries = Object.entries({ ...RECORDED_TIMES, ...times })
    .filter(([, seconds]) => seconds >= RECORDED_SECONDS_MIN)
    .map(([file, seconds]) => [file, Math.round(seconds)])
  writeFileSync(PATH, `${JSON.stringify(Object.fromEntries(entries.sort()), null, 2)}\n`)
}

/** @returns a line for each file, the slowest first. */
export function describeTimes(times: Times): string[] {
  return Object.entries(times)
    .sort(([, a], [, b]) => b - a)
    .map(([file, seconds]) => `${seconds.toFixed(1).padStart(7)} s  ${file}`)
}

/** Gives each file, from the slowest to the fastest, to the part that has the least work so far. */
export function divideByTime(
  files: readonly string[],
  partCount: number,
  secondsOf = recordedSeconds,
): string[][] {
  const parts = Array.from({ length: partCount }, () => ({ files: [] as string[], seconds: 0 }))
  for (const file of files.toSorted().sort((a, b) => secondsOf(b) - secondsOf(a))) {
    const part = parts.reduce((least, each) => (each.seconds < least.seconds ? each : least))
    part.files.push(file)
    part.seconds += secondsOf(file)
  }
  return parts.map((part) => part.files)
}
