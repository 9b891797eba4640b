/** Peer messages other than Raft's. Field names are part of the wire format (`peer-codec.ts`). */

import { KEY_BYTES_MAX } from '../../protocol/bounds.ts'
import { MIB } from '../../protocol/bytes.ts'
import type { CasUnique } from '../../protocol/cas-unique.ts'
import { EVICTION_SETTINGS } from '../../protocol/cluster/eviction-settings.ts'
import { HASHES, isRange } from '../../protocol/cluster/hash-ranges.ts'
import {
  countWithin,
  isBoolean,
  isCount,
  isName,
  isPort,
  isText,
  listOf,
  type MessageOf,
  oneOf,
  optional,
  orNull,
  type Shaped,
  shaped,
} from '../../protocol/cluster/shape.ts'
import { SHARD_STATE, SHARDS_MAX } from '../../protocol/cluster/shard-state.ts'
import { SERVER_ADDRESS } from '../../protocol/cluster/status.ts'
import { HISTORY } from '../keystore/history.ts'
import { DISK_HEALTH } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import { ENVELOPE, type Message, RAFT_DATAGRAMS, RAFT_FRAMES } from '../raft/messages.ts'
import { ENTRY_ID, type ServerId } from '../raft/types.ts'
import { INQUIRY_VERDICTS } from './duplicates.ts'
import { isEncodedOutcome, type WriteOutcome } from './peer-outcomes.ts'

const FORWARDS_MAX = 100_000
/** More than a configuration has. */
const LISTED_MEMBERS_MAX = 64

const isKey = (value: unknown): value is string => isText(value) && value.length <= KEY_BYTES_MAX

/** Messages allowed on a stream between shards, after the hello. */
const BETWEEN_SHARDS = new Set([
  'forward',
  'forwardResp',
  'reads',
  'readsResp',
  'list',
  'listResp',
  'pull',
  'pullResp',
  'views',
  'probe',
])

export function isBetweenShards({ type }: PeerMessage): boolean {
  return BETWEEN_SHARDS.has(type)
}

/** Which clients a server admits. `nobody`: it has no users and may not serve without them yet. */
export const ADMITS = ['users', 'anybody', 'nobody'] as const
export type Admits = (typeof ADMITS)[number]

const HISTORY_REPORT = {
  ...HISTORY,
  group: isName,
  /** The term of the last applied entry; 0 if it is not known. */
  term: isCount,
  isLeader: isBoolean,
  /** The receiver's checksum, if the sender has found that it differs. */
  disputes: optional(isCount),
}
/** What a server has applied; see history-checks.ts. */
export type HistoryReport = Shaped<typeof HISTORY_REPORT>
const WITH_HISTORY = { history: optional(shaped(HISTORY_REPORT)) }

const HELLO = {
  ...ENVELOPE,
  ...WITH_HISTORY,
  protocol: isCount,
  sip: isName,
  sport: isPort,
  /** The sender's incarnation ID and stream sequence number; streams may arrive out of order. */
  life: isName,
  stream: isCount,
  admits: optional(oneOf(...ADMITS)),
  /** Whether the sender's data requires a login, even if the sender has no users. Since protocol 19. */
  isGuarded: optional(isBoolean),
  /** The sender's group ID, added by the codec; it may be that of another shard. */
  cluster: optional(isName),
}
/** The first message on every stream: identifies the sender, its address and the receiver. */
export type Hello = MessageOf<PeerShapes, 'hello'>
/** What a hello says about the logins of clients. */
export type LoginPolicy = Pick<Hello, 'admits' | 'isGuarded'>

/** Session state that applies to all batches in a `Forward` message. */
export interface SenderSession {
  readonly id: number
  /** The sender has received the outcomes of all batches up to this sequence number. */
  readonly heard: number
  /** Whether this is a retransmission, which this or another leader may already have. */
  readonly isAgain: boolean
  /** Whether outcomes must include the values read. A member with the group's data needs none. */
  readonly needsValues: boolean
  /** Whether the fills in these batches may be acknowledged before they are durable. */
  readonly acceptsFills?: boolean | undefined
  /** The receiver's range epoch, as the sender knew it when the writes arrived (shard-map.ts). */
  readonly epoch: number
}

