/** The performance targets, and whether the results meet them. Pure. */
import { cpuOf, type RowResult, ratioTo } from './results.ts'
import type { SubjectName } from './systems/system.ts'
import { alignRight } from './table.ts'

interface Target {
  readonly work: string
  readonly must: number
  readonly stretch: number
  readonly unit: string
  /** True for latency and CPU time (upper limits), false for throughput. */
  readonly isAtMost: boolean
  /** Returns null if the row was not measured. */
  readonly figure: (results: Results) => number | null
}

export interface Results {
  readonly rows: readonly RowResult[]
  /** Throughput after many writes, relative to the first minute; null if not measured. */
  readonly longRatio: number | null
}

function ratio(
  work: string,
  row: string,
  peer: SubjectName,
  must: number,
  stretch: number,
): Target {
  const figure = ({ rows }: Results) => {
    const result = rows.find((each) => each.row.name === row)
    return result ? ratioTo(result, peer) : null
  }
  const unit = peer === 'leader' ? "x the leader's" : `x ${peer}`
  return { work, must, stretch, unit, isAtMost: false, figure }
}

function latency(work: string, row: string): Target {
  const figure = ({ rows }: Results) => {
    const subjects = rows.find((each) => each.row.name === row)?.subjects ?? []
    return subjects.find(({ subject }) => subject === 'raftcached')?.median.p999Ms ?? null
  }
  return { work, must: 20, stretch: 10, unit: 'ms', isAtMost: true, figure }
}

/** Ratio of p95 to median latency. */
function evenness(work: string, row: string): Target {
  const figure = ({ rows }: Results) => {
    const subjects = rows.find((each) => each.row.name === row)?.subjects ?? []
    const own = subjects.find(({ subject }) => subject === 'raftcached')?.median
    return own ? own.p95Ms / own.p50Ms : null
  }
  return { work, must: 2, stretch: 1.5, unit: 'x the median', isAtMost: true, figure }
}

function cpuTime(work: string, row: string): Target {
  const figure = ({ rows }: Results) => {
    const result = rows.find((each) => each.row.name === row)
    return result ? ratioTo(result, 'build', cpuOf) : null
  }
  return { work, must: 1.05, stretch: 1, unit: "x the other build's", isAtMost: true, figure }
}

/** CPU time with the binary protocol, relative to the text protocol. */
function binaryTime(work: string, row: string): Target {
  const figure = ({ rows }: Results) => {
    const result = rows.find((each) => each.row.name === row)
    return result ? ratioTo(result, 'text', cpuOf) : null
  }
  return { work, must: 1.25, stretch: 1, unit: 'x text', isAtMost: true, figure }
}

/** CPU time per request to any server with two shards, relative to one shard. */
function forwardingCost(work: string, row: string, must: number): Target {
  const figure = ({ rows }: Results) => {
    const result = rows.find((each) => each.row.name === row)
    const ratio = result ? ratioTo(result, 'shards', cpuOf) : null
    return ratio === null ? null : 1 / ratio
  }
  return { work, must, stretch: 1.5, unit: "x one shard's", isAtMost: true, figure }
}

const TARGETS: readonly Target[] = [
  ratio('durable writes, 1 client', 'write 1', 'etcd', 2, 3),
  ratio('durable writes, 1 client of another server', 'write 1 other', 'etcd', 1.3, 2),
  evenness('95 % of the writes of 1 client', 'write 1'),
  evenness('the same, of another server', 'write 1 other'),
  ratio('durable writes, 50 clients', 'write 50', 'etcd', 4, 5),
  ratio('durable writes, 400 clients', 'write 400', 'etcd', 4, 5),
  ratio('durable writes, 400 clients', 'write 400', 'redis', 0.9, 1),
  ratio('durable writes, 50 x 16 in flight', 'write 50x16', 'redis', 1.3, 1.5),
  ratio('linearizable reads, 50 clients', 'read 50', 'etcd', 5, 6),
  ratio('reads under lease, 50 clients', 'lease 50', 'bare', 0.9, 1),
  ratio('reads under lease, 50 x 16 in flight', 'lease 50x16', 'memcached', 0.8, 1),
  ratio('any server, mixed load', 'mix 50 any', 'leader', 0.8, 1),
  latency('p99.9 of writes at half the rate of 50 clients', 'write 50 half'),
  latency('p99.9 of writes at half the rate of 50 x 16', 'write 50x16 half'),
  latency('the same, writes that come one by one', 'write 50x16 half singly'),
  latency('p99.9 of writes at half the rate of 400 clients', 'write 400 half'),
  cpuTime('CPU time of a write, 50 clients', 'write 50'),
  cpuTime('CPU time of a write, 50 x 16 in flight', 'write 50x16'),
  forwardingCost('CPU time of a write, two shards', 'write 50 any', 1.8),
  forwardingCost('CPU time of a read, two shards', 'read 50 any', 2.2),
  binaryTime('CPU time of a binary set, 50 clients', 'write 50 binary'),
  binaryTime('the same, 50 x 16 in flight', 'write 50x16 binary'),
  binaryTime('CPU time of a binary get, 50 clients', 'read 50 binary'),
  binaryTime('the same, 50 x 16 in flight', 'read 50x16 binary'),
  {
    ...{
      work: "after an hour's worth of writes",
      must: 0.95,
      stretch: 1,
      unit: 'x the first minute',
    },
    ...{ isAtMost: false, figure: ({ longRatio }) => longRatio },
  },
]

export function describeTargets(results: Results): string {
  const lines = TARGETS.map(({ work, must, stretch, unit, isAtMost, figure }) => {
    const value = figure(results)
    const reaches = (mark: number) => value !== null && (isAtMost ? value <= mark : value >= mark)
    const verdict = reaches(stretch) ? 'stretch' : reaches(must) ? 'holds' : 'NOT REACHED'
    return [
      work,
      unit,
      value === null ? '-' : value.toFixed(2),
      String(must),
      String(stretch),
      value === null ? 'not measured' : verdict,
    ]
  })
  return alignRight([['', '', 'measured', 'must', 'stretch', ''], ...lines])
}
