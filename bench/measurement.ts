/**
 * Measures one system on one row: starts the load generators, samples the kernel's counters at the
 * start and end of the interval, and aggregates the results.
 */
import { availableParallelism } from 'node:os'
import { Generator } from './generator.ts'
import { Histogram } from './load/histogram.ts'
import type { Endpoint, Job, LoadResult } from './load/job.ts'
import { type ProcessCounts, readMachine, readProcess, readResidentBytes } from './proc.ts'
import type { Row } from './rows.ts'
import type { System } from './systems/system.ts'

const FILL_IN_FLIGHT = 100

export interface Plan {
  /** Unmeasured load before the interval, so that all connections are busy. */
  readonly leadInMs: number
  readonly measureMs: number
  readonly generatorCount: number
  /** Counts syncs with strace, which slows the system down. */
  readonly isTraced?: boolean
}

export interface ProcessFigures {
  readonly role: string
  /** CPU seconds per 100,000 operations. */
  readonly cpuS: number
  readonly residentBytes: number
}

export interface Measurement {
  /** Operations per second. */
  readonly rate: number
  readonly p50Ms: number
  readonly p95Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly processes: readonly ProcessFigures[]
  /** Fraction of one core used by the busiest load generator. */
  readonly generatorShare: number
  /** Fraction of all cores used by neither the system nor the benchmark. */
  readonly othersShare: number
  /** Counted for the whole machine; null if the row has no writes. */
  readonly diskBytesPerWrite: number | null
  readonly syncsPerWrite: number | null
  /** Counts all loopback traffic: clients, peers and unrelated processes. */
  readonly wireBytesPerOperation: number
  /** The writes that the slowest replica lacked at the end; null without asynchronous replicas. */
  readonly lagBytes: number | null
}

export async function endpointsOf(system: System, { to }: Row): Promise<readonly Endpoint[]> {
  if (to === 'any') return system.endpoints()
  const leader = await system.leader()
  if (to === 'leader') return [leader]
  return system
    .endpoints()
    .filter(({ port }) => port !== leader.port)
    .slice(0, 1)
}

/** Writes each key once. */
export async function fill(system: System, row: Row): Promise<void> {
  const job: Job = {
    ...jobOf(system, row, [await system.leader()]),
    connectionCount: 1,
    inFlight: Math.min(FILL_IN_FLIGHT, row.keyCount),
    kind: 'write',
    isFill: true,
    leadInMs: 0,
    measureMs: 0,
    ratePerS: null,
    seed: 0,
  }
  const generator = new Generator(job)
  try {
    throwError(system, await generator.result)
  } finally {
    generator.end()
  }
}

/**
 * Runs unmeasured load for the JIT compiler. With 400 clients, per-batch code runs about 230 times
 * per second, and V8 needs 25 to 40 s to optimize all of it.
 */
export async function warmUp(system: System, row: Row, ms: number): Promise<void> {
  await measure(system, row, { leadInMs: 0, measureMs: ms, generatorCount: 1 }, null)
}

/**
 * @param ratePerS null for a closed loop
 * @throws if any request fails
 */
