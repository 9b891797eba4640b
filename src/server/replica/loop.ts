/**
 * Drives the Raft core. Input only schedules a turn.
 *
 * A turn first installs a received snapshot, if there is one. It then sends messages, because the
 * followers' disks take longest, and starts its own append. Next it applies the committed entries, and
 * serves lagging followers and reads. Finally, it writes each connection's replies with one system call,
 * and sets one timer for the next deadline. If the term or the vote has changed, messages and reads wait
 * until that change is synced.
 *
 * A turn waits for the disk only to save a vote or to install a snapshot. No other turn begins
 * meanwhile, but requests still time out.
 */

import { asError, type Clock, type Timer, type Timers } from '../../io/io.ts'
import type { EmptyingWatch } from '../cache/emptying-watch.ts'
import type { EvictionUpkeep } from '../cache/eviction/upkeep.ts'
import type { Fills } from '../cache/fills.ts'
import type { SessionKeeper } from '../cache/session-keeper.ts'
import type { StaleCache } from '../cache/stale-cache.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { LogEntry } from '../log/record.ts'
import type { VoteFile } from '../log/vote-file.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'
import type { Message } from '../raft/messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { Ready } from '../raft/ready.ts'
import type { ReadState } from '../raft/types.ts'
import { AWAITING_FILLS, type FollowerReads } from '../read/follower-reads.ts'
import type { Lag } from '../read/lag.ts'
import type { LeaderReads } from '../read/leader-reads.ts'
import type { Reader, Reads } from '../read/reads.ts'
import type { Wait } from '../requests/batch-delay.ts'
import type { Batching } from '../requests/batching.ts'
import type { RequestMetrics } from '../requests/metrics.ts'
import type { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'
import type { ForwardServer } from '../write/forward-server.ts'
import type { Forwarder } from '../write/forwarder.ts'
import type { Orphans } from '../write/orphans.ts'
import type { Proposer } from '../write/proposer.ts'
import type { Admin } from './admin.ts'
import type { LocalLog } from './local-log.ts'
import type { Attached, OpenRequests } from './open-requests.ts'
import type { RoleChanges } from './role-changes.ts'

/** How often a follower that cannot save its vote asks for the commit index. */
const COMMIT_QUERY_MS = 100
/** A leader's turn waits at most this long for pending input to be processed. */
const INPUT_MS_MAX = 25

export interface ReplicaLoopOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly voteFile: VoteFile
  readonly localLog: LocalLog
  readonly snapshots: SnapshotExchange
  readonly openRequests: OpenRequests
  readonly batching: Batching
  readonly metrics: RequestMetrics
  readonly attached: Attached
  readonly proposer: Proposer
  readonly forwarder: Forwarder
  readonly forwardServer: ForwardServer
  readonly orphans: Orphans
  readonly fills: Fills
  readonly reads: Reads
  readonly followerReads: FollowerReads
  readonly leaderReads: LeaderReads
  readonly lag: Lag
  readonly staleCache: StaleCache
  readonly evictionUpkeep: EvictionUpkeep
  readonly emptyingWatch: EmptyingWatch
  readonly sessionKeeper: SessionKeeper
  readonly maintenance: Maintenance
  readonly roleChanges: RoleChanges
  readonly admin: Admin
  readonly tick: () => void
  /** See `ReplicaOptions` for these four. */
  readonly send: (message: PeerMessage) => boolean
  readonly flush: (() => void) | undefined
  readonly onSettled: (() => void) | undefined
  readonly yieldToClients: (() => Promise<void>) | undefined
  readonly fail: (error: Error) => void
}

export class ReplicaLoop {
  isStopped = false
  isSavingVote = false
  readonly #options: ReplicaLoopOptions
  #isPumping = false
  #isPumpDue = false
  /** Stays true across an early turn. Otherwise, background work would gain a callback with each. */
  #isTurnScheduled = false
  #dueSinceMs = Number.POSITIVE_INFINITY
  #pumping: Promise<void> = Promise.resolve()
  /** Whether input arrived while the loop waited for the disk. */
  #isPumpMissed = false
  #timer: Timer | null = null
  #timerAtMs = Number.POSITIVE_INFINITY
  #commitQueryAtMs = 0

  constructor(options: ReplicaLoopOptions) {
    this.#options = options
  }

