/**
 * Runs one row. Its systems are started fresh, filled and warmed up, so that earlier rows have no
 * effect. Each round measures every system in turn, so that drift in the machine's speed affects
 * them equally. The other systems stay running but idle during a measurement.
 */
import type { Place } from '../test/support/cluster.ts'
import { fill, type Measurement, measure, type Plan, warmUp } from './measurement.ts'
import { type RowResult, summarize } from './results.ts'
import type { Row } from './rows.ts'
import { startSystem } from './systems/start.ts'
import {
  type SubjectName,
  type System,
  type SystemName,
  UnavailableError,
} from './systems/system.ts'

/** Duration of the separate run that counts syncs with strace. */
const TRACE_MS = 1_000

const WARM_UP_TURN_MS = 5_000

export interface RowOptions extends Plan {
  /** Per system, before the first round. */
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

/** @returns null if raftcached does not support the row. */
export async function runRow(row: Row, options: RowOptions): Promise<RowResult | null> {
  const rounds = new Map<SubjectName, Measurement[]>()
  for (let start = 0; start < options.starts; start++) {
    const found = await runStart(row, options)
    if (!found) return null
    for (const [name, more] of found) rounds.set(name, [...(rounds.get(name) ?? []), ...more])
  }
  return { row, subjects: Array.from(rounds, ([name, all]) => summarize(name, all)) }
}

/** Starts, measures and stops all systems of a row. */
async function runStart(row: Row, options: RowOptions): Promise<Rounds | null> {
  const peers = options.peers.filter((name) => row.against.includes(name))
  const builds: SystemName[] = options.build ? ['raftcached', 'build'] : ['raftcached']
  const starts = await Promise.allSettled(
    [...builds, ...peers].map((name) => start(name, row, options)),
  )
  const systems = starts.flatMap((each) => (each.status === 'fulfilled' && each.value) || [])
  try {
    for (const each of starts) if (each.status === 'rejected') throw each.reason
    if (systems[0]?.name !== 'raftcached') return null
    for (const system of systems) if (system.name !== 'bare') await fill(system, row)
    return await measureInTurn(subjectsOf(row, systems), options)
  } finally {
    await Promise.all(systems.map((system) => system.stop()))
  }
}

async function start(
  name: SystemName,
  row: Row,
  { build, say }: RowOptions,
): Promise<System | null> {
  try {
    return await startSystem(name, { ...row, build })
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
    // Each shard gets as many clients as an unsharded system does.
    if (name === 'shards')
      return [{ ...subject, row: { ...row, connectionCount: 2 * row.connectionCount } }]
    if (name !== 'raftcached' || row.to === 'leader') return [subject]
    return [subject, { name: 'leader', system, row: { ...row, to: 'leader' } }]
  })
}

async function measureInTurn(subjects: readonly Subject[], options: RowOptions): Promise<Rounds> {
  await warmUpInTurn(subjects, options.warmUpMs)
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
async function warmUpInTurn(subjects: readonly Subject[], ms: number): Promise<void> {
  for (let leftMs = ms; leftMs > 0; leftMs -= WARM_UP_TURN_MS) {
    const turnMs = Math.min(WARM_UP_TURN_MS, leftMs)
    for (const { system, row } of subjects) await warmUp(system, row, turnMs)
  }
}

/** Returns the first measurement with acceptable background load, or else the least disturbed. */
async function measureOnce(
  { system, row }: Subject,
  options: RowOptions,
  rate: number | null,
): Promise<Measurement> {
  let best = await measure(system, row, options, rate)
  for (let attempt = 1; attempt < ATTEMPTS_MAX; attempt++) {
    if (best.othersShare <= options.othersShareMax) break
    const next = await measure(system, row, options, rate)
    if (next.othersShare < best.othersShare) best = next
  }
  return best
}

/** The open-loop rate for all systems of a row; null for a closed loop. */
async function rateFor(store: Subject | undefined, plan: Plan): Promise<number | null> {
  if (!store?.row.isHalfRate) return null
  return (await measure(store.system, store.row, plan, null)).rate / 2
}