export async function measure(
  system: System,
  row: Row,
  plan: Plan,
  ratePerS: number | null,
): Promise<Measurement> {
  const { leadInMs, measureMs, generatorCount } = plan
  const endpoints = await endpointsOf(system, row)
  const processes = await system.processes()
  const endTrace = plan.isTraced ? await system.traceSyncs?.() : undefined
  const syncsBefore = await system.syncCount()
  const count = Math.min(generatorCount, row.connectionCount)
  const isSingle = ratePerS !== null && row.comesSingly
  const jobs = Array.from({ length: count }, (_, k) => ({
    ...jobOf(system, isSingle ? { ...row, inFlight: 1 } : row, endpoints),
    connectionCount: share(row.connectionCount, k, count),
    seed: k + 1,
    isFill: false,
    leadInMs,
    measureMs,
    ratePerS: ratePerS === null ? null : ratePerS / count,
  }))
  const generators = jobs.map((job) => new Generator(job))
  const results = Promise.all(generators.map(({ result }) => result)).finally(() => {
    for (const generator of generators) generator.end()
  })
  const pids = processes.map(({ pid }) => pid)
  // The generators start and stop at nearly the same time.
  await Promise.race([Promise.all(generators.map(({ begun }) => begun)), results])
  const before = sampleCounters(pids, generators)
  await Promise.race([Promise.all(generators.map(({ ended }) => ended)), results])
  const after = sampleCounters(pids, generators)
  const resident = pids.map(readResidentBytes)
  const seen = await results
  for (const result of seen) throwError(system, result)
  // Otherwise the replicas would catch up during the next system's turn.
  const lagBytes = (await system.catchUp?.()) ?? null
  const syncsAfter = await system.syncCount()
  const traced = await endTrace?.()

  const total = (of: (result: LoadResult) => number) => sum(seen.map(of))
  const latencies = new Histogram()
  for (const { latencies: counts } of seen) latencies.add(new Histogram(counts))
  const operations = total((result) => result.count)
  const totalWrites = total((result) => result.totalWriteCount)
  const writes = (operations * totalWrites) / total((result) => result.totalCount)
  const seconds = (after.ms - before.ms) / 1_000
  const cpuS = differences(before.processes.map(cpuOf), after.processes.map(cpuOf))
  const diskBytes = after.machine.diskBytes - before.machine.diskBytes
  const generatorCpuS = differences(before.generators.map(cpuOf), after.generators.map(cpuOf))
  const machineCpuS = after.machine.cpuS - before.machine.cpuS
  const ownCpuS = sum(cpuS) + sum(generatorCpuS) + after.ownCpuS - before.ownCpuS
  const loopbackBytes = after.machine.loopbackBytes - before.machine.loopbackBytes
  const counted = syncsBefore === null || syncsAfter === null ? null : syncsAfter - syncsBefore
  const syncs = traced ?? counted
  return {
    rate: total((result) => (1_000 * result.count) / result.ms),
    p50Ms: latencies.quantile(0.5),
    p95Ms: latencies.quantile(0.95),
    p99Ms: latencies.quantile(0.99),
    p999Ms: latencies.quantile(0.999),
    processes: processes.map(({ role }, at) => ({
      role,
      cpuS: (100_000 * (cpuS[at] ?? 0)) / operations,
      residentBytes: resident[at] ?? 0,
    })),
    generatorShare: Math.max(...generatorCpuS) / seconds,
    othersShare: Math.max(0, machineCpuS - ownCpuS) / (seconds * availableParallelism()),
    diskBytesPerWrite: writes === 0 ? null : diskBytes / writes,
    syncsPerWrite: syncs === null || totalWrites === 0 ? null : syncs / totalWrites,
    wireBytesPerOperation: loopbackBytes / operations,
    lagBytes,
  }
}

export function jobOf(system: System, row: Row, endpoints: readonly Endpoint[]) {
  const { inFlight, kind, valueBytes, keyCount } = row
  const protocol = row.isBinary ? 'binary' : system.protocol
  return { protocol, endpoints, inFlight, kind, valueBytes, keyCount }
}

function sampleCounters(pids: readonly number[], generators: readonly Generator[]) {
  const { user, system } = process.cpuUsage()
  return {
    ms: performance.now(),
    processes: pids.map(readProcess),
    generators: generators.map(({ pid }) => readProcess(pid)),
    machine: readMachine(),
    ownCpuS: (user + system) / 1e6,
  }
}

export function throwError(system: System, { errorCount, firstError }: LoadResult): void {
  if (errorCount > 0) throw new Error(`${system.name}: ${errorCount} errors: ${firstError}`)
}

function cpuOf({ cpuS }: ProcessCounts): number {
  return cpuS
}

function differences(before: readonly number[], after: readonly number[]): number[] {
  return after.map((value, at) => value - (before[at] ?? 0))
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** The size of part `k` when `count` is split evenly into `among` parts. */
function share(count: number, k: number, among: number): number {
  return Math.floor((count * (k + 1)) / among) - Math.floor((count * k) / among)
}
