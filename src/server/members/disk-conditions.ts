/**
 * Tracks the disk health of a group's servers. Followers report theirs to the leader. The leader
 * determines whether a quorum has space for writes and, if its own disk is the problem, transfers
 * leadership to a voter with a healthy disk. The rules are in capacity-rules.ts.
 */

import type { Clock } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { describeConditions } from '../../protocol/cluster/conditions.ts'
import {
  type DiskHealth,
  diskFaults,
  hungMs,
  isHealthy,
  lacksQuorum,
  PositionLag,
  type SlownessRules,
} from '../limits/capacity-rules.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'
import { memberOf, quorumValue, voterIds } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { EntryId, ServerId } from '../raft/types.ts'
import { DEFER_MS } from './leader-reach.ts'
import { SILENT_MS } from './membership.ts'

/** How often a follower reports its disk health, and how long a report stays valid. */
const REPORT_MS = 1_000
const REPORT_TTL_MS = 3_000
/** How often the leader checks the quorum's free space and whether to transfer leadership. */
const CHECK_MS = 100
/** Maximum backoff between leadership transfers caused by a full disk. */
const FULL_PAUSE_MAX_MS = 60_000

export interface DiskConditionsOptions {
  readonly raft: Raft<LogEntry>
  readonly disk: DiskWatch
  readonly clock: Clock
  readonly logger: Logger
  readonly slowness: SlownessRules
  /** See `itemLimitOf`. */
  readonly itemLimitBytes: () => number
  /** The size of the items if any may be evicted; otherwise 0. */
  readonly cacheBytes: () => number
  /** Whether a server would have to pass leadership on at once. */
  readonly isStopping: (id: ServerId) => boolean
  readonly send: (message: PeerMessage) => void
  /** Called when this server starts a leadership transfer. */
  readonly onLeadershipTransfer: () => void
}

export class DiskConditions {
  readonly #options: DiskConditionsOptions
  readonly #raft: Raft<LogEntry>
  /** The local log's lag behind the entries submitted to it, and behind a quorum of the others. */
  readonly #ownLag: PositionLag
  readonly #leaderLag: PositionLag
  /** The latest report from each follower. */
  readonly #reports = new Map<ServerId, { readonly condition: DiskHealth; readonly atMs: number }>()
  /** The number of corrupt regions repaired on this disk. */
  repairedCount = 0
  /** Too many voters lack disk space for writes to be committed. */
  isQuorumShort = false
  /** Not even deletes and flushes can be committed. */
  isQuorumScarce = false
  /** No entry at all can be committed. */
  isQuorumFull = false
  /** Leader: the size of the items that the disks of a quorum can hold; see `itemLimitOf`. */
  itemLimitBytes = Number.POSITIVE_INFINITY
  /** When this leader was last sending a snapshot. */
  #transferredMs = Number.NEGATIVE_INFINITY
  #reportAtMs = 0
  #checkAtMs = 0
  /** The earliest time of the next leadership transfer for a slow disk, and for a full disk. */
  #slowAgainAtMs = Number.NEGATIVE_INFINITY
  #fullAgainAtMs = Number.NEGATIVE_INFINITY
  #fullPauseMs = 0
  /** When this server was last a follower. */
  #followedMs = 0

  constructor(options: DiskConditionsOptions) {
    this.#options = options
    this.#raft = options.raft
    this.#ownLag = new PositionLag(options.slowness)
    this.#leaderLag = new PositionLag(options.slowness)
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }

