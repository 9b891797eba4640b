/**
 * The proxy's view of the cluster: who leads, which shard owns which keys, whether clients must log
 * in, and the pool of each login. One timer drives all retries and timeouts.
 */
import { Alarm } from '../client/alarm.ts'
import { Directory, UNSHARDED } from '../client/cluster/directory.ts'
import type { Refresher } from '../client/cluster/refresher.ts'
import { type Login, withLogin } from '../client/login.ts'
import type { Address, Io } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { NoreplyWrites } from '../server/service/noreply-writes.ts'
import { ProxyAudit } from './audit.ts'
import { ProxyMetrics } from './metrics.ts'
import { Operation } from './operation.ts'
import { Pipeline, type PipelineContext } from './pipeline.ts'
import { Pool, type PoolOwner } from './pool.ts'
import { Standby } from './standby.ts'

export interface UpstreamOptions {
  /** Connects to the cluster's client ports, with TLS if they require it. */
  readonly io: Io
  readonly logger: Logger
  readonly balancers: readonly Address[]
  /** Servers to ask in addition to the load balancers. */
  readonly servers: readonly Address[]
  readonly requestTimeoutMs: number
  /** Called when the servers turn out to need no login. */
  readonly onAnonymous?: (() => void) | undefined
}

/** A pool whose login a server has accepted, `refused`, or the reason why none could be asked. */
export type LoginResult = Pool | 'refused' | { readonly why: string }

/** How often waiting requests are checked, and how often everything else is. */
const BUSY_TICK_MS = 25
const IDLE_TICK_MS = 500
/** The interval between directory queries, and between probes. */
const REFRESH_INTERVAL_MS = 5_000
/** The interval between checks for missing standby links. */
const STANDBY_MS = 100
/** Limits on distinct logins: in all, and those that no server has accepted yet. */
const POOLS_MAX = 1_000
const UNVERIFIED_MAX = 64
const TOO_MANY_LOGINS = 'too many passwords wait to be checked: try again'

export class Upstream implements PipelineContext, PoolOwner {
  readonly io: Io
  readonly requestTimeoutMs: number
  readonly metrics = new ProxyMetrics()
  readonly directory: Directory
  readonly standby: Standby
  readonly noreplyWrites: NoreplyWrites
  /** Changes only together with `mapVersion`, unlike the directory's, which follows every reply. */
  shards: PoolOwner['shards'] = []
  mapVersion = 0
  /** Whether the servers require a login; null until one has answered. */
  needsAuth: boolean | null = null
  /** Whether the first probe has ended. */
  isProbed = false
  /** Called after each chunk of replies. */
  onReplies: () => void = () => {}
  readonly audit: ProxyAudit
  readonly #logger: Logger
  readonly #onAnonymous: UpstreamOptions['onAnonymous']
  readonly #alarm: Alarm
  /** By user and password; the anonymous pool has the empty key. */
  readonly #pools = new Map<string, Pool>()
  readonly #pipelines = new Set<Pipeline>()
  readonly #awaitingProbe = new Set<() => void>()
  #isProbing = false
  #probeAtMs = 0
  /** Why no server answered the last probe; null if one did. */
  #whyUnreachable: string | null = 'no server has answered yet'
  readonly #refresher: Refresher
  /** The version of the directory that the pools follow. */
  #directoryVersion = 0
  /** The last warning that another cluster has answered. */
  #whyStaying: string | null = null
  #standbyAtMs = 0
  #isClosed = false

