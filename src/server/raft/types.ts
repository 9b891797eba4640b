/** The inputs and outputs of the Raft core: entries, configurations, messages and `Ready`. */

import type { SettingValues } from '../../protocol/cluster/settings.ts'
import type { ShardState } from '../../protocol/cluster/shard-map.ts'

export type ServerId = string

/** A position in the log and the term that wrote it; `0/0` is before the first entry. */
export interface EntryId {
  readonly term: number
  readonly index: number
}

/** The fields of a log entry that the core uses. The driver's entries also carry the bytes. */
export interface Entry extends EntryId {
  /** Log time in Unix milliseconds; never less than that of the entry before. */
  readonly timeMs: number
  /** Size in bytes, for bounds on memory and messages. */
  readonly bytes: number
  /** The cluster's configuration from this entry on, in the entries that change it. */
  readonly config?: Config | undefined
}

/** The content of an entry. `command` is for the state machine; the other kinds are internal. */
export type Payload =
  /** One command, or `count` concatenated commands. */
  | { readonly kind: 'command'; readonly command: Uint8Array; readonly count?: number }
  | { readonly kind: 'config'; readonly config: Config }
  | { readonly kind: 'noop' }
  | { readonly kind: 'time' }

export interface Member {
  readonly id: ServerId
  /** A voter counts toward quorums; a learner only receives entries. */
  readonly voter: boolean
  /** The client address. */
  readonly cip: string
  readonly cport: number
  /** The peer address. */
  readonly sip: string
  readonly sport: number
}

/** A member that was removed after it died without a graceful stop (members/losses.ts). */
export interface LostServer extends Omit<Member, 'voter'> {
  /** The cluster's time at the removal. */
  readonly removedMs: number
  /** The server counts as replaced once the whole cluster has this many servers again. */
  readonly clusterSize: number
}

export interface Config extends SettingValues {
  readonly members: readonly Member[]
  /** The minimum voter count; never decreases. The name is part of the disk and wire formats. */
  readonly floor: number
  /** The peer protocol version whose features the log may use; never decreases. Default: 2. */
  readonly protocol?: number
  /** When the members' client addresses last changed, in Unix seconds (members-version.ts). */
  readonly membersVersion?: number
  /** Which items may be evicted (eviction-settings.ts); absent if that was never set. */
  readonly eviction?: {
    readonly version: number
    readonly evict: readonly string[]
    readonly keep: readonly string[]
  }
  /** The results of the latest backups (backup-record.ts); only in shard 0. */
  readonly backup?: {
    readonly good?: { readonly atMs: number; readonly everyMs: number }
    readonly failed?: { readonly atMs: number; readonly why: string }
  }
  /** Oldest first; absent if there are none. */
  readonly lost?: readonly LostServer[]
  /**
   * This group's shard index and hash ranges; absent if it owns all keys. Like the member list, it
   * takes effect when appended: the leader appends no later command for a key of another shard.
   */
  readonly shard?: ShardState
}

/** Term and vote. They must be durable before the messages of the same `Ready` are sent. */
export interface HardState {
  readonly term: number
  /** The candidate that this server voted for in `term`; empty if none. */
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

/** `term` is the requested term if the vote is granted, otherwise the voter's own term. */
export interface PreVoteResp extends Envelope {
  readonly type: 'preVoteResp'
  readonly granted: boolean
}

export interface Vote extends Envelope {
  readonly type: 'vote'
  readonly last: EntryId
  /** The election is a leadership transfer, so voters need not withhold their votes. */
  readonly handover: boolean
}

/** Tells an up-to-date voter to start an election immediately, to transfer leadership. */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow'
}

export interface VoteResp extends Envelope {
  readonly type: 'voteResp'
  readonly granted: boolean
  /** The voter's log time (up to protocol 6, its wall clock). A new leader adopts the median. */
  readonly wallMs: number
  /** The voter's wall clock; absent from members that speak protocol 6 or an older one. */
  readonly clockMs?: number | undefined
}

export interface Heartbeat extends Envelope {
  /**
   * `confirm` is a heartbeat that reads are waiting for. It uses the append stream, which is
   * cheaper than a datagram but may queue it behind appends.
   */
  readonly type: 'heartbeat' | 'confirm'
  readonly commitIndex: number
  /** The newest ReadIndex round; a response confirms this round and all earlier ones. */
  readonly round: number
}

export interface HeartbeatResp extends Envelope {
  readonly type: 'heartbeatResp' | 'confirmResp'
  readonly round: number
  /** Why the leader's entries are not acknowledged yet. Older versions omit it. */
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
  /** The sender's log is durable and matches the leader's up to this index. */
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

/** Asks the driver for entries that a peer needs and that are no longer in memory. */
export interface LogRead {
  readonly to: ServerId
  readonly firstIndex: number
  readonly bytesMax: number
}

/** The metadata of a snapshot received from the leader; it covers entries up to `last`. */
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
 * 1. If `install` is set, durably install that snapshot as the state and as the base of the log.
 * 2. Start to make `entries` durable. An entry may replace others at its index and after.
 * 3. Make `hardState` durable.
 * 4. Send `messages`. Without `hardState`, they may be sent before step 2.
 * 5. Apply `committed`.
 * 6. Serve the reads of `readStates`.
 * 7. Perform `logReads`, and pass the results to `entriesRead`.
 * 8. Send a snapshot to each peer in `snapshots`.
 */
export interface Ready<E extends Entry> {
  readonly hardState: HardState | null
  readonly entries: readonly E[]
  readonly messages: readonly Message<E>[]
  readonly committed: readonly E[]
  readonly readStates: readonly ReadState[]
  readonly logReads: readonly LogRead[]
  /** Peers that need entries that have been compacted. */
  readonly snapshots: readonly ServerId[]
  readonly install: Snapshot | null
}
