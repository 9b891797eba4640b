/**
 * Lets a server of one shard take requests for all of them.
 *
 * In: requests of this server's clients, and what servers of other shards ask and tell. Out: requests
 * about other shards' keys are passed on; a read gets the items from other shards in its `ReadView`.
 */
import type { Address, Io, Timer } from '../../io/io.ts'
import { originOf } from '../../protocol/cluster/cluster-id.ts'
import {
  foundedState,
  hasHash,
  rangesOf,
  type ShardPlace,
  type ShardState,
} from '../../protocol/cluster/shard-map.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import { goalOf, hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { MOVED_NUMBER } from '../../protocol/commands/migration-lines.ts'
import { PlainCommand } from '../../protocol/commands/plain-commands.ts'
import {
  isOnceAt,
  isOpen,
  SESSION_OVER,
  withoutNumber,
} from '../../protocol/commands/session-lines.ts'
import { hashOf, hashOfBytes } from '../../protocol/key-hash.ts'
import type { PeerMessage, ShardView, WriteOutcome } from '../peers/peer-messages.ts'
import { WHY_OLDER, whyNotOpen } from '../peers/refusals.ts'
import { configProtocol } from '../raft/config.ts'
import type { ServerId } from '../raft/types.ts'
import type { Companion, Node } from '../replica/replica.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { Reader } from '../requests/reads.ts'
import { readerOf } from '../requests/reads.ts'
import { type ClientState, type Waiter, waiterOf } from '../requests/writes.ts'
import { Mover } from './migration/migrator.ts'
import { hasEnded, newestPlan } from './migration/planner.ts'
import { Releases, type ReleasesOptions } from './migration/rebalance.ts'
import type { Divided } from './migration/reshard.ts'
import { Ending } from './migration/retire.ts'
import { AnyRead, type AnyReadsOptions } from './routing/any-reads.ts'
import { FlushAll } from './routing/flush-all.ts'
import { HeldWrites } from './routing/held-writes.ts'
import { InOrder } from './routing/in-order.ts'
import { Lists } from './routing/lists.ts'
import { PrefetchedView } from './routing/prefetched-view.ts'
import { ReadsForOthers } from './routing/reads-for-others.ts'
import { RemoteShard } from './routing/remote-shard.ts'
import { Routes } from './routing/routes.ts'
import { Gossip } from './topology/gossip.ts'
import { ShardTable } from './topology/shard-table.ts'

export interface ShardsOptions {
  readonly io: Io
  readonly self: ServerAddress
  readonly place: ShardPlace
  /** This server's own shard. */
  readonly node: Node
  readonly group: string
  /** What was known of the others when this server ran last. */
  readonly views: readonly ShardView[]
  readonly requestTimeoutMs: number
  /** How many bytes of writes may wait for a shard that has no leader. */
  readonly heldBytesMax: number
  readonly hasBalancer: ReleasesOptions['hasBalancer']
  readonly send: (message: PeerMessage) => number | null
  readonly flush: () => void
  /** The servers of other shards, or their addresses, have changed. */
  readonly onAddresses: (views: readonly ShardView[]) => void
  readonly onAnswered: () => void
  readonly onSettled: () => void
  /** Its shard has ended, or was founded in vain: the server has to join another one. */
  readonly onEnded: () => void
}

/** A write that was passed on to another shard. */
interface PassedOn extends Waiter {
  readonly original: Waiter
}

/** While keys are on their way to another shard, those who wait for them look again after so long. */
const LOOK_MS = 5
/** How often a leader looks whether keys or servers are to go to another shard. */
const TICK_MS = 100
/** A server that takes longer for a read is too far behind for its clients. */
const QUICK_READ_MS = 500
/** What other servers ask on behalf of their clients. */
const FOR_CLIENTS = new Set<PeerMessage['type']>(['forward', 'reads', 'readIndex'])