const FORWARD = {
  ...ENVELOPE,
  /** The term in which the sender expects the receiver to lead. In any other, all are refused. */
  term: isCount,
  requests: listOf(shaped({ id: isCount, bytes: isCount }), FORWARDS_MAX),
}
/** Client writes forwarded to the leader. The payload is the concatenated commands. */
export type Forward = Omit<MessageOf<PeerShapes, 'forward'>, 'requests'> & {
  /** Absent for writes without sequence numbers, which are sent only once. */
  readonly session?: SenderSession | undefined
  readonly requests: readonly { readonly id: number; readonly command: Buffer }[]
}

const FORWARD_RESP = {
  ...ENVELOPE,
  results: listOf(shaped({ id: isCount, outcome: isEncodedOutcome }), FORWARDS_MAX),
}
/**
 * The outcomes of forwarded writes. A member of the group has the item values locally; a server of
 * another shard receives them as the payload.
 */
export type ForwardResp = Omit<MessageOf<PeerShapes, 'forwardResp'>, 'results'> & {
  readonly session?: number | undefined
  readonly results: readonly { readonly id: number; readonly outcome: WriteOutcome }[]
}

/** Asks a server of another shard for items. The payload is the keys. */
export interface ReadsRequest {
  readonly type: 'reads'
  readonly from: ServerId
  readonly to: ServerId
  readonly id: number
  readonly keys: readonly string[]
}

/** An item sent to another shard. Its expiry is relative, as each shard has its own log time. */
export interface SentItem {
  readonly flags: number
  /** Remaining time to live; 0 if the item never expires. */
  readonly leftMs: number
  readonly casUnique: CasUnique
  readonly marks: number
  readonly isFetched: boolean
  readonly accessedS: number
  readonly value: Buffer
}

/** The payload is the values. */
export interface ReadsResp {
  readonly type: 'readsResp'
  readonly from: ServerId
  readonly to: ServerId
  readonly id: number
  /** Why the read failed; null on success. */
  readonly failure: string | null
  /**
   * One result per key, in order: null for a miss, `moved` if the shard does not own the key. With
   * large values, trailing keys are omitted, but at least one result is returned.
   */
  readonly items: readonly (SentItem | null | 'moved')[]
}

const PULL = {
  ...ENVELOPE,
  /** The migration ID. */
  gift: isCount,
  /** Resume after this key; null to start from the beginning. */
  after: orNull(isKey),
}
/** Asks the source shard of a migration for the next batch of items. */
export type Pull = MessageOf<PeerShapes, 'pull'>

const PULL_RESP = {
  ...ENVELOPE,
  /** The source group and its migration ID, which is unique only within that group. */
  giver: isName,
  gift: isCount,
  /** Echoed from the request. */
  after: orNull(isKey),
  /** Why the request failed; null on success. */
  failure: orNull(isText),
  /** The last key of the batch; null if this is the final batch. */
  last: orNull(isKey),
  /** Sequence number of the last `flush_all` applied on the source. */
  flush: isCount,
  /** Sequence number of a pending delayed `flush_all`, or 0, and the time until it is due. */
  nextFlush: isCount,
  nextFlushMs: isCount,
  /** Upper bound on the command sequence numbers that the source has used. */
  place: isCount,
  /** The source's eviction settings. The target imports only under settings at least as new. */
  eviction: optional(shaped(EVICTION_SETTINGS)),
}
/** The payload is the items, encoded as log lines. */
export type PullResp = MessageOf<PeerShapes, 'pullResp'> & {
  readonly lines: Buffer
}

/** Maximum number of items in one `ListResp`. */
export const LISTED_MAX = 256

const LIST_QUESTION = {
  /** Resume after this key; null to start from the beginning. */
  after: orNull(isKey),
  /** Maximum number of items to scan. */
  looksMax: isCount,
  /** Whether a stale answer is acceptable. */
  isLocal: isBoolean,
}
/** Selects a page of a key listing. */
export type ListQuestion = Shaped<typeof LIST_QUESTION>

const LIST = {
  ...ENVELOPE,
  ...LIST_QUESTION,
  /** The hash range to list; the shard must own all of it. */
  range: isRange,
  id: isCount,
}
/** Asks a server of another shard for the next page of a key listing. */
export type List = MessageOf<PeerShapes, 'list'>

