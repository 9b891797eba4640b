/**
 * Runs rows. Each round measures every system in turn, so that drift in the machine's speed affects
 * them equally. The other systems stay running but idle during a measurement.
 *
 * Systems that run on Node.js stay up from row to row, because V8 needs long to optimize them. The
 * others start afresh for each row.
 */
import type { Place } from '../test/support/cluster.ts'
import type { Endpoint } from './load/job.ts'
import { fill, type Measurement, measure, type Plan, warmUp } from './measurement.ts'
import { type RowResult, summarize } from './results.ts'
import type { Row } from './rows.ts'
import { startSystem } from './systems/start.ts'
import {
  FRONTS,
  isFront,
  type SubjectName,
  type System,
  type SystemName,
  UnavailableError,
} from './systems/system.ts'

/** Duration of the separate run that counts syncs with strace. */
const TRACE_MS = 1_000

const WARM_UP_TURN_MS = 5_000

/** A system that served the previous row gets this fraction of the warm-up time. */
const WARM_SHARE = 0.15

/**
 * Unmeasured load before a measurement of tail latency. A new load generator spends over two seconds
 * on JIT compilation (p99 at half rate: 13.1 ms after 1.5 s, 10.6 ms after 4 s).
 */
const HALF_RATE_LEAD_IN_MS = 3_000

/** The same for the library, which runs in the load generator. */
const LIBRARY_LEAD_IN_MS = 2_500

/** Compiled ahead of time, so they need no warm-up. */
const NATIVE: readonly SystemName[] = [
  'etcd',
  'redis',
  'redis wait',
  'redis alone',
  'memcached',
  'twemproxy',
]

/** The systems that stay up for as long as a later row needs them. */
const KEPT: readonly SystemName[] = [
  'raftcached',
  'build',
  'serve',
  'lease',
  'proxy',
  'lease proxy',
  'build proxy',
]

export interface RowOptions extends Plan {
  /** For each newly started Node.js system, before the first round. */
  readonly warmUpMs: number
  /** Measurements per system after each start. */
  readonly rounds: number
  /** A system's speed varies by 5 to 10 % from one start to the next. */
  readonly starts: number
  /** A measurement is repeated if background CPU use exceeds this fraction. */
  readonly othersShareMax: number
  /** Systems to compare with, if the row lists them. */
  readonly peers: readonly SystemName[]
  /** Another build of raftcached, measured in every row. */
  readonly build: Place | null
  readonly say: (line: string) => void
}

/** Maximum attempts at a measurement on a busy machine. */
const ATTEMPTS_MAX = 10

/** All measurements of each subject. */
type Rounds = ReadonlyMap<SubjectName, readonly Measurement[]>

interface Subject {
  readonly name: SubjectName
  readonly system: System
  readonly row: Row
}

export async function runRows(
  rows: readonly Row[],
  options: RowOptions,
  onResult: (result: RowResult) => void,
): Promise<void> {
  const running = new Map<SystemName, System>()
  const stopExcept = async (kept: readonly SystemName[]) => {
    const ending = [...running.values()].filter(({ name }) => !kept.includes(name))
    for (const { name } of ending) running.delete(name)
    await Promise.all(ending.map((system) => system.stop()))
  }
  try {
    for (const [at, row] of rows.entries()) {
      const rounds = new Map<SubjectName, Measurement[]>()
      for (let start = 0; start < options.starts; start++) {
        for (const [name, more] of await runStart(row, running, options)) {
          rounds.set(name, [...(rounds.get(name) ?? []), ...more])
        }
        const next = options.starts === 1 ? rows[at + 1] : undefined
        const needed = rows.slice(at + 1).flatMap((later) => systemsOf(later, options))
        await stopExcept(
          next?.reads === row.reads ? KEPT.filter((name) => needed.includes(name)) : [],
        )
      }
      if (rounds.size === 0) continue
      onResult({ row, subjects: Array.from(rounds, ([name, all]) => summarize(name, all)) })
    }
  } finally {
    await stopExcept([])
  }
}

/** The other build gets a proxy wherever this build has one. */
function systemsOf(row: Row, { peers, build }: RowOptions): SystemName[] {
  const names: SystemName[] = peers.filter((name) => row.against.includes(name))
  if (build && names.includes('proxy')) names.unshift('build proxy')
  if (build) names.unshift('build')
  return ['raftcached', ...names]
}

/**
 * Adds the row's missing systems to `running`, and measures them all.
 *
 * @returns nothing if raftcached does not support the row.
 */