  /** Schedules a turn, after all pending input has been processed. */
  wake(): void {
    if (this.#isPumpDue) return this.#maybeTurnEarly()
    this.#isPumpDue = true
    this.#dueSinceMs = this.#nowMs
    if (this.#isTurnScheduled) return
    this.#isTurnScheduled = true
    this.#options.timers.soon(this.#scheduledTurn)
  }

  /** A burst of requests must not delay a leader's heartbeats until its followers suspect it. */
  #maybeTurnEarly(): void {
    if (this.#options.raft.role !== 'leader' || this.#isPumping) return
    if (this.#nowMs - this.#dueSinceMs < INPUT_MS_MAX) return
    this.#dueSinceMs = Number.POSITIVE_INFINITY
    // The caller may be in the middle of a request, so the turn waits until the caller has returned.
    void Promise.resolve().then(this.#turn)
  }

  /** Like `wake`, but runs the turn at once if no other input could join it. */
  wakeForReads(): void {
    const isFree = !this.#isPumpDue && !this.#isPumping
    if (isFree && this.#options.openRequests.hasNothingToBatch) this.#turn()
    else this.wake()
  }

  /** Lets entries that are held back proceed, because a read waits for them. */
  endHold(): void {
    const { raft, fills } = this.#options
    if (raft.endHold() || fills.urgeLeader()) this.wake()
  }

  /** Begins no further turn. */
  stop(): void {
    this.isStopped = true
    this.#timer?.cancel()
  }

  /** Resolves when the turn in progress has ended. */
  settled(): Promise<void> {
    return this.#pumping
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }

  readonly #scheduledTurn = (): void => {
    this.#isTurnScheduled = false
    this.#turn()
  }

  /** Kept as one function, because V8 has to look up the code of each new closure. */
  readonly #turn = (): void => {
    const { raft, admin, fail } = this.#options
    this.#isPumpDue = false
    if (this.isStopped) return
    if (!this.#isPumping) this.#pumping = this.#pump()
    else {
      this.#isPumpMissed = true
      // The loop may be waiting for disk space to write a vote: a stop must not wait for that.
      if (raft.role !== 'leader') admin.deposed()
      try {
        this.#keepDeadlines()
      } catch (error) {
        fail(asError(error))
      }
    }
  }

  async #pump(): Promise<void> {
    const { raft, voteFile, localLog, openRequests, batching } = this.#options
    const { attached, forwarder, reads, tick, fail } = this.#options
    this.#isPumping = true
    try {
      this.#beginTurn()
      const nowMs = this.#nowMs
      forwarder.dispatchWaiting(nowMs)
      const wait = batching.turn(nowMs, openRequests.isAnyWaiting)
      const mayWait = wait !== null
      const mayReadsLeave = !mayWait || batching.mayReadsLeave()
      const asked = mayReadsLeave ? reads.ask(nowMs) : []
      if (!mayWait) {
        forwarder.sendForwards()
        attached.router?.send(nowMs)
      }
      for (let ready = raft.takeReady(mayWait); ready; ready = raft.takeReady(mayWait)) {
        if (ready.install) await localLog.install(ready.install)
        if (this.isStopped) return
        // Send first, because followers take longer than the local log, unless a vote must become
        // durable. Append before saving the vote, so the log reports no replaced entry as durable.
        if (!ready.hardState) this.#sendAll(ready.messages)
        if (ready.entries.length > 0) localLog.append(ready.entries)
        localLog.apply(ready.committed)
        if (ready.committed.length > 0 && raft.isCatchingUp) this.#pauseApplying()
        if (ready.hardState) {
          this.isSavingVote = true
          await voteFile.write(ready.hardState)
          this.isSavingVote = false
          tick()
          raft.hardStateSaved()
          if (this.isStopped) return
          this.#sendAll(ready.messages)
        }
        this.#serve(ready)
      }
      this.#endTurn(nowMs, wait, asked)
    } catch (error) {
      fail(asError(error))
    }
    this.#isPumping = false
    // The time for input begins now. Otherwise, slow turns would follow each other without a break.
    if (this.#isPumpDue) this.#dueSinceMs = this.#nowMs
    if (this.#isPumpMissed) {
      this.#isPumpMissed = false
      this.wake()
    }
    this.#arm()
  }

  /** A follower that catches up serves its clients between two steps. */
  #pauseApplying(): void {
    const { raft, timers, yieldToClients } = this.#options
    raft.isApplyingPaused = true
    timers.soon(async () => {
      await yieldToClients?.()
      raft.isApplyingPaused = false
      this.wake()
    })
  }

  /** Does what the passing of time has made due. */
  #beginTurn(): void {
    const { localLog, openRequests, attached, proposer } = this.#options
    const { orphans, staleCache, maintenance, tick } = this.#options
    tick()
    orphans.update()
    localLog.apply([])
    const tickMs = this.#nowMs
    openRequests.expire(tickMs)
    maintenance.runDue(tickMs, localLog.writtenIndex)
    this.#options.admin.completeRemovals()
    this.#options.sessionKeeper.runDue(tickMs)
    staleCache.update(proposer.evictAll)
    attached.volatileCache?.refreshTime()
  }

  /** Serves the reads of clients, and the followers that need old entries or a snapshot. */
  #serve(ready: Ready<LogEntry>): void {
    const { state, localLog, snapshots, metrics, reads, fail } = this.#options
    this.#handleReadStates(ready.readStates)
    for (const read of ready.logReads) {
      localLog.read(read).catch((error) => fail(asError(error)))
    }
    for (const to of ready.snapshots) snapshots.sendTo(to)
    if (!reads.isIdle) metrics.at(this.#nowMs)
    if (!snapshots.isLoading) reads.serve(state.machine.appliedIndex)
  }

  /** @param asked The reads whose index was requested in this turn. */
  #endTurn(nowMs: number, wait: Wait, asked: readonly Reader[]): void {
    const {
      state,
      localLog,
      snapshots,
      openRequests,
      batching,
      attached,
      forwarder,
      forwardServer,
    } = this.#options
    const { reads, followerReads, leaderReads, evictionUpkeep, roleChanges, flush, onSettled } =
      this.#options
    // Reads that their clients confirm may have arrived without causing any other work.
    if (!snapshots.isLoading) reads.serve(state.machine.appliedIndex)
    if (followerReads.release()) this.wake()
    // After applying, so that one step of evictions leads to the next on an idle server.
    evictionUpkeep.runDue(nowMs)
    this.#options.emptyingWatch.runDue()
    attached.volatileCache?.runDue()
    if (wait === null) forwarder.sendForwards()
    forwardServer.sendResults()
    leaderReads.send(nowMs)
    flush?.()
    localLog.releaseMemory()
    roleChanges.announce()
    onSettled?.()
    batching.endTurn()
    if (reads.isAsking) {
      // Use the wait for the read index to prefetch the items into the CPU cache.
      for (const { key } of asked) if (key !== undefined) state.machine.items.prefetchKey(key)
    }
    if (openRequests.isAnyWaiting) {
      if (wait === 'turn') this.wake()
      else if (wait === 'clients') batching.waitForClients()
    }
  }

  #handleReadStates(readStates: readonly ReadState[]): void {
    const { raft, localLog, fills, reads } = this.#options
    for (const { id, index, pending } of readStates) {
      reads.indexKnown(id, index, pending)
      fills.confirmed(id)
      if (raft.role !== 'leader') localLog.noteCommitted(index)
    }
    if (readStates.length > 0 && reads.mayAsk) this.wake()
  }