export class Shards implements Companion {
  /** Its count changes when the keys are divided anew. */
  readonly place: { readonly index: number; count: number }
  readonly #options: ShardsOptions
  readonly #table: ShardTable
  readonly gossip: Gossip
  /** Lists of keys. */
  readonly lists: Lists
  readonly #readsForOthers: ReadsForOthers
  readonly #routes = new Routes()
  readonly #mover: Mover
  readonly #releases: Releases
  readonly #ending = new Ending()
  /** What the plan says of this server's group. Without one, all groups came with their cluster. */
  #hasEnded = false
  #isNamed = true
  /** See `MovingSituation.ended`: the table forgets a group once a plan says that it has ended. */
  #ended: ShardState | null = null
  readonly #held: HeldWrites
  readonly #flushes: FlushAll
  /** Reads of keys that are on their way to another shard. */
  #waitingReads: (() => void)[] = []
  #lookTimer: Timer | null = null
  #tickTimer: Timer | null = null
  /**
   * Whether this server has its shard's data. One that has joined with clients connected, as it was another
   * shard's before, has not: until then it passes on requests for its own shard, too.
   */
  #hasData: boolean
  #isTrying = false
  #isStopped = false
  /** null in the place of this server's own, unless it had no data at first. */
  readonly #remotes: (RemoteShard | null)[] = []
  /** The groups that these are for, without their recoveries. */
  readonly #remoteGroups: (string | null)[] = []
  /** Of each client, as several shards may answer its reads in any order. */
  readonly #reads = new WeakMap<ClientPace, InOrder>()
  readonly #anyReads: AnyReadsOptions
  readonly #plain = new PlainCommand()
  /** Of writes that came while their shard had no leader, and wait. */
  readonly #heldBytes: number[] = []

