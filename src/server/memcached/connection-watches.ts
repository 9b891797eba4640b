/**
 * The watches of one connection. Their messages are queued like replies, so they count against the
 * same memory limits, and a client that reads nothing is disconnected in the same way.
 */
import { type User, whyNotOwn } from '../../auth/permissions.ts'
import type { FollowFailure, FollowRequest, WatchTarget } from '../../protocol/memcached/follow.ts'
import type { Subscriber, Subscription } from '../watch/subscription.ts'
import type { Watches } from '../watch/watches.ts'
import type { Access } from './access.ts'
import { followAction } from './actions.ts'
import type { Context } from './context.ts'

export class ConnectionWatches implements Subscriber {
  readonly #context: Context
  readonly #watches: Watches
  /** null if no login is required. */
  readonly #access: Access | null
  readonly #subscriptions = new Map<number, Subscription>()
  /** Subscriptions that wait for buffer space, or for a password check. */
  readonly #blocked = new Set<Subscription>()
  /** The user whose permissions the subscriptions were last checked against. */
  #user: User | null = null
  /** Whether anything was sent since the last heartbeat. */
  #hasSent = false

  constructor(context: Context, access: Access | null) {
    this.#context = context
    this.#watches = context.store.watches
    this.#access = access
  }

  get isAny(): boolean {
    return this.#subscriptions.size > 0
  }

  handle(request: FollowRequest): void {
    this.#checkPermissions()
    const known = this.#subscriptions.get(request.id)
    if (request.action === 'start') {
      const subscription = this.#open(request.id, request.target, known)
      if (subscription) this.#watches.request(subscription, request.ranges)
    } else if (known && request.action === 'ack') {
      known.acknowledge(request.bytes)
      this.#watches.wake(known)
    } else if (known) this.#remove(known)
  }

  /** @returns null, after replying, if the request is refused. */
  #open(id: number, target: WatchTarget, known: Subscription | undefined): Subscription | null {
    if (known?.topic.key === target.key && known.topic.isPrefix === target.isPrefix) return known
    if (known) return this.#fail(id, 'invalid', 'this ID belongs to another key or prefix')
    const denial = this.#whyDenied(target)
    if (denial !== null) return this.#deny(id, target, denial)
    const { whyUnavailable } = this.#watches
    if (whyUnavailable !== null) {
      this.interrupt(whyUnavailable)
      return null
    }
    const subscription = this.#watches.subscribe(this, id, target)
    if (typeof subscription === 'string') return this.#fail(id, 'busy', subscription)
    this.#subscriptions.set(id, subscription)
    return subscription
  }

  #whyDenied({ key }: WatchTarget): string | null {
    if (!this.#access) return null
    const { user } = this.#access
    return user ? whyNotOwn(user, key) : 'this user or password is not valid any more'
  }

  #deny(id: number, target: WatchTarget, why: string): null {
    this.#context.deny(followAction(target), why)
    return this.#fail(id, 'denied', `access denied: ${why}`)
  }

  /** Ends the subscriptions that a changed user may not have. @returns false if it is unknown yet. */
  #checkPermissions(): boolean {
    const access = this.#access
    if (!access) return true
    if (!access.isKnown) return false
    if (access.user === this.#user) return true
    this.#user = access.user
    for (const { id, topic } of this.#subscriptions.values()) {
      const denial = this.#whyDenied(topic)
      if (denial !== null) this.#deny(id, topic, denial)
    }
    return true
  }

  #fail(id: number, code: FollowFailure, why: string): null {
    const subscription = this.#subscriptions.get(id)
    if (subscription) this.#remove(subscription)
    this.send(`FAILED ${id} ${code} ${why}\r\n`)
    return null
  }

  #remove(subscription: Subscription): void {
    this.#subscriptions.delete(subscription.id)
    this.#blocked.delete(subscription)
    this.#watches.unsubscribe(subscription)
  }

  /** Call when buffer space may have become free. */
  resume(): void {
    if (this.#blocked.size === 0 || !this.#context.replies.hasRoom()) return
    for (const subscription of this.#blocked) this.#watches.wake(subscription)
    this.#blocked.clear()
  }

  close(): void {
    for (const subscription of this.#subscriptions.values()) this.#remove(subscription)
  }

  // ---------------------------------------------------------------- Subscriber

  hasRoom(subscription: Subscription, bytes: number): boolean {
    const { replies, budget } = this.#context
    const isKnown = this.#checkPermissions()
    if (subscription.isClosed) return false
    if (isKnown && replies.hasRoom() && budget.hasRoomForReply(bytes)) return true
    this.#blocked.add(subscription)
    return false
  }

  send(message: string): void {
    this.#hasSent = true
    this.#context.replies.add(message)
  }

  refuse({ id }: Subscription, why: string): void {
    this.#fail(id, 'busy', why)
  }

  /** A connection whose changes are stuck gets no heartbeat, so its client will try elsewhere. */
  heartbeat(): void {
    const isStuck = this.#blocked.size > 0 || !this.#context.replies.hasRoom()
    if (this.#checkPermissions() && (this.#hasSent || !isStuck)) this.send('ALIVE\r\n')
    this.#hasSent = false
  }

  interrupt(why: string): void {
    this.close()
    this.send(`SERVER_ERROR watches ended: ${why}\r\n`)
  }
}