const LISTED_ITEM = {
  key: isKey,
  flags: isCount,
  /** Unix time, because each shard has its own log time; 0 for never. */
  expiresAtMs: isCount,
  /** The CAS unique in decimal, because it may exceed the range of JSON numbers. */
  cas: isText,
  isFetched: isBoolean,
  accessedS: isCount,
  /** The length of the value. */
  bytes: isCount,
}

const LIST_RESP = {
  ...ENVELOPE,
  id: isCount,
  /** Why the read failed; null on success. */
  failure: orNull(isText),
  /** The last key scanned; null if no keys follow. */
  last: orNull(isKey),
  /** The end of the requested range. */
  end: isCount,
  items: listOf(shaped(LISTED_ITEM), LISTED_MAX),
}
export type ListResp = MessageOf<PeerShapes, 'listResp'>

const SHARD_MEMBER = { ...SERVER_ADDRESS, voter: isBoolean }
export type ShardMember = Shaped<typeof SHARD_MEMBER>

/** The part of a view that changes often. The indexes tell whether the rest has changed. */
const SHARD_SUMMARY = {
  /** The id of the shard's group. */
  group: isName,
  term: isCount,
  leader: orNull(isName),
  configIndex: isCount,
  /** The log index at which `state` was current. */
  stateIndex: isCount,
  /** Sequence number of the last applied `flush_all`. */
  flush: isCount,
}

const SHARD_VIEW = {
  ...SHARD_SUMMARY,
  members: listOf(shaped(SHARD_MEMBER), LISTED_MEMBERS_MAX),
  /** The `membersVersion` of that configuration. */
  membersVersion: optional(isCount),
  /** The shard's applied range ownership; null if unknown. */
  state: orNull(shaped(SHARD_STATE)),
  /** Sequence number of a later, delayed `flush_all`, or 0. */
  nextFlush: optional(isCount),
  /** The version that its applied configuration records. */
  protocol: optional(isCount),
}
/** A server's view of a shard: its leader, members and hash ranges. */
export type ShardView = Shaped<typeof SHARD_VIEW>

const KEPT_MEMORY = {
  /** The size of the items that cannot be evicted. */
  keptBytes: isCount,
  /** The most that the memory limit and the disk allow; absent if there is no limit. */
  limitBytes: optional(isCount),
}
export type KeptMemory = Shaped<typeof KEPT_MEMORY>

const BEACON = {
  ...ENVELOPE,
  summary: shaped(SHARD_SUMMARY),
  /** Whether the receiver should reply with a beacon. */
  asks: isBoolean,
  /** A bit for each shard whose view the receiver should send. */
  wants: isCount,
}
/** A small datagram that shows that the sender is alive, and summarizes its shard. */
export type Beacon = MessageOf<PeerShapes, 'beacon'>

const GOSSIP = {
  ...ENVELOPE,
  /** Only without views: the sender's address, in case the receiver's replies go to an old one. */
  address: optional(shaped({ sip: isName, sport: isPort })),
  /** The sender's version. Protocol 18 reads it in `shards`. */
  protocol: optional(isCount),
  /** Whether the receiver should reply with its own views. */
  asks: isBoolean,
  views: listOf(shaped(SHARD_VIEW), SHARDS_MAX),
  /** The sender's memory use. */
  memory: optional(shaped(KEPT_MEMORY)),
  /** The newest committed eviction settings that the sender knows of. */
  eviction: optional(shaped(EVICTION_SETTINGS)),
}
/**
 * Views of shards, beginning with the sender's own. `views` travels on a stream. `shards` is a
 * datagram without views, with which a server introduces itself.
 */
export type ShardGossip = MessageOf<PeerShapes, 'shards' | 'views'>

/** The most hashes in an `Accessed` message, so that it fits in one packet. */
export const ACCESSED_MAX = 100

const ACCESSED = {
  ...ENVELOPE,
  hashes: listOf(countWithin(0, HASHES - 1), ACCESSED_MAX),
}
/** Hashes of keys that were read at the sender, for the other members' rankings. */
export type Accessed = MessageOf<PeerShapes, 'accessed'>

const USES = { ...ENVELOPE, first: countWithin(0, HASHES - 1) }
/** Asks a member for the use of its items from the hash `first` on (use-exchange.ts). */
export type UsesRequest = MessageOf<PeerShapes, 'uses'>

