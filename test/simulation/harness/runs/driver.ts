/**
 * Drives one seed: injects the plan's faults, checks the invariants after every event, and reports
 * the result. Each preset supplies its own cluster, clients, script and further invariants.
 */

import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { fail } from '../checks/invariants.ts'
import type { Invariant } from '../checks/names.ts'
import { RaftChecks } from '../checks/raft-checks.ts'
import { checkUniques } from '../checks/uniques.ts'
import { type ClientStats, emptyStats } from '../clients/memcached-client.ts'
import { type ServerProcess, Violation } from '../clusters/processes.ts'
import { describe, describeReply } from '../codecs/requests.ts'
import type { World } from '../environment/world.ts'
import { hasReserveFile } from '../faults/actions/disks.ts'
import type { Cluster } from '../faults/context.ts'
import { FaultScheduler } from '../faults/scheduler.ts'
import type { FaultKind } from '../faults/table.ts'
import type { LimitName } from '../known-limits.ts'
import {
  byKey,
  findViolation,
  type HistoryEntry,
  UndecidedError,
} from '../linearizability/search.ts'
import type { Plan } from '../plans/plan.ts'

/** The invariant that a wait violates by default when it times out. */
export const PROGRESS = 'progress once faults are over'
const POLL_MS = 100
/** A report shows this many operations of a history that is not linearizable. */
const HISTORY_LINES = 12
const DISK_ERRORS: readonly FaultKind[] = [
  'sync failure',
  'write failure',
  'disk full',
  'full holder',
  'disk taken',
  'out of room',
]

export interface SimulationResult {
  readonly seed: number
  readonly violation: string | null
  /** The linearizability search reached its step limit. */
  readonly isUndecided: boolean
  /** The servers' state at the violation. */
  readonly state: string
  readonly faults: ReadonlyMap<FaultKind, number>
  readonly limits: ReadonlySet<LimitName>
  readonly stats: ClientStats
  /** Numbers of committed entries and of votes that the Raft invariants were checked on. */
  readonly entryCount: number
  readonly voteCount: number
  /** Number of batches migrated between shards. */
  readonly batchCount: number
  /** The most items that one server has evicted since it last started. */
  readonly evictedCount: number
  readonly eventCount: number
  /** Number of events at which a lease was valid. */
  readonly leaseCount: number
  /** Number of reads that followers answered under their leases. */
  readonly leasedReadCount: number
  readonly simulatedMs: number
}

export interface WaitOptions {
  readonly timeoutMs: number
  /** The invariant that is violated after the timeout; by default `PROGRESS`. */
  readonly checker?: Invariant
  /** Advances the world between two polls; by default for 100 ms. */
  readonly pass?: () => Promise<void>
  /** Called at the timeout. @returns true if an operator has acted, which starts the wait again. */
  readonly maybeRemedy?: () => boolean
}

/**
 * Polls until a condition holds.
 * @param whyNot Returns null once it holds, and until then what is missing.
 * @throws Violation after the timeout.
 */
export async function waitUntil(
  world: World,
  whyNot: () => string | null,
  { timeoutMs, checker = PROGRESS, pass = () => world.runFor(POLL_MS), maybeRemedy }: WaitOptions,
): Promise<void> {
  let endMs = world.nowMs + timeoutMs
  for (let why = whyNot(); why !== null; why = whyNot()) {
    if (world.nowMs > endMs) {
      if (!maybeRemedy?.()) fail(checker, why)
      endMs = world.nowMs + timeoutMs
    }
    await pass()
  }
}

export class Driver {
  readonly stats = emptyStats()
  /** The operations whose linearizability `checkHistory` checks. */
  readonly history: HistoryEntry[] = []
  readonly faults: FaultScheduler
  readonly raft: RaftChecks<ServerProcess>
  /** Called for each server that exits by itself. @returns true to allow an exit that no disk has caused. */
  onExit: (server: ServerProcess, error: Error) => boolean = () => false
  readonly #plan: Plan
  readonly #cluster: Cluster
  readonly #limits = new Set<LimitName>()
  #deferred: unknown = null

  /**
   * @param cluster Has every server that has ever run, because the invariants concern their disks.
   * @param victims The servers that faults may strike. Both arrays may change during the run.
   */
  constructor(plan: Plan, cluster: Cluster, victims = cluster.servers) {
    this.#plan = plan
    this.#cluster = cluster
    this.faults = new FaultScheduler(plan, { ...cluster, servers: victims })
    this.raft = new RaftChecks(
      cluster,
      (error) => this.defer(error),
      (voter) => this.faults.notify('transition', voter),
    )
  }

  /** Throws after the current event: a server would treat an exception as its own failure. */
  defer(error: unknown): void {
    this.#deferred ??= error
  }

  /** Records that the seed has met a row of known-limits.ts. */
  meetLimit(name: LimitName): void {
    this.#cluster.world.trace('!', () => `known limit: ${name}`)
    this.#limits.add(name)
  }

