/** The performance targets, and whether the results meet them. Pure. */
import type { Measurement } from './measurement.ts'
import { cpuOf, type RowResult, ratioTo } from './results.ts'
import type { SubjectName } from './systems/system.ts'
import { alignRight } from './table.ts'

interface Target {
  readonly row: string
  readonly unit: string
  readonly target: number
  /** True for latency and CPU time, false for throughput. */
  readonly isAtMost: boolean
  /** Returns null if a system was not measured. */
  readonly figure: (result: RowResult) => number | null
}

export interface Results {
  readonly rows: readonly RowResult[]
  /** Throughput after many writes, relative to the first minute; null if not measured. */
  readonly longRatio: number | null
}

function rate(row: string, peer: SubjectName, target: number): Target {
  const figure = (result: RowResult) => ratioTo(result, peer)
  return { row, unit: `rate / ${peer}`, target, isAtMost: false, figure }
}

function cpuTime(row: string, peer: SubjectName, target: number): Target {
  const figure = (result: RowResult) => ratioTo(result, peer, cpuOf)
  return { row, unit: `CPU time / ${peer}`, target, isAtMost: true, figure }
}

function latency(
  row: string,
  unit: string,
  target: number,
  of: (median: Measurement) => number,
): Target {
  const figure = ({ subjects: [own] }: RowResult) => (own ? of(own.median) : null)
  return { row, unit, target, isAtMost: true, figure }
}

/** CPU time per request to any server with two shards, relative to one shard. */
function forwardingCost(row: string, target: number): Target {
  const figure = (result: RowResult) => {
    const ratio = ratioTo(result, 'shards', cpuOf)
    return ratio === null ? null : 1 / ratio
  }
  return { row, unit: 'CPU time of two shards / one', target, isAtMost: true, figure }
}

function rateOf(row: string, subject: SubjectName, peer: SubjectName, target: number): Target {
  const figure = (result: RowResult) => ratioTo(result, peer, undefined, subject)
  return { row, unit: `rate of ${subject} / ${peer}`, target, isAtMost: false, figure }
}

const TARGETS: readonly Target[] = [
  rateOf('read 1', 'proxy', 'lease proxy', 0.85),
  rateOf('read 50', 'proxy', 'lease proxy', 0.9),
  rateOf('read 1', 'library', 'lease library', 0.75),
  rateOf('write 1', 'serve', 'redis alone', 0.9),
  rate('write 1', 'redis', 0.6),
  rateOf('lease 1 proxy', 'proxy', 'build proxy', 1),
  rate('read 50', 'memcached', 0.92),
  rate('read 50', 'etcd', 5),
  ...[4, 16, 64].map((kib) => rate(`read 50 ${kib}KiB`, 'memcached', 0.85)),
  rate('write 50', 'redis', 0.9),
  rate('write 50', 'etcd', 4),
  rate('write 50x16', 'redis', 1.24),
  latency('write 50 16KiB', 'p99 / p50', 5, ({ p99Ms, p50Ms }) => p99Ms / p50Ms),
  rate('write 50 64KiB', 'redis', 0.6),
  rate('write 50 64KiB', 'etcd', 2.5),
  rate('mix 50x16', 'redis', 0.7),
  rate('mix 1x64', 'sets', 0.8),
  rate('even 1x64', 'sets', 0.7),
  rateOf('write 50', 'proxy', 'twemproxy', 0.8),
  rateOf('read 50', 'proxy', 'twemproxy', 0.8),
  rateOf('write 50x16', 'proxy', 'raftcached', 0.5),
  rateOf('mix 50x16', 'proxy', 'raftcached', 0.5),
  rate('write 1', 'etcd', 2),
  rate('write 1 other', 'etcd', 1.3),
  ...['write 1', 'write 1 other'].map((row) =>
    latency(row, 'p95 / p50', 2, ({ p95Ms, p50Ms }) => p95Ms / p50Ms),
  ),
  rate('write 400', 'etcd', 4),
  rate('write 400', 'redis', 0.9),
  rate('lease 50', 'bare', 0.9),
  rate('lease 50x16', 'memcached', 0.8),
  rate('mix 50 any', 'leader', 0.8),
  ...['50 half', '50x16 half', '50x16 half singly', '400 half'].map((clients) =>
    latency(`write ${clients}`, 'p99.9 in ms', 20, ({ p999Ms }) => p999Ms),
  ),
  cpuTime('write 50', 'build', 1.05),
  cpuTime('write 50x16', 'build', 1.05),
  forwardingCost('write 50 any', 1.8),
  forwardingCost('read 50 any', 2.2),
  ...['write 50', 'write 50x16', 'read 50', 'read 50x16'].map((row) =>
    cpuTime(`${row} binary`, 'text', 1.25),
  ),
]

const LONG = {
  row: "after an hour's worth of writes",
  unit: 'rate / first minute',
  target: 0.95,
  isAtMost: false,
}

/** Lists the targets that the results have a figure for. */
export function describeTargets({ rows, longRatio }: Results): string {
  const measured = TARGETS.map((target) => {
    const result = rows.find(({ row }) => row.name === target.row)
    return { ...target, value: result ? target.figure(result) : null }
  })
  const lines = [...measured, { ...LONG, value: longRatio }].flatMap(
    ({ row, unit, target, isAtMost, value }) => {
      if (value === null) return []
      const isMet = isAtMost ? value <= target : value >= target
      const bound = `${isAtMost ? '<=' : '>='} ${target}`
      return [[row, unit, value.toFixed(2), bound, isMet ? 'met' : 'MISSED']]
    },
  )
  return alignRight([['', '', 'measured', 'target', ''], ...lines])
}
