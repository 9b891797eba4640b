/** Peer messages other than Raft's. Field names are part of the wire format (`peer-codec.ts`). */

import type { CasUnique } from '../../protocol/cas-unique.ts'
import type { EvictionSettings } from '../../protocol/cluster/eviction-settings.ts'
import type { HashRange } from '../../protocol/cluster/hash-ranges.ts'
import type { ShardState } from '../../protocol/cluster/shard-map.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import type { Condition } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import type { EntryId, Member, Message, ServerId } from '../raft/types.ts'
import type { Verdict } from './duplicates.ts'

/** Messages that a peer without sharding support cannot decode. */
const SINCE_SHARDS = new Set([
  'reads',
  'readsResp',
  'list',
  'listResp',
  'pull',
  'pullResp',
  'release',
])

/** Messages allowed on a stream between shards, after the hello. */
const BETWEEN_SHARDS = new Set([
  ...['forward', 'forwardResp', 'reads', 'readsResp'],
  ...['list', 'listResp', 'pull', 'pullResp', 'views'],
])

export function isBetweenShards({ type }: PeerMessage): boolean {
  return BETWEEN_SHARDS.has(type)
}

export function needsShards({ type }: PeerMessage): boolean {
  return SINCE_SHARDS.has(type)
}

/** Resources whose exhaustion can reject a write. */
export const LACKS = ['disk', 'memory'] as const
export type Lack = (typeof LACKS)[number]

/** The outcome of a write, as reported to another server or to a client connection. */
export type WriteOutcome =
  | {
      readonly kind: 'applied'
      /** The memcached reply line for the classic command. */
      readonly reply: string
      readonly item?: ItemReply | undefined
      /** The command's sequence number, which is also the CAS unique that it assigns. */
      readonly index: number
      /** A fill that is not durable yet; see replica/fills.ts. Never sent between servers. */
      readonly isProvisional?: true
    }
  /** The write will never be applied. If `lacks` is set, `why` is memcached's own error text. */
  | {
      readonly kind: 'notStored'
      readonly why: string
      readonly lacks?: Lack | undefined
      /** The key has migrated: retry on its new shard. Never sent between servers. */
      readonly hasMoved?: true
    }
  /** It may have been applied, or may still be. */
  | { readonly kind: 'unknown'; readonly why: string }
  /** The write was not proposed, because the receiver is not the leader of that term. */
  | { readonly kind: 'refused'; readonly why: string }

/** Which clients a server admits. `nobody`: it has no users and may not serve without them yet. */
export const ADMITS = ['users', 'anybody', 'nobody'] as const
export type Admits = (typeof ADMITS)[number]

/** The first message on every stream: identifies the sender, its address and the receiver. */
export interface Hello {
  readonly type: 'hello'
  readonly from: ServerId
  readonly to: ServerId
  readonly protocol: number
  readonly sip: string
  readonly sport: number
  /** The sender's incarnation ID and stream sequence number; streams may arrive out of order. */
  readonly life: string
  readonly stream: number
  /** Earlier versions neither send nor read it. */
  readonly admits?: Admits | undefined
  /** The sender's group ID, added by the codec; it may be that of another shard. */
  readonly cluster?: string
}

/** Session state that applies to all batches in a `Forward` message. */
export interface SenderSession {
  readonly id: number
  /** The sender has received the outcomes of all batches up to this sequence number. */
  readonly heard: number
  /** Whether this is a retransmission, which this or another leader may already have. */
  readonly isAgain: boolean
  /** Whether outcomes must include the values read. A member with the group's data needs none. */
  readonly needsValues: boolean
  /** The receiver's range epoch, as the sender knew it when the writes arrived (shard-map.ts). */
  readonly epoch: number
}

/** Client writes forwarded to the leader. The payload is the concatenated commands. */
export interface Forward {
  readonly type: 'forward'
  readonly from: ServerId
  readonly to: ServerId
  /** The term in which the sender expects the receiver to lead. In any other, all are refused. */
  readonly term: number
  /** Absent for writes without sequence numbers, which are sent only once. */
  readonly session?: SenderSession | undefined
  readonly requests: readonly { readonly id: number; readonly command: Buffer }[]
}

/**
 * The outcomes of forwarded writes. A member of the group has the item values locally; a server of
 * another shard receives them as the payload.
 */
export interface ForwardResp {
  readonly type: 'forwardResp'
  readonly from: ServerId
  readonly to: ServerId
  readonly session?: number | undefined
  readonly results: readonly { readonly id: number; readonly outcome: WriteOutcome }[]
}