const USES_RESP = {
  ...ENVELOPE,
  /** The hashes that the block covers. */
  range: isRange,
  /** The last entry that the sender has applied. */
  index: isCount,
}
/** The payload is one block of use-blocks.ts. */
export type UsesResp = MessageOf<PeerShapes, 'usesResp'> & {
  readonly block: Buffer
}

const LEAVE = {
  ...ENVELOPE,
  /** The sender's term. */
  term: isCount,
}
/** From the leader to a server that was removed on request and must now stop. */
export type Leave = MessageOf<PeerShapes, 'leave'>

const STOPPING = {
  ...ENVELOPE,
  /** The sender's incarnation ID. */
  life: optional(isName),
  /** There is no standby, so the leader only confirms the message. */
  keepsVote: optional(isBoolean),
}
/** From a server that is stopping gracefully to all members, repeated until it may stop. */
export type Stopping = MessageOf<PeerShapes, 'stopping'>

const STOPPING_RESP = {
  ...ENVELOPE,
  mayStop: isBoolean,
}
/** The leader's answer. `mayStop` is false while votes are being passed to standbys. */
export type StoppingResp = MessageOf<PeerShapes, 'stoppingResp'>

const RELEASE = {
  ...ENVELOPE,
  step: oneOf('prepare', 'ready', 'done'),
  /** With `done`: the shard to join, if one was specified. */
  shard: optional(isCount),
}
/**
 * Reassigns a server to another shard. The leader asks it to drain its client requests (`prepare`),
 * the server confirms (`ready`), and the leader reports when it has been removed (`done`).
 */
export type Release = MessageOf<PeerShapes, 'release'>

const SNAP = {
  ...ENVELOPE,
  term: isCount,
  /** The id of this transfer. */
  id: isName,
  /** The size of the whole file, in bytes. */
  size: isCount,
  offset: isCount,
}
/** A snapshot chunk (`piece`), sent as the payload. An empty chunk is an offer. */
export type Snap = MessageOf<PeerShapes, 'snap'> & {
  readonly piece: Buffer
}

const SNAP_RESP = {
  ...ENVELOPE,
  term: isCount,
  id: isName,
  state: oneOf('more', 'done', 'damaged'),
  offset: isCount,
}
/** `more`: continue at `offset`. `done`: installed. `damaged`: complete but failed verification. */
export type SnapResp = MessageOf<PeerShapes, 'snapResp'>

const CONDITION_REPORT = {
  ...ENVELOPE,
  ...DISK_HEALTH,
  /** The sender's wall clock; from the leader, the voters' median. */
  wallMs: optional(isCount),
  /**
   * From the leader to a follower that is low on disk space: a quorum stores the log up to this
   * index without that follower. The term is the leader's current term.
   */
  held: optional(shaped(ENTRY_ID)),
  /** From the leader: its log time, and whether it is unable to log any entry. */
  time: optional(shaped({ term: isCount, logTimeMs: isCount, isStopped: isBoolean })),
}
/** A follower's disk health, sent every second. The leader also sends it to distribute the time. */
export type ConditionReport = MessageOf<PeerShapes, 'condition'>

const CHECKED_STREAM = {
  ...ENVELOPE,
  ...WITH_HISTORY,
  /** The incarnation that has opened the stream, and the stream's number. */
  life: isName,
  stream: isCount,
}

const LINK_CHECK = {
  ...CHECKED_STREAM,
  /** The members to which the sender's link is reliable, and those to which it has failed. */
  reached: listOf(isName, LISTED_MEMBERS_MAX),
  unreached: listOf(isName, LISTED_MEMBERS_MAX),
}
/** Asks how much of the sender's stream has arrived (link-checks.ts). */
export type LinkCheck = MessageOf<PeerShapes, 'linkCheck'>

const LINK_CHECK_RESP = { ...CHECKED_STREAM, bytes: isCount }
export type LinkCheckResp = MessageOf<PeerShapes, 'linkCheckResp'>

const PROBE = { ...ENVELOPE, paddingBytes: isCount }
/** Gives a stream bytes to carry, and is ignored. The payload is the padding. */
export type Probe = MessageOf<PeerShapes, 'probe'>

const INTRODUCTION = {
  ...ENVELOPE,
  /** The sender's incarnation ID. */
  life: isName,
  protocol: isCount,
  cip: isName,
  cport: isPort,
  sip: isName,
  sport: isPort,
}

/** Announces the address of a server that has no leader, or whose configured address is stale. */
export type Here = MessageOf<PeerShapes, 'here'>