async function runStart(
  row: Row,
  running: Map<SystemName, System>,
  options: RowOptions,
): Promise<Rounds> {
  const names = systemsOf(row, options)
  const warm = [...running.keys()]
  const startAll = async (wanted: readonly SystemName[]) => {
    const starts = await Promise.allSettled(
      wanted.map(async (name) => {
        const servers = isFront(name) ? running.get(FRONTS[name])?.endpoints() : []
        if (!servers) return
        const system = running.get(name) ?? (await start(name, row, servers, options))
        if (system) running.set(name, system)
        if (system && name !== 'bare' && !isFront(name)) await fill(system, row)
      }),
    )
    for (const each of starts) if (each.status === 'rejected') throw each.reason
  }
  await startAll(names.filter((name) => !isFront(name)))
  if (!running.has('raftcached')) return new Map()
  await startAll(names.filter(isFront))
  const systems = names.flatMap((name) => running.get(name) ?? [])
  const subjects = subjectsOf(row, systems)
  const warmUpMsOf = ({ system: { name, protocol } }: Subject) =>
    NATIVE.includes(name) || protocol === 'library'
      ? 0
      : options.warmUpMs * (warm.includes(name) ? WARM_SHARE : 1)
  await warmUpInTurn(subjects, warmUpMsOf)
  const leadInMs = row.isHalfRate ? HALF_RATE_LEAD_IN_MS : options.leadInMs
  return measureInTurn(subjects, { ...options, leadInMs: Math.min(leadInMs, options.warmUpMs) })
}

async function start(
  name: SystemName,
  row: Row,
  servers: readonly Endpoint[],
  { build, say }: RowOptions,
): Promise<System | null> {
  try {
    return await startSystem(name, { ...row, build, servers })
  } catch (error) {
    if (!(error instanceof UnavailableError)) throw error
    say(`${row.name}: ${name === 'raftcached' ? 'left out' : `without ${name}`}: ${error.message}`)
    return null
  }
}

function subjectsOf(row: Row, systems: readonly System[]): Subject[] {
  return systems.flatMap((system): Subject[] => {
    const { name } = system
    const subject = { name, system, row }
    if (name === 'raftcached' && row.isBinary) {
      return [subject, { name: 'text', system, row: { ...row, isBinary: false } }]
    }
    if (name === 'raftcached' && row.connectionCount === 1 && row.inFlight > 1) {
      return [subject, { name: 'sets', system, row: { ...row, kind: 'write' } }]
    }
    // Each shard gets as many clients as an unsharded system does.
    if (name === 'shards')
      return [{ ...subject, row: { ...row, connectionCount: 2 * row.connectionCount } }]
    if (name !== 'raftcached' || row.to === 'leader') return [subject]
    return [subject, { name: 'leader', system, row: { ...row, to: 'leader' } }]
  })
}

async function measureInTurn(subjects: readonly Subject[], options: RowOptions): Promise<Rounds> {
  const rounds = subjects.map((): Measurement[] => [])
  for (let round = 0; round < options.rounds; round++) {
    const rate = await rateFor(subjects[0], options)
    for (const [at, subject] of subjects.entries()) {
      rounds[at]?.push(await measureOnce(subject, options, rate))
    }
  }
  const results = new Map<SubjectName, readonly Measurement[]>()
  for (const [at, { name, system, row }] of subjects.entries()) {
    const own = rounds[at] ?? []
    const isTraced = system.traceSyncs !== undefined && row.kind !== 'read'
    const plan = { ...options, leadInMs: 0, measureMs: TRACE_MS, isTraced }
    const traced = isTraced ? await measure(system, row, plan, null) : null
    results.set(
      name,
      traced ? own.map((each) => ({ ...each, syncsPerWrite: traced.syncsPerWrite })) : own,
    )
  }
  return results
}

/** Interleaves the warm-ups, because Node takes seconds to regain its speed after idling. */
async function warmUpInTurn(
  subjects: readonly Subject[],
  msOf: (subject: Subject) => number,
): Promise<void> {
  for (let doneMs = 0; doneMs < Math.max(...subjects.map(msOf)); doneMs += WARM_UP_TURN_MS) {
    for (const subject of subjects) {
      const turnMs = Math.min(WARM_UP_TURN_MS, msOf(subject) - doneMs)
      if (turnMs > 0) await warmUp(subject.system, subject.row, turnMs)
    }
  }
}

/** Returns the first measurement with acceptable background load, or else the least disturbed. */
async function measureOnce(
  { system, row }: Subject,
  options: RowOptions,
  rate: number | null,
): Promise<Measurement> {
  const libraryLeadInMs = Math.min(LIBRARY_LEAD_IN_MS, options.warmUpMs)
  const plan = system.protocol === 'library' ? { ...options, leadInMs: libraryLeadInMs } : options
  let best = await measure(system, row, plan, rate)
  for (let attempt = 1; attempt < ATTEMPTS_MAX; attempt++) {
    if (best.othersShare <= options.othersShareMax) break
    const next = await measure(system, row, plan, rate)
    if (next.othersShare < best.othersShare) best = next
  }
  return best
}

/** The open-loop rate for all systems of a row; null for a closed loop. */
async function rateFor(store: Subject | undefined, plan: Plan): Promise<number | null> {
  if (!store?.row.isHalfRate) return null
  return (await measure(store.system, store.row, plan, null)).rate / 2
}
