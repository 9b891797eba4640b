/**
 * The proxy's view of the cluster: who leads, which shard owns which keys, whether clients must log
 * in, and the pool of each login. One timer drives all retries and timeouts.
 */
import { Alarm } from '../client/alarm.ts'
import { backoffMs } from '../client/backoff.ts'
import { Directory } from '../client/directory.ts'
import { type Login, withLogin } from '../client/login.ts'
import type { Address, Io } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import type { ShardPosition } from '../protocol/cluster/shard-map.ts'
import { ProxyAudit } from './audit.ts'
import { ProxyMetrics } from './metrics.ts'
import { Operation } from './operation.ts'
import { Pipeline, type PipelineContext } from './pipeline.ts'
import { Pool, type PoolOwner } from './pool.ts'

export interface UpstreamOptions {
  /** Connects to the cluster's client ports, with TLS if they require it. */
  readonly io: Io
  readonly logger: Logger
  readonly balancers: readonly Address[]
  /** Servers to ask in addition to the load balancers. */
  readonly servers: readonly Address[]
  readonly requestTimeoutMs: number
}

/** A pool whose login a server has accepted, `refused`, or the reason why none could be asked. */
export type Verdict = Pool | 'refused' | { readonly why: string }

/** How often waiting requests are checked, and how often everything else is. */
const BUSY_TICK_MS = 25
const IDLE_TICK_MS = 500
/** The maximum and minimum delay between directory queries. */
const REFRESH_INTERVAL_MS = 5_000
const REFRESH_PAUSE_MS = 100
/** Limits on distinct logins: in all, and those that no server has accepted yet. */
const POOLS_MAX = 1_000
const UNVERIFIED_MAX = 64
const TOO_MANY_LOGINS = 'too many passwords wait to be checked: try again'

export class Upstream implements PipelineContext, PoolOwner {
  readonly io: Io
  readonly requestTimeoutMs: number
  readonly metrics = new ProxyMetrics()
  readonly directory: Directory
  /** Changes only together with `mapVersion`, unlike the directory's, which follows every reply. */
  shards: PoolOwner['shards'] = []
  mapVersion = 0
  /** Whether the servers require a login; null until the first probe has ended. */
  needsAuth: boolean | null = null
  /** Called after each chunk of replies. */
  onReplies: () => void = () => {}
  readonly audit: ProxyAudit
  readonly #logger: Logger
  readonly #alarm: Alarm
  /** By user and password; the anonymous pool has the empty key. */
  readonly #pools = new Map<string, Pool>()
  readonly #pipelines = new Set<Pipeline>()
  readonly #awaitingProbe = new Set<() => void>()
  #isProbing = false
  #probeAtMs = 0
  /** Why no server answered the last probe; null if one did. */
  #whyUnreachable: string | null = 'no server has answered yet'
  /** The shard whose leader the next query looks for. */
  #wanted: ShardPosition = { index: 0, count: 1 }
  #refreshing: AbortController | null = null
  #refreshFromMs = 0
  #refreshAtMs = 0
  #refreshFailureCount = 0
  #refreshError: string | null = null
  #isClosed = false

  constructor({ io, logger, balancers, servers, requestTimeoutMs }: UpstreamOptions) {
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
    this.directory = new Directory(io, serversIo, balancers, servers)
  }

  start(): void {
    this.#tick(this.io.clock.monotonicMs())
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.cancel()
    this.#refreshing?.abort()
    for (const pipeline of this.#pipelines) pipeline.abort()
    for (const pool of this.#pools.values()) pool.close()
  }

  /** Why requests would fail now; null if a server answers and some shard has a leader. */
  get whyNotReady(): string | null {
    if (this.#whyUnreachable !== null) return this.#refreshError ?? this.#whyUnreachable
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
      for (const [key, pool] of this.#pools) {
        pool.check(dueMs, this.requestTimeoutMs)
        if (pool.isUnused) this.#pools.delete(key)
      }
      for (const pipeline of this.#pipelines) {
        pipeline.check(nowMs)
        pipeline.isWatched = !pipeline.isIdle
        if (!pipeline.isWatched) this.#pipelines.delete(pipeline)
      }
      if (nowMs >= this.#refreshAtMs) void this.#refresh()
      if (nowMs >= this.#probeAtMs) this.#probe()
      const tickMs = this.#pipelines.size > 0 ? BUSY_TICK_MS : IDLE_TICK_MS
      this.#alarm.schedule(Math.min(nowMs + tickMs, this.#refreshAtMs), nowMs)
    })
  }

  // ---------------------------------------------------------------- finding servers

  refreshSoon(position: ShardPosition): void {
    this.#wanted = position
    this.#refreshAtMs = this.#refreshing ? this.#refreshAtMs : this.#refreshFromMs
  }

  async #refresh(): Promise<void> {
    const { directory, io } = this
    this.#refreshing = new AbortController()
    this.#refreshAtMs = Number.POSITIVE_INFINITY
    const { servers = [], others = [] } = directory.newest(this.#wanted) ?? {}
    const learned = await directory
      .refresh(this.#wanted, [...servers, ...others], this.#refreshing.signal)
      .catch((error: Error) => error)
    this.#refreshing = null
    if (this.#isClosed) return
    this.#refreshError = learned instanceof Error ? learned.message : null
    const hasLeader = !(learned instanceof Error) && learned.leader !== null
    this.#refreshFailureCount = hasLeader ? 0 : this.#refreshFailureCount + 1
    const nowMs = io.clock.monotonicMs()
    const pauseMs = hasLeader ? REFRESH_PAUSE_MS : backoffMs(this.#refreshFailureCount, io.random)
    this.#refreshFromMs = nowMs + pauseMs
    this.#refreshAtMs = hasLeader ? nowMs + REFRESH_INTERVAL_MS : this.#refreshFromMs
    this.#alarm.schedule(this.#refreshAtMs, nowMs)
    const [before, after] = [this.shards, directory.shards].map((shards) =>
      JSON.stringify(shards.map(({ ranges }) => ranges)),
    )
    if (before !== after) this.mapVersion++
    this.shards = directory.shards
    for (const pool of [...this.#pools.values()]) pool.followDirectory()
  }

  // ---------------------------------------------------------------- logins

  /** Calls back once `needsAuth` is not null. @returns a function that cancels the call. */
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
      const wasReachable = this.#whyUnreachable === null || this.needsAuth === null
      if (why !== null && wasReachable) {
        this.#logger.warn({}, `the proxy reaches no server: ${this.#refreshError ?? why}`)
      } else if (why === null && !wasReachable) this.#logger.info({}, 'the proxy reaches a server')
      this.#whyUnreachable = why
      this.needsAuth = why === null ? verdict === 'refused' : (this.needsAuth ?? false)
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
  logIn(login: Login | null, done: (verdict: Verdict) => void): void {
    if (login && !this.#pools.has(keyOf(login))) {
      const unverified = [...this.#pools.values()].filter(({ isVerified }) => !isVerified)
      const isFull = this.#pools.size >= POOLS_MAX || unverified.length >= UNVERIFIED_MAX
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
        done(line === 'MN' ? pool : { why: line.replace(/^SERVER_ERROR [^:]*: /, '') })
      },
      wantsValues: () => true,
      mayHold: () => true,
      onHeld: () => {},
    })
    pool.users.add(onRefused)
    pipeline.add(new Operation('mn\r\n', null, false), this.io.clock.monotonicMs())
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
