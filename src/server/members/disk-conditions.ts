/**
 * Tracks how well the disks of a group's servers work, and decides whether a leader has to hand
 * over because of its own.
 *
 * In: this server's own disk and log, and what followers tell of theirs. Out: what this server
 * tells its leader; whether a majority has room for writes; and, if the leader's own disk is the
 * problem, a handover to a voter whose disk is well. The rules are in capacity-rules.ts.
 */

import type { Clock } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { noted } from '../../protocol/cluster/conditions.ts'
import {
  type Condition,
  diskFaults,
  isWell,
  Lag,
  lacksQuorum,
  type SlownessRules,
} from '../limits/capacity-rules.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'
import { memberOf, quorumValue, voterIds } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { EntryId, ServerId } from '../raft/types.ts'
import { SILENT_MS } from './membership.ts'

/** How often a follower tells its leader how its disk is, and how long that is relied on. */
const SAY_MS = 1_000
const KEPT_MS = 3_000
/** How often a leader checks whether others have room, and whether it should hand over. */
const CHECK_MS = 100
/** A leader with a full disk that nobody can relieve for long keeps leadership for up to so long. */
const FULL_PAUSE_MAX_MS = 60_000

export interface DiskConditionsOptions {
  readonly raft: Raft<LogEntry>
  readonly disk: DiskWatch
  readonly clock: Clock
  readonly logger: Logger
  readonly slowness: SlownessRules
  readonly send: (message: PeerMessage) => void
  /** This server has begun to hand over leadership. */
  readonly onHandOver: () => void
}

export class DiskConditions {
  readonly #options: DiskConditionsOptions
  readonly #raft: Raft<LogEntry>
  /**
   * How far the log on this disk is behind the entries that were given to it, and behind those that
   * a majority of the others has.
   */
  readonly #ownLag: Lag
  readonly #leaderLag: Lag
  /** What others told of their disks, and when. */
  readonly #said = new Map<ServerId, { readonly said: Condition; readonly atMs: number }>()
  /** How many damaged places on this disk were replaced. */
  mendedCount = 0
  /** So many voters lack disk space that no writes can be committed. */
  isQuorumShort = false
  /** The same, and not even deletes and flushes can be committed. */
  isQuorumScarce = false
  /** The same, and no entry at all can be committed. */
  isQuorumFull = false
  #sayAtMs = 0
  #checkAtMs = 0
  /** When this server may hand over again because its disk is slow, and because it is full. */
  #slowAgainAtMs = Number.NEGATIVE_INFINITY
  #fullAgainAtMs = Number.NEGATIVE_INFINITY
  #fullPauseMs = 0
  /** When it was last a follower. */
  #followedMs = 0

  constructor(options: DiskConditionsOptions) {
    this.#options = options
    this.#raft = options.raft
    this.#ownLag = new Lag(options.slowness)
    this.#leaderLag = new Lag(options.slowness)
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }

