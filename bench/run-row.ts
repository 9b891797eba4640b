/**
 * A row, from the start of its systems to their results.
 *
 * All of its systems are started afresh, filled and warmed up, so that no row suffers from what
 * those before it left; each round then measures every system in turn, so that a machine that
 * gets slower meanwhile is as slow for all. While one is measured the others wait: started,
 * their keys in memory, with nothing to do but their heartbeats.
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

/** Of the run that only counts syncs, where that makes a system slower. */
const TRACE_MS = 1_000

const WARM_UP_TURN_MS = 5_000

export interface RowOptions extends Plan {
  /** Of each system, before the first round. */
  readonly warmUpMs: number
  /** Measurements of each system after each of its starts. */
  readonly rounds: number
  /** A system that is started again may be faster or slower by 5 to 10 % for as long as it runs. */
  readonly starts: number
  /** Where others took more of the machine than this, a measurement is made again. */
  readonly othersShareMax: number
  /** Beside this store, where the row names them. */
  readonly peers: readonly SystemName[]
  /** Another build of this store, which is measured in every row. */
  readonly build: Place | null
  readonly say: (line: string) => void
}

/** A machine that others keep busy is not waited for any longer. */
const ATTEMPTS_MAX = 10

/** All measurements of each subject. */
type Rounds = ReadonlyMap<SubjectName, readonly Measurement[]>

/** What is measured in turn. */
interface Subject {
  readonly name: SubjectName
  readonly system: System
  readonly row: Row
}

/** @returns null where this store can't do what the row asks for. */
export async function runRow(row: Row, options: RowOptions): Promise<RowResult | null> {
  const rounds = new Map<SubjectName, Measurement[]>()
  for (let start = 0; start < options.starts; start++) {
    const found = await runStart(row, options)
    if (!found) return null
    for (const [name, more] of found) rounds.set(name, [...(rounds.get(name) ?? []), ...more])
  }
  return { row, subjects: Array.from(rounds, ([name, all]) => summarize(name, all)) }
}

/** All systems of a row from their start to their end. */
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
    // As many clients for each shard as the others have for all keys.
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

/** None has rested for long when it is measured: Node needs seconds to be as fast again as it was. */
async function warmUpInTurn(subjects: readonly Subject[], ms: number): Promise<void> {
  for (let leftMs = ms; leftMs > 0; leftMs -= WARM_UP_TURN_MS) {
    const turnMs = Math.min(WARM_UP_TURN_MS, leftMs)
    for (const { system, row } of subjects) await warmUp(system, row, turnMs)
  }
}

/** The first measurement that others did not disturb too much, or else the one they disturbed least. */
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

/** The rate at which all of a row are measured; null for as fast as each goes. */
async function rateFor(store: Subject | undefined, plan: Plan): Promise<number | null> {
  if (!store?.row.isHalfRate) return null
  return (await measure(store.system, store.row, plan, null)).rate / 2
}