  constructor({ io, logger, balancers, servers, requestTimeoutMs, onAnonymous }: UpstreamOptions) {
    this.#onAnonymous = onAnonymous
    this.io = io
    this.#logger = logger
    this.audit = new ProxyAudit(io, logger)
    this.requestTimeoutMs = requestTimeoutMs
    this.#alarm = new Alarm(io, (nowMs) => this.#tick(nowMs))
    // The proxy has no login of its own, so it borrows a client's to ask servers for the status.
    const connect: Io['network']['connect'] = (address, handler) => {
      const login = [...this.#pools.values()].find((pool) => pool.isVerified)?.login ?? null
      return withLogin(io, login).network.connect(address, handler)
    }
    const serversIo = { ...io, network: { ...io.network, connect } }
    this.directory = new Directory(io, serversIo, balancers, servers, REFRESH_INTERVAL_MS)
    this.directory.onRefreshed = () => this.#followDirectory()
    this.#refresher = this.directory.refresherOf(UNSHARDED)
    this.standby = new Standby(io.clock)
    this.noreplyWrites = new NoreplyWrites(io)
  }

  start(): void {
    this.#tick(this.io.clock.monotonicMs())
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.cancel()
    this.directory.close()
    for (const pipeline of this.#pipelines) pipeline.abort()
    for (const pool of this.#pools.values()) pool.close()
  }

  /** Why requests would fail now; null if a server answers and some shard has a leader. */
  get whyNotReady(): string | null {
    const { whyStaying } = this.directory
    if (this.#whyUnreachable !== null) {
      return whyStaying ?? this.#refresher.error?.message ?? this.#whyUnreachable
    }
    const count = this.directory.shardCount
    const shards = Array.from({ length: count }, (_, index) => ({ index, count }))
    const isLeaderless = shards.every((shard) => this.directory.newest(shard)?.leader === null)
    return isLeaderless ? 'no leader is known' : null
  }

  get linkCount(): number {
    return [...this.#pools.values()].reduce((sum, { linkCount }) => sum + linkCount, 0)
  }

  // ---------------------------------------------------------------- time

  watch(pipeline: Pipeline): void {
    pipeline.isWatched = true
    this.#pipelines.add(pipeline)
    const nowMs = this.io.clock.monotonicMs()
    if (!this.#isClosed) this.#alarm.schedule(nowMs + BUSY_TICK_MS, nowMs)
  }

  /** Runs after pending input: if this process was busy, overdue replies may have arrived. */
  #tick(dueMs: number): void {
    this.io.timers.soon(() => {
      if (this.#isClosed) return
      const nowMs = this.io.clock.monotonicMs()
      let nextMs = this.#refresher.poll(nowMs)
      for (const [key, pool] of this.#pools) {
        nextMs = Math.min(nextMs, pool.check(dueMs, this.requestTimeoutMs))
        if (pool.isUnused) this.#pools.delete(key)
      }
      for (const pipeline of this.#pipelines) {
        pipeline.check(nowMs)
        pipeline.isWatched = !pipeline.isIdle
        if (!pipeline.isWatched) this.#pipelines.delete(pipeline)
      }
      if (nowMs >= this.#standbyAtMs) this.#prepareFailover(nowMs)
      if (nowMs >= this.#probeAtMs) this.#probe()
      const tickMs = this.#pipelines.size > 0 ? BUSY_TICK_MS : IDLE_TICK_MS
      this.#alarm.schedule(Math.min(nowMs + tickMs, nextMs), nowMs)
    })
  }

  // ---------------------------------------------------------------- finding servers

  #followDirectory(): void {
    const { directory } = this
    const { whyStaying, version } = directory
    if (whyStaying !== null && whyStaying !== this.#whyStaying) this.#logger.warn({}, whyStaying)
    this.#whyStaying = whyStaying ?? this.#whyStaying
    const nowMs = this.io.clock.monotonicMs()
    this.#alarm.schedule(nowMs + BUSY_TICK_MS, nowMs)
    if (version === this.#directoryVersion) return
    this.#directoryVersion = version
    const [before, after] = [this.shards, directory.shards].map((shards) =>
      JSON.stringify(shards.map(({ ranges }) => ranges)),
    )
    if (before !== after) this.mapVersion++
    this.shards = directory.shards
    for (const pool of [...this.#pools.values()]) pool.followDirectory()
    // A link to a deposed leader is given up at once.
    this.#alarm.schedule(nowMs, nowMs)
  }

  #prepareFailover(nowMs: number): void {
    this.#standbyAtMs = nowMs + STANDBY_MS
    for (const pool of this.#pools.values()) pool.prepareFailover()
    this.standby.run()
  }

  // ---------------------------------------------------------------- logins

  /** Calls back once `isProbed`. @returns a function that cancels the call. */
  whenProbed(done: () => void): () => void {
    this.#awaitingProbe.add(done)
    return () => void this.#awaitingProbe.delete(done)
  }

  /** Finds out whether a server answers, and whether it accepts clients without a login. */
  #probe(): void {
    if (this.#isProbing) return
    this.#isProbing = true
    this.logIn(null, (verdict) => {
      this.#isProbing = false
      const why = typeof verdict === 'object' && 'why' in verdict ? verdict.why : null
      this.#probeAtMs = why === null ? this.io.clock.monotonicMs() + REFRESH_INTERVAL_MS : 0
      const wasReachable = this.#whyUnreachable === null || !this.isProbed
      if (why !== null && wasReachable) {
        this.#logger.warn(
          {},
          `the proxy reaches no server: ${this.#refresher.error?.message ?? why}`,
        )
      } else if (why === null && !wasReachable) this.#logger.info({}, 'the proxy reaches a server')
      this.#whyUnreachable = why
      this.isProbed = true
      if (verdict instanceof Pool && this.needsAuth !== false) this.#onAnonymous?.()
      if (why === null) this.needsAuth = verdict === 'refused'
      const waiting = [...this.#awaitingProbe]
      this.#awaitingProbe.clear()
      for (const done of waiting) done()
    })
  }

  poolOf(login: Login | null): Pool {
    const key = keyOf(login)
    let pool = this.#pools.get(key)
    if (!pool) {
      pool = new Pool(this.io, login, this)
      this.#pools.set(key, pool)
    }
    return pool
  }

  /**
   * Lets a server check a login. A server closes the links of a login that it has revoked, so an
   * answer on a shared link suffices. `done` may be called synchronously.
   */
  logIn(login: Login | null, done: (verdict: LoginResult) => void): void {
    if (login && !this.#pools.has(keyOf(login))) {
      const logins = [...this.#pools.values()].filter((pool) => pool.login !== null)
      const unverified = logins.filter(({ isVerified }) => !isVerified)
      const isFull = logins.length >= POOLS_MAX || unverified.length >= UNVERIFIED_MAX
      if (isFull) return done({ why: TOO_MANY_LOGINS })
    }
    const pool = this.poolOf(login)
    const onRefused = () => {
      pipeline.abort()
      done('refused')
    }
    const pipeline = new Pipeline(this, pool, {
      onSettled: (_, line) => {
        pool.users.delete(onRefused)
        if (line === 'MN') pool.isVerified = true
        else if (!pool.isVerified && pool.users.size === 0) this.#forget(pool)
        done(line === 'MN' ? pool : { why: errorReplyOf(line)?.reason ?? line })
      },
      onTimeout: () => {},
      wantsValues: () => true,
      mayHold: () => true,
      onHeld: () => {},
    })
    pool.users.add(onRefused)
    const nowMs = this.io.clock.monotonicMs()
    pipeline.add(new Operation('mn\r\n', null, 'read'), nowMs, nowMs)
  }

  onRefused(pool: Pool): void {
    if (!pool.login) this.needsAuth = true
    this.#pools.delete(keyOf(pool.login))
  }

  #forget(pool: Pool): void {
    this.#pools.delete(keyOf(pool.login))
    pool.close()
  }
}

function keyOf(login: Login | null): string {
  return login ? `${login.user} ${login.password}` : ''
}
