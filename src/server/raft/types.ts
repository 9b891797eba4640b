/**
 * The values that the Raft core takes and returns: entries, configurations, messages, and `Ready`,
 * the work that the core's driver (`Replica`) has to do.
 */

import type { ShardState } from '../../protocol/cluster/shard-map.ts'

export type ServerId = string

/** A position in the log and the term that wrote it; `0/0` is before the first entry. */
export interface EntryId {
  readonly term: number
  readonly index: number
}

/**
 * One log entry. The core looks only at these fields; a driver's own entries
 * carry the bytes as well (see `RaftOptions.createEntry`).
 */
export interface Entry extends EntryId {
  /** Log time in Unix milliseconds; never less than that of the entry before. */
  readonly timeMs: number
  /** Size in bytes, for bounds on memory and messages. */
  readonly bytes: number
  /** The cluster's configuration from this entry on, in the entries that change it. */
  readonly config?: Config | undefined
}

/** What an entry says. `command` is for the state machine, the other kinds are the core's own. */
export type Payload =
  /** One command, or `count` of them, one after the other. */
  | { readonly kind: 'command'; readonly command: Uint8Array; readonly count?: number }
  | { readonly kind: 'config'; readonly config: Config }
  | { readonly kind: 'noop' }
  | { readonly kind: 'time' }

export interface Member {
  readonly id: ServerId
  /** A voter counts toward quorums; a learner only receives entries. */
  readonly voter: boolean
  /** Where clients reach it. */
  readonly cip: string
  readonly cport: number
  /** Where peers reach it. */
  readonly sip: string
  readonly sport: number
}

export interface Config {
  readonly members: readonly Member[]
  /** No voter is removed if fewer than this many would be left. Never goes down. */
  readonly floor: number
  /**
   * The version of the peers' protocol that all members speak: the log may have what came with it.
   * Never goes down. Absent: 2.
   */
  readonly protocol?: number
  /** Longer values, in bytes, are refused. Absent: the default. */
  readonly itemSizeMax?: number
  /**
   * `lease`: leaders may serve reads under a lease, and voters keep the promises that it rests on.
   * Absent: a quorum confirms each round of reads.
   */
  readonly reads?: 'lease'
  /**
   * Which shard of its cluster this group is, and which keys it has. Like the members it counts from
   * the moment it is in the log: a leader puts no command behind it whose key is another shard's.
   * Absent: it has all keys.
   */
  readonly shard?: ShardState
}

/** Term and vote. They must be durable before the messages of the same `Ready` are sent. */
export interface HardState {
  readonly term: number
  /** Who got this server's vote in `term`; empty for nobody. */
  readonly vote: ServerId
}

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

interface Envelope {
  readonly from: ServerId
  readonly to: ServerId
  readonly term: number
}

export interface PreVote extends Envelope {
  readonly type: 'preVote'
  readonly last: EntryId
}

/** `term` is the one that was asked for if the vote is granted, else the voter's own. */
export interface PreVoteResp extends Envelope {
  readonly type: 'preVoteResp'
  readonly granted: boolean
}

export interface Vote extends Envelope {
  readonly type: 'vote'
  readonly last: EntryId
  /** The leader itself asked for this election, so voters need not withhold votes to protect it. */
  readonly handover: boolean
}

/** Asks a voter that has all of the leader's log to stand for election at once, and take over. */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow'
}

export interface VoteResp extends Envelope {
  readonly type: 'voteResp'
  readonly granted: boolean
  /**
   * Log time by the voter's estimate: a new leader goes on from the median. Members that speak
   * protocol 6 or an older one send their wall clock instead.
   */
  readonly wallMs: number
  /** The voter's wall clock; absent from members that speak protocol 6 or an older one. */
  readonly clockMs?: number | undefined
}

export interface Heartbeat extends Envelope {
  /**
   * `confirm`: reads wait for the answer. It is sent on the stream that carries appends, which
   * costs less than a datagram but may have to wait behind them.
   */
  readonly type: 'heartbeat' | 'confirm'
  readonly commitIndex: number
  /** The newest ReadIndex round; an answer confirms that one and all before it. */
  readonly round: number
}

export interface HeartbeatResp extends Envelope {
  readonly type: 'heartbeatResp' | 'confirmResp'
  readonly round: number
  /**
   * Why the leader's entries are not acknowledged yet: a message is still coming in, or entries are
   * being written to the disk. Members of earlier versions do not say it.
   */
  readonly busy?: Busy | undefined
}

export type Busy = 'receiving' | 'writing'

export interface Append<E extends Entry> extends Envelope {
  readonly type: 'append'
  readonly prev: EntryId
  readonly commitIndex: number
  readonly entries: readonly E[]
}

export interface AppendResp extends Envelope {
  readonly type: 'appendResp'
  /** Up to here the sender's log is durable and the same as the leader's. */
  readonly matchIndex: number
  /** Set if the sender lacks the append's `prev`: its index, and a guess where the logs match. */
  readonly reject?: { readonly index: number; readonly hint: EntryId } | undefined
}

export interface ReadIndex extends Envelope {
  readonly type: 'readIndex'
  readonly id: number
}

export interface ReadIndexResp extends Envelope {
  readonly type: 'readIndexResp'
  readonly id: number
  readonly index: number
}

export type Message<E extends Entry> =
  | PreVote
  | PreVoteResp
  | TimeoutNow
  | Vote
  | VoteResp
  | Heartbeat
  | HeartbeatResp
  | Append<E>
  | AppendResp
  | ReadIndex
  | ReadIndexResp

/** A read may be served once this server has applied up to `index`. */
export interface ReadState {
  readonly id: number
  readonly index: number
}

/** Asks the driver for entries that a peer needs and that are only in the log's files. */
export interface LogRead {
  readonly to: ServerId
  readonly firstIndex: number
  readonly bytesMax: number
}

/**
 * What the core knows of a keystore file that a leader has sent: it covers entries up to `last`.
 */
export interface Snapshot {
  readonly last: EntryId
  /** The configuration in force at `last`. */
  readonly config: Config
  /** Log time of `last`. */
  readonly timeMs: number
}

/**
 * One batch of work that the driver must do, in this order:
 *
 * 1. If `install` is set: make that snapshot, which the driver has received, the start of the log
 *    and the state of the state machine, durably.
 * 2. Start to make `entries` durable. An entry may replace others at its index and after.
 * 3. Make `hardState` durable.
 * 4. Send `messages`. Where there is no `hardState` they may leave before 2.
 * 5. Apply `committed`.
 * 6. Serve the reads of `readStates`.
 * 7. Read what `logReads` ask for, and pass it to `entriesRead`.
 * 8. Bring a snapshot to each peer in `snapshots`.
 */
export interface Ready<E extends Entry> {
  readonly hardState: HardState | null
  readonly entries: readonly E[]
  readonly messages: readonly Message<E>[]
  readonly committed: readonly E[]
  readonly readStates: readonly ReadState[]
  readonly logReads: readonly LogRead[]
  /** Peers that lack entries which are not in the log any more. */
  readonly snapshots: readonly ServerId[]
  readonly install: Snapshot | null
}
