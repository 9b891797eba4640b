/**
 * The Raft core: a state machine that takes messages and time, and says what has to be done.
 *
 * In:  tick, step, propose, proposeConfig, campaign, readIndex, stable,
 *      hardStateSaved, entriesRead, receiving, outgoingLost, incomingClosed, handOver,
 *      compact, snapshotMoved, snapshotFailed, snapshotReceived.
 * Out: takeReady.
 *
 * It does elections (PreVote, CheckQuorum), replication, the commit rule, configuration changes of
 * one server at a time, handing over leadership, ReadIndex, and reads under a lease. It has no
 * socket, file, timer, clock or random numbers: its driver (`Replica`) supplies time and
 * randomness, so equal inputs in equal order give equal outputs.
 *
 * The driver must carry out each `Ready` in the order that its type says. Otherwise a server may
 * send its vote before that is durable, lose it in a crash, and vote again in the same term, which
 * then may have two leaders.
 *
 * Each tick brings the time in milliseconds; ticks are not counted. So a process that was stopped
 * for a while notices it at once, and a leader that slept steps down before it serves anybody. For
 * this the driver must read the clocks and call `tick` before every `step`, `campaign`, `readIndex`
 * and `incomingClosed`.
 *
 * Source: Ongaro's thesis, 3 (core), 4.1 (membership), 6.4 (reads), 9.6 (PreVote), 10.2.1 (the
 * leader writes to its disk in parallel); etcd's raft for flow control and for the hints in
 * rejections.
 */
import {
  EMPTY_CONFIG,
  isQuorum,
  isSingleChange,
  memberOf,
  quorumSize,
  quorumValue,
  voterCount,
  voterIds,
} from './config.ts'
import { Lease } from './lease.ts'
import { LogTime } from './log-time.ts'
import { PROBE_BYTES_MAX, Progress } from './progress.ts'
import { RaftLog, type RaftLogState } from './raft-log.ts'
import { type PendingRead, ReadRounds } from './read-rounds.ts'
import type {
  Append,
  AppendResp,
  Busy,
  Config,
  Entry,
  EntryId,
  HardState,
  Heartbeat,
  HeartbeatResp,
  LogRead,
  Message,
  Payload,
  PreVote,
  ReadIndex,
  ReadState,
  Ready,
  Role,
  ServerId,
  Snapshot,
  Vote,
} from './types.ts'

export interface RaftTiming {
  /** The time between the heartbeats of an idle leader. */
  readonly heartbeatMs: number
  /**
   * A server that hears a leader grants no votes for this long. Without a leader it stands for
   * election after one to two times as long.
   */
  readonly electionTimeoutMs: number
  /** A leader that has not heard from a quorum for this long steps down. */
  readonly quorumTimeoutMs: number
  /** After a failed campaign the next one begins one to two times this long later. */
  readonly campaignTimeoutMs: number
  /** If the leader's connection closes, the election begins within this time. */
  readonly closedLeaderDelayMs: number
  /**
   * A leader asks only as many voters as it needs whether it still leads. If they have not answered
   * after this long, it asks all.
   */
  readonly roundPatienceMs: number
  /** How long a newer commit index may wait to be sent to a follower together with entries. */
  readonly commitDelayMs: number
  /** While an append is on its way to a peer, the next one waits until it has this many bytes. */
  readonly gatherBytes: number
}

/** So long after it was sent a datagram may still arrive, for this purpose. */
const LATE_DATAGRAM_MS = 10

export const DEFAULT_TIMING: RaftTiming = {
  heartbeatMs: 100,
  electionTimeoutMs: 600,
  quorumTimeoutMs: 1_000,
  campaignTimeoutMs: 150,
  closedLeaderDelayMs: 50,
  roundPatienceMs: 5,
  commitDelayMs: 2,
  gatherBytes: 256 * 1024,
}

const APPEND_BYTES_MAX = 1024 * 1024
/** How much the driver reads from the log at a time. It is more, as each read takes a while. */
const READ_BYTES_MAX = 4 * APPEND_BYTES_MAX
/**
 * A probe that has no answer after this share of `heartbeatMs` is sent again at the next answer to
 * a heartbeat. Less than 1, because such an answer may come a little early.
 */
const PROBE_PATIENCE = 0.8
/** A candidate waits longer for votes by this many times what its own disk took for its vote. */
const DISK_PATIENCE = 3
/** But no longer than this: a disk that hung or was full for an hour says nothing of the others. */
const DISK_PATIENCE_MAX_MS = 30_000
/** If voters take long to answer, a candidate waits at most this many times as long as usual. */
const VOTE_PATIENCE_MAX = 16
/** A follower that has been writing for longer, and acknowledged nothing, has a disk that hangs. */
const WRITING_MAX_MS = 10_000
const APPLY_BYTES_MAX = 4 * 1024 * 1024
/** Proposals are refused while more than this is proposed and not yet applied. */
const UNAPPLIED_BYTES_MAX = 64 * 1024 * 1024
/**
 * All commands of an entry share its time: one that comes more than this later gets a new entry.
 */
const JOIN_MS = 10
/** The most bytes of entries that are kept in memory for followers that lag. */
const TAIL_BYTES_MAX = 64 * 1024 * 1024

export interface RaftOptions<E extends Entry> {
  readonly id: ServerId
  readonly hardState: HardState
  readonly log: RaftLogState<E>
  readonly nowMs: number
  readonly wallMs: number
  /** Time since the machine started, from `Clock.passedMs`. */
  readonly passedMs: number
  /** This server's estimate of log time now. */
  readonly logTimeMs: number
  /** Returns random numbers, uniform in [0, 1). */
  readonly random: () => number
  /** Makes the driver's entry for a payload. */
  readonly createEntry: (id: EntryId, timeMs: number, payload: Payload) => E
  /**
   * Adds `count` commands to the newest entry, which was not handed out yet. Returns false if that
   * is not possible. Absent: each proposal becomes an entry of its own.
   */
  readonly extendEntry?: (entry: E, command: Uint8Array, count: number) => boolean
  /** Called before an entry is handed out: no more commands are added to it. */
  readonly closeEntry?: (entry: E) => void
  readonly timing?: RaftTiming
  /** Is told why this server gives or refuses a vote. */
  readonly explain?: (what: string) => void
}

export interface Refusal {
  readonly refused:
    | 'notLeader'
    | 'handingOver'
    | 'tooFewVoters'
    | 'busy'
    | 'configPending'
    | 'notSingleChange'
}

export class Raft<E extends Entry> {
  readonly id: ServerId
  readonly log: RaftLog<E>
  readonly #timing: RaftTiming
  readonly #random: () => number
  readonly #createEntry: RaftOptions<E>['createEntry']
  readonly #extendEntry: RaftOptions<E>['extendEntry']
  readonly #closeEntry: RaftOptions<E>['closeEntry']
  readonly #explain: RaftOptions<E>['explain']