/** Asks a server of another shard for items. The payload is the keys. */
export interface Reads {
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

/** Asks the source shard of a migration for the next batch of items. */
export interface Pull {
  readonly type: 'pull'
  readonly from: ServerId
  readonly to: ServerId
  /** The migration ID. */
  readonly gift: number
  /** Resume after this key; null to start from the beginning. */
  readonly after: string | null
}

/** The payload is the items, encoded as log lines. */
export interface PullResp {
  readonly type: 'pullResp'
  readonly from: ServerId
  readonly to: ServerId
  /** The source group and its migration ID, which is unique only within that group. */
  readonly giver: string
  readonly gift: number
  /** Echoed from the request. */
  readonly after: string | null
  /** Why the request failed; null on success. */
  readonly failure: string | null
  /** The last key of the batch; null if this is the final batch. */
  readonly last: string | null
  /** Sequence number of the last `flush_all` applied on the source. */
  readonly flush: number
  /** Sequence number of a pending delayed `flush_all`, or 0, and the time until it is due. */
  readonly nextFlush: number
  readonly nextFlushMs: number
  /** Upper bound on the command sequence numbers that the source has used. */
  readonly place: number
  /** The source's eviction settings. The target imports only under settings at least as new. */
  readonly eviction?: EvictionSettings | undefined
  readonly lines: Buffer
}

/** Maximum number of items in one `ListResp`. */
export const LISTED_MAX = 256

/** Selects a page of a key listing. */
export interface ListQuestion {
  /** Resume after this key; null to start from the beginning. */
  readonly after: string | null
  /** Maximum number of items to scan. */
  readonly looksMax: number
  /** Whether a stale answer is acceptable. */
  readonly isLocal: boolean
}

/** Asks a server of another shard for the next page of a key listing. */
export interface List extends ListQuestion {
  readonly type: 'list'
  /** The hash range to list; the shard must own all of it. */
  readonly range: HashRange
  readonly from: ServerId
  readonly to: ServerId
  readonly id: number
}

export interface ListResp {
  readonly type: 'listResp'
  readonly from: ServerId
  readonly to: ServerId
  readonly id: number
  /** Why the read failed; null on success. */
  readonly failure: string | null
  /** The last key scanned; null if no keys follow. */
  readonly last: string | null
  /** The end of the requested range. */
  readonly end: number
  readonly items: readonly {
    readonly key: string
    readonly flags: number
    /** Unix time, because each shard has its own log time; 0 for never. */
    readonly expiresAtMs: number
    /** The CAS unique in decimal, because it may exceed the range of JSON numbers. */
    readonly cas: string
    readonly isFetched: boolean
    readonly accessedS: number
    /** The length of the value. */
    readonly bytes: number
  }[]
}

/** A server's view of a shard: its leader, members and hash ranges. */
export interface ShardView {
  /** The id of the shard's group. */
  readonly group: string
  readonly term: number
  readonly leader: ServerId | null
  readonly configIndex: number
  readonly members: readonly ShardMember[]
  /** The `membersVersion` of that configuration. Older versions drop this field. */
  readonly membersVersion?: number | undefined
  /** The shard's applied range ownership; null if unknown. */
  readonly state: ShardState | null
  /** The log index at which `state` was current. */
  readonly stateIndex: number
  /** Sequence number of the last applied `flush_all`. */
  readonly flush: number
  /** Sequence number of a later, delayed `flush_all`, or 0. Older versions drop this field. */
  readonly nextFlush?: number
  /** The version that its applied configuration records. Older versions drop this field. */
  readonly protocol?: number | undefined
}

export interface MemoryUse {
  /** The size of the items that cannot be evicted. */
  readonly keptBytes: number
  /** The most that the memory limit and the disk allow; absent if there is no limit. */
  readonly limitBytes?: number | undefined
}

export interface ShardMember extends ServerAddress {
  readonly voter: boolean
}

/** The part of a view that changes often. The indexes tell whether the rest has changed. */
export type ShardSummary = Required<
  Pick<ShardView, 'group' | 'term' | 'leader' | 'configIndex' | 'stateIndex' | 'flush'>
>

/** A small datagram that shows that the sender is alive, and summarizes its shard. */
export interface Beacon {
  readonly type: 'beacon'
  readonly from: ServerId
  readonly to: ServerId
  readonly summary: ShardSummary
  /** Whether the receiver should reply with a beacon. */
  readonly asks: boolean
  /** A bit for each shard whose view the receiver should send. */
  readonly wants: number
}

/**
 * Views of shards, beginning with the sender's own. `views` travels on a stream. `shards` is a
 * datagram, which is all that older versions understand; without views, it asks for the version.
 */
export interface ShardGossip {
  readonly type: 'shards' | 'views'
  /** Only without views: the sender's address, in case the receiver's replies go to an old one. */
  readonly address?: Pick<ServerAddress, 'sip' | 'sport'> | undefined
  /** The sender's version; absent before version 11. */
  readonly protocol?: number | undefined
  readonly from: ServerId
  readonly to: ServerId
  /** Whether the receiver should reply with its own views. */
  readonly asks: boolean
  readonly views: readonly ShardView[]
  /** The sender's memory use; absent before version 11. */
  readonly memory?: MemoryUse | undefined
  /** The newest committed eviction settings that the sender knows of. */
  readonly eviction?: EvictionSettings | undefined
}

/** The most hashes in an `Accessed` message, so that it fits in one packet. */
export const ACCESSED_MAX = 100

/** Hashes of evictable keys that were read at the sender, for the other members' rankings. */
export interface Accessed {
  readonly type: 'accessed'
  readonly from: ServerId
  readonly to: ServerId
  readonly hashes: readonly number[]
}

/** From the leader to a server that was removed on request and must now stop. */
export interface Leave {
  readonly type: 'leave'
  /** The sender's term; older versions omit it. */
  readonly term?: number
  readonly from: ServerId
  readonly to: ServerId
}

/** From a server that is stopping gracefully to all members, repeated until it may stop. */
export interface Stopping {
  readonly type: 'stopping'
  readonly from: ServerId
  readonly to: ServerId
  /** Since version 12: the sender's incarnation ID. */
  readonly life?: string | undefined
  /** Since version 12: there is no standby, so the leader only confirms the message. */
  readonly keepsVote?: boolean | undefined
}

/** The leader's answer. `mayStop` is false while votes are being passed to standbys. */
export interface StoppingResp {
  readonly type: 'stoppingResp'
  readonly from: ServerId
  readonly to: ServerId
  readonly mayStop: boolean
}

/**
 * Reassigns a server to another shard. The leader asks it to drain its client requests (`prepare`),
 * the server confirms (`ready`), and the leader reports when it has been removed (`done`).
 */
export interface Release {
  readonly type: 'release'
  readonly from: ServerId
  readonly to: ServerId
  readonly step: 'prepare' | 'ready' | 'done'
  /** With `done`: the shard to join, if one was specified. */
  readonly shard?: number | undefined
}

/** A snapshot chunk (`piece`), sent as the payload. An empty chunk is an offer. */
export interface Snap {
  readonly type: 'snap'
  readonly from: ServerId
  readonly to: ServerId
  readonly term: number
  /** The id of this transfer. */
  readonly id: string
  /** The size of the whole file, in bytes. */
  readonly size: number
  readonly offset: number
  readonly piece: Buffer
}

/** `more`: continue at `offset`. `done`: installed. `damaged`: complete but failed verification. */
export interface SnapResp {
  readonly type: 'snapResp'
  readonly from: ServerId
  readonly to: ServerId
  readonly term: number
  readonly id: string
  readonly state: 'more' | 'done' | 'damaged'
  readonly offset: number
}

/** A follower's disk health, sent every second. The leader also sends it to distribute the time. */
export interface ConditionReport extends Condition {
  readonly type: 'condition'
  /** The sender's wall clock; from the leader, the voters' median. Absent up to protocol 6. */
  readonly wallMs?: number | undefined
  /**
   * From the leader to a follower that is low on disk space: a quorum stores the log up to this
   * index without that follower. The term is the leader's current term.
   */
  readonly held?: EntryId | undefined
  readonly from: ServerId
  readonly to: ServerId
}

interface Introduction extends Omit<ServerAddress, 'id'> {
  readonly from: ServerId
  readonly to: ServerId
  /** The sender's incarnation ID. */
  readonly life: string
  readonly protocol: number
}

/** Announces the address of a server that has no leader, or whose configured address is stale. */
export interface Here extends Introduction {
  readonly type: 'here'
}

/** From a possible copy, before it participates: asks whether another process has its ID. */
export interface Inquiry extends Introduction {
  readonly type: 'inquiry'
  /** 0 for a query. Otherwise the confirmation time, which supersedes all earlier confirmations. */
  readonly settledMs: number
}

export interface InquiryResp {
  readonly type: 'inquiryResp'
  readonly from: ServerId
  readonly to: ServerId
  /** Echoed from the inquiry. */
  readonly life: string
  readonly settledMs: number
  readonly verdict: Verdict
  /** The address of the other process, if known. */
  readonly at: string | null
  /** The asker's last confirmation time known to the responder. */
  readonly knownMs: number
  /** The responder's term, last entry and configuration. */
  readonly term: number
  readonly last: EntryId
  readonly members: readonly Pick<Member, 'id' | 'voter' | 'sip' | 'sport'>[]
}

/**
 * Tells a process to stop because another process owns its server ID. It applies to the incarnation
 * `life`, and to all processes confirmed before `settledMs`.
 */
export interface Superseded {
  readonly type: 'superseded'
  readonly from: ServerId
  readonly to: ServerId
  readonly life: string
  readonly settledMs: number
  readonly at: string | null
}

/** Messages about the identity and address of processes. Older versions ignore them. */
export type Notice = Here | Inquiry | InquiryResp | Superseded

export type PeerMessage =
  | Message<LogEntry>
  | Hello
  | Forward
  | ForwardResp
  | Reads
  | ReadsResp
  | List
  | ListResp
  | Pull
  | PullResp
  | Beacon
  | ShardGossip
  | Accessed
  | Leave
  | Stopping
  | StoppingResp
  | Release
  | Snap
  | SnapResp
  | ConditionReport
