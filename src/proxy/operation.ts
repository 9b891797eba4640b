/** One request to a server, with the state of its attempts. Subclasses build the client's reply. */
import type { Exchange, RequestOutput, ServerConnection } from '../client/cluster/connection.ts'
import type { ValueHeader } from '../client/cluster/reply-parser.ts'
import {
  acceptedReply,
  isInDoubt,
  mayRepeat,
  noteSent,
  type Retryable,
} from '../client/cluster/retry.ts'
import type { WriteNumber } from '../client/cluster/sequencer.ts'
import type { Loan } from '../protocol/buffer-pool.ts'
import { type Reply, Slot } from '../server/memcached/slots.ts'
import type { SharedRoute } from './shared-route.ts'
import type { Charge, Share } from './window.ts'

export type ProxyFragment = string | Buffer
/**
 * The values of a reply. For a `get`, these are its `VALUE` blocks, each line of which is within
 * one fragment. For a `VA` line, it is the value and its line ending.
 */
export type Data = string | readonly ProxyFragment[]

/** The state that the operations of one connection share per shard. */
export interface ShardLane {
  readonly share: Share
  /** The operation that was sent last. */
  last: Operation | null
  /** When the shard last answered an operation, and when one last timed out. */
  answeredMs: number
  failedMs: number
}

export interface OperationOwner {
  onValueStart(operation: Operation, header: ValueHeader): void
  onValuePart(operation: Operation, bytes: Buffer, start: number, end: number): void
  onReply(operation: Operation, line: string): void
  onLost(operation: Operation, why: string): void
  onDiscarded(operation: Operation): void
}

/**
 * An operation is `waiting` for its turn, a link or the end of a backoff, then `attempting` on its
 * link, and `settled` once it has a reply for the client. A failed attempt makes it wait again, and
 * the settled reads behind it too.
 */
export type OperationState = 'waiting' | 'attempting' | 'settled'

/** A `loggedRead` is a `gat` or `mg` that is sent as a write. */
export type OperationKind = 'read' | 'write' | 'loggedRead'

export class Operation extends Slot implements Exchange, Retryable, Charge {
  /** The request, in the text protocol: `text` followed by `body`. */
  text: string
  body: Loan | null = null
  /** The hash of its key; null if it concerns all shards. */
  hash: number | null
  kind: OperationKind
  keyCount = 1
  /** Whether it has no slot of its own in the reply order, but is a part of the next one. */
  isInserted = false
  /** Passes the reply to the audit trail; null for most operations. */
  audit: ((line: string) => void) | null = null

  state: OperationState = 'waiting'
  owner: OperationOwner | null = null
  /** The connection's next operation. */
  later: Operation | null = null
  arrivedMs = 0
  /** Its shard's lane, and when its timeout began. Both are set when its turn comes. */
  lane: ShardLane | null = null
  startedMs = 0

  /** Where it was sent last. Its number belongs to that route's session. */
  route: SharedRoute | null = null
  /** The link of the attempt; null unless it is `attempting`. */
  link: ServerConnection | null = null
  /** The attempt's `once` line. */
  onceLine = ''
  /** Whether the next write is likely to name it, and to need its record for that. */
  isRecordNamed = false
  chargedBytes = 0
  blindKeyCount = 0
  largeBytes = 0
  followingBytes = 0
  number: WriteNumber | null = null
  inDoubtCount = 0
  outstandingCount = 0
  sentMs = 0
  refusalMs = 0
  /** The shard that a server named as the key's owner. */
  redirect: number | null = null
  /** The error line of the last failed attempt, and when the backoff after it ends. */
  failure: string | null = null
  failureCount = 0
  dueMs = 0

  /** The server's reply, once it is `settled`. */
  line = ''
  data: Data = ''
  /** The size of the data of the last attempt, including what was dropped for lack of memory. */
  dataBytes = 0
  isDropped = false
  /** The memory that it has reserved for its data. */
  heldBytes = 0

  constructor(text: string, hash: number | null, kind: OperationKind) {
    super(text.length)
    this.text = text
    this.hash = hash
    this.kind = kind
  }

  get isWrite(): boolean {
    return this.kind !== 'read'
  }

  /** Whether its reply may have values of any size. */
  get readsValues(): boolean {
    return this.kind !== 'write'
  }

  get needsConnection(): boolean {
    return this.link !== null && !mayRepeat(this)
  }

  get needsConfirmation(): boolean {
    return this.kind === 'read' && this.hash !== null && !this.text.startsWith('get-local ')
  }

  get needsRecord(): boolean {
    return this.isRecordNamed || isInDoubt(this)
  }

  isAwaited(link: ServerConnection): boolean {
    return this.link === link
  }

  writeTo(output: RequestOutput, nowMs: number): void {
    noteSent(this, nowMs)
    output.add(this.onceLine + this.text, this.body?.bytes ?? null)
  }

  onValueStart(header: ValueHeader): void {
    if (this.link) this.owner?.onValueStart(this, header)
  }

  onValuePart(bytes: Buffer, start: number, end: number): void {
    if (this.link) this.owner?.onValuePart(this, bytes, start, end)
  }

  onStatistic(): void {}

  onReply(line: string): void {
    this.outstandingCount--
    if (this.link) this.owner?.onReply(this, acceptedReply(this, line))
  }

  onDiscarded(): void {
    this.outstandingCount--
    if (this.link) this.owner?.onDiscarded(this)
  }

  /** @param isSent Whether the server may have received the request. */
  onLost(why: string, isSent: boolean): void {
    if (isSent) this.outstandingCount--
    if (this.link) this.owner?.onLost(this, why)
  }

  /** Whether it is a read that likely changes its item, so that it must not be resent blindly. */
  get mayChange(): boolean {
    return false
  }

  /** Whether an earlier part of its request has failed, so that it need not be sent. */
  get isObsolete(): boolean {
    return false
  }

  /** Turns a read that would change its item into a write. */
  becomeWrite(): void {}

  /** Keeps only its last key. @returns an operation for each of the other keys. */
  split(): Operation[] {
    return []
  }

  /** Call it once it will not be sent again. Only a success proves that no link still has the bytes to send. */
  releaseBody(): void {
    const isStored = this.line === 'STORED' || this.line.startsWith('HD')
    if (isStored && this.outstandingCount === 0) this.body?.release()
    this.body = null
  }

  /** The client's reply. Called once, in request order. */
  encode(line: string): Reply {
    return `${line}\r\n`
  }
}

export function joined(data: Data, fragment: ProxyFragment): Data {
  if (typeof data !== 'string') return [...data, fragment]
  if (typeof fragment === 'string') return data + fragment
  return data === '' ? [fragment] : [data, fragment]
}