  /** Whether a known limit explains a lifetime that is wrong by at least `errorMs`. */
  readonly isTimeLost = (errorMs: number): boolean => {
    const isLost = this.#cluster.servers.some(({ host }) => host.forgottenShiftMs >= errorMs)
    if (isLost) this.meetLimit('clock set around a reboot')
    return isLost
  }

  /** When machines were restored from images, in a way that may lose writes. */
  readonly restoresMs: number[] = []

  readonly #isRolledBack = (fromMs: number, toMs: number): boolean => {
    const isRestored = this.restoresMs.some((ms) => fromMs <= ms && ms <= toMs)
    if (isRestored) this.meetLimit('CAS unique after images')
    return isRestored
  }

  /** Like `fail`, but deferred. */
  failLater(checker: Invariant, what: string): void {
    this.defer(new Violation(checker, what))
  }

  /**
   * Runs a script until it ends or an invariant is violated.
   * @param check Checks the run's own invariants after every event.
   */
  async run(script: () => Promise<void>, check: () => void = () => {}): Promise<SimulationResult> {
    const { world, servers } = this.#cluster
    world.onEvent = () => {
      if (this.#deferred) throw this.#deferred
      check()
      this.#check()
      this.faults.observe()
    }
    let violation: string | null = null
    let isUndecided = false
    try {
      await script()
    } catch (error) {
      if (error instanceof UndecidedError) isUndecided = true
      else if (error instanceof Violation) violation = error.message
      else throw error
    }
    return {
      seed: this.#plan.seed,
      violation,
      isUndecided,
      state: servers.map(describeServer).join('\n'),
      faults: this.faults.counts,
      limits: this.#limits,
      stats: this.stats,
      ...this.raft.counts,
      batchCount: this.raft.ownership.importedCount,
      evictedCount: 0,
      eventCount: world.eventCount,
      simulatedMs: world.nowMs,
    }
  }

  #check(): void {
    const { network, servers } = this.#cluster
    for (const server of servers) {
      server.onExit = this.#checkExit
      if (server.host.disk.isOverrun) this.#checkOverrun(server)
    }
    this.raft.check()
    const [surprise] = this.stats.surprises
    if (surprise) fail('every reply is one of memcached to its request', surprise)
    // Until two histories are compared, each side finds the other's messages impossible.
    if (!this.raft.isComplete) network.invalidMessage = null
    if (network.invalidMessage) fail('no valid message is rejected', network.invalidMessage)
  }

  #checkOverrun({ host, lacksReserveFile }: ServerProcess): void {
    if (!lacksReserveFile || hasReserveFile(host))
      fail('the disk reserve is never used up', host.name)
    this.meetLimit('incomplete reserve file')
    host.disk.isOverrun = false
  }

  /** A process may exit only on a disk error, on a full disk at startup, or if the preset allows it. */
  readonly #checkExit = (server: ServerProcess, error: Error): void => {
    if (this.onExit(server, error) || server.hasLostFiles) return
    const mayDiskFail =
      this.#plan.features.includes('small disks') ||
      DISK_ERRORS.some((kind) => this.faults.counts.has(kind))
    const diskError = server.wasMember ? /EIO/ : /EIO|ENOSPC|EDQUOT/
    if (mayDiskFail && diskError.test(error.message)) return
    this.failLater('no process ends by itself', `${server.host.name}: ${error.stack}`)
  }

  /** @throws UndecidedError if no key has a violation, but the search gave up on one. */
  checkHistory(): void {
    if (this.#plan.features.includes('volatile cache'))
      checkUniques(this.history, this.#isRolledBack)
    let undecided: UndecidedError | null = null
    for (const [key, entries] of byKey(this.history)) {
      let left: HistoryEntry[] | null = null
      try {
        left = findViolation(entries)
      } catch (error) {
        if (!(error instanceof UndecidedError)) throw error
        undecided = error // the other keys may be easier
      }
      if (!left) continue
      const lines = left.slice(0, HISTORY_LINES).map(describeEntry)
      fail('linearizable', `${key} (hash ${hashOf(key)}), from here on:\n${lines.join('\n')}`)
    }
    if (undecided) throw undecided
  }
}

function describeEntry(entry: HistoryEntry): string {
  const { client, reply, startMs, endMs } = entry
  const span = `[${startMs.toFixed(1)}, ${endMs.toFixed(1)}]`
  return `  ${client} ${describe(entry)} -> ${describeReply(reply)} ${span}`
}

function describeServer({ host, id, group, replica, lastFailure }: ServerProcess): string {
  const name = `${host.name} ${id} ${group}`
  if (!replica) return `${name} down ${lastFailure}`
  const { role, term, log, leaderId } = replica.raft
  const indexes = `last ${log.lastIndex} commit ${log.commitIndex} applied ${replica.machine.appliedIndex}`
  return `${name} ${role} term ${term} ${indexes} leader ${leaderId}`
}