  constructor(options: ShardsOptions) {
    const { io, self, node, requestTimeoutMs } = options
    const place = { ...options.place }
    const { send, flush } = options
    this.#options = options
    this.place = place
    this.#readsForOthers = new ReadsForOthers(node)
    this.#table = new ShardTable(place.index)
    for (const view of options.views) this.#table.learn({ ...view, term: 0, leader: null })
    this.#hasData = node.raft.log.lastIndex > 0
    this.gossip = new Gossip({
      ...{ io, self: self.id, place, node, send, table: this.#table },
      group: options.group,
      onAddresses: options.onAddresses,
      onLeaders: () => {
        for (const remote of this.#remotes) remote?.viewChanged()
        this.changed()
      },
    })
    this.#held = new HeldWrites({
      bytesMax: options.heldBytesMax,
      send: (command, waiter, deadlineMs) => this.#route(command, waiter, deadlineMs),
      refuse: (waiter, why) => waiter.done({ kind: 'notStored', why }),
    })
    this.#flushes = new FlushAll({
      io,
      requestTimeoutMs,
      ownView: () => this.gossip.ownView,
      groups: () => this.gossip.views.map((view) => view?.group ?? null),
      hasKeys: (shard) => this.#hasKeys(shard),
      write: (shard, command, waiter, deadlineMs) =>
        this.#writeTo(shard, command, waiter, deadlineMs),
      askState: (shard) => this.gossip.askState(shard),
      onPolled: () => this.#goOn(),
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
      // Of this shard's own servers only those can go, or stay for others, that live.
      sizes: () => {
        return this.#sizes.map((size, shard) =>
          shard === place.index ? node.liveMemberCount : size,
        )
      },
    })
    this.#anyReads = {
      ...{ node, routes: this.#routes, requestTimeoutMs },
      isHere: (shard) => this.#isHere(shard),
      readFrom: (shard, keys, nowMs, done) => this.#remoteOf(shard)?.read(keys, nowMs, done),
      later: (goOn) => {
        this.#waitingReads.push(goOn)
        this.#lookSoon()
      },
      isStopped: () => this.#isStopped,
      nowMs: () => io.clock.monotonicMs(),
    }
    const view = (shard: number) => this.#viewOf(shard)
    this.lists = new Lists({
      ...{ io, node, requestTimeoutMs, send, flush, view, self: self.id },
      isHere: (shard) => shard !== null && this.#isHere(shard),
      rangeFrom: (hash) => this.#routes.rangeFrom(hash),
    })
    node.companion = this
    this.changed()
    this.#tick()
  }

  #tick(): void {
    this.#tickTimer = this.#options.io.timers.after(TICK_MS, () => this.#tick())
    this.#look()
    if (!this.#hasData) this.#tryToRead()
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

  /** Whether this shard was founded by an earlier version, which some of its members may still have. */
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

  #isHere(shard: number): boolean {
    return shard === this.place.index && this.#hasData
  }

  /** Once a read here is quick, all requests for this shard are answered here. */
  #tryToRead(): void {
    const { node, io } = this.#options
    if (this.#isTrying || !node.machine.config.shard) return
    this.#isTrying = true
    const untilMs = io.clock.monotonicMs() + QUICK_READ_MS
    const tried = (failure: string | null) => {
      this.#isTrying = false
      const isBehind = io.clock.monotonicMs() > untilMs && node.raft.role !== 'leader'
      if (failure !== null || isBehind || this.#hasData) return
      this.#hasData = true
      // What was passed on has to be answered before anything behind it is written here.
      this.#routes.allChanged()
      this.#goOn()
    }
    node.barrier(readerOf(tried))
  }

  /** What is known of the shard, from its own members at best. */
  #viewOf(shard: number): ShardView | null {
    if (shard !== this.place.index) return this.#table.view(shard)
    const { term, leaderId: leader } = this.#options.node.raft
    const told = this.#table.toldOfOwn
    return told && (leader === null ? told : { ...told, term, leader })
  }

  /** For each shard what it says of its keys; null if that is not known. */
  get states(): (ShardState | null)[] {
    const { node, group } = this.#options
    const { index, count } = this.place
    return Array.from({ length: Math.max(count, index + 1) }, (_, shard) => {
      if (shard !== index) return this.#table.view(shard)?.state ?? null
      const { config, configIndex } = node.machine
      const { state = null, stateIndex = 0 } = this.#table.toldOfOwn ?? {}
      if (!this.#hasData && state && stateIndex > configIndex) return state
      return config.shard ?? foundedState(group, { index, count })
    })
  }

  /** This server's shard may have other keys than before, or others may, or other leaders. */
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
    const isChanged = this.#routes.update(states.slice(0, this.place.count))
    if (isChanged) {
      for (const [shard, remote] of this.#remotes.entries()) {
        if (!this.#routes.hasAny(shard)) remote?.giveBack()
      }
      this.#goOn()
    }
    this.#look()
  }

  /** null for this server's own shard. */
  #remoteOf(shard: number): RemoteShard | null {
    if (this.#isHere(shard)) return null
    const { io, self, node, requestTimeoutMs, send, flush, onAnswered, onSettled } = this.#options
    const view = this.#viewOf(shard)
    const group = view && originOf(view.group)
    const before = this.#remotes[shard]
    const isOther = before && group !== null && (this.#remoteGroups[shard] ?? group) !== group
    if (before && !isOther) {
      this.#remoteGroups[shard] ??= group
      return before
    }
    // Sessions with a group that has ended mean nothing to the one in its place.
    before?.giveBack()
    before?.stop()
    const remote = new RemoteShard({
      ...{ io, shard, self: self.id, requestTimeoutMs, send, flush, onAnswered, onSettled },
      tally: node.tally,
      view: () => this.#viewOf(shard),
      askWhoLeads: () => this.gossip.tellAll(shard, true),
      epoch: () => this.#routes.epochOf(shard),
      onMoved: (command, waiter, number) => {
        const { original, deadlineMs } = waiter as PassedOn
        node.clientAnswered(original.client)
        original.deadlineMs = deadlineMs
        this.moved(command, original, number)
      },
    })
    this.#remotes[shard] = remote
    this.#remoteGroups[shard] = group
    return remote
  }

  /** Whether all requests of this server's clients have their answers. */
  get isIdle(): boolean {
    const areIdle = this.#remotes.every((remote) => remote?.isIdle ?? true)
    return areIdle && this.#flushes.isIdle && !this.#held.isAny && this.#waitingReads.length === 0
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

  /** A server of this shard has answered its clients, and can go to another one. */
  get releases(): Releases {
    return this.#releases
  }

  get isAnyWaiting(): boolean {
    for (const remote of this.#remotes) if (remote?.isAnyToSend) return true
    return false
  }

  send(nowMs: number): void {
    for (const remote of this.#remotes) remote?.send(nowMs)
  }

  stop(): void {
    this.#isStopped = true
    this.gossip.stop()
    this.#mover.stop()
    this.#flushes.stop()
    this.#tickTimer?.cancel()
    this.#lookTimer?.cancel()
    this.#options.node.companion = null
    this.#held.refuseAll('this server is stopping')
    for (const goOn of this.#waitingReads.splice(0)) goOn()
    for (const remote of this.#remotes) remote?.stop()
    this.lists.stop()
  }

  // ---------------------------------------------------------------- clients

  /** Whether this server has the key's data. */
  isLocal(key: string): boolean {
    this.#mover.pace.clientCame()
    const hash = hashOf(key)
    const isHere = this.#options.node.hasHash(hash) && this.#hasData
    return isHere && this.#routes.shardOf(hash) === this.place.index
  }

  /** The shard that has a key; null while it is on its way to another one. */
  shardOf(key: string): number | null {
    return this.#routes.shardOf(hashOf(key))
  }

  /** Whether it may take long until a request for this key is answered. */
  isTroubled(key: string): boolean {
    const shard = this.#routes.shardOf(hashOf(key))
    return shard === null || this.#isTroubled(shard)
  }

  #isTroubled(shard: number): boolean {
    const remote = this.#remoteOf(shard)
    return remote ? remote.isTroubled : this.#options.node.raft.leaderId === null
  }

  /** @param command A canonical command; valid only during the call. */
  write(command: Buffer, waiter: Waiter): void {
    this.#mover.pace.clientCame()
    const { count } = this.place
    const why = isOpen(command) ? whyNotOpen(command, count) : null
    if (why !== null) return waiter.done({ kind: 'notStored', why })
    const { io, requestTimeoutMs } = this.#options
    this.#route(command, waiter, Math.ceil(io.clock.monotonicMs()) + requestTimeoutMs)
  }

  /** Gives a write to the shard that it is for, now or once that is known. */
  #route(command: Buffer, waiter: Waiter, deadlineMs: number): void {
    const { client } = waiter
    const goal = goalOf(command)
    const hash = 'hash' in goal ? goal.hash : null
    const shard = 'hash' in goal ? this.#routes.shardOf(goal.hash) : goal.shard
    if (client.openCount === 0) client.routes = this.#routes.version
    // Earlier writes for this key may be with another shard, and may come back.
    const mayOvertake = hash !== null && this.#routes.hasChanged(hash, client.routes)
    const isOnItsWay = hash !== null && shard === null
    const isForAll = hash === null && shard === null
    // Until this server had its shard's data it passed on what clients numbered, too.
    const isPassedOn =
      hash === null &&
      shard === this.place.index &&
      this.#remotes[shard]?.isIdle === false &&
      client.at(shard).openCount > 0
    const mustWait = client.isFlushing || (isForAll && client.openCount > 0)
    const isBehind = isPassedOn && this.#hasData
    if (this.#held.has(client) || mustWait || mayOvertake || isOnItsWay || isBehind) {
      this.#held.hold(command, waiter, deadlineMs, Number.POSITIVE_INFINITY)
      this.#lookSoon()
    } else if (shard === null) this.#flushAll(command, waiter, deadlineMs)
    else if (shard >= this.place.count) {
      waiter.done({ kind: 'applied', reply: SESSION_OVER, index: 0 }) // it went with its shard
    } else {
      const told = isOnceAt(command, 0) ? this.#tellingShard(command, waiter) : waiter
      const counted = this.#isTroubled(shard) ? this.#counted(shard, command, told) : told
      if (counted) this.#writeTo(shard, command, counted, deadlineMs)
    }
  }

  /** Tells a client whose numbered write has another shard by now which one that is. */
  #tellingShard(command: Buffer, waiter: Waiter): Waiter {
    const hash = hashOfCommand(withoutNumber(command))
    const done = (outcome: WriteOutcome) => {
      const isMoved = outcome.kind === 'applied' && outcome.reply === MOVED_NUMBER
      const shard = isMoved && hash !== null ? this.#routes.shardOf(hash) : null
      if (shard === null) waiter.done(outcome)
      else waiter.done({ ...outcome, reply: `${MOVED_NUMBER} ${shard}` } as WriteOutcome)
    }
    return waiterOf(waiter.client, done, waiter.count)
  }

  /** A write has come back, as its key is another shard's by now. */
  moved(command: Buffer, waiter: Waiter, number: number): void {
    this.#held.hold(command, waiter, waiter.deadlineMs, number)
    this.#lookSoon()
  }

  #lookSoon(): void {
    this.#lookTimer ??= this.#options.io.timers.after(LOOK_MS, () => this.#goOn())
  }

  /** Sends on what waits for keys to arrive at their shard. */
  #goOn(): void {
    this.#lookTimer?.cancel()
    this.#lookTimer = null
    const { io, flush, onSettled } = this.#options
    const nowMs = io.clock.monotonicMs()
    for (const goOn of this.#waitingReads.splice(0)) goOn()
    if (this.#held.isAny) this.#held.goOn(nowMs)
    if (this.#held.isAny || this.#waitingReads.length > 0) this.#lookSoon()
    this.send(nowMs)
    flush()
    onSettled()
  }

  /**
   * Counts what waits for a shard without a leader. Beyond a part of the memory that clients may take
   * nothing more waits, or requests for other shards would find no room.
   * @returns null if the write was refused.
   */
  #counted(shard: number, { length }: Buffer, waiter: Waiter): Waiter | null {
    const heldBytes = this.#heldBytes[shard] ?? 0
    if (heldBytes > 0 && heldBytes + length > this.#options.heldBytesMax) {
      const why = `shard ${shard} has no leader, and too many requests wait for one`
      waiter.done({ kind: 'notStored', why })
      return null
    }
    this.#heldBytes[shard] = heldBytes + length
    const done = (outcome: WriteOutcome) => {
      this.#heldBytes[shard] = (this.#heldBytes[shard] ?? 0) - length
      waiter.done(outcome)
    }
    return waiterOf(waiter.client, done, waiter.count)
  }

  #writeTo(shard: number, command: Buffer, waiter: Waiter, deadlineMs?: number): void {
    const { node } = this.#options
    const remote = this.#remoteOf(shard)
    if (!remote) return node.write(command, waiter, deadlineMs)
    const { client, count } = waiter
    const done = (outcome: WriteOutcome) => {
      node.clientAnswered(client)
      waiter.done(outcome)
    }
    const passedOn: PassedOn = { ...waiterOf(client.at(shard), done, count), original: waiter }
    remote.write(command, passedOn, node.clientCame(client), deadlineMs)
  }

  /** Whether all of these plain sets are this shard's own, if this server leads it. */
  areOwn(commands: Buffer, client: ClientState): boolean {
    this.#mover.pace.clientCame()
    const plain = this.#plain
    const { shard } = this.#options.node.raft.config
    if (!shard || this.#held.has(client) || client.openCount > 0) return false
    for (let at = 0; at < commands.length; at = plain.end) {
      if (!plain.readFirst(commands, at, commands.length)) return false
      const hash = hashOfBytes(commands, plain.keyStart, plain.keyEnd)
      if (!hasHash(shard, hash)) return false
    }
    return true
  }

  #flushAll(command: Buffer, waiter: Waiter, deadlineMs: number): void {
    const { client } = waiter
    if (this.#hasOlder) return waiter.done({ kind: 'notStored', why: WHY_OLDER })
    const done = (outcome: WriteOutcome) => {
      client.isFlushing = false
      waiter.done(outcome)
    }
    client.isFlushing = true
    this.#flushes.start(Buffer.from(command), waiterOf(client, done), deadlineMs)
  }

  /** False for one that is only being founded, or is gone. */
  #hasKeys(shard: number): boolean {
    const { states } = this
    const state = states[shard]
    const plan = newestPlan(states)
    if (plan && !plan.groups[shard]) return false
    return !state || rangesOf(state).length > 0 || state.moves?.isUnsure === true
  }

  /**
   * Gives the reader a view of its keys, or the reason why none can be read. The view may lack some,
   * because values are long or keys have migrated. A client's readers are served in the order of `turn`.
   */
  barrier(reader: Reader): void {
    const { node, onAnswered } = this.#options
    const { pace } = reader
    this.#mover.pace.clientCame()
    const keys = reader.keys?.() ?? (reader.key === undefined ? [] : [reader.key])
    let failure: string | null = null
    const read = new AnyRead(this.#anyReads, keys, pace, node.clientCame(pace), (why) => {
      failure = why
      node.clientAnswered(pace)
      told.ready()
      onAnswered()
    })
    const told = this.#readsOf(pace).add((isOvertaken) => {
      if (failure !== null) return reader.done(failure)
      const view = new PrefetchedView(this.#anyReads, read, isOvertaken)
      reader.done(null, view)
      view.release()
    }, reader.turn)
    read.onAgain = told.again
    read.start()
  }

  #readsOf(pace: ClientPace): InOrder {
    const known = this.#reads.get(pace)
    if (known) return known
    const reads = new InOrder()
    this.#reads.set(pace, reads)
    return reads
  }

  // ---------------------------------------------------------------- servers of other shards

  /** @returns whether the message was about another shard; if not, it is for this server's own. */
  receive(message: PeerMessage): boolean {
    const { send, self } = this.#options
    if (FOR_CLIENTS.has(message.type)) this.#mover.pace.clientCame()
    switch (message.type) {
      case 'shards':
        this.gossip.hear(message)
        if (!this.#flushes.isIdle) {
          this.#flushes.observe(message.views)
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
        this.#remotes[shard ?? this.place.index]?.receive(message)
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
    this.#remotes[shard ?? this.place.index]?.receiving(id)
    return shard !== null
  }

  /** What was sent to this server may be lost. @returns false if it is one of this shard. */
  outgoingLost(id: ServerId): boolean {
    const shard = this.#lost(id)
    this.#remotes[shard ?? this.place.index]?.outgoingLost(id)
    return shard !== null
  }

  /** What this server would have sent may be lost. @returns false if it is one of this shard. */
  incomingClosed(id: ServerId): boolean {
    const shard = this.#lost(id)
    this.#remotes[shard ?? this.place.index]?.incomingClosed(id)
    return shard !== null
  }

  /** If it leads a shard it may lead on: that is what the members are asked. @returns its shard. */
  #lost(id: ServerId): number | null {
    this.#mover.lost(id)
    const shard = this.#table.shardOf(id)
    const view = shard === null ? this.#table.toldOfOwn : this.#table.view(shard)
    if (view?.leader === id) this.#table.leaderGone(shard ?? this.place.index)
    return shard
  }
}
