/**
 * Drives one seed: checks the invariants after every event, waits for conditions, and reports the
 * result. Each kind of run supplies its own cluster, clients, faults and further invariants.
 */
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { fail } from '../checks/invariants.ts'
import { type ClientStats, emptyStats } from '../clients/memcached-client.ts'
import { type ServerProcess, Violation } from '../clusters/processes.ts'
import { describe, describeReply } from '../codecs/requests.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { FaultKind } from '../faults/random-faults.ts'
import {
  byKey,
  findViolation,
  type HistoryEntry,
  UndecidedError,
} from '../linearizability/search.ts'

/** The invariant that a wait violates by default when it times out. */
export const PROGRESS = 'progress once faults are over'
const POLL_MS = 100
/** A report shows this many operations of a history that is not linearizable. */
const HISTORY_LINES = 12

export interface SimulationResult {
  readonly seed: number
  readonly violation: string | null
  /** The linearizability search reached its step limit. */
  readonly isUndecided: boolean
  /** The servers' state at the violation. */
  readonly state: string
  readonly faults: ReadonlyMap<FaultKind, number>
  readonly stats: ClientStats
  readonly serverCount: number
  /** Number of batches migrated between shards. */
  readonly batchCount: number
  /** The most items that one server has evicted since it last started. */
  readonly evictedCount: number
  readonly eventCount: number
  /** Number of events at which a lease was valid. */
  readonly leaseCount: number
  readonly simulatedMs: number
}

export interface WaitOptions {
  readonly timeoutMs: number
  /** The invariant that is violated after the timeout; by default `PROGRESS`. */
  readonly checker?: string
  /** Advances the world between two polls; by default for 100 ms. */
  readonly pass?: () => Promise<void>
}

/**
 * Polls until a condition holds.
 * @param whyNot Returns null once it holds, and until then what is missing.
 * @throws Violation after the timeout.
 */
export async function waitUntil(
  world: World,
  whyNot: () => string | null,
  { timeoutMs, checker = PROGRESS, pass = () => world.runFor(POLL_MS) }: WaitOptions,
): Promise<void> {
  const endMs = world.nowMs + timeoutMs
  for (let why = whyNot(); why !== null; why = whyNot()) {
    if (world.nowMs > endMs) fail(checker, why)
    await pass()
  }
}

export class Driver {
  readonly stats = emptyStats()
  /** The operations whose linearizability `checkHistory` checks. */
  readonly history: HistoryEntry[] = []
  readonly #seed: number
  readonly #world: World
  readonly #network: SimNetwork
  readonly #faults = new Map<FaultKind, number>()
  #deferred: unknown = null

  constructor(seed: number, world: World, network: SimNetwork) {
    this.#seed = seed
    this.#world = world
    this.#network = network
  }

  /** Throws after the current event: a server would treat an exception as its own failure. */
  defer(error: unknown): void {
    this.#deferred ??= error
  }

  /** Like `fail`, but deferred. */
  failLater(checker: string, what: string): void {
    this.defer(new Violation(`${checker}: ${what}`))
  }

  countFault(kind: FaultKind): void {
    this.#world.trace('!', () => kind)
    this.#faults.set(kind, (this.#faults.get(kind) ?? 0) + 1)
  }

  /**
   * Runs a script until it ends or an invariant is violated.
   * @param check Checks the run's own invariants after every event.
   */
  async run(
    servers: readonly ServerProcess[],
    script: () => Promise<void>,
    check: () => void = () => {},
  ): Promise<SimulationResult> {
    const world = this.#world
    world.onEvent = () => {
      if (this.#deferred) throw this.#deferred
      check()
      const [surprise] = this.stats.surprises
      if (surprise) fail('every reply is one of memcached to its request', surprise)
      const { invalidMessage } = this.#network
      if (invalidMessage) fail('no valid message is rejected', invalidMessage)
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
      seed: this.#seed,
      violation,
      isUndecided,
      state: servers.map(describeServer).join('\n'),
      faults: this.#faults,
      stats: this.stats,
      serverCount: servers.length,
      batchCount: 0,
      evictedCount: 0,
      eventCount: world.eventCount,
      leaseCount: 0,
      simulatedMs: world.nowMs,
    }
  }

  /** @throws UndecidedError if no key has a violation, but the search gave up on one. */
  checkHistory(): void {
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
