/** The messages between servers, besides those of Raft. `peer-codec.ts` turns them into bytes. */

import type { CasUnique } from '../../protocol/cas-unique.ts'
import type { HashRange } from '../../protocol/cluster/hash-ranges.ts'
import type { ShardState } from '../../protocol/cluster/shard-map.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import type { Condition } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import type { EntryId, Member, Message, ServerId } from '../raft/types.ts'
import type { Verdict } from './duplicates.ts'

/** Messages that a peer without shards can't read. */
const SINCE_SHARDS = new Set([
  'reads',
  'readsResp',
  'list',
  'listResp',
  'pull',
  'pullResp',
  'release',
])

/** What a server may say to one of another shard, after its hello. */
const BETWEEN_SHARDS = new Set([
  ...['forward', 'forwardResp', 'reads', 'readsResp'],
  ...['list', 'listResp', 'pull', 'pullResp'],
])

export function isBetweenShards({ type }: PeerMessage): boolean {
  return BETWEEN_SHARDS.has(type)
}

export function needsShards({ type }: PeerMessage): boolean {
  return SINCE_SHARDS.has(type)
}

/** What a server may have too little of for a write. */
export const LACKS = ['disk', 'memory'] as const
export type Lack = (typeof LACKS)[number]

/** How a write ended, as a server tells it to another one, or to a client's connection. */
export type WriteOutcome =
  | {
      readonly kind: 'applied'
      /** The line that memcached answers to the classic command. */
      readonly reply: string
      readonly item?: ItemReply | undefined
      /** The command's place in the log, which is also the CAS unique that it gives. */
      readonly index: number
    }
  /** It never will be applied. If the store `lacks` something, `why` is memcached's own line. */
  | {
      readonly kind: 'notStored'
      readonly why: string
      readonly lacks?: Lack | undefined
      /** Its key is another shard's by now, which has to be asked. No server tells another one that. */
      readonly hasMoved?: true
    }
  /** It may have been applied, or may still be. */
  | { readonly kind: 'unknown'; readonly why: string }
  /** It was not even proposed, as the server asked does not lead in that term. */
  | { readonly kind: 'refused'; readonly why: string }

/** The clients that a server serves. `nobody`: it has no users, and may not serve without them yet. */
export const ADMITS = ['users', 'anybody', 'nobody'] as const
export type Admits = (typeof ADMITS)[number]

/** The first message on every stream: who speaks, to whom, and where the speaker can be reached. */
export interface Hello {
  readonly type: 'hello'
  readonly from: ServerId
  readonly to: ServerId
  readonly protocol: number
  readonly sip: string
  readonly sport: number
  /**
   * The id of the speaker's process, and the number of this stream among all that it has opened: an
   * older one may arrive later.
   */
  readonly life: string
  readonly stream: number
  /** Earlier versions neither send nor read it. */
  readonly admits?: Admits | undefined
  /** The id of the speaker's group, which the codec adds: it may be another shard's. */
  readonly cluster?: string
}

/** What a message with runs of a session says of all of them. */
export interface SenderSession {
  readonly id: number
  /** The sender knows the outcomes of all runs up to this one. */
  readonly heard: number
  /** Whether another leader, or this one, may have them already. */
  readonly isAgain: boolean
  /** Whether outcomes are to bring what gets have read. A member of the group that has its data knows that. */
  readonly needsValues: boolean
  /** The epoch of the receiver's ranges that the sender knew when these came (protocol/cluster/shard-map.ts). */
  readonly epoch: number
}

/** Writes that a follower's clients sent. The payload is the commands, one after the other. */
export interface Forward {
  readonly type: 'forward'
  readonly from: ServerId
  readonly to: ServerId
  /**
   * The term in which the receiver leads, as far as the sender knows. In any other term it refuses
   * them all.
   */
  readonly term: number
  /** Absent if the writes are in no run: then they are sent only once. */
  readonly session?: SenderSession | undefined
  readonly requests: readonly { readonly id: number; readonly command: Buffer }[]
}

