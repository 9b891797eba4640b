/**
 * Watches the machines from outside, and checks that the cache is emptied only after their trouble.
 * A trouble justifies flushes until its machine, or its cluster, serves again with nothing due.
 */
import type { Emptying } from '../../../../src/server/keystore/emptying.ts'
import { isQuorum } from '../../../../src/server/raft/config.ts'
import { settingsOf } from '../clusters/small-cluster.ts'
import type { Machine } from '../clusters/token-machine.ts'
import type { World } from '../environment/world.ts'
import type { Plan } from '../plans/plan.ts'
import type { Driver } from '../runs/driver.ts'

/** A server's own record of its service is at most this old, and it notices its trouble this late. */
const SLACK_MS = 1_300
/** A slow disk may take this long to clear the mark of a failed write. */
const MARK_MS = 20_000
const NEVER = Number.NEGATIVE_INFINITY

class Observed {
  startedMs: number | null = null
  /** When it last served with nothing due; null until it has. */
  servedMs: number | null = null
  /** When it last had a working leader, as far as its present process can know. */
  ledMs = NEVER
  /** When it last had a removal to make. */
  missedMs = NEVER
  troubledMs = NEVER
  /** The term that it won after an outage, until it has applied an entry of that or a later term. */
  outageTerm: number | null = null
  epoch = 0
  bootCount = 0
  records: readonly Emptying[] | undefined
}

export class FlushCauses {
  /** The automatic flushes so far. */
  count = 0
  readonly #plan: Plan
  readonly #world: World
  readonly #driver: Driver
  readonly #machines: readonly Machine[]
  readonly #observed = new Map<Machine, Observed>()
  readonly #seen = new Set<string>()
  /** By group, the last term that has followed an outage, until it or a later term has begun to work. */
  readonly #outageTerms = new Map<string | null, number>()
  readonly #longMs: number

  constructor(plan: Plan, world: World, driver: Driver, machines: readonly Machine[]) {
    this.#plan = plan
    this.#world = world
    this.#driver = driver
    this.#machines = machines
    this.#longMs = settingsOf(plan).requestTimeoutMs - SLACK_MS
  }

  /** A standalone server records its flushes only in its log. */
  warned(machine: Machine, { cause }: { cause?: Emptying['cause'] }, message: string): void {
    if (!cause || !message.startsWith('emptied the cache,')) return
    this.#observe(machine)
    this.#judge(cause, machine.host.name, this.#isTroubled(machine))
  }

  /** Call it after each event. */
  check(): void {
    for (const machine of this.#machines) this.#findFlushes(machine)
    for (const machine of this.#machines) this.#observeElection(machine)
    for (const machine of this.#machines) this.#observe(machine)
  }

  #findFlushes(machine: Machine): void {
    const observed = this.#of(machine)
    const records = machine.replica?.machine.cache.emptied
    if (records === observed.records) return
    observed.records = records
    for (const { cause, server, atMs } of records ?? []) {
      if (this.#seen.has(`${server} ${atMs}`)) continue
      this.#seen.add(`${server} ${atMs}`)
      const asker = this.#withId(server)
      // The client of a failed flush has stopped waiting by then.
      const mayRepeatFlush = cause === 'refused' && this.#plan.actions.includes('flush')
      const hasCause = asker
        ? mayRepeatFlush || this.#isTroubled(asker)
        : this.#outageTerms.has(machine.group) || observed.outageTerm !== null
      this.#judge(cause, asker?.host.name ?? 'the cluster', hasCause)
    }
  }

  #judge(cause: Emptying['cause'], who: string, hasCause: boolean): void {
    this.count++
    if (!hasCause) this.#driver.failLater('no flush lacks a cause', `${who}: ${cause}`)
  }

  #observeElection(candidate: Machine): void {
    const { replica, group, isLeader } = candidate
    if (!replica) return
    const { raft, machine } = replica
    const observed = this.#of(candidate)
    // A paused leader, or a copy that leads alone, may apply its flush after the others have moved on.
    const { outageTerm } = observed
    if (outageTerm !== null && (raft.log.termAt(machine.appliedIndex) ?? 0) >= outageTerm)
      observed.outageTerm = null
    if (!isLeader) return
    if (!raft.knowsCommitIndex) {
      const lacksLeader = (id: string): boolean => {
        const voter = this.#withId(id)
        return voter !== undefined && this.#isLongAgo(this.#of(voter).ledMs)
      }
      if (!isQuorum(raft.config, lacksLeader)) return
      this.#outageTerms.set(group, raft.term)
      observed.outageTerm = raft.term
    } else if (
      raft.term >= (this.#outageTerms.get(group) ?? 0) &&
      raft.log.termAt(machine.appliedIndex) === raft.term
    )
      this.#outageTerms.delete(group)
  }

  #observe(machine: Machine): void {
    const { host, replica, gateway, peerList } = machine
    const { nowMs } = this.#world
    const observed = this.#of(machine)
    if (host.epoch !== observed.epoch) this.#observeEnd(machine, observed)
    const hasMissed = gateway?.missed.isAny === true
    const isServing = gateway?.isWritable === true && !hasMissed && !host.isPaused
    observed.startedMs ??= nowMs
    const isLate = machine.isClone || (machine.holdsPort && this.#isLongAgo(observed.startedMs))
    const isSilent = observed.servedMs === null ? isLate : this.#isLongAgo(observed.servedMs)
    if ((isSilent && !peerList) || (!isServing && this.#isTroubled(machine)))
      observed.troubledMs = nowMs
    if (hasMissed) observed.missedMs = nowMs
    if (isServing) observed.servedMs = nowMs
    const raft = replica?.raft
    if (raft?.leaderId && raft.log.termAt(raft.log.commitIndex) === raft.term && !host.isPaused)
      observed.ledMs = nowMs - (host.monotonicMs - raft.contactMs)
  }

  #observeEnd(machine: Machine, observed: Observed): void {
    const { host, holdsPort, bootCount, peerList, token } = machine
    const { nowMs } = this.#world
    // Only the first process of a new member counts as new, unless its port is held.
    if (token && !peerList && !holdsPort && observed.epoch > 0) observed.servedMs ??= NEVER
    const isClosed = !holdsPort || bootCount !== observed.bootCount
    const hasMark = nowMs - observed.missedMs < MARK_MS
    if (hasMark || (isClosed && !peerList && observed.servedMs !== null))
      observed.troubledMs = nowMs
    if (isClosed && observed.servedMs !== null) observed.servedMs = NEVER // its record is gone
    observed.ledMs =
      isClosed || hasMark ? NEVER : Math.min(observed.ledMs, observed.servedMs ?? NEVER)
    observed.epoch = host.epoch
    observed.bootCount = bootCount
  }

  #isTroubled(machine: Machine): boolean {
    return this.#world.nowMs - this.#of(machine).troubledMs < SLACK_MS
  }

  #isLongAgo(timeMs: number): boolean {
    return this.#world.nowMs - timeMs > this.#longMs
  }

  #withId(id: string): Machine | undefined {
    const having = this.#machines.filter((machine) => machine.id === id || machine.lostIds.has(id))
    // A clone has the ID of its original at first.
    return having.find((machine) => this.#isTroubled(machine)) ?? having[0]
  }

  #of(machine: Machine): Observed {
    return this.#observed.getOrInsertComputed(machine, () => new Observed())
  }
}