  get own(): DiskHealth {
    const { room, freeBytes, keptBytes, isOutOfInodes } = this.#options.disk
    const itemLimitBytes = this.#options.itemLimitBytes()
    const slowForMs = Math.round(this.#ownLag.slowForMs(this.#nowMs))
    const { repairIndex } = this.#raft.log
    return {
      room,
      freeBytes,
      keptBytes,
      slowForMs,
      owedIndex: repairIndex,
      mendedCount: this.repairedCount,
      ...(Number.isSafeInteger(itemLimitBytes) && { itemLimitBytes }),
      ...(isOutOfInodes && { isOutOfInodes }),
    }
  }

  /** Leader: whether the lack of disk space prevents even time entries. */
  get isLogFull(): boolean {
    return this.#options.disk.room === 'none' || this.isQuorumFull
  }

  /** @returns a server's disk health; null if it has not reported recently. */
  of(id: ServerId): DiskHealth | null {
    if (id === this.#raft.id) return this.own
    const report = this.#reports.get(id)
    return report && this.#nowMs - report.atMs < REPORT_TTL_MS ? report.condition : null
  }

  receive(from: ServerId, condition: DiskHealth): void {
    const isAccepted = this.#raft.role === 'leader' && memberOf(this.#raft.config, from)
    if (isAccepted) this.#reports.set(from, { condition, atMs: this.#nowMs })
  }

  /** Call after a change: makes the periodic report and check due immediately. */
  refresh(): void {
    this.#reportAtMs = 0
    this.#checkAtMs = 0
  }

  /** Call on every loop iteration. @param writtenIndex The last index submitted to the log. */
  watch(nowMs: number, writtenIndex: number): void {
    const raft = this.#raft
    const { stableIndex } = raft.log
    this.#ownLag.update(nowMs, writtenIndex, stableIndex)
    if (raft.role === 'leader') {
      // If all entries are durable here, no follower can be ahead.
      const isAllStable = stableIndex === raft.log.lastIndex
      this.#leaderLag.update(nowMs, isAllStable ? stableIndex : this.#othersIndex, stableIndex)
      if (nowMs < this.#checkAtMs) return
      this.#checkAtMs = nowMs + CHECK_MS
      this.#checkQuorumRoom(nowMs)
      this.#maybeTransferLeadership(nowMs)
    } else {
      this.#leaderLag.reset()
      if (this.#reports.size > 0) this.#reports.clear()
      this.#followedMs = nowMs
      if (raft.leaderId === null || nowMs < this.#reportAtMs) return
      this.#reportAtMs = nowMs + REPORT_MS
      const route = { from: raft.id, to: raft.leaderId }
      const wallMs = Math.floor(this.#options.clock.wallMs())
      this.#options.send({ type: 'condition', ...route, ...this.own, wallMs })
    }
  }

  /** The highest index that a quorum has stored, not counting this server. */
  get #othersIndex(): number {
    const raft = this.#raft
    return quorumValue(raft.config, (id) => raft.progressOf(id)?.matchIndex ?? 0)
  }

  #checkQuorumRoom(nowMs: number): void {
    const isLive = (id: ServerId) => {
      const progress = this.#raft.progressOf(id)
      return !progress || nowMs - progress.contactMs < SILENT_MS
    }
    const voters = voterIds(this.#raft.config).map((id) => ({
      room: this.of(id)?.room ?? null,
      isLive: isLive(id),
    }))
    this.isQuorumShort = lacksQuorum(voters, ['low', 'scarce', 'none'])
    this.isQuorumScarce = lacksQuorum(voters, ['scarce', 'none'])
    this.isQuorumFull = lacksQuorum(voters, ['none'])
    const limitBytes = quorumValue(this.#raft.config, (id) => (isLive(id) ? this.#limitOf(id) : 0))
    // A transfer takes the space of a further snapshot at both ends, which is no reason to evict.
    const isReceiving = (id: ServerId) =>
      this.#raft.progressOf(id)?.state === 'snapshot' && isLive(id)
    if (this.#raft.config.members.some(({ id }) => isReceiving(id))) this.#transferredMs = nowMs
    const { isPaced, isTight } = this.#options.disk
    const isPassing = isPaced && !isTight && nowMs - this.#transferredMs < REPORT_TTL_MS
    if (isPassing && !this.isQuorumShort && limitBytes < this.itemLimitBytes) return
    // Where eviction would not help, it has no limit to keep.
    this.itemLimitBytes = limitBytes > 0 ? limitBytes : Number.POSITIVE_INFINITY
  }

  #limitOf(id: ServerId): number {
    return this.of(id)?.itemLimitBytes ?? Number.POSITIVE_INFINITY
  }

  /** Whether the cache has outgrown this server's disk, and not those of a quorum. */
  #isTooSmall(id: ServerId): boolean {
    const limitBytes = this.#limitOf(id)
    const { disk, cacheBytes } = this.#options
    if (id === this.#raft.id && !disk.isTight) return false
    return limitBytes < cacheBytes() && limitBytes < this.itemLimitBytes
  }

  #maybeTransferLeadership(nowMs: number): void {
    const raft = this.#raft
    if (raft.isTransferringLeadership) return
    const { room } = this.#options.disk
    const isShort = room !== 'enough' || this.#isTooSmall(raft.id)
    const isFull = isShort && !this.isQuorumShort && nowMs >= this.#fullAgainAtMs
    const slowForMs = this.#leaderLag.slowForMs(nowMs)
    const stalledForMs = this.#leaderLag.stalledForMs(nowMs)
    const { slowness } = this.#options
    const { graceMs, againMs } = slowness
    const mayJudge = nowMs >= this.#slowAgainAtMs && nowMs - this.#followedMs >= graceMs
    const isHung = stalledForMs >= hungMs(slowness)
    // An election stops reads too, and a leader that applies entries ahead of its disk delays nobody.
    const delaysClients = raft.log.awaitsDisk && (isHung || (slowForMs > 0 && mayJudge))
    const isSlow = delaysClients || stalledForMs >= 2 * graceMs
    if (!isFull && !isSlow) return
    const { stableIndex } = raft.log
    const isEligible = (id: ServerId) => {
      if (this.#options.isStopping(id)) return false
      const isAhead = (raft.progressOf(id)?.matchIndex ?? 0) > stableIndex
      if (room === 'enough' && !isSlow && this.#isTooSmall(id)) return false
      if (this.isHealthy(id)) return isFull || isAhead
      // After a long hang, even a voter with a slow, full or repaired disk is the better leader.
      return isAhead && isHung && stalledForMs >= graceMs
    }
    // This leader refuses writes, so even a voter with a slow or repaired disk is the better one.
    const hasRoom = (id: ServerId) => {
      const health = this.of(id)
      return health?.room === 'enough' && health.owedIndex === 0 && !this.#options.isStopping(id)
    }
    const refusesWrites = isFull && room !== 'enough'
    const hasBegun =
      raft.transferLeadership(isEligible) || (refusesWrites && raft.transferLeadership(hasRoom))
    if (!hasBegun) return
    // If the transfer times out, this server has the longest log, and would win the election.
    if (refusesWrites) raft.deferCampaigns(nowMs + DEFER_MS)
    if (isFull) this.#fullAgainAtMs = nowMs + this.#nextFullPauseMs(nowMs, graceMs)
    else this.#slowAgainAtMs = nowMs + againMs
    const otherwise = isFull
      ? 'the disk is too small for the cache'
      : `the log is ${Math.round(slowForMs)} ms behind`
    const why = describeConditions(diskFaults(this.own)) ?? otherwise
    this.#options.logger.warn({ term: raft.term }, `transferring leadership: ${why}`)
    this.#options.onLeadershipTransfer()
  }

  /**
   * How long this server keeps leadership if it is reelected with a disk that is still full.
   * Another server may have space only while it is a follower. Without backoff, leadership would
   * bounce too fast for followers to catch up, while each leader logs the unanswered writes again.
   */
  #nextFullPauseMs(nowMs: number, graceMs: number): number {
    const isNew = nowMs - this.#fullAgainAtMs > FULL_PAUSE_MAX_MS
    this.#fullPauseMs = isNew ? graceMs : Math.min(2 * this.#fullPauseMs, FULL_PAUSE_MAX_MS)
    return this.#fullPauseMs
  }

  /** Whether a server has recently reported a healthy disk. */
  isHealthy(id: ServerId): boolean {
    const condition = this.of(id)
    return condition !== null && isHealthy(condition)
  }

  /**
   * For a follower that is low on disk space: the last entry that a quorum stores without it. Only
   * servers with enough space count, because the others may be deleting their logs in the same way.
   * A server with a corrupt log does not count either: it may have lost acknowledged entries.
   */
  heldWithout(id: ServerId): EntryId | undefined {
    const { term, log, config } = this.#raft
    if ((this.of(id)?.room ?? 'enough') === 'enough') return undefined
    const index = quorumValue(config, (other) => {
      const condition = this.of(other)
      if (other === id || condition?.room !== 'enough' || condition.owedIndex > 0) return 0
      return other === this.#raft.id
        ? log.stableIndex
        : (this.#raft.progressOf(other)?.matchIndex ?? 0)
    })
    return { term, index }
  }

  /**
   * Transfers leadership, preferably to a voter that is not stopping and has a healthy disk.
   * @returns false if there is no eligible voter.
   */
  transferLeadership(): boolean {
    const isStaying = (id: ServerId): boolean => !this.#options.isStopping(id)
    return (
      this.#raft.transferLeadership((id) => isStaying(id) && this.isHealthy(id)) ||
      this.#raft.transferLeadership(isStaying) ||
      this.#raft.transferLeadership()
    )
  }
}
