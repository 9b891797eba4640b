/** The messages of the Raft core. Field names are part of the wire format. */

import {
  isBoolean,
  isCount,
  isName,
  listOf,
  type MessageOf,
  oneOf,
  optional,
  shaped,
} from '../../protocol/cluster/shape.ts'
import { ENTRY_ID, type Entry } from './types.ts'

/** With more pending fills than this, the leader withholds a read index until they are committed. */
export const PENDING_KEYS_MAX = 256
const isPendingKeys = shaped({ last: shaped(ENTRY_ID), hashes: listOf(isCount, PENDING_KEYS_MAX) })

/** The fields of every message between servers, apart from `type`. */
export const ENVELOPE = { from: isName, to: isName }

const IN_TERM = { ...ENVELOPE, term: isCount }
const OF_HOLDER = { ...IN_TERM, holder: isCount }
const isEntryId = shaped(ENTRY_ID)

const HEARTBEAT = {
  ...IN_TERM,
  commitIndex: isCount,
  /** The newest ReadIndex round; a response confirms this round and all earlier ones. */
  round: isCount,
}

const HEARTBEAT_RESP = {
  ...IN_TERM,
  round: isCount,
  /** Why the leader's entries are not acknowledged yet. */
  busy: optional(oneOf('receiving', 'writing')),
}

/** Votes and heartbeats are datagrams, so they never queue behind bulk data. */
export const RAFT_DATAGRAMS = {
  preVote: { ...IN_TERM, last: isEntryId },
  /** `term` is the requested term if the vote is granted, otherwise the voter's own term. */
  preVoteResp: { ...IN_TERM, granted: isBoolean },
  vote: {
    ...IN_TERM,
    last: isEntryId,
    /** The election is a leadership transfer, so voters need not withhold their votes. */
    handover: isBoolean,
  },
  voteResp: {
    ...IN_TERM,
    granted: isBoolean,
    /** The voter's log time. A new leader adopts the median. */
    wallMs: isCount,
    /** The voter's wall clock. */
    clockMs: optional(isCount),
    /** See `RaftOptions.followsOutage`. */
    followsOutage: optional(isBoolean),
  },
  heartbeat: {
    ...HEARTBEAT,
    /** The leader's log time. */
    timeMs: optional(isCount),
    /** Asks the followers to suspect this leader only after the long timeout. */
    isSendingSnapshot: optional(isBoolean),
  },
  heartbeatResp: HEARTBEAT_RESP,
  /** The leader has stepped down, after hearing no quorum for `silentMs`. */
  quorumLost: { ...IN_TERM, silentMs: isCount },
}

export const RAFT_FRAMES = {
  /** The payload is the entries. */
  append: { ...IN_TERM, prev: isEntryId, commitIndex: isCount },
  appendResp: {
    ...IN_TERM,
    /** The sender's log is durable and matches the leader's up to this index. */
    matchIndex: isCount,
    /** Set if the sender lacks the append's `prev`: its index, and a guess where the logs match. */
    reject: optional(shaped({ index: isCount, hint: isEntryId })),
  },
  /** Tells an up-to-date voter to start an election immediately, to transfer leadership. */
  timeoutNow: IN_TERM,
  /**
   * A heartbeat that reads are waiting for. It uses the append stream, which is cheaper than a
   * datagram but may queue it behind appends.
   */
  confirm: HEARTBEAT,
  confirmResp: HEARTBEAT_RESP,
  /** The leader's driver adds `pending`, which the response repeats. */
  readIndex: { ...IN_TERM, id: isCount, pending: optional(isPendingKeys) },
  readIndexResp: { ...IN_TERM, id: isCount, index: isCount, pending: optional(isPendingKeys) },
  /** From a follower that catches up, for flow control only (catch-up-window.ts). */
  processed: { ...IN_TERM, index: isCount },
  /**
   * The sender has the entries up to `index` in memory. This message and the next four belong to the
   * leases of followers (grants.ts).
   */
  receipt: { ...OF_HOLDER, index: isCount },
  /** A receipt that also requests a lease. A refusal has no response. */
  lease: { ...OF_HOLDER, index: isCount, id: isCount },
  leaseResp: { ...OF_HOLDER, id: isCount, floorIndex: isCount, ms: isCount },
  leaseRecall: OF_HOLDER,
  leaseReturn: OF_HOLDER,
}

type RaftShapes = typeof RAFT_DATAGRAMS & typeof RAFT_FRAMES

export type PreVote = MessageOf<RaftShapes, 'preVote'>
export type Vote = MessageOf<RaftShapes, 'vote'>
export type Heartbeat = MessageOf<RaftShapes, 'heartbeat' | 'confirm'>
export type HeartbeatResp = MessageOf<RaftShapes, 'heartbeatResp' | 'confirmResp'>
export type Busy = NonNullable<HeartbeatResp['busy']>
export type AppendResp = MessageOf<RaftShapes, 'appendResp'>
export type LeaseRequest = MessageOf<RaftShapes, 'lease'>
export type LeaseResp = MessageOf<RaftShapes, 'leaseResp'>
export type ReadIndex = MessageOf<RaftShapes, 'readIndex'>

export type Append<E extends Entry> = MessageOf<RaftShapes, 'append'> & {
  readonly entries: readonly E[]
}

export type Message<E extends Entry> =
  MessageOf<RaftShapes, Exclude<keyof RaftShapes, 'append'>> | Append<E>
