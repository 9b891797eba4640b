/** The results of a row: every measurement, and each metric's median over the rounds. Pure. */
import type { Measurement } from './measurement.ts'
import type { Row } from './rows.ts'
import type { SubjectName } from './systems/system.ts'

export interface RowResult {
  readonly row: Row
  readonly subjects: readonly SubjectResult[]
}

export interface SubjectResult {
  readonly subject: SubjectName
  readonly rounds: readonly Measurement[]
  readonly median: Measurement
}

/** @param rounds Must not be empty. */
export function summarize(subject: SubjectName, rounds: readonly Measurement[]): SubjectResult {
  const [first] = rounds
  if (!first) throw new Error('nothing was measured')
  const of = (figure: (each: Measurement) => number) => median(rounds.map(figure))
  const known = (figure: (each: Measurement) => number | null) => {
    const values = rounds.map(figure).filter((value) => value !== null)
    return values.length === 0 ? null : median(values)
  }
  return {
    subject,
    rounds,
    median: {
      rate: of(({ rate }) => rate),
      p50Ms: of(({ p50Ms }) => p50Ms),
      p95Ms: of(({ p95Ms }) => p95Ms),
      p99Ms: of(({ p99Ms }) => p99Ms),
      p999Ms: of(({ p999Ms }) => p999Ms),
      processes: first.processes.map(({ role }, at) => ({
        role,
        cpuS: of(({ processes }) => processes[at]?.cpuS ?? 0),
        residentBytes: of(({ processes }) => processes[at]?.residentBytes ?? 0),
      })),
      generatorShare: of(({ generatorShare }) => generatorShare),
      othersShare: of(({ othersShare }) => othersShare),
      diskBytesPerWrite: known(({ diskBytesPerWrite }) => diskBytesPerWrite),
      syncsPerWrite: known(({ syncsPerWrite }) => syncsPerWrite),
      wireBytesPerOperation: of(({ wireBytesPerOperation }) => wireBytesPerOperation),
      lagBytes: known(({ lagBytes }) => lagBytes),
    },
  }
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = sorted.length >> 1
  const upper = sorted[middle] ?? 0
  return sorted.length % 2 === 1 ? upper : (upper + (sorted[middle - 1] ?? 0)) / 2
}

/**
 * The median of the per-round ratios. The machine's speed drifts between rounds, so only
 * measurements from the same round are compared.
 */
export function medianRatio(own: readonly number[], others: readonly number[]): number {
  return median(others.map((figure, round) => (own[round] ?? 0) / figure))
}

/** CPU seconds of all the system's processes per 100,000 operations. */
export function cpuOf({ processes }: Measurement): number {
  return processes.reduce((sum, { cpuS }) => sum + cpuS, 0)
}

/** Ratio of `subject`'s metric (default: throughput) to `peer`'s; null if either is missing. */
export function ratioTo(
  { subjects }: RowResult,
  peer: SubjectName,
  figure = ({ rate }: Measurement) => rate,
  subject: SubjectName = 'raftcached',
): number | null {
  const figuresOf = (name: SubjectName) =>
    subjects.find((each) => each.subject === name)?.rounds.map(figure)
  const [own, others] = [figuresOf(subject), figuresOf(peer)]
  return own && others ? medianRatio(own, others) : null
}