/**
 * The outcomes of forwarded writes. A member of the group has the values of items itself; a server of
 * another shard gets them as the payload.
 */
export interface ForwardResp {
  readonly type: 'forwardResp'
  readonly from: ServerId
  readonly to: ServerId
  /** The session that these are about, if any. */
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

/** An item on its way to another shard, whose log time is another one. */
export interface SentItem {
  readonly flags: number
  /** How long it will live; 0 for ever. */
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
  /** Why nothing could be read; null if it was. */
  readonly failure: string | null
  /**
   * What was read, for each key in order; null if there is no such item. Where values are long the
   * last keys are left out, but never all. `moved` stands for a key that the shard does not have.
   */
  readonly items: readonly (SentItem | null | 'moved')[]
}

/** Asks the shard that gives a piece away for the next of its items. */
export interface Pull {
  readonly type: 'pull'
  readonly from: ServerId
  readonly to: ServerId
  readonly gift: number
  /** The key before the first one; null to begin. */
  readonly after: string | null
}

/** The payload is the items, as lines for the log (moving-lines.ts). */
export interface PullResp {
  readonly type: 'pullResp'
  readonly from: ServerId
  readonly to: ServerId
  /** The group that gives it: others may have a gift with the same id. */
  readonly giver: string
  readonly gift: number
  /** As in the question. */
  readonly after: string | null
  /** Why there is nothing; null if there is. */
  readonly failure: string | null
  /** The last key; null if these are all. */
  readonly last: string | null
  /** The number of the newest `flush_all` that was carried out there. */
  readonly flush: number
  /** That of a delayed one that is pending there, or 0; and how long it is until then. */
  readonly nextFlush: number
  readonly nextFlushMs: number
  /** The highest place that any command there can have had. */
  readonly place: number
  readonly lines: Buffer
}

/** So many items are listed in one answer at most. */
export const LISTED_MAX = 256

/** Which part of a list of keys is wanted. */
export interface ListQuestion {
  /** The key before the first one; null to begin. */
  readonly after: string | null
  /** How many items to look at. */
  readonly looksMax: number
  /** Whether an answer will do that may be out of date. */
  readonly isLocal: boolean
}

/** Asks a server of another shard for the next part of a list. */
export interface List extends ListQuestion {
  readonly type: 'list'
  /** Keys with hashes in this range; the shard has to have all of them. */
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
  /** Why nothing could be read; null if it was. */
  readonly failure: string | null
  /** The last key that was looked at; null if none follows. */
  readonly last: string | null
  /** The end of the range that was asked for. */
  readonly end: number
  readonly items: readonly {
    readonly key: string
    readonly flags: number
    /** Unix time, as log time is another one in each shard; 0 for never. */
    readonly expiresAtMs: number
    /** The CAS unique in decimal digits: JSON has no numbers as large as it may be. */
    readonly cas: string
    readonly isFetched: boolean
    readonly accessedS: number
    /** The length of the value. */
    readonly bytes: number
  }[]
}

/** What a server knows of a shard: who leads it, and where its members are. */
export interface ShardView {
  /** The id of the shard's group. */
  readonly group: string
  readonly term: number
  readonly leader: ServerId | null
  readonly configIndex: number
  readonly members: readonly ShardMember[]
  /** Which keys it has, as committed and applied; null if that is not known. */
  readonly state: ShardState | null
  /** The log's index as of which that is so. */
  readonly stateIndex: number
  /** The number of the newest `flush_all` that it has carried out. */
  readonly flush: number
  /** The number of a later, delayed one that it has logged, or 0. Earlier versions neither send nor keep it. */
  readonly nextFlush?: number
}

export interface ShardMember extends ServerAddress {
  readonly voter: boolean
}

/** Tells a server of another shard what this one knows. */
export interface ShardNews {
  readonly type: 'shards'
  readonly from: ServerId
  readonly to: ServerId
  /** Whether the receiver shall tell what it knows. */
  readonly asks: boolean
  readonly views: readonly ShardView[]
}

/** From a leader to a server that was removed on purpose, and now has to stop. */
export interface Leave {
  readonly type: 'leave'
  /** In which the sender leads; earlier versions do not say. */
  readonly term?: number
  readonly from: ServerId
  readonly to: ServerId
}

/** From a server that is stopping gracefully to all members, repeated until it may stop. */
export interface Stopping {
  readonly type: 'stopping'
  readonly from: ServerId
  readonly to: ServerId
}

/** The leader's answer. `mayStop` is false while votes are being passed to standbys. */
export interface StoppingResp {
  readonly type: 'stoppingResp'
  readonly from: ServerId
  readonly to: ServerId
  readonly mayStop: boolean
}

/**
 * Lets a server go to another shard. The leader asks it to answer what its clients have asked (`prepare`), it
 * says when that is done (`ready`), and hears when it is no member any more (`done`).
 */
export interface Release {
  readonly type: 'release'
  readonly from: ServerId
  readonly to: ServerId
  readonly step: 'prepare' | 'ready' | 'done'
  /** With `done`: which shard it is to join, if somebody has said so. */
  readonly shard?: number | undefined
}

/** A piece of a snapshot, which is the payload; an empty one is an offer. */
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

/**
 * `more`: send what comes from `offset` on. `done`: all of it is there, and installed. `damaged`:
 * all of it is there, and does not verify.
 */
export interface SnapResp {
  readonly type: 'snapResp'
  readonly from: ServerId
  readonly to: ServerId
  readonly term: number
  readonly id: string
  readonly state: 'more' | 'done' | 'damaged'
  readonly offset: number
}

/**
 * From a follower to its leader, every second: how its disk is. A leader sends it to followers as
 * well, to tell them the time.
 */
export interface ConditionReport extends Condition {
  readonly type: 'condition'
  /**
   * The sender's wall clock; from a leader, the median of the voters' clocks. Members of protocol 6
   * and before do not send it.
   */
  readonly wallMs?: number | undefined
  /**
   * From a leader to a follower that lacks disk space: a majority has the log up to this entry
   * without that follower's help. The term is the leader's own.
   */
  readonly held?: EntryId | undefined
  readonly from: ServerId
  readonly to: ServerId
}

interface Introduction extends Omit<ServerAddress, 'id'> {
  readonly from: ServerId
  readonly to: ServerId
  /** The id of the speaker's process. */
  readonly life: string
  readonly protocol: number
}

/** From a server that nobody leads, or that has another address in the log: where it is. */
export interface Here extends Introduction {
  readonly type: 'here'
}

/** From a server that may be a copy, before it takes part: does another process have its id? */
export interface Inquiry extends Introduction {
  readonly type: 'inquiry'
  /**
   * 0 if it only asks. Otherwise it was confirmed at this time, and from now on all that were
   * confirmed earlier do not count.
   */
  readonly settledMs: number
}

export interface InquiryResp {
  readonly type: 'inquiryResp'
  readonly from: ServerId
  readonly to: ServerId
  /** As in the question. */
  readonly life: string
  readonly settledMs: number
  readonly verdict: Verdict
  /** Where the other process is, as far as is known. */
  readonly at: string | null
  /** When the server that asks was last confirmed, as far as is known. */
  readonly knownMs: number
  /** What the server that answers has. */
  readonly term: number
  readonly last: EntryId
  readonly members: readonly Pick<Member, 'id' | 'voter' | 'sip' | 'sport'>[]
}

/**
 * To a process that has to stop, as another one is that server. It is for the process with this
 * `life`, and for all that were confirmed before `settledMs`.
 */
export interface Superseded {
  readonly type: 'superseded'
  readonly from: ServerId
  readonly to: ServerId
  readonly life: string
  readonly settledMs: number
  readonly at: string | null
}

/** Messages about which process is which server, and where it is. Earlier versions ignore them. */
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
  | ShardNews
  | Leave
  | Stopping
  | StoppingResp
  | Release
  | Snap
  | SnapResp
  | ConditionReport