  #role: Role = 'follower'
  #term: number
  #vote: ServerId
  #leaderId: ServerId | null = null
  #nowMs: number
  #wallMs: number
  #passedMs: number

  /** When this server last heard from a leader, and from which. */
  #leaderContactMs = Number.NEGATIVE_INFINITY
  #leaderContactId: ServerId | null = null
  /** The last leader whose connection closed, and when. */
  #closedLeader: { readonly id: ServerId; readonly atMs: number } | null = null
  #electionDeadlineMs: number
  /** Since when the driver has been making term and vote durable; null if it is not. */
  #savingSinceMs: number | null = null
  /** The next candidacy waits this many times as long as usual for votes. */
  #votePatience = 1
  /** Candidate: when voters that have not answered are asked again; Infinity in other roles. */
  #askAgainMs = Number.POSITIVE_INFINITY
  /** Candidate: whether the leader itself asked for this election. */
  #isAskedToStand = false
  /** Answers to this server's campaign. `timeMs` is the voter's log time, if it gave its vote. */
  #votes = new Map<ServerId, { readonly granted: boolean; readonly timeMs: number }>()

  /** Follower: up to here its log is known to be the same as that of this term's leader. */
  #matchedIndex = 0
  /** Follower: the term of the leader that `#matchedIndex` and `#ackedIndex` are about. */
  #matchedTerm = 0
  /** Follower: the leader is to be sent an acknowledgement with the next `Ready`. */
  #ackOwed = false
  /** Follower: the last index that was acknowledged to the leader. */
  #ackedIndex = 0

  /** Leader: what it knows of every other member. */
  #progress = new Map<ServerId, Progress>()
  #heartbeatDueMs = 0
  /** When all members were last sent a heartbeat. */
  #broadcastMs = 0
  #reads = new ReadRounds()
  /** Leader: the index of its first entry in this term. */
  #firstIndex = 0
  readonly #lease: Lease
  #unappliedBytes = 0
  /** How many bytes this server ever appended as a leader. */
  #appendedBytes = 0
  #mayWait = false
  #isWaiting = false
  /** Leader: who is to take over, until when, and whether that server was asked to stand yet. */
  #handover: { readonly to: ServerId; readonly untilMs: number; isAsked: boolean } | null = null
  readonly #logTime: LogTime

  #hardStateDirty = false
  #newEntries: E[] = []
  /** The newest entry, as long as commands may be added to it. */
  #openEntry: E | null = null
  #messages: Message<E>[] = []
  #readStates: ReadState[] = []
  #logReads: LogRead[] = []
  #snapshots: ServerId[] = []
  #install: Snapshot | null = null

  constructor(options: RaftOptions<E>) {
    this.id = options.id
    this.log = new RaftLog(options.log)
    this.#timing = options.timing ?? DEFAULT_TIMING
    this.#random = options.random
    this.#createEntry = options.createEntry
    this.#extendEntry = options.extendEntry
    this.#closeEntry = options.closeEntry
    this.#explain = options.explain
    // This server may have voted in the term of the log's last entry. If the saved term is older,
    // that vote is not known, so it must not give another one in that term: it is taken to have
    // voted for itself.
    const lastTerm = this.log.last.term
    this.#term = Math.max(options.hardState.term, lastTerm)
    this.#vote = options.hardState.term >= lastTerm ? options.hardState.vote : this.id
    this.#nowMs = options.nowMs
    this.#wallMs = options.wallMs
    this.#passedMs = options.passedMs
    this.#logTime = new LogTime(options.logTimeMs, options.passedMs)
    this.#lease = new Lease(this.#timing.electionTimeoutMs)
    // Just before its process ended, this server may have promised a leader to withhold its vote.
    if (this.#keepsPromises) this.#leaderContactMs = options.nowMs
    this.#electionDeadlineMs = this.#after(this.#timing.electionTimeoutMs)
  }

  get role(): Role {
    return this.#role
  }

  /** The newest round of heartbeats that this server has begun. */
  get round(): number {
    return this.#reads.round
  }

  get term(): number {
    return this.#term
  }

  get leaderId(): ServerId | null {
    return this.#leaderId
  }

  get config(): Config {
    return this.log.config?.config ?? EMPTY_CONFIG
  }

  get isVoter(): boolean {
    return memberOf(this.config, this.id)?.voter === true
  }

  /**
   * Whether this server may stand for election. A voter that has lost entries to damage may not.
   */
  get #mayLead(): boolean {
    return this.isVoter && !this.log.isOwing
  }

  /** What this leader knows of a peer; undefined on other servers. */
  progressOf(id: ServerId): Readonly<Progress> | undefined {
    return this.#progress.get(id)
  }

