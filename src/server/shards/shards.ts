/**
 * Lets a server of one shard accept requests for all shards. It connects routing, topology and migration,
 * and dispatches the messages of other shards' servers.
 */
import type { Address, Timer } from '../../io/io.ts'
import { originOf } from '../../protocol/cluster/cluster-id.ts'
import { foundedState, type ShardState } from '../../protocol/cluster/shard-map.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import type { PeerMessage, ShardView } from '../peers/peer-messages.ts'
import { WHY_OLDER } from '../peers/refusals.ts'
import { configProtocol } from '../raft/config.ts'
import type { ServerId } from '../raft/types.ts'
import type { Companion } from '../replica/replica.ts'
import type { Waiter } from '../requests/writes.ts'
import { Mover } from './migration/migrator.ts'
import { hasEnded, newestPlan } from './migration/planner.ts'
import { Releases, type ReleasesOptions } from './migration/rebalance.ts'
import type { Divided } from './migration/reshard.ts'
import { Ending } from './migration/retire.ts'
import { Destinations, type RoutingOptions } from './routing/destinations.ts'
import { Lists } from './routing/lists.ts'
import { ReadRouter } from './routing/read-router.ts'
import { ReadsForOthers } from './routing/reads-for-others.ts'
import { WriteRouter } from './routing/write-router.ts'
import { Gossip } from './topology/gossip.ts'
import { ShardTable } from './topology/shard-table.ts'

export interface ShardRouterOptions extends RoutingOptions {
  readonly group: string
  /** What this server knew about other shards when it last ran. */
  readonly views: readonly ShardView[]
  readonly hasBalancer: ReleasesOptions['hasBalancer']
  /** The servers of other shards, or their addresses, have changed. */
  readonly onAddresses: (views: readonly ShardView[]) => void
  /** Its shard was retired, or was bootstrapped but never used: the server must join another one. */
  readonly onEnded: () => void
}

/** How often requests for migrating keys are retried. */
const RETRY_MS = 5
/** How often a leader checks whether keys or servers should move to another shard. */
const TICK_MS = 100
/** Requests that other servers send on behalf of their clients. */
const FOR_CLIENTS = new Set<PeerMessage['type']>(['forward', 'reads', 'readIndex'])

export class ShardRouter implements Companion {
  /** `count` changes with resharding. */
  readonly place: { readonly index: number; count: number }
  readonly #options: ShardRouterOptions
  readonly #table: ShardTable
  readonly gossip: Gossip
  readonly reads: ReadRouter
  readonly writes: WriteRouter
  /** Lists of keys. */
  readonly lists: Lists
  readonly #readsForOthers: ReadsForOthers
  readonly #destinations: Destinations
  readonly #mover: Mover
  readonly #releases: Releases
  readonly #ending = new Ending()
  /** What the plan says of this server's group. Without one, all groups came with their cluster. */
  #hasEnded = false
  #isNamed = true
  /** See `MovingSituation.ended`: the table forgets a group once a plan says that it has ended. */
  #ended: ShardState | null = null
  #retryTimer: Timer | null = null
  #tickTimer: Timer | null = null

