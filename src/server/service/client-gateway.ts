/**
 * The data path of a server: passes reads and writes to its `Replica`, or to the shard router.
 * There is no replica until the server joins a cluster: requests then wait as in any outage
 * (outage-rule.ts), and fail with the reason. A token member that is starting uses its `MemberRelay` instead.
 */

import type { Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { ServerFlags } from '../../options/table.ts'
import { ITEM_SIZE_MAX, type Options } from '../../protocol/commands/commands.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { NOT_A_VOTER } from '../../protocol/memcached/client-confirmation.ts'
import type { AppliedWrite } from '../cache/volatile/volatile-cache.ts'
import { previewGet } from '../keystore/changing-get.ts'
import { type CacheScope, cacheScopeOf } from '../keystore/emptying.ts'
import type { KeystoreItem } from '../keystore/item.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import type { ReadPolicy } from '../read/read-policy.ts'
import type { OverlapView, ReadView } from '../read/read-view.ts'
import { type Reader, readerOf } from '../read/reads.ts'
import type { MemberRelay, RequestRoute } from '../relay/relay.ts'
import type { Replica } from '../replica/replica.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { Delegation } from '../requests/delegation.ts'
import { RequestMetrics } from '../requests/metrics.ts'
import { type Outage, waitLeftMs } from '../requests/outage-rule.ts'
import type { ClientState, Waiter } from '../requests/writes.ts'
import type { ShardRouter } from '../shards/shards.ts'
import { Watches } from '../watch/watches.ts'
import type { Admission } from './admission.ts'
import { CacheFlushes } from './cache-flushes.ts'
import type { ClientStore } from './client-store.ts'
import type { ItemLists } from './dump-reply.ts'
import { MissedInvalidations } from './missed-invalidations.ts'
import { NoreplyWrites } from './noreply-writes.ts'
import { ReplicaView } from './replica-view.ts'
import { Stats } from './stats.ts'
import { PAUSED, WritePause } from './write-pause.ts'

export interface ClientGatewayOptions {
  readonly io: Io
  readonly logger: Logger
  readonly requestTimeoutMs: number
  readonly admission: Admission
  readonly flags?: Partial<ServerFlags> | undefined
  /** Whether its clients reach no other member, and so cannot confirm reads. */
  readonly hasToken?: boolean
  readonly whyNoReplica: () => string
  readonly serverId: () => string
  /** See `MissedInvalidationsOptions.onChange`. */
  readonly onMissed: () => void
}

/** How long requests may wait while this server changes shards. */
const SHARD_CHANGE_MS = 10_000
/** Longer than an election, even with leases and a split vote. */
const ISOLATED_MS = 4_000
const ORDER_LOST = 'an earlier write of this connection has an unknown outcome'
export const LOADING = 'this server is loading a snapshot: try again, or ask another server'

export class ClientGateway implements ClientStore {
  readonly stats = new Stats()
  /** Shared with the replica, because requests also fail while there is none. */
  readonly metrics = new RequestMetrics()
  readonly watches: Watches
  readonly noreplyWrites: NoreplyWrites
  readonly cacheFlushes: CacheFlushes
  readonly missed: MissedInvalidations
  readonly writePause: WritePause
  replica: Replica | null = null
  /** Routes requests for other shards' keys; null in an unsharded cluster. */
  shards: ShardRouter | null = null
  /** Set from the start of a token member until all connections use the replica. */
  relay: MemberRelay | null = null
  readonly #options: ClientGatewayOptions
  #overlapView: ReplicaView | null = null
  #scoped: { readonly config: Config; readonly scope: CacheScope | null } | null = null
  /** null while a leader is known, and without `--close-when-isolated`. */
  #leaderlessSinceMs: number | null = null
  /** Requests that are waiting for their route, oldest first. */
  readonly #waiting = new Set<() => void>()
  /** It begins when the first request has to wait for a replica. */
  readonly #outage: Outage = { leaderlessSinceMs: null, stalledSinceMs: null }

  constructor(options: ClientGatewayOptions) {
    const { io } = options
    this.#options = options
    this.noteLeader(false)
    // The clients of a token member wait in its backlog from the start.
    if (options.hasToken) this.#outage.leaderlessSinceMs = io.clock.monotonicMs()
    this.writePause = new WritePause(io.timers)
    this.noreplyWrites = new NoreplyWrites(io)
    this.watches = new Watches({ io, replica: () => this.replica ?? options.whyNoReplica() })
    this.cacheFlushes = new CacheFlushes({
      io,
      requestTimeoutMs: options.requestTimeoutMs,
      replica: () => this.replica,
      hasShards: () => this.shards !== null,
      write: (command, waiter) => this.write(command, waiter),
    })
    this.missed = new MissedInvalidations({ ...options, store: this, onChange: options.onMissed })
  }

  /** New requests wait: this server is about to join another shard. */
  isHolding = false
  #isChangingShard = false
  /** When this server last left a shard. */
  #leftMs = Number.NEGATIVE_INFINITY
  /** The previous shard's limit, which applies until the next shard's log provides one. */
  #itemSizeMaxBefore = ITEM_SIZE_MAX

  get #mustWait(): boolean {
    return this.isHolding || !this.#options.admission.isServing
  }

  /** null while requests have to wait for the replica. */
  get servingReplica(): Replica | null {
    return this.#mustWait ? null : this.replica
  }

  /** Where a request about items goes now. @param client Given for a write. */
  #routeOf(client?: ClientState): RequestRoute {
    const route = this.relay?.routeOf(client) ?? 'replica'
    if (route === 'replica') return this.servingReplica ? route : 'wait'
    return this.isHolding ? 'wait' : route
  }

  /** See `MemberRelayOptions.onChange`. */
  relayChanged(): void {
    const { relay } = this
    if (!relay) return
    // An outage counts from the last moment at which there was a target.
    if (relay.targetState) this.#outage.leaderlessSinceMs = relay.servedMs
    if (relay.isOver) this.relay = null
    if (relay.routeOf() === 'replica')
      for (const reader of relay.reads.takeAll()) this.barrier(reader)
    this.resumeWaiting()
  }

  /** Why this server refuses clients; null if it serves them or may soon. */
  get whyRefused(): string | null {
    return this.#options.admission.whyRefused
  }

  noteLeader(isKnown: boolean): void {
    const { io, flags } = this.#options
    if (isKnown || !flags?.closeWhenIsolated) this.#leaderlessSinceMs = null
    else this.#leaderlessSinceMs ??= io.clock.monotonicMs()
  }

  get resetsConnections(): boolean {
    const sinceMs = this.#leaderlessSinceMs
    if (sinceMs === null) return false
    const servedMs = Math.max(sinceMs, this.relay?.servedMs ?? sinceMs)
    return this.#options.io.clock.monotonicMs() - servedMs >= ISOLATED_MS
  }

  /** Why `replica` is null. */
  get whyNoReplica(): string {
    return this.#options.whyNoReplica()
  }

  /** Detaches from the current shard. Requests wait until the server has joined the next. */
  leave(): void {
    this.#isChangingShard = true
    this.#leftMs = this.#options.io.clock.monotonicMs()
    this.#itemSizeMaxBefore = this.itemSizeMax
    this.replica = null
    this.shards = null
    this.#overlapView = null
    this.isHolding = false
    this.resumeWaiting()
  }

  /** Resumes the waiting requests that have a route now. Call it once the replica is set. */
  resumeWaiting(): void {
    if (this.servingReplica) {
      this.#isChangingShard = false
      this.#outage.leaderlessSinceMs = null
    }
    for (const resume of [...this.#waiting]) resume()
  }

  write(command: Buffer, waiter: Waiter): void {
    if (this.writePause.isActive) return waiter.done(PAUSED)
    if (this.shards && !this.#mustWait) return this.shards.writes.write(command, waiter)
    const { client } = waiter
    if (client.isOrderLost) return waiter.done({ kind: 'notStored', why: ORDER_LOST })
    const route = this.#routeOf(client)
    if (route === 'replica') return this.replica?.write(command, waiter)
    if (route === 'relay') return this.relay?.write(command, waiter)
    const kept = Buffer.from(command)
    this.#whenRoutable(
      () => this.write(kept, waiter),
      (why) => waiter.done({ kind: 'notStored', why }),
      () => client.isOrderLost || this.#routeOf(client) !== 'wait',
    )
  }

  writeNow(command: Buffer, client: ClientState): AppliedWrite | null {
    const { volatileCache } = this
    if (!volatileCache || this.writePause.isActive || client.isOrderLost) return null
    return this.#routeOf(client) === 'replica' ? volatileCache.writeNow(command) : null
  }

  get volatileCache(): Replica['volatileCache'] {
    return this.replica?.volatileCache ?? null
  }

  writeSets(commands: Buffer, waiter: Waiter): boolean {
    if (this.#mustWait || this.relay || this.writePause.isActive) return false
    if (this.shards && !this.shards.writes.areOwn(commands, waiter.client)) return false
    return this.replica?.writeSets(commands, waiter) ?? false
  }

  flush(command: Buffer, waiter: Waiter): void {
    if (this.writePause.isActive) waiter.done(PAUSED)
    else this.cacheFlushes.flush(command, waiter)
  }

  /** @param isRetrying Whether the reader comes from `#acrossShardChange`. */
  barrier(reader: Reader, isRetrying = false): void {
    if (this.shards && !this.#mustWait) {
      const isReady = isRetrying || reader.key !== undefined || reader.keys !== undefined
      return this.shards.reads.barrier(isReady ? reader : this.#acrossShardChange(reader))
    }
    const route = this.#routeOfRead(reader)
    if (route === 'replica') return this.replica?.barrier(reader)
    if (route === 'relay') return this.relay?.reads.add(reader)
    this.#whenRoutable(
      () => this.barrier(reader, isRetrying),
      (why) => reader.done(why),
      () => this.#routeOfRead(reader) !== 'wait',
    )
  }

  /** A read without keys, such as a listing or a readiness check, is about this server's own data. */
  #routeOfRead({ key, keys }: Reader): RequestRoute {
    if (key !== undefined || keys !== undefined) return this.#routeOf()
    return this.servingReplica ? 'replica' : 'wait'
  }

  /** A barrier without keys needs this server's own shard, so it outwaits a change of shards. */
  #acrossShardChange(reader: Reader): Reader {
    const { io, requestTimeoutMs } = this.#options
    const untilMs = io.clock.monotonicMs() + SHARD_CHANGE_MS
    let [{ shards }, askedMs] = [this, io.clock.monotonicMs()]
    const done: Reader['done'] = (failure, view) => {
      const nowMs = io.clock.monotonicMs()
      const hasEnded = shards !== null && shards.position.index >= shards.position.count
      const isChanging = hasEnded || this.isHolding || nowMs < this.#leftMs + SHARD_CHANGE_MS
      const mayPass = this.shards !== shards || nowMs >= askedMs + requestTimeoutMs
      if (failure === null || !isChanging || !mayPass || nowMs >= untilMs) {
        return reader.done(failure, view)
      }
      shards = this.shards
      askedMs = nowMs
      this.barrier(retrying, true)
    }
    const retrying = readerOf(done, reader.pace, undefined, reader.turn)
    return retrying
  }

  canReadNow(client?: ClientPace): boolean {
    return this.#routeOf() === 'replica' && (this.replica?.canReadNow('keys', client) ?? false)
  }

  canReadLeased(keys: readonly string[], client: ClientPace, isPlain: boolean): boolean {
    return (
      this.#routeOf() === 'replica' && (this.replica?.canReadLeased(keys, client, isPlain) ?? false)
    )
  }

  get hasToken(): boolean {
    return this.#options.hasToken === true
  }

  /** A token cluster never delegates, because the client ports of its voters are usually on loopback. */
  delegate(): Delegation | null {
    return this.#mustWait || this.hasToken ? null : (this.replica?.delegate() ?? null)
  }

  get termReply(): string {
    return this.#mustWait || !this.replica ? NOT_A_VOTER : this.replica.termReply
  }

  overlapView(client: ClientState): OverlapView | null {
    const { replica, shards } = this
    if (!replica?.policy.mayPin || this.#mustWait || this.relay) return null
    replica.refreshTime()
    if (shards && !shards.writes.areAllHere(client)) return null
    if (!this.#overlapView?.isUpToDate) this.#overlapView = new ReplicaView(this, replica)
    return this.#overlapView.isUsable ? this.#overlapView : null
  }

  get requestTimeoutMs(): number {
    return this.#options.requestTimeoutMs
  }

  get failsAtOnce(): boolean {
    if (this.relay?.target) return false
    if (this.replica && !this.#mustWait) return this.replica.failsAtOnce('read')
    const { io, requestTimeoutMs } = this.#options
    return waitLeftMs('read', this.#outage, io.clock.monotonicMs(), requestTimeoutMs) === 0
  }

  /** See `MissedInvalidationsOptions` for these three. */
  get cacheScope(): CacheScope | null | undefined {
    const { relay, replica } = this
    if (relay?.target) return relay.targetState?.cache ?? null
    if (!replica || replica.raft.config.members.length === 0) return undefined
    // Either removes outdated items by its own means.
    if (replica.volatileCache || replica.hasLostFiles) return null
    const { config } = replica.raft
    if (this.#scoped?.config !== config) this.#scoped = { config, scope: cacheScopeOf(config) }
    return this.#scoped.scope
  }

  get isWritable(): boolean {
    const { replica } = this
    const route = this.#routeOf()
    if (route === 'wait' || this.writePause.isActive) return false
    if (route === 'relay') return true
    return Boolean(replica?.raft.leaderId) && !replica?.hasLostFiles && !this.refusesWrites
  }

  get refusesWrites(): boolean {
    if (this.failsAtOnce || this.writePause.isActive) return true
    return !this.relay?.target && this.replica?.failsAtOnce('write') === true
  }

  whyUnavailable(hash: number | null): string | null {
    const { replica, shards } = this
    if (this.#isChangingShard || this.isHolding) return null // these requests may wait longer
    if (this.relay?.target) return null
    if (!replica) return this.#options.whyNoReplica()
    if (this.#mustWait) return this.#options.admission.whyNotServing
    if (!shards || hash === null)
      return replica.raft.leaderId === null ? 'no leader is known' : null
    if (!shards.reads.isUnavailable(hash)) return null
    const shard = shards.writes.shardOf(hash)
    return shard === null
      ? 'the key is migrating to another shard'
      : `no leader is known for shard ${shard}`
  }

  countTimeout(): void {
    this.metrics.at(this.#options.io.clock.monotonicMs())
    this.metrics.refuse('no_leader')
  }

  get whyNoLocalReads(): string | null {
    return this.replica || this.#isChangingShard ? null : this.#options.whyNoReplica()
  }

  delaysLocalRead(keys: readonly string[] | null, isListing: boolean): boolean {
    const raft = this.replica?.raft
    // A follower may not have applied an acknowledged flush. With a stalled disk, waiting would not help.
    const follows = raft?.role === 'follower' && raft.leaderId !== null
    if (isListing && follows && this.replica?.policy.mayPin) return true
    this.replica?.refreshTime()
    return this.replica?.policy.delaysLocal(keys) ?? false
  }

  get isSharded(): boolean {
    return this.shards !== null || this.#isChangingShard
  }

  readonly localView: ReadView = {
    itemsFor: (key) => this.#policyFor(key)?.itemsFor(key) ?? null,
    failureOf: (key) => this.#policyFor(key)?.refusalOf(key) ?? null,
  }

  readonly staleView: ReadView = {
    itemsFor: (key) => this.#policyFor(key)?.itemsFor(key, true) ?? null,
    failureOf: () => null,
  }

  /** null unless this server has the key's data. */
  #policyFor(key: string): ReadPolicy | null {
    const { replica, shards } = this
    if (!replica || replica.isLoadingSnapshot) return null
    return (shards ? shards.reads.isLocal(key) : !this.#isChangingShard) ? replica.policy : null
  }

  /** The shard that owns a key, as far as this server knows. */
  shardOf(key: string): number {
    return this.shards?.shardOf(key) ?? 0
  }

  isUnavailable(key: string): boolean {
    return this.shards?.reads.isUnavailable(hashOf(key)) ?? false
  }

  preview(item: KeystoreItem | undefined, options: Options) {
    return previewGet(item, options, this.logTimeMs)
  }

  get logTimeMs(): number {
    const relayedMs = this.relay?.target ? this.relay.targetState?.logTimeMs : undefined
    return relayedMs ?? this.replica?.raft.logTimeMs ?? 0
  }

  /** Unix time according to the voters' median clock, because the local clock may be wrong. */
  get unixMs(): number {
    return this.replica?.clocks.unixMs ?? this.#options.io.clock.wallMs()
  }

  /** Key listings, which continue across resharding and while this server changes shards. */
  get lists(): ItemLists {
    const itemsAfter: ItemLists['itemsAfter'] = (key, looksMax) =>
      this.replica && !this.replica.isLoadingSnapshot
        ? this.replica.allItems.itemsAfter(key, looksMax)
        : null
    const after: NonNullable<ItemLists['ofAllShards']> = (what, done) => {
      if (!this.isSharded) {
        return done(
          itemsAfter(what.after, what.looksMax) ?? (this.replica ? LOADING : this.whyNoReplica),
        )
      }
      const { shards } = this
      if (!shards || this.#mustWait) return this.#whenRoutable(() => after(what, done), done)
      shards.lists.after(what, (part) => {
        const hasLeft = typeof part === 'string' && this.shards !== shards
        if (hasLeft) after(what, done)
        else done(part)
      })
    }
    const replica = () => this.replica
    return {
      ofAllShards: after,
      get logTimeAheadMs() {
        return replica()?.clocks.logTimeAheadMs ?? 0
      },
      itemsAfter,
    }
  }

  get itemSizeMax(): number {
    const settings = this.relay?.targetState ?? this.replica?.raft.config
    return settings?.itemSizeMax ?? this.#itemSizeMaxBefore
  }

  /** Whether every shard is known to have recorded this peer protocol version. */
  speaks(protocol: number): boolean {
    if (!this.replica || configProtocol(this.replica.machine.config) < protocol) return false
    return this.shards?.gossip.views.every((view) => (view?.protocol ?? 0) >= protocol) ?? true
  }

  #whenRoutable(
    run: () => void,
    refuse: (why: string) => void,
    isReady = (): boolean => this.servingReplica !== null,
  ): void {
    const tryNow = () => {
      if (!isReady() || !this.#waiting.delete(tryNow)) return
      timer.cancel()
      run()
    }
    const { io, requestTimeoutMs, whyNoReplica, admission } = this.#options
    const startMs = io.clock.monotonicMs()
    const giveUp = () => {
      // The cluster is healthy, so a server that changes shards should not cause client errors.
      const leftMs = startMs + SHARD_CHANGE_MS - io.clock.monotonicMs()
      if ((this.#isChangingShard || this.isHolding) && leftMs > 0) {
        timer = io.timers.after(leftMs, giveUp)
        return
      }
      this.#waiting.delete(tryNow)
      this.countTimeout()
      refuse(this.replica && !admission.isServing ? admission.whyNotServing : whyNoReplica())
    }
    if (this.relay?.target) this.#outage.leaderlessSinceMs = null
    this.#outage.leaderlessSinceMs ??= startMs
    const waitMs = waitLeftMs('read', this.#outage, startMs, requestTimeoutMs)
    let timer = io.timers.after(waitMs, giveUp)
    this.#waiting.add(tryNow)
  }
}