const INQUIRY = {
  ...INTRODUCTION,
  /** 0 for a query. Otherwise the confirmation time, which supersedes all earlier confirmations. */
  settledMs: isCount,
}
/** From a possible copy, before it participates: asks whether another process has its ID. */
export type Inquiry = MessageOf<PeerShapes, 'inquiry'>

const INQUIRY_RESP = {
  ...ENVELOPE,
  /** Echoed from the inquiry. */
  life: isName,
  settledMs: isCount,
  verdict: oneOf(...INQUIRY_VERDICTS),
  /** The address of the other process, if known. */
  at: orNull(isName),
  /** The asker's last confirmation time known to the responder. */
  knownMs: isCount,
  /** The responder's term, last entry and configuration. */
  term: isCount,
  last: shaped(ENTRY_ID),
  members: listOf(
    shaped({ id: isName, voter: isBoolean, sip: isName, sport: isPort }),
    LISTED_MEMBERS_MAX,
  ),
}
export type InquiryResp = MessageOf<PeerShapes, 'inquiryResp'>

const SUPERSEDED = {
  ...ENVELOPE,
  life: isName,
  settledMs: isCount,
  at: orNull(isName),
}
/**
 * Tells a process to stop because another process owns its server ID. It applies to the incarnation
 * `life`, and to all processes confirmed before `settledMs`.
 */
export type Superseded = MessageOf<PeerShapes, 'superseded'>

export const NOTICES = {
  here: INTRODUCTION,
  inquiry: INQUIRY,
  inquiryResp: INQUIRY_RESP,
  superseded: SUPERSEDED,
}
/** Messages about the identity and address of processes. */
export type Notice = MessageOf<typeof NOTICES>

export const DATAGRAMS = {
  ...NOTICES,
  ...RAFT_DATAGRAMS,
  accessed: ACCESSED,
  stopping: STOPPING,
  stoppingResp: STOPPING_RESP,
  condition: CONDITION_REPORT,
  shards: GOSSIP,
  beacon: BEACON,
  linkCheck: LINK_CHECK,
  linkCheckResp: LINK_CHECK_RESP,
}

/** The JSON headers of frames. `reads` and `readsResp` exist only as lines (peer-lines.ts). */
export const FRAMES = {
  ...RAFT_FRAMES,
  hello: HELLO,
  views: GOSSIP,
  leave: LEAVE,
  release: RELEASE,
  forward: FORWARD,
  forwardResp: FORWARD_RESP,
  snap: SNAP,
  snapResp: SNAP_RESP,
  list: LIST,
  listResp: LIST_RESP,
  pull: PULL,
  pullResp: PULL_RESP,
  probe: PROBE,
  uses: USES,
  usesResp: USES_RESP,
}

type PeerShapes = typeof DATAGRAMS & typeof FRAMES

export type PeerMessage =
  | Message<LogEntry>
  | Hello
  | Forward
  | ForwardResp
  | ReadsRequest
  | ReadsResp
  | List
  | ListResp
  | Pull
  | PullResp
  | Beacon
  | ShardGossip
  | Accessed
  | UsesRequest
  | UsesResp
  | Leave
  | Stopping
  | StoppingResp
  | Release
  | Snap
  | SnapResp
  | ConditionReport
  | LinkCheck
  | LinkCheckResp
  | Probe

/** Whether the message belongs to the round trip that confirms reads. */
export function isReadConfirmation({ type }: PeerMessage): boolean {
  return (
    type === 'confirm' || type === 'confirmResp' || type === 'readIndex' || type === 'readIndexResp'
  )
}

/** Limits for one message. */
export const MESSAGE_BYTES_MAX = 4 * MIB
const MESSAGE_ITEMS_MAX = 1_000

/** Splits a list into parts that each fit one message and have at least one item. */
export function* inFrames<T>(items: readonly T[], bytesOf: (item: T) => number): Generator<T[]> {
  let part: T[] = []
  let bytes = 0
  for (const item of items) {
    bytes += bytesOf(item)
    if (part.length > 0 && (part.length >= MESSAGE_ITEMS_MAX || bytes > MESSAGE_BYTES_MAX)) {
      yield part
      part = []
      bytes = bytesOf(item)
    }
    part.push(item)
  }
  if (part.length > 0) yield part
}