  constructor(options: ShardRouterOptions) {
    const { io, self, node, requestTimeoutMs } = options
    const place = { ...options.place }
    const { send, flush } = options
    this.#options = options
    this.place = place
    this.#readsForOthers = new ReadsForOthers(node)
    this.#table = new ShardTable(place.index)
    for (const view of options.views) this.#table.learn({ ...view, term: 0, leader: null })
    this.gossip = new Gossip({
      ...{ io, self: self.id, place, node, send, table: this.#table },
      group: options.group,
      onAddresses: options.onAddresses,
      onLeaders: () => {
        for (const remote of this.#destinations.remotes) remote?.viewChanged()
        this.changed()
      },
    })
    const { group } = options
    this.#mover = new Mover({
      ...{ io, self: self.id, node, group, send, flush },
      serverCount: () =>
        this.#releases.onTheirWay + this.#sizes.reduce((sum, size) => sum + size, 0),
      others: () => Array.from({ length: place.count }, (_, shard) => this.#table.view(shard)),
      surplus: () => this.#table.views.filter(({ state }) => state && state.index >= place.count),
      ended: () => this.#ended,
      membersOf: (of) => {
        const view = this.#table.views.find((known) => known.group === of)
        return view?.members.flatMap(({ id, voter }) => (voter ? [id] : [])) ?? []
      },
    })
    this.#releases = new Releases({
      ...{ clock: io.clock, self: self.id, node, send, flush, own: place.index },
      states: () => this.states,
      hasBalancer: options.hasBalancer,
      // In this shard, only live servers count: others can neither leave nor replace one that does.
      sizes: () => {
        return this.#sizes.map((size, shard) =>
          shard === place.index ? node.members.liveCount : size,
        )
      },
    })
    const destinations = new Destinations({
      ...options,
      table: this.#table,
      askWhoLeads: (shard) => this.gossip.tellAll(shard, true),
      onMoved: (command, waiter, number) => this.writes.movedElsewhere(command, waiter, number),
    })
    this.#destinations = destinations
    const retrySoon = () => this.#retrySoon()
    const routing = { ...options, place, destinations, throttle: this.#mover.pace, retrySoon }
    this.reads = new ReadRouter(routing)
    this.writes = new WriteRouter({
      ...routing,
      gossip: this.gossip,
      states: () => this.states,
      hasOlder: () => this.#hasOlder,
      onPolled: () => this.#retry(),
    })
    const view = (shard: number) => destinations.viewOf(shard)
    this.lists = new Lists({
      ...{ io, node, requestTimeoutMs, send, flush, view, self: self.id },
      isHere: (shard) => shard !== null && destinations.isHere(shard),
      rangeFrom: (hash) => destinations.routes.rangeFrom(hash),
    })
    node.companion = this
    this.changed()
    this.#tick()
  }

  #tick(): void {
    this.#tickTimer = this.#options.io.timers.after(TICK_MS, () => this.#tick())
    this.#look()
    this.#destinations.probe(() => this.#retry())
    this.#maybeLeave()
  }

  #maybeLeave(): void {
    const { io, node, hasBalancer, onEnded } = this.#options
    const situation = {
      hasEnded: this.#hasEnded,
      hasPlace: this.place.index < this.place.count,
      isNamed: this.#isNamed,
      isEmpty: node.raft.log.lastIndex === 0 && node.raft.leaderId === null,
      hasBalancer: hasBalancer(),
    }
    if (this.#ending.isDue(situation, io.clock.monotonicMs())) onEnded()
  }

  #look(): void {
    if (this.#hasOlder) return
    this.#mover.look()
    this.#releases.look()
  }

  /** Whether some members of this shard may still run the earlier version that bootstrapped it. */
  get #hasOlder(): boolean {
    const { config } = this.#options.node.raft
    return config.shard !== undefined && configProtocol(config) < SINCE.shards
  }

  /** How many members each shard has, as far as is known. */
  get #sizes(): number[] {
    const { index, count } = this.place
    const sizes: number[] = []
    for (let shard = 0; shard < count; shard++) {
      const known = shard === index ? this.#options.node.raft.config : this.#table.view(shard)
      sizes.push(known?.members.length ?? 0)
    }
    return sizes
  }

  /** Each shard's own report of its hash ranges; null if unknown. */
  get states(): (ShardState | null)[] {
    const { node, group } = this.#options
    const { index, count } = this.place
    return Array.from({ length: Math.max(count, index + 1) }, (_, shard) => {
      if (shard !== index) return this.#table.view(shard)?.state ?? null
      const { config, configIndex } = node.machine
      const { state = null, stateIndex = 0 } = this.#table.toldOfOwn ?? {}
      if (!this.#destinations.hasData && state && stateIndex > configIndex) return state
      return config.shard ?? foundedState(group, { index, count })
    })
  }

  /** Called when the hash ranges or the leader of any shard may have changed. */
  changed(): void {
    const { states } = this
    const plan = newestPlan(states)
    if (plan) {
      const beyond = states.slice(plan.groups.length)
      this.#ended = beyond.find((state) => state?.moves?.plan === plan) ?? this.#ended
      this.#table.setPlan(plan)
      this.place.count = plan.groups.length
      const { group } = this.#options
      this.#hasEnded ||= hasEnded(group, plan, states)
      this.#isNamed = plan.groups.includes(originOf(group))
    }
    const isChanged = this.#destinations.routes.update(states.slice(0, this.place.count))
    if (isChanged) {
      for (const [shard, remote] of this.#destinations.remotes.entries()) {
        if (!this.#destinations.routes.hasAny(shard)) remote?.giveBack()
      }
      this.#retry()
    }
    this.#look()
  }

  /** Whether all requests of this server's clients have their answers. */
  get isIdle(): boolean {
    const areIdle = this.#destinations.remotes.every((remote) => remote?.isIdle ?? true)
    return areIdle && this.writes.flushes.isIdle && !this.#isAnyHeld
  }

  get #isAnyHeld(): boolean {
    return this.writes.held.isAny || this.reads.isAnyHeld
  }

  /** Lets a member of this shard join another one, as the leader. */
  moveServer(server: ServerId, shard: number): Divided {
    if (!(shard < this.place.count)) {
      return { isDone: false, isRefused: true, why: `there is no shard ${shard}` }
    }
    if (shard === this.place.index) return { isDone: true, why: 'it is a member of that shard' }
    if (this.#hasOlder) return { isDone: false, isRefused: true, why: WHY_OLDER }
    return this.#releases.let(server, shard)
  }

  /** Reassigns servers of this shard to other shards. */
  get releases(): Releases {
    return this.#releases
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
    this.#mover.stop()
    this.writes.flushes.stop()
    this.#tickTimer?.cancel()
    this.#retryTimer?.cancel()
    this.#options.node.companion = null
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
    if (this.writes.held.isAny) this.writes.held.goOn(nowMs)
    if (this.#isAnyHeld) this.#retrySoon()
    this.send(nowMs)
    flush()
    onSettled()
  }

  // ---------------------------------------------------------------- servers of other shards

  /** @returns whether the message was about another shard; if not, it is for this server's own. */
  receive(message: PeerMessage): boolean {
    const { send, self } = this.#options
    if (FOR_CLIENTS.has(message.type)) this.#mover.pace.clientCame()
    switch (message.type) {
      case 'shards':
        this.gossip.hear(message)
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
        this.#mover.answer(message)
        return true
      case 'pullResp':
        this.#mover.receive(message)
        return true
      case 'readsResp':
      case 'forwardResp': {
        const shard = this.#table.shardOf(message.from)
        if (shard !== null) this.gossip.heardOf(message.from)
        this.#destinations.remotes[shard ?? this.place.index]?.receive(message)
        return shard !== null
      }
    }
    return false
  }

  addresses(): Map<ServerId, Address> {
    return this.#table.addresses()
  }

  /** A long message of this server is still coming in. @returns false if it is one of this shard. */
  receiving(id: ServerId): boolean {
    this.#mover.receiving(id)
    const shard = this.#table.shardOf(id)
    this.#destinations.remotes[shard ?? this.place.index]?.receiving(id)
    return shard !== null
  }

  /** What was sent to this server may be lost. @returns false if it is one of this shard. */
  outgoingLost(id: ServerId): boolean {
    const shard = this.#lost(id)
    this.#destinations.remotes[shard ?? this.place.index]?.outgoingLost(id)
    return shard !== null
  }

  /** What this server would have sent may be lost. @returns false if it is one of this shard. */
  incomingClosed(id: ServerId): boolean {
    const shard = this.#lost(id)
    this.#destinations.remotes[shard ?? this.place.index]?.incomingClosed(id)
    return shard !== null
  }

  /** If the server was a leader, its shard's members are asked who leads now. @returns its shard. */
  #lost(id: ServerId): number | null {
    this.#mover.lost(id)
    const shard = this.#table.shardOf(id)
    const view = shard === null ? this.#table.toldOfOwn : this.#table.view(shard)
    if (view?.leader === id) this.#table.leaderGone(shard ?? this.place.index)
    return shard
  }
}
