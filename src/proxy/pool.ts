/** The routes of one login. All clients with the same user and password share them. */
import { type Directory, keyOfShard } from '../client/cluster/directory.ts'
import type { ReadCounts } from '../client/cluster/read-gate.ts'
import { type Login, LoginError, withLogin } from '../client/login.ts'
import { ownerOfHash } from '../client/placing.ts'
import { type Io, TLS_WANTED } from '../io/io.ts'
import type { ShardStatus } from '../protocol/cluster/status.ts'
import { SharedRoute, type SharedRouteOwner } from './shared-route.ts'
import type { Standby } from './standby.ts'

export interface PoolOwner {
  readonly directory: Directory
  readonly standby: Standby
  readonly metrics: { readonly readCounts: ReadCounts }
  readonly shards: readonly Pick<ShardStatus, 'ranges'>[]
  onReplies(): void
  /** A server refused the pool's login. The pool is closed. */
  onRefused(pool: Pool): void
}

/** An unused route is closed after this long. */
const UNUSED_MS = 60_000

export class Pool implements SharedRouteOwner {
  readonly login: Login | null
  /** Its streams log in. */
  readonly io: Io
  readonly directory: Directory
  readonly standby: Standby
  readonly readCounts: ReadCounts
  /** Everyone who uses the pool. Each is called if a server refuses the login. */
  readonly users = new Set<() => void>()
  /** Whether a server has accepted the login. */
  isVerified = false
  isClosed = false
  readonly #owner: PoolOwner
  /** By shard count and index: a session is valid only for the count that it was opened with. */
  readonly #routes = new Map<number, SharedRoute>()

  constructor(io: Io, login: Login | null, owner: PoolOwner) {
    this.login = login
    this.io = withLogin(io, login)
    this.directory = owner.directory
    this.standby = owner.standby
    this.readCounts = owner.metrics.readCounts
    this.#owner = owner
  }

  get isUnused(): boolean {
    return this.users.size === 0 && this.#routes.size === 0
  }

  get linkCount(): number {
    return [...this.#routes.values()].reduce((sum, { route }) => {
      return sum + route.servers.connectionCount
    }, 0)
  }

  /** The shard that owns a hash. Requests without a key go to shard 0. */
  shardOf(hash: number | null): number {
    const { shards } = this.#owner
    return hash === null || shards.length < 2 ? 0 : ownerOfHash(hash, shards)
  }

  routeTo(index: number): SharedRoute {
    const position = { index, count: Math.max(this.directory.shardCount, index + 1) }
    let route = this.#routes.get(keyOfShard(position))
    if (!route) {
      route = new SharedRoute(this.io, position, this)
      this.#routes.set(keyOfShard(position), route)
    }
    return route
  }

  /** Applies the directory's latest reply. */
  followDirectory(): void {
    for (const route of [...this.#routes.values()]) route.followDirectory()
  }

  onReplies(): void {
    this.#owner.onReplies()
  }

  onLinkLost(error: Error | null): void {
    if (this.isClosed || !(error instanceof LoginError)) return
    if (!error.isFinal || error.reply === TLS_WANTED) return
    this.#owner.onRefused(this)
    this.isClosed = true
    for (const onRefused of [...this.users]) onRefused()
    this.close()
  }

  /**
   * @param busyMs How long a request may be in progress after it last used its route.
   * @returns when to check again.
   */
  check(nowMs: number, busyMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const [key, shared] of this.#routes) {
      nextMs = Math.min(nextMs, shared.route.check(nowMs))
      if (this.#staysReady(shared) || nowMs - shared.usedMs < UNUSED_MS + busyMs) continue
      this.#routes.delete(key)
      shared.close()
    }
    return nextMs
  }

  /** See standby.ts. */
  prepareFailover(): void {
    for (const shared of this.#routes.values()) {
      if (this.#staysReady(shared)) shared.prepareFailover()
    }
  }

  /** Whether connected clients would have to wait for a password check if the route were closed. */
  #staysReady({ route }: SharedRoute): boolean {
    const isCurrent = route.position.count === this.directory.shardCount
    return isCurrent && this.login !== null && this.isVerified && this.users.size > 0
  }

  close(): void {
    this.isClosed = true
    for (const route of this.#routes.values()) route.close()
  }
}