  /** Log time as of the last tick: what a leader's new entries get; on other servers a guess. */
  get logTimeMs(): number {
    return Math.max(this.log.lastTimeMs, this.#logTime.at(this.#passedMs))
  }

  /** Leader: bytes of the entries that were not handed out to be applied yet. */
  get unappliedBytes(): number {
    return this.#unappliedBytes
  }

  /** Whether entries were held back only because `takeReady` was told that more would come. */
  get isWaiting(): boolean {
    return this.#isWaiting
  }

  /** When the present leader was last known to lead. */
  get ledAtMs(): number {
    return this.#role === 'leader' ? this.#nowMs : this.#leaderContactMs
  }

  get isHandingOver(): boolean {
    return this.#handover !== null
  }

  /**
   * Whether a lease assures that nothing is committed anywhere that is not committed here. Then a
   * read that had arrived before the clocks were read may be served at the commit index.
   */
  holdsLease(monotonicMs: number, wallMs: number): boolean {
    // Voters may elect the successor in spite of their promises, so a leader that has begun to hand
    // over has no lease for the rest of its term, however the handover ends.
    if (this.#role !== 'leader' || this.#handover) return false
    return this.#lease.holds(monotonicMs, wallMs)
  }

  /** When the next tick has something to do. */
  get deadlineMs(): number {
    if (this.#role !== 'leader') {
      if (this.#savingSinceMs !== null) return Number.POSITIVE_INFINITY
      return Math.min(this.#electionDeadlineMs, this.#askAgainMs)
    }
    let deadlineMs = this.#heartbeatDueMs
    if (this.#handover) deadlineMs = Math.min(deadlineMs, this.#handover.untilMs)
    for (const { newsDueMs } of this.#progress.values()) {
      if (newsDueMs !== null) deadlineMs = Math.min(deadlineMs, newsDueMs)
    }
    return deadlineMs
  }

  // ---------------------------------------------------------------- inputs

  tick(nowMs: number, wallMs: number, passedMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs)
    this.#wallMs = wallMs
    this.#passedMs = passedMs
    if (this.#role === 'leader') {
      const isOverdue = this.#handover !== null && this.#nowMs >= this.#handover.untilMs
      if (isOverdue || !this.#hasQuorumContact()) {
        this.#becomeFollower(this.#term, null)
      } else if (this.#nowMs >= this.#heartbeatDueMs) {
        this.#broadcastHeartbeat()
      }
    } else if (this.#savingSinceMs === null && this.#nowMs >= this.#electionDeadlineMs) {
      if (this.#role === 'candidate') {
        // Too few have answered, whatever some did: the others may still be writing votes to slow disks.
        this.#votePatience = Math.min(VOTE_PATIENCE_MAX, 2 * this.#votePatience)
      }
      if (this.#mayLead) this.#campaign()
      else this.#becomeFollower(this.#term, null)
    } else if (this.#savingSinceMs === null && this.#nowMs >= this.#askAgainMs) {
      this.#askForVotes(this.#term)
    }
  }

  /**
   * Term and vote of the last `Ready` are durable, and its messages are sent now. So the time to
   * wait for votes begins now, and is longer if this server's disk was slow, as others may be too.
   */
  hardStateSaved(): void {
    if (this.#savingSinceMs === null) return
    const patientMs = this.#electionDeadlineMs + DISK_PATIENCE * (this.#nowMs - this.#savingSinceMs)
    this.#electionDeadlineMs = Math.min(patientMs, this.#nowMs + DISK_PATIENCE_MAX_MS)
    this.#savingSinceMs = null
    // They were asked only now.
    if (this.#role === 'candidate') this.#askAgainMs = this.#nowMs + this.#askAgainAfterMs
  }

  /**
   * Stands for election, beginning with a PreVote. If this server has promised a leader not to, it
   * does so when the promise is over. Does nothing on a leader, on a learner, on a server that lost
   * entries to damage, or while votes may be on their way.
   */
  campaign(): void {
    if (this.#role === 'candidate' || this.#savingSinceMs !== null) return
    this.#campaign()
  }

  #campaign(): void {
    if (this.#role === 'leader' || !this.#mayLead) return
    if (this.#keepsPromises && this.#isWithholding) {
      this.#electionDeadlineMs = this.#withheldUntilMs
      return
    }
    this.#role = 'preCandidate'
    this.#leaderId = null
    this.#startPoll(this.#term + 1)
  }

  /**
   * Appends commands, as a new entry or as a part of the newest one, and returns that entry's id.
   * They are committed when that entry comes out in `Ready.committed`. If an entry of another term
   * comes out at its index, they never will be.
   */
  propose(payload: Payload): EntryId | Refusal {
    if (this.#role !== 'leader') return { refused: 'notLeader' }
    if (this.#handover) return { refused: 'handingOver' }
    if (this.#unappliedBytes > UNAPPLIED_BYTES_MAX) return { refused: 'busy' }
    if (payload.kind === 'command') {
      const joined = this.#join(payload.command, payload.count ?? 1)
      if (joined) return joined
      // One check for each entry is enough, because a new configuration is an entry of its own.
      if (voterCount(this.config) < this.#votersMin) return { refused: 'tooFewVoters' }
    }
    return this.#appendAsLeader(payload)
  }

  /**
   * With fewer voters no commands are accepted: a single server that lost its disk would lose what
   * it has acknowledged. A floor of 1 allows that.
   */
  get #votersMin(): number {
    return Math.min(2, this.config.floor)
  }

  /** Proposes the next configuration, which is in force as soon as it is in the log. */
  proposeConfig(config: Config): EntryId | Refusal {
    if (this.#role !== 'leader') return { refused: 'notLeader' }
    if (this.#handover) return { refused: 'handingOver' }
    const currentIndex = this.log.config?.index ?? 0
    if (!this.#hasCommittedOwn || currentIndex > this.log.commitIndex)
      return { refused: 'configPending' }
    if (!isSingleChange(this.config, config)) return { refused: 'notSingleChange' }
    return this.#appendAsLeader({ kind: 'config', config })
  }

  /**
   * Hands leadership to the live voter that has most of the log (thesis 3.10). From now on this
   * server proposes nothing more in this term, whether that succeeds or not; if it takes too long,
   * it steps down. So once a proposal was refused, no later one is accepted in the same term.
   * @param isFit Says whether a voter may take over.
   * @returns false if nobody can take over.
   */
  handOver(isFit: (id: ServerId) => boolean = () => true): boolean {
    if (this.#role !== 'leader') return false
    if (this.#handover) return true
    const voters = new Set(voterIds(this.config))
    const { electionTimeoutMs } = this.#timing
    const [best] = [...this.#progress]
      .filter(([id, progress]) => voters.has(id) && progress.isLive(this.#nowMs, electionTimeoutMs))
      .filter(([id]) => isFit(id))
      .sort(([, a], [, b]) => b.matchIndex - a.matchIndex)
    if (!best) return false
    const untilMs = this.#nowMs + electionTimeoutMs
    this.#handover = { to: best[0], untilMs, isAsked: false }
    return true
  }

  /**
   * Asks for the index at which a read is linearizable. It comes out in `Ready.readStates` with
   * this `id`, or never if the leader changes meanwhile.
   * @returns false if no leader is known.
   */
  readIndex(id: number): boolean {
    const from = this.id
    const to = this.#leaderId
    if (this.#role === 'leader') this.#reads.add({ from, id })
    else if (to === null) return false
    else this.#send({ type: 'readIndex', from, to, term: this.#term, id })
    return true
  }

  /**
   * Entries up to `id` are durable on this server. Must not be called for an entry while another
   * one that replaces it is being written, even if the same entry is written again after that.
   */
  stable(id: EntryId): void {
    if (id.index <= this.log.stableIndex || this.log.termAt(id.index) !== id.term) return
    // Entries that the driver has not been given yet may replace the one it means, and may include
    // the same entry again. Only that second copy will count.
    const [unwritten] = this.#newEntries
    if (unwritten && id.index >= unwritten.index) return
    this.log.stableIndex = id.index
    if (this.#role === 'leader') this.#maybeCommit()
    else if (this.#ackIndex > this.#ackedIndex) this.#ackOwed = true
  }

  /**
   * Takes the entries that a `LogRead` asked for; none if they could not be read. The driver must
   * answer each `LogRead`.
   */
  entriesRead(read: LogRead, entries: readonly E[]): void {
    const { to } = read
    const progress = this.#progress.get(to)
    if (progress?.logRead !== read) return // the peer was lost or removed meanwhile
    progress.logRead = null
    if (progress.nextIndex <= this.log.base.index) return // the log was cut meanwhile
    if (entries[0]?.index === progress.nextIndex) return this.#sendAppend(to, progress, entries)
    // Don't read again at once: wait as if a probe had been sent that is not answered.
    progress.becomeProbe(progress.nextIndex)
    progress.probeSentMs = this.#nowMs
  }

  /** What was sent to a peer may be lost. The peer is probed again when it answers a heartbeat. */
  outgoingLost(id: ServerId): void {
    const progress = this.#progress.get(id)
    if (!progress || progress.state === 'snapshot') return
    progress.patience = 1
    progress.becomeProbe()
    progress.probeSentMs = this.#nowMs
  }

  /** A long message of this peer is still coming in, so it lives, though it can't say so itself. */
  receiving(from: ServerId): void {
    const progress = this.#progress.get(from)
    if (progress) progress.busyMs = this.#nowMs
    if (this.#role !== 'follower' || from !== this.#leaderId) return
    this.#hearLeader(from)
    this.#answerHeartbeat(from, 0, 'heartbeat', 'receiving')
  }

  /** The driver has a keystore file that covers entries up to `index`: the log may forget them. */
  compact(index: number): void {
    this.log.compactTo(index)
  }

  /** A peer has taken a piece of a snapshot, so it lives. */
  snapshotMoved(to: ServerId): void {
    const progress = this.#progress.get(to)
    if (progress?.state === 'snapshot') progress.contactMs = this.#nowMs
  }

  /** The driver could not bring a snapshot. It is asked again when the peer answers a heartbeat. */
  snapshotFailed(to: ServerId): void {
    const progress = this.#progress.get(to)
    if (progress?.state !== 'snapshot') return
    progress.becomeProbe()
    progress.probeSentMs = this.#nowMs
  }

  /**
   * The driver has received a whole snapshot from the leader.
   * @returns whether this server needs it; then it comes back in `Ready.install`.
   */
  snapshotReceived(snapshot: Snapshot): boolean {
    const { last, config, timeMs } = snapshot
    if (this.#role === 'leader') return false
    this.#ackOwed = true
    const isHere = this.log.termAt(last.index) === last.term && this.log.stableIndex >= last.index
    if (isHere || last.index <= this.log.commitIndex) {
      // Every leader has the committed entries, so this log can go on from there.
      this.#commitTo(last.index)
      this.#matchedIndex = Math.max(this.#matchedIndex, last.index)
      return false
    }
    // Votes that were asked for with the old log don't count.
    if (this.#role !== 'follower') this.#becomeFollower(this.#term, null)
    this.log.reset(last, config, timeMs)
    this.#logTime.set(timeMs, this.#passedMs)
    this.#newEntries = []
    this.#ackOwed = true
    this.#matchedIndex = last.index
    this.#install = snapshot
    return true
  }

  /**
   * A peer's connection closed. If that peer leads, it has probably died, so this server stops
   * withholding its vote and stands for election soon. But the leader may still live: if a lease
   * may rest on the promise to withhold votes, that is kept first, and the election follows then.
   */
  incomingClosed(id: ServerId): void {
    this.outgoingLost(id)
    if (id === this.#leaderContactId && !this.#keepsPromises) {
      this.#leaderContactMs = Number.NEGATIVE_INFINITY
    }
    if (this.#role !== 'follower' || id !== this.#leaderId) return
    this.#closedLeader = { id, atMs: this.#nowMs }
    this.#leaderId = null
    const delayMs = this.#random() * this.#timing.closedLeaderDelayMs
    const freeMs = Math.max(this.#nowMs, this.#withheldUntilMs)
    this.#electionDeadlineMs = Math.min(this.#electionDeadlineMs, freeMs + delayMs)
  }

  step(message: Message<E>): void {
    if (message.term > this.#term) {
      if (message.type === 'vote' && !message.handover && this.#isWithholding) {
        return this.#explainVote(message, 'a leader was in contact recently')
      }
      const keepsTerm =
        message.type === 'preVote' || (message.type === 'preVoteResp' && message.granted)
      if (!keepsTerm) this.#becomeFollower(message.term, null)
    } else if (message.term < this.#term) {
      this.#answerStale(message)
      return
    }
    switch (message.type) {
      case 'preVote':
        return this.#handlePreVote(message)
      case 'vote':
        return this.#handleVote(message)
      case 'timeoutNow':
        if (this.#role === 'follower' && this.#mayLead) this.#becomeCandidate(true)
        return
      case 'preVoteResp':
        if (this.#role !== 'preCandidate') return
        if (message.granted && message.term !== this.#term + 1) return
        return this.#handlePollAnswer(message.from, message.granted, 0)
      case 'voteResp':
        if (this.#role !== 'candidate') return
        return this.#handlePollAnswer(message.from, message.granted, message.wallMs)
      case 'append':
        if (this.#role === 'leader') return // no term has two leaders, so it is not from a server of this cluster
        this.#hearLeader(message.from)
        return this.#handleAppend(message)
      case 'heartbeat':
      case 'confirm':
        if (this.#role === 'leader' || this.#isLate(message)) return
        this.#hearLeader(message.from)
        this.#commitTo(Math.min(message.commitIndex, this.#matchedIndex))
        return this.#answerHeartbeat(message.from, message.round, message.type, this.#busy)
      case 'appendResp':
        return this.#handleAppendResp(message)
      case 'heartbeatResp':
      case 'confirmResp':
        return this.#handleHeartbeatResp(message)
      case 'readIndex':
        if (this.#role === 'leader') this.#handleReadIndex(message)
        return
      case 'readIndexResp':
        this.#commitTo(Math.min(message.index, this.#matchedIndex))
        this.#readStates.push({ id: message.id, index: message.index })
        return
    }
  }

  // ---------------------------------------------------------------- output

  /**
   * Hands out one batch of work; null if there is none.
   * @param mayWait More will be proposed soon: a few new entries may wait for it (`isWaiting`).
   */
  takeReady(mayWait = false): Ready<E> | null {
    this.#mayWait = mayWait
    this.#isWaiting = false
    if (this.#role === 'leader') {
      if (this.#hasCommittedOwn) {
        if (this.holdsLease(this.#nowMs, this.#wallMs)) {
          this.#answerReads(this.#reads.takeWaiting(), this.log.commitIndex)
        }
        if (this.#reads.maybeStart(this.log.commitIndex)) this.#sendRound()
        this.#confirmReads()
      }
      for (const [id, progress] of this.#progress) this.#replicate(id, progress)
      this.#askSuccessor()
    } else if (this.#ackOwed && this.#leaderId !== null) {
      this.#ackOwed = false
      this.#ackedIndex = this.#ackIndex
      this.#send({
        type: 'appendResp',
        from: this.id,
        to: this.#leaderId,
        term: this.#term,
        matchIndex: this.#ackedIndex,
      })
    }

    const committed = this.#takeCommitted()
    const entries = this.#isGathering ? [] : this.#newEntries
    const isEmpty =
      !this.#hardStateDirty &&
      entries.length === 0 &&
      this.#messages.length === 0 &&
      committed.length === 0 &&
      this.#readStates.length === 0 &&
      this.#logReads.length === 0 &&
      this.#snapshots.length === 0 &&
      this.#install === null
    if (isEmpty) return null

    const ready: Ready<E> = {
      hardState: this.#hardStateDirty ? { term: this.#term, vote: this.#vote } : null,
      entries,
      messages: this.#messages,
      committed,
      readStates: this.#readStates,
      logReads: this.#logReads,
      snapshots: this.#snapshots,
      install: this.#install,
    }
    if (this.#hardStateDirty) this.#savingSinceMs = this.#nowMs
    this.#hardStateDirty = false
    if (entries.length > 0) {
      this.#newEntries = []
      this.#close()
    }
    this.#messages = []
    this.#readStates = []
    this.#logReads = []
    this.#snapshots = []
    this.#install = null
    return ready
  }

  /**
   * Whether a leader's new entries wait before they are written to its own disk as well. They do if
   * no voter was sent any of them, and for at least one they wait for more: a sync costs as much
   * for a few entries as for many, and would commit nothing sooner.
   */
  get #isGathering(): boolean {
    const [first] = this.#newEntries
    if (this.#role !== 'leader' || !first) return false
    let isGathering = false
    for (const [id, progress] of this.#progress) {
      if (progress.state !== 'replicate' || !memberOf(this.config, id)?.voter) continue
      if (progress.nextIndex > first.index) return false
      isGathering ||= this.#mustGather(progress)
    }
    return isGathering
  }

  /** Whether new entries for a peer wait, for an append on its way or for more proposals. */
  #mustGather(progress: Progress): boolean {
    const { gatherBytes } = this.#timing
    if (progress.mustGather(this.#appendedBytes, gatherBytes)) return true
    if (!this.#mayWait || !progress.isLittle(this.#appendedBytes, gatherBytes)) return false
    this.#isWaiting = true
    return true
  }

  /** Takes the entries that are committed, durable here, and not yet handed out to be applied. */
  #takeCommitted(): E[] {
    const to = Math.min(this.log.commitIndex, this.log.stableIndex)
    if (to <= this.log.appliedIndex) return []
    const entries = this.log.slice(this.log.appliedIndex + 1, to, APPLY_BYTES_MAX)
    this.log.appliedIndex = entries.at(-1)?.index ?? this.log.appliedIndex
    if (this.#role === 'leader') for (const entry of entries) this.#unappliedBytes -= entry.bytes
    this.log.trim(TAIL_BYTES_MAX)
    return entries
  }

  // ---------------------------------------------------------------- roles

  #becomeFollower(term: number, leaderId: ServerId | null): void {
    if (term > this.#term) {
      this.#term = term
      this.#vote = ''
      this.#hardStateDirty = true
    }
    if (this.#role === 'leader') {
      this.#progress.clear()
      this.#handover = null
      this.#reads.clear()
      this.#lease.end()
      this.#leaderContactMs = Number.NEGATIVE_INFINITY
    }
    this.#role = 'follower'
    this.#askAgainMs = Number.POSITIVE_INFINITY
    this.#votes.clear()
    this.#follow(leaderId)
    this.#electionDeadlineMs = this.#after(this.#timing.electionTimeoutMs)
  }

  #follow(leaderId: ServerId | null): void {
    this.#leaderId = leaderId
    // A term has only one leader. So if this server campaigned for the next term in vain, what it
    // knows of its own term's leader is still true.
    if (this.#matchedTerm === this.#term) return
    this.#matchedTerm = this.#term
    this.#matchedIndex = 0
    this.#ackedIndex = 0
    this.#ackOwed = false
  }

  #becomeCandidate(handover = false): void {
    this.#role = 'candidate'
    this.#leaderId = null
    this.#term++
    this.#vote = this.id
    this.#hardStateDirty = true
    this.#startPoll(this.#term, handover)
  }

  #becomeLeader(): void {
    this.#votePatience = 1
    const times = [...this.#votes.values()]
      .filter((vote) => vote.granted)
      .map((vote) => vote.timeMs)
      .sort((a, b) => a - b)
    const medianMs = times[Math.floor((times.length - 1) / 2)] ?? this.logTimeMs
    this.#logTime.set(Math.max(this.log.lastTimeMs, medianMs), this.#passedMs)
    this.#role = 'leader'
    this.#askAgainMs = Number.POSITIVE_INFINITY
    this.#follow(this.id)
    this.#votes.clear()
    this.#reads = new ReadRounds()
    this.#progress.clear()
    this.#updateProgress()
    this.#firstIndex = this.log.lastIndex + 1
    this.#unappliedBytes = 0
    for (const entry of this.log.slice(this.log.appliedIndex + 1, this.log.lastIndex, Infinity)) {
      this.#unappliedBytes += entry.bytes
    }
    this.#appendAsLeader({ kind: 'noop' })
    this.#broadcastHeartbeat()
  }

  /** Makes sure that every other member has a `Progress`, and nobody else. */
  #updateProgress(): void {
    const others = this.config.members.filter((member) => member.id !== this.id)
    for (const { id } of others) {
      if (!this.#progress.has(id)) {
        this.#progress.set(id, new Progress(this.log.lastIndex + 1, this.#nowMs))
      }
    }
    for (const id of this.#progress.keys()) {
      if (!memberOf(this.config, id)) this.#progress.delete(id)
    }
  }

  // ---------------------------------------------------------------- elections

  /** Asks every other voter: a pre-candidate for a PreVote, a candidate for a vote. */
  #startPoll(term: number, handover = false): void {
    const patience = this.#role === 'candidate' ? this.#votePatience : 1
    this.#electionDeadlineMs = this.#after(this.#timing.campaignTimeoutMs * patience)
    this.#isAskedToStand = handover
    this.#votes.clear()
    this.#askForVotes(term)
    this.#handlePollAnswer(this.id, true, this.logTimeMs)
  }

  get #askAgainAfterMs(): number {
    return 2 * this.#timing.campaignTimeoutMs
  }

  /** Asks the voters that have not answered. A candidate repeats it, as a request may get lost. */
  #askForVotes(term: number): void {
    const { last } = this.log
    const isCandidate = this.#role === 'candidate'
    for (const to of voterIds(this.config)) {
      if (to === this.id || this.#votes.has(to)) continue
      const poll = { from: this.id, to, term, last }
      if (isCandidate) this.#send({ type: 'vote', ...poll, handover: this.#isAskedToStand })
      else this.#send({ type: 'preVote', ...poll })
    }
    this.#askAgainMs = isCandidate ? this.#nowMs + this.#askAgainAfterMs : Number.POSITIVE_INFINITY
  }

  #handlePollAnswer(from: ServerId, granted: boolean, timeMs: number): void {
    this.#votes.set(from, { granted, timeMs })
    if (isQuorum(this.config, (id) => this.#votes.get(id)?.granted === true)) {
      if (this.#role === 'preCandidate') this.#becomeCandidate()
      else this.#becomeLeader()
    } else if (isQuorum(this.config, (id) => this.#votes.get(id)?.granted === false)) {
      const retryMs = this.#electionDeadlineMs
      this.#becomeFollower(this.#term, null)
      this.#electionDeadlineMs = retryMs // the campaign is lost and nobody leads: try again soon
    }
  }

  /**
   * Whether this server refuses votes because it leads, or has heard a leader recently. This
   * protects a live leader from servers that lost touch with it (thesis 9.6, 4.2.3).
   */
  get #isWithholding(): boolean {
    return this.#role === 'leader' || this.#nowMs < this.#withheldUntilMs
  }

  get #withheldUntilMs(): number {
    return this.#leaderContactMs + this.#timing.electionTimeoutMs
  }

  /**
   * Whether a leader's lease may rest on this server's promise to withhold its vote and not to
   * stand for election. Then it keeps the promise whatever happens, unless that leader itself asks
   * for an election. If damage has cut the log short, the configuration that turned leases on may
   * be missing, so the promise is kept then as well.
   */
  get #keepsPromises(): boolean {
    return this.config.reads === 'lease' || this.log.isOwing
  }

  #handlePreVote(message: PreVote): void {
    const whyNot =
      message.term <= this.#term
        ? `this server is in term ${this.#term}`
        : this.#isWithholding
          ? 'a leader was in contact recently'
          : this.#whyBehind(message.last)
    const granted = whyNot === null
    this.#explainVote(message, whyNot)
    const term = granted ? message.term : this.#term
    this.#send({ type: 'preVoteResp', from: this.id, to: message.from, term, granted })
    if (granted && this.#role === 'preCandidate' && this.#yieldsTo(message)) {
      this.#becomeFollower(this.#term, null)
      this.#electionDeadlineMs = this.#after(this.#timing.campaignTimeoutMs)
    }
  }

  /**
   * If two servers stand for election at once, as when a leader's connections close, both might
   * lose. So the one with the older log gives way; if both are equal, the one with the higher id.
   */
  #yieldsTo({ from, last }: PreVote): boolean {
    const own = this.log.last
    const isEqual = last.term === own.term && last.index === own.index
    return !isEqual || from < this.id
  }

  #handleVote(message: Vote): void {
    const isFree = this.#vote === '' || this.#vote === message.from
    // The promise may have been made to the leader of an earlier term: other messages may have
    // brought this server to the new term since.
    const isPromised = this.#keepsPromises && this.#isWithholding && !message.handover
    const whyNot = !isFree
      ? `already voted for ${this.#vote}`
      : isPromised
        ? "a leader's lease may still be valid"
        : this.#whyBehind(message.last)
    const granted = whyNot === null
    this.#explainVote(message, whyNot)
    if (granted) {
      if (this.#vote === '') this.#hardStateDirty = true
      this.#vote = message.from
      if (this.#role === 'preCandidate') this.#becomeFollower(this.#term, null)
      this.#electionDeadlineMs = this.#after(this.#timing.electionTimeoutMs)
    }
    this.#answerVote(message.from, granted)
  }

  /** @returns null where the candidate's log has all that this one has. */
  #whyBehind({ term, index }: EntryId): string | null {
    if (this.log.isUpToDate({ term, index })) return null
    const { last } = this.log
    return `its log ends at ${term}/${index}, this one at ${last.term}/${last.index}`
  }

  #explainVote({ type, from, term }: PreVote | Vote, whyNot: string | null): void {
    if (!this.#explain) return
    const what = type === 'vote' ? 'vote' : 'pre-vote'
    const outcome = whyNot === null ? 'granted' : `refused: ${whyNot}`
    this.#explain(`${what} for ${from} in term ${term} ${outcome}`)
  }

  #answerVote(to: ServerId, granted: boolean): void {
    const times = { wallMs: this.logTimeMs, clockMs: Math.floor(this.#wallMs) }
    this.#send({ type: 'voteResp', from: this.id, to, term: this.#term, granted, ...times })
  }

  /** Tells a sender with an older term about the newer one. */
  #answerStale(message: Message<E>): void {
    const to = message.from
    switch (message.type) {
      case 'preVote':
        this.#send({ type: 'preVoteResp', from: this.id, to, term: this.#term, granted: false })
        return
      case 'vote':
        return this.#answerVote(to, false)
      case 'append':
      case 'heartbeat':
      case 'confirm':
        return this.#answerHeartbeat(to, 0)
    }
  }

  #answerHeartbeat(
    to: ServerId,
    round: number,
    asked: Heartbeat['type'] = 'heartbeat',
    busy?: Busy,
  ): void {
    const type = asked === 'confirm' ? 'confirmResp' : 'heartbeatResp'
    const answer = { type, from: this.id, to, term: this.#term, round } as const
    this.#send(busy === undefined || asked === 'confirm' ? answer : { ...answer, busy })
  }

  /** Follower: `writing` while entries that the leader has sent are not yet durable. */
  get #busy(): Busy | undefined {
    return this.#matchedIndex > this.log.stableIndex ? 'writing' : undefined
  }

  /** Whether a datagram may be older than the end of its sender's connection, and so no sign of life. */
  #isLate({ type, from }: Heartbeat): boolean {
    const { id, atMs } = this.#closedLeader ?? {}
    return type === 'heartbeat' && from === id && this.#nowMs < (atMs ?? 0) + LATE_DATAGRAM_MS
  }

  #hearLeader(from: ServerId): void {
    if (this.#role !== 'follower') this.#becomeFollower(this.#term, from)
    if (this.#leaderId !== from) this.#follow(from)
    this.#leaderContactMs = this.#nowMs
    this.#leaderContactId = from
    this.#votePatience = 1
    this.#electionDeadlineMs = this.#after(this.#timing.electionTimeoutMs)
  }

  // ---------------------------------------------------------------- follower

  get #ackIndex(): number {
    return Math.min(this.#matchedIndex, this.log.stableIndex)
  }

  #handleAppend(message: Append<E>): void {
    const { prev, entries } = message
    if (!this.log.matches(prev)) {
      const hint = this.log.findHint(prev)
      this.#send({
        type: 'appendResp',
        from: this.id,
        to: message.from,
        term: this.#term,
        matchIndex: this.#ackIndex,
        reject: { index: prev.index, hint },
      })
      return
    }
    for (const entry of entries) {
      if (entry.index <= this.log.base.index) continue
      if (entry.index <= this.log.lastIndex) {
        if (this.log.termAt(entry.index) === entry.term) continue
        this.#truncateFrom(entry.index)
      }
      this.log.append(entry)
      this.#newEntries.push(entry)
    }
    const newest = entries.at(-1)
    if (newest) this.#logTime.set(newest.timeMs, this.#passedMs)
    const lastNew = newest?.index ?? prev.index
    this.#matchedIndex = Math.max(this.#matchedIndex, lastNew)
    this.#commitTo(Math.min(message.commitIndex, this.#matchedIndex))
    // If entries are still being written, `stable` has them acknowledged later.
    if (this.#matchedIndex <= this.log.stableIndex) this.#ackOwed = true
  }

  #truncateFrom(index: number): void {
    this.log.truncateFrom(index)
    this.#newEntries = this.#newEntries.filter((entry) => entry.index < index)
  }

  #commitTo(index: number): void {
    if (index > this.log.commitIndex) this.log.commitIndex = index
  }

  // ---------------------------------------------------------------- leader

  #appendAsLeader(payload: Payload): EntryId {
    this.#close()
    const id = { term: this.#term, index: this.log.lastIndex + 1 }
    const entry = this.#createEntry(id, this.logTimeMs, payload)
    this.log.append(entry)
    this.#newEntries.push(entry)
    this.#openEntry = payload.kind === 'command' ? entry : null
    this.#unappliedBytes += entry.bytes
    this.#appendedBytes += entry.bytes
    if (entry.config) {
      this.#updateProgress()
      this.#lease.end() // voters that have answered until now did not know this configuration
    }
    return id
  }

  /**
   * Adds commands to the newest entry, if that was not handed out yet.
   * @returns the entry's id; null if the commands need a new entry.
   */
  #join(command: Uint8Array, count: number): EntryId | null {
    const entry = this.#openEntry
    if (!entry || entry.term !== this.#term || entry.index !== this.log.lastIndex) return null
    if (this.logTimeMs - entry.timeMs > JOIN_MS) return null
    const bytes = entry.bytes
    if (!this.#extendEntry?.(entry, command, count)) return null
    const addedBytes = entry.bytes - bytes
    this.log.lastGrew(addedBytes)
    this.#unappliedBytes += addedBytes
    this.#appendedBytes += addedBytes
    return { term: entry.term, index: entry.index }
  }

  /** No more commands are added to the newest entry. */
  #close(): void {
    if (this.#openEntry) this.#closeEntry?.(this.#openEntry)
    this.#openEntry = null
  }

  /** Sends a peer what it lacks, as far as flow control allows. */
  #replicate(id: ServerId, progress: Progress): void {
    // A newer commit index is sent with the next entries. It needs a message of its own, and a time
    // to wake up for that, only if there are no entries to send.
    const isOwn = !progress.isPaused && progress.nextIndex > this.log.lastIndex
    if (!isOwn) progress.newsDueMs = null
    while (!progress.isPaused) {
      const first = progress.nextIndex
      if (first <= this.log.base.index) {
        progress.becomeSnapshot()
        this.#snapshots.push(id)
        return
      }
      const hasEntries = first <= this.log.lastIndex
      if (progress.state === 'replicate') {
        if (hasEntries ? this.#mustGather(progress) : !this.#isNewsDue(progress)) return
      }
      const bytesMax = progress.state === 'probe' ? PROBE_BYTES_MAX : APPEND_BYTES_MAX
      if (hasEntries && first < this.log.tailFirst) {
        const readMax = progress.state === 'probe' ? PROBE_BYTES_MAX : READ_BYTES_MAX
        progress.logRead = { to: id, firstIndex: first, bytesMax: readMax }
        this.#logReads.push(progress.logRead)
        return
      }
      this.#sendAppend(id, progress, this.log.slice(first, this.log.lastIndex, bytesMax))
    }
  }

  /**
   * Whether a follower must now be told a newer commit index in a message of its own. Until then it
   * may come with the next entries.
   */
  #isNewsDue(progress: Progress): boolean {
    if (progress.commitSent >= this.log.commitIndex) return false
    progress.newsDueMs ??= this.#nowMs + this.#timing.commitDelayMs
    return this.#nowMs >= progress.newsDueMs
  }

  /** Asks the successor to stand for election, once it has all of the log. */
  #askSuccessor(): void {
    const handover = this.#handover
    if (!handover || handover.isAsked) return
    if (this.#progress.get(handover.to)?.matchIndex !== this.log.lastIndex) return
    handover.isAsked = true
    this.#send({ type: 'timeoutNow', from: this.id, to: handover.to, term: this.#term })
  }

  #sendAppend(to: ServerId, progress: Progress, entries: readonly E[]): void {
    if (entries.at(-1) === this.#openEntry) this.#close()
    const prevIndex = progress.nextIndex - 1
    this.#send({
      type: 'append',
      from: this.id,
      to,
      term: this.#term,
      prev: { term: this.log.termAt(prevIndex), index: prevIndex },
      commitIndex: this.log.commitIndex,
      entries,
    })
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes, 0)
    const lastIndex = prevIndex + entries.length
    progress.sent(lastIndex, bytes, this.#nowMs)
    const isAll = lastIndex === this.log.lastIndex
    progress.sentBytes = isAll ? this.#appendedBytes : progress.sentBytes + bytes
    progress.commitSent = this.log.commitIndex
    progress.newsDueMs = null
  }

  #handleAppendResp(message: AppendResp): void {
    const progress = this.#progress.get(message.from)
    if (this.#role !== 'leader' || !progress) return
    const { reject } = message
    const { base } = this.log
    if (progress.state === 'snapshot' && (reject || message.matchIndex < base.index)) return
    if (!reject) {
      if (progress.maybeMatch(message.matchIndex)) {
        progress.contactMs = this.#nowMs
        this.#maybeCommit()
      }
      return
    }
    const isStale =
      progress.state === 'probe'
        ? reject.index !== progress.nextIndex - 1
        : reject.index <= progress.matchIndex
    if (isStale) return
    progress.contactMs = this.#nowMs
    const agreed = Math.min(this.log.findHint(reject.hint).index, reject.index - 1)
    // The follower may have had the entry that it now lacks, and lost it to damage since.
    if (reject.index <= progress.matchIndex) progress.matchIndex = agreed
    progress.becomeProbe(Math.max(agreed, progress.matchIndex) + 1)
  }

  #handleHeartbeatResp(message: HeartbeatResp): void {
    const progress = this.#progress.get(message.from)
    if (this.#role !== 'leader' || !progress) return
    progress.round = Math.max(progress.round, message.round)
    this.#renewLease()
    if (message.busy === 'receiving') progress.contactMs = this.#nowMs
    if (message.busy !== undefined) {
      progress.busyMs = this.#nowMs
      progress.idleSinceMs = null
      return
    }
    if (progress.state === 'snapshot') return
    const isUpToDate = progress.matchIndex >= this.log.lastIndex
    if (isUpToDate) progress.patience = 1
    // While entries are outstanding, and the follower does not say that it is busy with them, only
    // their acknowledgement shows that it is live.
    if (isUpToDate || progress.logRead !== null) progress.contactMs = this.#nowMs
    if (progress.logRead !== null) return // the peer waits for this server's disk
    // Even a peer that lacks nothing is probed: it takes entries as committed only up to where an
    // append of this leader has matched.
    if (progress.state === 'replicate' && isUpToDate) {
      progress.idleSinceMs = null
      return
    }
    // A small probe is sent again if the next heartbeat is answered before it. That answer may come
    // a little sooner after the last one than the heartbeats are apart, hence PROBE_PATIENCE.
    const isQuick = progress.state === 'probe' && !progress.isProbeLarge
    if (!isQuick) progress.idleSinceMs ??= this.#nowMs
    const sinceMs = isQuick ? progress.probeSentMs : progress.idleSinceMs
    const { heartbeatMs, electionTimeoutMs } = this.#timing
    const patienceMs = isQuick ? heartbeatMs * PROBE_PATIENCE : electionTimeoutMs
    if (this.#nowMs - (sinceMs ?? progress.contactMs) > patienceMs * progress.patience) {
      progress.becomeImpatient()
    }
  }

  /** An entry of this term that a majority has is committed, and all before it (thesis 3.6.2). */
  #maybeCommit(): void {
    const index = quorumValue(this.config, (id) =>
      id === this.id ? this.log.stableIndex : (this.#progress.get(id)?.matchIndex ?? 0),
    )
    if (index <= this.log.commitIndex || this.log.termAt(index) !== this.#term) return
    this.log.commitIndex = index
    const configIndex = this.log.config?.index ?? 0
    if (!this.isVoter && configIndex <= index) this.#becomeFollower(this.#term, null)
  }

  /**
   * Starts a round of heartbeats: asks only as many voters as make a quorum with this server, those
   * that answered last. If they take too long, all are asked.
   */
  #sendRound(): void {
    if (this.config.reads === 'lease') return this.#broadcastHeartbeat()
    const voters = voterIds(this.config)
    const peers = [...this.#progress]
      .filter(([id]) => voters.includes(id))
      .sort(([, a], [, b]) => b.round - a.round || b.contactMs - a.contactMs)
    for (const [to, progress] of peers.slice(0, quorumSize(voters.length) - 1)) {
      // A voter whose stream was lost is being probed, and is asked by a datagram.
      this.#sendHeartbeat(to, progress, progress.state === 'replicate' ? 'confirm' : 'heartbeat')
    }
    const patientUntilMs = this.#nowMs + this.#timing.roundPatienceMs
    this.#heartbeatDueMs = Math.min(this.#heartbeatDueMs, patientUntilMs)
  }

  /** Sends a heartbeat to all members. With leases, each of these is a round of its own. */
  #broadcastHeartbeat(): void {
    this.#broadcastMs = this.#nowMs
    this.#heartbeatDueMs = this.#nowMs + this.#timing.heartbeatMs
    if (this.config.reads === 'lease') {
      this.#lease.sent(this.#reads.begin(), this.#nowMs, this.#wallMs)
      this.#renewLease() // in case this server is a quorum by itself
    }
    for (const [to, progress] of this.#progress) this.#sendHeartbeat(to, progress)
  }

  #sendHeartbeat(to: ServerId, progress: Progress, type: Heartbeat['type'] = 'heartbeat'): void {
    const commitIndex = Math.min(this.log.commitIndex, progress.matchIndex)
    const { round } = this.#reads
    this.#send({ type, from: this.id, to, term: this.#term, commitIndex, round })
  }

  /**
   * CheckQuorum: a leader that does not hear from a quorum leads nobody (thesis 6.2). Followers
   * that say they are busy count as heard: if the disks of a quorum are slow, another leader would
   * fare no better.
   * One whose disk hangs counts only while the others are no majority without it: else this leader may
   * be all that keeps them from electing another.
   */
  #hasQuorumContact(): boolean {
    if (this.#isQuorumHeard(({ contactMs }) => contactMs)) return true
    const isHung = ({ busyMs, contactMs }: Progress) => busyMs - contactMs > WRITING_MAX_MS
    const mayDoWithout = isQuorum(this.config, (id) => {
      const progress = this.#progress.get(id)
      return progress !== undefined && !isHung(progress)
    })
    return this.#isQuorumHeard((progress) => {
      const { busyMs, contactMs } = progress
      return mayDoWithout && isHung(progress) ? contactMs : Math.max(contactMs, busyMs)
    })
  }

  #isQuorumHeard(heardMs: (progress: Progress) => number): boolean {
    const quorumMs = quorumValue(this.config, (id) => {
      if (id === this.id) return this.#nowMs
      const progress = this.#progress.get(id)
      return progress ? heardMs(progress) : 0
    })
    return this.#nowMs - quorumMs <= this.#timing.quorumTimeoutMs
  }

  #confirmReads(): void {
    if (!this.#reads.isUnderWay) return
    const round = quorumValue(this.config, (id) =>
      id === this.id ? this.#reads.round : (this.#progress.get(id)?.round ?? 0),
    )
    const done = this.#reads.confirm(round)
    if (!done) return
    this.#answerReads(done.reads, done.index)
    this.#heartbeatDueMs = this.#broadcastMs + this.#timing.heartbeatMs
    if (this.#reads.maybeStart(this.log.commitIndex)) this.#sendRound()
  }

  /**
   * A follower that asks for an index still followed this leader when its reads had arrived. If
   * these two servers are a quorum, as among three voters, a round could confirm no more than that.
   */
  #handleReadIndex({ from, id }: ReadIndex): void {
    const read = { from, id }
    const isConfirmed = isQuorum(this.config, (voter) => voter === this.id || voter === from)
    if (isConfirmed && this.#hasCommittedOwn) this.#answerReads([read], this.log.commitIndex)
    else this.#reads.add(read)
  }

  /**
   * Whether this leader has committed an entry of its own term. Before that it may not know of all
   * entries that are committed.
   */
  get #hasCommittedOwn(): boolean {
    return this.log.termAt(this.log.commitIndex) === this.#term
  }

  #answerReads(reads: readonly PendingRead[], index: number): void {
    for (const { from: to, id } of reads) {
      if (to === this.id) this.#readStates.push({ id, index })
      else this.#send({ type: 'readIndexResp', from: this.id, to, term: this.#term, id, index })
    }
  }

  /**
   * Extends the lease by the newest round that a quorum has answered. Only voters count whose logs
   * durably have this leader's first entry and the configuration that says `lease`: they know what
   * they have promised, even after a restart. A voter that counts once does so as long as this
   * server leads and appends no new configuration.
   */
  #renewLease(): void {
    const { config, log } = this
    if (config.reads !== 'lease') return
    const configIndex = log.config?.index ?? 0
    if (!this.#hasCommittedOwn || configIndex > log.commitIndex) return
    const neededIndex = Math.max(this.#firstIndex, configIndex)
    const round = quorumValue(config, (id) => {
      if (id === this.id) return this.#reads.round
      const progress = this.#progress.get(id)
      return progress && progress.matchIndex >= neededIndex ? progress.round : 0
    })
    this.#lease.confirmed(round)
  }

  // ---------------------------------------------------------------- helpers

  /**
   * Takes complete messages. Adding common fields here, in a copy, would cost a busy server more
   * than the message itself.
   */
  #send(message: Message<E>): void {
    this.#messages.push(message)
  }

  /** A moment one to two of `timeoutMs` from now. */
  #after(timeoutMs: number): number {
    return this.#nowMs + timeoutMs * (1 + this.#random())
  }
}
