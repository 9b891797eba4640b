/**
 * Lets a server of one shard accept requests for all shards. It connects routing, topology and
 * migration, and dispatches messages from the servers of other shards.
 */
import type { Address, Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { originOf } from '../../protocol/cluster/cluster-id.ts'
import { bootstrapState } from '../../protocol/cluster/shard-map.ts'
import type { Plan, ShardState } from '../../protocol/cluster/shard-state.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { MEMBERS_MAX } from '../members/membership.ts'
import type { PeerMessage, ShardView } from '../peers/peer-messages.ts'
import type { ServerId } from '../raft/types.ts'
import type { CrossShardRouter } from '../replica/open-requests.ts'
import type { Waiter } from '../requests/writes.ts'
import { Migrator } from './migration/migrator.ts'
import { hasEnded, isReplaced, newestPlan } from './migration/planner.ts'
import { Rebalancer, type RebalancerOptions } from './migration/rebalance.ts'
import type { Cancellation, ReshardResult } from './migration/reshard.ts'
import { hasReasonToLeave, Retirement, type RetirementSituation } from './migration/retire.ts'
import { Destinations, type RoutingOptions } from './routing/destinations.ts'
import { Lists } from './routing/lists.ts'
import { ReadRouter } from './routing/read-router.ts'
import { ReadsForOthers } from './routing/reads-for-others.ts'
import { WriteRouter } from './routing/write-router.ts'
import { Gossip } from './topology/gossip.ts'
import { ShardTable } from './topology/shard-table.ts'

export interface ShardRouterOptions extends RoutingOptions {
  readonly logger: Logger
  readonly group: string
  /** This server's peer protocol version. */
  readonly protocol: number
  /** What this server knew about other shards when it last ran. */
  readonly views: readonly ShardView[]
  readonly hasBalancer: RebalancerOptions['hasBalancer']
  readonly zones: RebalancerOptions['zones']
  /** The servers of other shards, or their addresses, have changed. */
  readonly onAddresses: (views: readonly ShardView[]) => void
  /** The shard was retired, or bootstrapped but never used: the server must join another one. */
  readonly onEnded: () => void
}

/** How often requests for migrating keys are retried. */
const RETRY_MS = 5
/** How often a leader checks whether keys or servers should move to another shard. */
const TICK_MS = 100
/** Requests that other servers send on behalf of their clients. */
const FOR_CLIENTS = new Set<PeerMessage['type']>(['forward', 'reads', 'readIndex'])

export class ShardRouter implements CrossShardRouter {
  /** `count` changes with resharding. */
  readonly position: { readonly index: number; count: number }
  readonly #options: ShardRouterOptions
  readonly #table: ShardTable
  readonly gossip: Gossip
  readonly reads: ReadRouter
  readonly writes: WriteRouter
  readonly lists: Lists
  readonly #readsForOthers: ReadsForOthers
  readonly #destinations: Destinations
  readonly #migrator: Migrator
  readonly rebalancer: Rebalancer
  readonly #retirement = new Retirement()
  #plan: Plan | null = null
  /** This group's status in the plan. Without a plan, all groups are the original ones. */
  #hasEnded = false
  #isNamed = true
  /** See `MigrationSituation.unlisted`. The table keeps only the groups of the known plan. */
  #unlisted: ShardState | null = null
  #retryTimer: Timer | null = null
  #tickTimer: Timer | null = null

  constructor(options: ShardRouterOptions) {
    const { io, self, replica, requestTimeoutMs } = options
    const position = { ...options.position }
    const { send, flush } = options
    this.#options = options
    this.position = position
    this.#readsForOthers = new ReadsForOthers(replica)
    this.#table = new ShardTable(position.index)
    for (const view of options.views) this.#table.learn({ ...view, term: 0, leader: null })
    this.gossip = new Gossip({
      io,
      self: self.id,
      position,
      replica,
      send,
      table: this.#table,
      group: options.group,
      protocol: options.protocol,
      address: { sip: self.sip, sport: self.sport },
      onAddresses: options.onAddresses,
      onLeaders: () => {
        for (const remote of this.#destinations.remotes) remote?.viewChanged()
        this.changed()
      },
    })
    const { group } = options
    this.#migrator = new Migrator({
      io,
      logger: options.logger,
      self: self.id,
      replica,
      group,
      send,
      flush,
      memoryOf: (shard) => this.gossip.memoryOf(shard),
      isReadyForKeys: (to) => this.rebalancer.isReadyForKeys(to),
      others: () => Array.from({ length: position.count }, (_, shard) => this.#table.view(shard)),
      surplus: () =>
        this.#table.views.filter(({ state }) => state && state.index >= position.count),
      unlisted: () => this.#unlisted,
      membersOf: (of) => {
        const view = this.#table.views.find((known) => known.group === of)
        return view?.members.flatMap(({ id, voter }) => (voter ? [id] : [])) ?? []
      },
    })
    this.rebalancer = new Rebalancer({
      clock: io.clock,
      self: self.id,
      replica,
      send,
      flush,
      own: position.index,
      gossip: this.gossip,
      plan: () => this.#plan,
      requestTimeoutMs: options.requestTimeoutMs,
      zones: options.zones,
      hasBalancer: options.hasBalancer,
    })
    const destinations = new Destinations({
      ...options,
      table: this.#table,
      discoverLeader: (shard) => this.gossip.discoverLeader(shard),
      onMoved: (command, waiter, number) => this.writes.movedElsewhere(command, waiter, number),
    })
    this.#destinations = destinations
    const retrySoon = () => this.#retrySoon()
    const routing = {
      ...options,
      position,
      destinations,
      throttle: this.#migrator.throttle,
      retrySoon,
    }
    this.reads = new ReadRouter(routing)
    this.writes = new WriteRouter({
      ...routing,
      gossip: this.gossip,
      states: () => this.states,
      onPolled: () => this.#retry(),
    })
    const view = (shard: number) => destinations.viewOf(shard)
    this.lists = new Lists({
      io,
      replica,
      requestTimeoutMs,
      send,
      flush,
      view,
      self: self.id,
      isHere: (shard) => shard !== null && destinations.isHere(shard),
      rangeFrom: (hash) => destinations.routes.rangeFrom(hash),
    })
    replica.setRouter(this)
    this.changed()
    this.#tick()
  }

  #tick(): void {
    this.#tickTimer = this.#options.io.timers.after(TICK_MS, () => this.#tick())
    this.#poll()
    this.#destinations.probe(() => this.#retry())
    this.#maybeLeave()
  }

  #maybeLeave(): void {
    const { io, onEnded } = this.#options
    if (this.#retirement.isDue(this.#situation, io.clock.monotonicMs())) onEnded()
  }

  /** Whether the reason for `onEnded` still holds. A leader may have added the server meanwhile. */
  get mustLeave(): boolean {
    return hasReasonToLeave(this.#situation)
  }

  get #situation(): RetirementSituation {
    const { replica, group, hasBalancer } = this.#options
    const { term, log, leaderId } = replica.raft
    const { configIndex = 0, members = [] } = this.#table.reportedOwnView ?? {}
    return {
      hasEnded: this.#hasEnded,
      isReplaced: this.#plan !== null && isReplaced(group, this.#plan),
      isListed: this.position.index < this.position.count,
      isNamed: this.#isNamed,
      isEmpty: log.lastIndex === 0 && leaderId === null,
      // In term 0 it has acknowledged nothing, so no quorum can depend on it.
      isUnadmitted:
        term === 0 && !log.needsRepair && configIndex > 0 && members.length < MEMBERS_MAX,
      hasBalancer: hasBalancer(),
    }
  }

  #poll(): void {
    // First, because a busy migration would take every chance to change the configuration.
    this.rebalancer.poll()
    this.#migrator.poll()
  }

  /** Each shard's own report of its hash ranges; null if unknown. */
  get states(): (ShardState | null)[] {
    const { replica, group } = this.#options
    const { index, count } = this.position
    return Array.from({ length: Math.max(count, index + 1) }, (_, shard) => {
      if (shard !== index) return this.#table.view(shard)?.state ?? null
      const { config, configIndex } = replica.machine
      const { state = null, stateIndex = 0 } = this.#table.reportedOwnView ?? {}
      if (!this.#destinations.hasData && state && stateIndex > configIndex) return state
      return config.shard ?? bootstrapState(group, { index, count })
    })
  }

  /** Called when the hash ranges or the leader of any shard may have changed. */
  changed(): void {
    this.#destinations.remotes[this.position.index]?.viewChanged()
    const { states } = this
    const plan = newestPlan([...states, this.#unlisted])
    if (plan) {
      this.#plan = plan
      const beyond = states.slice(plan.groups.length)
      this.#unlisted = beyond.find((state) => state?.moves?.plan === plan) ?? this.#unlisted
      this.#table.setPlan(plan)
      this.position.count = plan.groups.length
      const { group } = this.#options
      this.#hasEnded ||= hasEnded(group, plan, states)
      this.#isNamed = plan.groups.includes(originOf(group))
    }
    const isChanged = this.#destinations.routes.update(states.slice(0, this.position.count))
    if (isChanged) {
      for (const [shard, remote] of this.#destinations.remotes.entries()) {
        if (!this.#destinations.routes.hasAny(shard)) remote?.giveBack()
      }
      this.#retry()
    }
    this.#poll()
  }

  get cancellation(): Cancellation | null {
    return this.#migrator.cancellation
  }

  /** Whether all requests of this server's clients have been answered. */
  get isIdle(): boolean {
    const areIdle = this.#destinations.remotes.every((remote) => remote?.isIdle ?? true)
    return areIdle && this.writes.flushes.isIdle && !this.#isAnyHeld
  }

  get #isAnyHeld(): boolean {
    return this.writes.held.isAny || this.reads.isAnyHeld
  }

  /** As the leader: takes one step in moving a member of this shard to another shard. */
  moveServer(server: ServerId, shard: number): ReshardResult {
    if (!(shard < this.position.count)) {
      return { isDone: false, isRefused: true, why: `there is no shard ${shard}` }
    }
    if (shard === this.position.index) return { isDone: true, why: 'it is a member of that shard' }
    return this.rebalancer.reassign(server, shard)
  }

  get isAnyWaiting(): boolean {
    for (const remote of this.#destinations.remotes) if (remote?.isAnyToSend) return true
    return false
  }

  send(nowMs: number): void {
    for (const remote of this.#destinations.remotes) remote?.send(nowMs)
  }

  stop(): void {
    this.reads.stop()
    this.gossip.stop()
    this.#migrator.stop()
    this.writes.flushes.stop()
    this.#tickTimer?.cancel()
    this.#retryTimer?.cancel()
    this.#options.replica.setRouter(null)
    this.writes.held.refuseAll('this server is stopping')
    for (const remote of this.#destinations.remotes) remote?.stop()
    this.lists.stop()
  }

  /** The shard that owns a key; null while it is migrating. */
  shardOf(key: string): number | null {
    return this.#destinations.routes.shardOf(hashOf(key))
  }

  moved(command: Buffer, waiter: Waiter, number: number): void {
    this.writes.moved(command, waiter, number)
  }

  #retrySoon(): void {
    this.#retryTimer ??= this.#options.io.timers.after(RETRY_MS, () => this.#retry())
  }

  /** Retries the requests that wait for migrating keys. */
  #retry(): void {
    this.#retryTimer?.cancel()
    this.#retryTimer = null
    const { io, flush, onSettled } = this.#options
    const nowMs = io.clock.monotonicMs()
    this.reads.retry()
    if (this.writes.held.isAny) this.writes.held.resume(nowMs)
    if (this.#isAnyHeld) this.#retrySoon()
    this.send(nowMs)
    flush()
    onSettled()
  }

  // ---------------------------------------------------------------- servers of other shards

  /** Returns false if the message is for the local replica. */
  receive(message: PeerMessage): boolean {
    const { send, self } = this.#options
    if (FOR_CLIENTS.has(message.type)) this.#migrator.throttle.requestArrived()
    switch (message.type) {
      case 'beacon':
        this.gossip.receiveBeacon(message)
        return true
      case 'shards':
      case 'views':
        this.#notePlan(message.views[0]?.state ?? null)
        this.gossip.receive(message)
        if (!this.writes.flushes.isIdle) {
          this.writes.flushes.observe(message.views)
          this.#options.onSettled()
        }
        return true
      case 'reads':
        this.#readsForOthers.answer(message, (answer) => {
          send({ type: 'readsResp', from: self.id, to: message.from, id: message.id, ...answer })
        })
        return true
      case 'list':
        this.lists.answer(message)
        return true
      case 'listResp':
        this.lists.receive(message)
        return true
      case 'pull':
        this.#migrator.answer(message)
        return true
      case 'pullResp':
        this.#migrator.receive(message)
        return true
      case 'readsResp':
      case 'forwardResp': {
        const shard = this.#table.shardOf(message.from)
        if (shard !== null) this.gossip.markAlive(message.from)
        this.#destinations.remotes[shard ?? this.position.index]?.receive(message)
        return shard !== null
      }
    }
    return false
  }

  /** The plan of a shard 0 that was recovered from old data may name none of the present groups. */
  #notePlan(state: ShardState | null): void {
    const isNewer = (state?.moves?.plan?.number ?? 0) > (this.#plan?.number ?? 0)
    if (isNewer && this.position.index === 0) this.#unlisted = state
  }

  addresses(): Map<ServerId, Address> {
    return this.#table.addresses()
  }

  /** A long message from `id` is still arriving. Returns false if `id` is in this shard. */
  receiving(id: ServerId): boolean {
    this.#migrator.receiving(id)
    const shard = this.#table.shardOf(id)
    this.#destinations.remotes[shard ?? this.position.index]?.receiving(id)
    return shard !== null
  }

  /** Messages to `id` may be lost. Returns false if `id` is in this shard. */
  outgoingLost(id: ServerId): boolean {
    const shard = this.#lost(id)
    this.#destinations.remotes[shard ?? this.position.index]?.outgoingLost(id)
    return shard !== null
  }

  /** Messages from `id` may be lost. Returns false if `id` is in this shard. */
  incomingClosed(id: ServerId): boolean {
    const shard = this.#lost(id)
    this.#destinations.remotes[shard ?? this.position.index]?.incomingClosed(id)
    return shard !== null
  }

  /** Forgets `id` as a leader, so that the leader is discovered again. Returns its shard. */
  #lost(id: ServerId): number | null {
    this.#migrator.lost(id)
    const shard = this.#table.shardOf(id)
    const view = shard === null ? this.#table.reportedOwnView : this.#table.view(shard)
    if (view?.leader === id) this.#table.leaderGone(shard ?? this.position.index)
    return shard
  }
}