  get own(): Condition {
    const { room, freeBytes, keptBytes } = this.#options.disk
    const slowForMs = Math.round(this.#ownLag.slowForMs(this.#nowMs))
    const { owedIndex } = this.#raft.log
    return { room, freeBytes, keptBytes, slowForMs, owedIndex, mendedCount: this.mendedCount }
  }

  /** @returns how a server's disk is; null if it has not told lately. */
  of(id: ServerId): Condition | null {
    if (id === this.#raft.id) return this.own
    const heard = this.#said.get(id)
    return heard && this.#nowMs - heard.atMs < KEPT_MS ? heard.said : null
  }

  receive(from: ServerId, said: Condition): void {
    const isHeard = this.#raft.role === 'leader' && memberOf(this.#raft.config, from)
    if (isHeard) this.#said.set(from, { said, atMs: this.#nowMs })
  }

  /** To be called after a change: what is told and checked now and then is due at once. */
  refresh(): void {
    this.#sayAtMs = 0
    this.#checkAtMs = 0
  }

  /**
   * To be called in each turn of the loop.
   * @param writtenIndex The last entry that was given to the log.
   */
  watch(nowMs: number, writtenIndex: number): void {
    const raft = this.#raft
    const { stableIndex } = raft.log
    this.#ownLag.update(nowMs, writtenIndex, stableIndex)
    if (raft.role === 'leader') {
      // If all entries are on this disk, the others can't have more.
      const isAllStable = stableIndex === raft.log.lastIndex
      this.#leaderLag.update(nowMs, isAllStable ? stableIndex : this.#othersIndex, stableIndex)
      if (nowMs < this.#checkAtMs) return
      this.#checkAtMs = nowMs + CHECK_MS
      this.#checkQuorumRoom(nowMs)
      this.#maybeYield(nowMs)
    } else {
      this.#leaderLag.reset()
      if (this.#said.size > 0) this.#said.clear()
      this.#followedMs = nowMs
      if (raft.leaderId === null || nowMs < this.#sayAtMs) return
      this.#sayAtMs = nowMs + SAY_MS
      const route = { from: raft.id, to: raft.leaderId }
      const wallMs = Math.floor(this.#options.clock.wallMs())
      this.#options.send({ type: 'condition', ...route, ...this.own, wallMs })
    }
  }

  /** Up to which entry a majority has the log without this server's help. */
  get #othersIndex(): number {
    const raft = this.#raft
    return quorumValue(raft.config, (id) => raft.progressOf(id)?.matchIndex ?? 0)
  }

  #checkQuorumRoom(nowMs: number): void {
    const voters = voterIds(this.#raft.config).map((id) => {
      const progress = this.#raft.progressOf(id)
      const isLive = !progress || nowMs - progress.contactMs < SILENT_MS
      return { room: this.of(id)?.room ?? null, isLive }
    })
    this.isQuorumShort = lacksQuorum(voters, ['low', 'scarce', 'none'])
    this.isQuorumScarce = lacksQuorum(voters, ['scarce', 'none'])
    this.isQuorumFull = lacksQuorum(voters, ['none'])
  }

  #maybeYield(nowMs: number): void {
    const raft = this.#raft
    if (raft.isHandingOver) return
    const { room } = this.#options.disk
    const isFull = room !== 'enough' && !this.isQuorumShort && nowMs >= this.#fullAgainAtMs
    const slowForMs = this.#leaderLag.slowForMs(nowMs)
    const { graceMs, againMs } = this.#options.slowness
    const mayJudge = nowMs >= this.#slowAgainAtMs && nowMs - this.#followedMs >= graceMs
    const isSlow = slowForMs > 0 && mayJudge
    if (!isFull && !isSlow) return
    const { stableIndex } = raft.log
    const isFit = (id: ServerId) => {
      if (!this.#isGood(id)) return false
      return isFull || (raft.progressOf(id)?.matchIndex ?? 0) > stableIndex
    }
    if (!raft.handOver(isFit)) return
    if (isFull) this.#fullAgainAtMs = nowMs + this.#nextFullPauseMs(nowMs, graceMs)
    else this.#slowAgainAtMs = nowMs + againMs
    const why = noted(diskFaults(this.own)).note ?? `the log is ${Math.round(slowForMs)} ms behind`
    this.#options.logger.warn({ term: raft.term }, `handing over leadership: ${why}`)
    this.#options.onHandOver()
  }

  /**
   * How long this server keeps leadership if it gets it back and its disk is still full. Another server
   * may have room only as long as it follows: handed to and fro, nobody would lead for long enough to
   * bring the others up to date, while each leader logs anew what is not answered.
   */
  #nextFullPauseMs(nowMs: number, graceMs: number): number {
    const isNew = nowMs - this.#fullAgainAtMs > FULL_PAUSE_MAX_MS
    this.#fullPauseMs = isNew ? graceMs : Math.min(2 * this.#fullPauseMs, FULL_PAUSE_MAX_MS)
    return this.#fullPauseMs
  }

  /** Whether a server has told lately that its disk is well. */
  #isGood(id: ServerId): boolean {
    const condition = this.of(id)
    return condition !== null && isWell(condition)
  }

  /**
   * For a follower that lacks disk space: up to which entry a majority has the log without its
   * help. Only servers with room count, as the others may be deleting their part of the log in the
   * same way. Nor does one whose log is damaged: what it acknowledged may be gone.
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
   * Hands over leadership, to a voter whose disk is well if there is one, or else to any.
   * @returns false if there is nobody.
   */
  handOverToBest(): boolean {
    return this.#raft.handOver((id) => this.#isGood(id)) || this.#raft.handOver()
  }
}
