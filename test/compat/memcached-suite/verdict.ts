/** Judges one run of a test program from its subtests, its exit and the expected failures. */
import type { Subtest, TestResult } from './tap.ts'

export interface Verdict {
  /** The planned or the observed number of subtests, whichever is larger. */
  readonly count: number
  readonly passed: number
  readonly skipped: number
  /** Unexpected failures. */
  readonly failures: readonly Subtest[]
  /** Counts of expected failures, by reason. */
  readonly excused: ReadonlyMap<string, number>
  /** Why the run failed regardless of its subtests. */
  readonly problem: string | null
  /** Informational; not a failure. */
  readonly remark: string | null
}

export function judge(
  { planned, skippedWhy, subtests }: TestResult,
  { problem, remark }: { problem: string | null; remark: string | null },
  mayFail: Readonly<Record<string, string>> = {},
): Verdict {
  const failures: Subtest[] = []
  const excused = new Map<string, number>()
  for (const subtest of subtests) {
    if (subtest.isOk) continue
    const keys = [subtest.name, `#${subtest.number}`, ...subtest.details]
    const why = keys.map((key) => mayFail[key]).find((found) => found !== undefined)
    if (why === undefined) failures.push(subtest)
    else excused.set(why, (excused.get(why) ?? 0) + 1)
  }
  return {
    count: Math.max(planned ?? 0, subtests.length),
    passed: subtests.filter(({ isOk }) => isOk).length,
    skipped: subtests.filter(({ isSkipped }) => isSkipped).length,
    failures,
    excused,
    problem: problem ?? incompleteness(planned, skippedWhy, subtests.length),
    remark,
  }
}

export function isGood({ failures, problem }: Verdict): boolean {
  return failures.length === 0 && problem === null
}

function incompleteness(
  planned: number | null,
  skippedWhy: string | null,
  seen: number,
): string | null {
  if (skippedWhy !== null) return `skips itself: ${skippedWhy}`
  if (planned === null) return `ended early, after ${seen} subtests`
  if (planned !== seen) return `ended early, after ${seen} of ${planned} subtests`
  return null
}
