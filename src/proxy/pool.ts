/** The routes of one login. All clients with the same user and password share them. */
import type { Directory } from '../client/directory.ts'
import { type Login, LoginError, withLogin } from '../client/login.ts'
import { ownerOfHash } from '../client/placing.ts'
import { type Io, TLS_WANTED } from '../io/io.ts'
import type { ShardPosition } from '../protocol/cluster/shard-map.ts'
import type { ShardStatus } from '../protocol/cluster/status.ts'
import { IDS_PER_SHARD } from '../protocol/commands/session-lines.ts'
import { Route, type RouteOwner } from './route.ts'

export interface PoolOwner {
  readonly directory: Directory
  readonly shards: readonly Pick<ShardStatus, 'ranges'>[]
  refreshSoon(position: ShardPosition): void
  onReplies(): void
  /** A server refused the pool's login. The pool is closed. */
  onRefused(pool: Pool): void
}

/** An unused route is closed after this long. */
const UNUSED_MS = 60_000

export class Pool implements RouteOwner {
  readonly login: Login | null
  /** Its streams log in. */
  readonly io: Io
  /** Everyone who uses the pool. Each is called if a server refuses the login. */
  readonly users = new Set<() => void>()
  /** Whether a server has accepted the login. */
  isVerified = false
  isClosed = false
  readonly #owner: PoolOwner
  /** By shard count and index: a session is valid only for the count that it was opened with. */
  readonly #routes = new Map<number, Route>()

  constructor(io: Io, login: Login | null, owner: PoolOwner) {
    this.login = login
    this.io = withLogin(io, login)
    this.#owner = owner
  }

  get isUnused(): boolean {
    return this.users.size === 0 && this.#routes.size === 0
  }

  get linkCount(): number {
    return [...this.#routes.values()].reduce((sum, { linkCount }) => sum + linkCount, 0)
  }

  /** The shard that owns a hash. Requests without a key go to shard 0. */
  shardOf(hash: number | null): number {
    const { shards } = this.#owner
    return hash === null || shards.length < 2 ? 0 : ownerOfHash(hash, shards)
  }

  routeTo(index: number): Route {
    const count = Math.max(this.#owner.directory.shardCount, index + 1)
    const key = count * IDS_PER_SHARD + index
    let route = this.#routes.get(key)
    if (!route) {
      route = new Route(this.io, { index, count }, this)
      this.#routes.set(key, route)
      this.#update(route)
    }
    return route
  }

  /** Applies the directory's latest reply. */
  followDirectory(): void {
    for (const route of [...this.#routes.values()]) this.#update(route)
  }

  #update(route: Route): void {
    const { directory } = this.#owner
    route.update(directory.newest(route.position) ?? directory.seeds)
  }

  refreshSoon(position: ShardPosition): void {
    if (!this.isClosed) this.#owner.refreshSoon(position)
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

  /** @param busyMs How long a request may be in progress after it last used its route. */
  check(nowMs: number, busyMs: number): void {
    for (const [key, route] of this.#routes) {
      route.check(nowMs)
      if (nowMs - route.usedMs < UNUSED_MS + busyMs) continue
      this.#routes.delete(key)
      route.close()
    }
  }

  close(): void {
    this.isClosed = true
    for (const route of this.#routes.values()) route.close()
  }
}
