/** One request to a server, with the state of its attempts. Subclasses build the client's reply. */
import type { CallNumber } from '../client/numbers.ts'
import { type Reply, Slot } from '../server/memcached/slots.ts'
import type { Exchange, Link } from './link.ts'
import type { Fragment } from './reply-framer.ts'
import type { Route } from './route.ts'

export type Data = string | readonly Fragment[]

/** The state that the operations of one connection share per shard. */
export interface Lane {
  /** The operation that was sent last. */
  last: Operation | null
  /** Whether a reply from the shard is outstanding, and since when. */
  isWaiting: boolean
  sinceMs: number
}

export interface OperationOwner {
  onFragment(operation: Operation, fragment: Fragment): void
  onReply(operation: Operation, line: string): void
  onLost(operation: Operation, why: string, isSent: boolean): void
}

export class Operation extends Slot implements Exchange {
  /** The request, in the text protocol: `text` followed by `body`. */
  text: string
  body: Buffer | null = null
  /** The hash of its key; null if it concerns all shards. */
  hash: number | null
  isWrite: boolean
  /** Whether it is a `gat` or `mg` that is sent as a write. */
  isLoggedRead = false
  /** Whether it has no slot of its own in the reply order, but is a part of the next one. */
  isInserted = false
  /** Its share of the connection's window. */
  weight = 1
  /** Passes the reply to the audit trail; null for most operations. */
  audit: ((line: string) => void) | null = null

  owner: OperationOwner | null = null
  /** The connection's next operation. */
  later: Operation | null = null
  lane: Lane | null = null
  arrivedMs = 0
  /** The link of the attempt in flight; null if there is none. */
  link: Link | null = null
  sentMs = 0
  /** Where it was sent last. Its number belongs to that route's session. */
  route: Route | null = null
  number: CallNumber | null = null
  /** Whether the last attempt named its predecessor. */
  isChained = false
  /** Whether the servers cannot number it. */
  isUnnumbered = false
  /** Whether an earlier attempt may have been applied, or may still be. */
  isInDoubt = false
  /** The shard that a server named as the key's owner. */
  redirect: number | null = null
  /** The error line of the last failed attempt, and how long that attempt took to be refused. */
  failure: string | null = null
  refusalMs = 0
  failureCount = 0
  dueMs = 0

  /** The server's reply (reply-framer.ts); `line` is null until the operation has settled. */
  line: string | null = null
  data: Data = ''
  /** The size of the data of the last attempt, including what was dropped for lack of memory. */
  dataBytes = 0
  isDropped = false
  /** The memory that it has reserved for its data. */
  heldBytes = 0

  constructor(text: string, hash: number | null, isWrite: boolean) {
    super(text.length)
    this.text = text
    this.hash = hash
    this.isWrite = isWrite
  }

  onFragment(fragment: Fragment): void {
    if (this.link) this.owner?.onFragment(this, fragment)
  }

  onReply(line: string): void {
    if (this.link) this.owner?.onReply(this, line)
  }

  onLost(why: string, isSent: boolean): void {
    if (this.link) this.owner?.onLost(this, why, isSent)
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

  /** The client's reply. Called once, in request order. */
  encode(line: string): Reply {
    return `${line}\r\n`
  }
}

export function joined(data: Data, fragment: Fragment): Data {
  if (typeof data !== 'string') return [...data, fragment]
  if (typeof fragment === 'string') return data + fragment
  return data === '' ? [fragment] : [data, fragment]
}