  #sendAll(messages: readonly Message<LogEntry>[]): void {
    const { raft, send, flush } = this.#options
    for (const message of messages) {
      if (!send(message)) raft.outgoingLost(message.to)
    }
    flush?.()
  }

  /** Times out requests while the loop itself waits for the disk. */
  #keepDeadlines(): void {
    const { openRequests, attached, flush, onSettled } = this.#options
    openRequests.expire(this.#nowMs)
    if (this.isSavingVote) this.#maybeServeThroughLeader(this.#nowMs)
    attached.router?.send(this.#nowMs)
    flush?.()
    onSettled?.()
    this.#armFor(openRequests.dueMs)
  }

  /** A follower whose stalled disk cannot record the new term serves its clients through the leader. */
  #maybeServeThroughLeader(nowMs: number): void {
    const { raft, localLog, batching, forwarder, forwardServer } = this.#options
    const { orphans, reads, leaderReads, lag, roleChanges } = this.#options
    if (raft.role !== 'follower' || !lag.isOverdue(nowMs)) return
    roleChanges.announce()
    orphans.update()
    reads.ask(nowMs)
    this.#maybeQueryCommit(nowMs)
    const { messages, committed, readStates } = raft.takeWhileSaving()
    this.#sendAll(messages)
    localLog.apply(committed)
    this.#handleReadStates(readStates)
    forwarder.dispatchWaiting(nowMs)
    forwarder.sendForwards()
    forwardServer.sendResults()
    leaderReads.send(nowMs)
    batching.endTurn()
  }

  /**
   * Such a follower acknowledges nothing, so the leader tells it of no commit. But the writes that it
   * has accepted as the previous leader wait for that commit.
   */
  #maybeQueryCommit(nowMs: number): void {
    const { raft } = this.#options
    if (nowMs < this.#commitQueryAtMs || raft.settledIndex <= raft.log.commitIndex) return
    this.#commitQueryAtMs = nowMs + COMMIT_QUERY_MS
    raft.readIndex(AWAITING_FILLS) // no read has this ID
  }

  /** Sets the timer for the next deadline. */
  #arm(): void {
    const { raft, openRequests, forwarder, leaderReads } = this.#options
    if (this.isStopped) return
    const fetchAtMs = leaderReads.dueMs(this.#nowMs)
    const sendAtMs = Math.min(forwarder.retryAtMs, forwarder.sendAtMs, fetchAtMs)
    this.#armFor(Math.min(raft.deadlineMs, openRequests.dueMs, sendAtMs))
  }

  #armFor(atMs: number): void {
    if (atMs === Infinity) return
    if (this.#timerAtMs <= atMs && this.#timer) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#options.timers.after(Math.max(1, atMs - this.#nowMs), () => {
      this.#timer = null
      this.wake()
      // If the timer is late, input has already had its time.
      this.#dueSinceMs = Math.min(this.#dueSinceMs, atMs)
      this.#maybeTurnEarly()
    })
  }
}
