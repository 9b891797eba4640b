/**
 * Exchanges leaders, membership, shard state and liveness between servers of different shards.
 *
 * Each server sends a beacon to every server of the other shards, and a leader also to its
 * followers, which may lack their shard's state. A receiver whose view is older than the beacon
 * asks for the new one, which arrives on a stream.
 */
import type { Io, Timer } from '../../../io/io.ts'
import type { Neighbour } from '../../../protocol/cluster/balancer.ts'
import { type EvictionSettings, isNewer } from '../../../protocol/cluster/eviction-settings.ts'
import { isUnused, shardOfGroup } from '../../../protocol/cluster/shard-map.ts'
import { SHARDS_MAX, type ShardPosition } from '../../../protocol/cluster/shard-state.ts'
import type {
  Beacon,
  KeptMemory,
  PeerMessage,
  ShardGossip,
  ShardView,
} from '../../peers/peer-messages.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { capacityOf, type MemoryReport } from '../migration/memory-check.ts'
import { progressMark } from '../migration/reshard.ts'
import type { ShardTable } from './shard-table.ts'

/** The interval between beacons. It grows with the number of receivers, to limit the traffic. */
const GOSSIP_MS = { least: 1_000, perReceiver: 20, most: 1_500 } as const
const ALL_SHARDS = 2 ** SHARDS_MAX - 1
/** A server that sends nothing for this long counts as unreachable. */
const SILENT_MS = 3_500
/** Each reply makes the migration look again. Without a pause, the requests would multiply. */
const MEMORY_ASK_MS = 100

export interface GossipOptions {
  readonly io: Io
  readonly self: ServerId
  readonly address: ShardGossip['address']
  /** This server's peer protocol version. */
  readonly protocol: number
  /** The shard count may change. */
  readonly position: ShardPosition
  /** The replica of this server's own shard. */
  readonly replica: Replica
  readonly group: string
  readonly table: ShardTable
  readonly send: (message: PeerMessage) => boolean
  /** The servers of other shards, or their addresses, have changed. */
  readonly onAddresses: (views: readonly ShardView[]) => void
  /** The leader of another shard may have changed. */
  readonly onLeaders: () => void
}

export class Gossip {
  readonly #options: GossipOptions
  #timer: Timer | null = null
  /** When each shard's leader was last heard from, or became known. */
  readonly #heard: { leader: ServerId | null; atMs: number }[] = []
  /** When each server of another shard was last heard from. */
  readonly #heardMs = new Map<ServerId, number>()
  /** Those of them that have sent gossip, and so know this server's address. */
  readonly #inContact = new Set<ServerId>()
  /** The last view of each shard from one of its members. A second-hand view may lack newer fields. */
  readonly #direct: ShardView[] = []
  /** What each shard's leader last reported, and when. */
  readonly #memory: { use: KeptMemory | undefined; atMs: number }[] = []
  /** When each shard may next be asked for its memory use. */
  readonly #memoryAskAtMs: number[] = []
  /** The version of each shard's view that was requested since the last tick, and has not arrived. */
  readonly #requested = new Map<number, string>()
  /** The newest settings received, which this server logs if it is or becomes the leader. */
  #eviction: EvictionSettings | undefined
  /** Whether this server was the leader at the last `changed`. */
  #isLeader = false
  #tickCount = 0
  /** The migration's last `progressMark`, and when it was first seen. */
  #progress = { mark: '', atMs: 0 }

  constructor(options: GossipOptions) {
    this.#options = options
    this.#tick()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  get #others(): number[] {
    const { index, count } = this.#options.position
    return [...Array(count).keys()].filter((shard) => shard !== index)
  }

  /** The number of reachable members of other shards. */
  get liveCount(): number {
    const members = this.#options.table.views.flatMap((view) => view.members)
    return members.filter(({ id }) => this.isLive(id)).length
  }

  /** Whether a server of another shard has been heard from within `ms`. */
  isLive(id: ServerId, ms = SILENT_MS): boolean {
    return this.#options.io.clock.monotonicMs() - (this.#heardMs.get(id) ?? -Infinity) <= ms
  }

  /** How long this server has known no leader of another shard; undefined if it knows one. */
  unreachableMs(shard: number): number | undefined {
    const heard = this.#heard[shard]
    if (heard?.leader !== null || this.#options.table.view(shard)?.leader) return undefined
    return Math.floor(this.#options.io.clock.monotonicMs() - heard.atMs)
  }

  /** How long the migration has made no progress. Each call samples it. */
  stalledMs(): number {
    const nowMs = this.#options.io.clock.monotonicMs()
    const mark = progressMark(this.views)
    if (mark !== this.#progress.mark) this.#progress = { mark, atMs: nowMs }
    return Math.floor(nowMs - this.#progress.atMs)
  }

  /** The views of all shards, by index. */
  get views(): (ShardView | null)[] {
    const { position, table } = this.#options
    return Array.from({ length: position.count }, (_, shard) => {
      return shard === position.index ? this.ownView : table.view(shard)
    })
  }

  /**
   * The state of this server's own shard, as applied here, with this server's actual peer address.
   * After a recovery or a move, the logged address would keep a receiver from fetching the next view.
   */
  get ownView(): ShardView {
    const { group, replica, self, address } = this.#options
    const { term, leaderId: leader, config, log } = replica.raft
    const members = config.members.map(({ id, cip, cport, sip, sport, voter }) => {
      const member = { id, cip, cport, sip, sport, voter }
      return id === self ? { ...member, ...address } : member
    })
    const { config: applied, configIndex: stateIndex, flushes } = replica.machine
    const { done: flush, next: nextFlush } = flushes
    const configIndex = log.config?.index ?? 0
    const state = applied.shard ?? null
    const view = { group, term, leader, configIndex, members, state, stateIndex, flush, nextFlush }
    return { ...view, protocol: applied.protocol, membersVersion: config.membersVersion }
  }

  get #ownMemory(): KeptMemory {
    const { machine, proposer, info } = this.#options.replica
    const limitBytes = capacityOf(proposer.memoryLimitBytes, info.diskFacts, machine.items.bytes)
    return { keptBytes: machine.items.keptBytes, limitBytes }
  }

  /** A shard's memory use. Unless the report is recent, this requests another. */
  memoryOf(shard: number): MemoryReport {
    const { io, position } = this.#options
    if (shard === position.index) return { ...this.#ownMemory, isRecent: true }
    const known = this.#memory[shard]
    const nowMs = io.clock.monotonicMs()
    const isRecent = known !== undefined && nowMs - known.atMs < SILENT_MS
    if (!isRecent && nowMs >= (this.#memoryAskAtMs[shard] ?? 0)) {
      this.#memoryAskAtMs[shard] = nowMs + MEMORY_ASK_MS
      this.askState(shard)
    }
    // Until a shard reports, assume that it has a limit if this server has one.
    return { ...(known ? known.use : this.#ownMemory), isRecent }
  }

  // ---------------------------------------------------------------- receiving

  receive({ type, from, address, asks, views, eviction, memory }: ShardGossip): void {
    const { io, table, onAddresses, onLeaders } = this.#options
    this.#heardMs.set(from, io.clock.monotonicMs())
    this.#inContact.add(from)
    if (address && table.setAddress(from, address.sip, address.sport)) onAddresses(table.views)
    const [own] = views // the sender's own shard
    if (own) this.markAlive(from)
    else if (type === 'shards') return this.#send(from, true)
    this.#adoptEviction(eviction)
    const shard = own ? shardOfGroup(own.group) : SHARDS_MAX
    if (own && shard < SHARDS_MAX) this.#direct[shard] = own
    if (own?.leader === from && shard < SHARDS_MAX) {
      this.#memory[shard] = { use: memory, atMs: this.#options.io.clock.monotonicMs() }
    }
    this.#requested.delete(shard)
    let hasChanged = false
    for (const [at, view] of views.entries()) {
      if (table.learn(view, at === 0 ? from : null)) hasChanged = true
    }
    if (hasChanged) onAddresses(table.views)
    onLeaders()
    if (asks) this.#sendViews(from, ALL_SHARDS)
  }

  receiveBeacon({ from, summary, asks, wants }: Beacon): void {
    const { table, onLeaders } = this.#options
    const { group, term, leader, configIndex, stateIndex } = summary
    const shard = shardOfGroup(group)
    if (shard >= SHARDS_MAX) return
    this.markAlive(from)
    this.#inContact.add(from)
    const known = this.#knownView(shard)
    if (known?.group === group) {
      // A view confirms its flush for its ranges (flush-all.ts), so they must not predate the flush.
      const { flush } = known.stateIndex >= stateIndex ? summary : known
      table.learn({ ...known, term, leader, flush }, from)
    }
    if (this.#knownView(shard) !== known) onLeaders()
    const isCurrent = [known, this.#direct[shard]].every((view) => {
      return (
        view?.group === group && view.configIndex >= configIndex && view.stateIndex >= stateIndex
      )
    })
    const version = `${group} ${configIndex} ${stateIndex}`
    if (!isCurrent && this.#requested.get(shard) !== version) {
      this.#requested.set(shard, version)
      this.#send(from, false, 1 << shard)
    } else if (asks) this.#send(from, false)
    if (wants !== 0) this.#sendViews(from, wants)
  }

  /** What other servers have reported about a shard, even if it is this server's own. */
  #knownView(shard: number): ShardView | null {
    const { table, position } = this.#options
    return shard === position.index ? table.reportedOwnView : table.view(shard)
  }

  #adoptEviction(eviction: EvictionSettings | undefined): void {
    const { raft, admin } = this.#options.replica
    if (isNewer(eviction, this.#eviction)) this.#eviction = eviction
    if (raft.role === 'leader') admin.adoptEviction(this.#eviction)
  }

  get #usedShardsProtocol(): number | undefined {
    const used = this.views.flatMap((view) => (view?.state && !isUnused(view.state) ? [view] : []))
    return used.length > 0 ? Math.min(...used.map(({ protocol = 0 }) => protocol)) : undefined
  }

  /** Records that server `id` is alive. */
  markAlive(id: ServerId): void {
    this.#heardMs.set(id, this.#options.io.clock.monotonicMs())
    const heard = this.#heard.find((each) => each?.leader === id)
    if (heard) heard.atMs = this.#options.io.clock.monotonicMs()
  }

  /** Adds the servers that a load balancer has reported. */
  setNeighbours(neighbours: readonly Neighbour[]): void {
    const { table, onAddresses } = this.#options
    const hasChanged = neighbours.map((neighbour) => table.hint(neighbour)).includes(true)
    if (!hasChanged) return
    onAddresses(table.views)
    for (const shard of this.#others) this.discoverLeader(shard)
  }

  #forgetSilentLeaders(): void {
    const { io, table, onLeaders } = this.#options
    const nowMs = io.clock.monotonicMs()
    for (const id of this.#heardMs.keys()) {
      if (this.isLive(id)) continue
      this.#heardMs.delete(id)
      this.#inContact.delete(id)
    }
    for (const shard of this.#others) {
      const leader = table.view(shard)?.leader ?? null
      const heard = this.#heard[shard]
      if (heard?.leader !== leader) this.#heard[shard] = { leader, atMs: nowMs }
      else if (leader !== null && nowMs - heard.atMs > SILENT_MS) {
        table.leaderGone(shard)
        onLeaders()
      }
    }
  }

  // ---------------------------------------------------------------- sending

  /** Call when the leader or the membership of this server's shard has changed. */
  changed(): void {
    const wasLeader = this.#isLeader
    this.#isLeader = this.#options.replica.raft.role === 'leader'
    if (this.#isLeader || wasLeader) for (const id of this.#receivers) this.#send(id, false)
  }

  get #receivers(): ServerId[] {
    const { table, replica, self } = this.#options
    const own = replica.raft.role === 'leader' ? replica.raft.config.members : []
    const others = this.#others.flatMap((shard) => table.view(shard)?.members ?? [])
    return [...own, ...others].map(({ id }) => id).filter((id) => id !== self)
  }

  #tick(): void {
    const { io, replica } = this.#options
    const receivers = this.#receivers
    const { least, perReceiver, most } = GOSSIP_MS
    const intervalMs = Math.min(most, Math.max(least, perReceiver * receivers.length))
    this.#timer = io.timers.after(intervalMs, () => this.#tick())
    this.#isLeader = replica.raft.role === 'leader'
    this.#forgetSilentLeaders()
    this.stalledMs()
    this.#adoptEviction(undefined)
    replica.members.usedShardsProtocol = this.#usedShardsProtocol
    // A server that does not know this one as a member sends beacons only on request.
    // A probe of a silent server is twice as long as a beacon, so a large cluster skips every other.
    const mayProbe = intervalMs < most || this.#tickCount % 2 === 1
    for (const id of receivers) {
      if (mayProbe || this.#inContact.has(id)) this.#send(id, !this.isLive(id, 1.25 * intervalMs))
    }
    this.#askThirdParty()
    this.#requested.clear()
    this.#tickCount++
  }

  /** Another server may reach a shard that this one cannot, or know its new members. */
  #askThirdParty(): void {
    const { self } = this.#options
    const { views } = this
    const isMissing = (shard: number) => !views[shard]?.leader || this.#requested.has(shard)
    const wants = views.reduce(
      (bits, _, shard) => (isMissing(shard) ? bits | (1 << shard) : bits),
      0,
    )
    if (wants === 0) return
    const sources = views.flatMap((view, shard) => {
      const id = view?.leader ?? view?.members.find((each) => this.isLive(each.id))?.id
      return id === undefined || id === self || this.#requested.has(shard) ? [] : [id]
    })
    const source = sources[this.#tickCount % Math.max(1, sources.length)]
    if (source !== undefined) this.#send(source, false, wants)
  }

  /** Requests the latest state of a shard: from its leader, or else from all its members. */
  askState(shard: number): void {
    const { position, replica, self } = this.#options
    const leader = shard === position.index ? replica.raft.leaderId : this.#knownView(shard)?.leader
    if (!leader) this.#askMembers(shard, 1 << shard)
    else if (leader !== self) this.#send(leader, true, 1 << shard)
  }

  discoverLeader(shard: number): void {
    this.#askMembers(shard, 0)
  }

  #askMembers(shard: number, wants: number): void {
    for (const { id } of this.#knownView(shard)?.members ?? []) {
      if (id !== this.#options.self) this.#send(id, true, wants)
    }
  }

  /** Sends a beacon, or introduces this server to one that has sent nothing lately. */
  #send(to: ServerId, asks: boolean, wants = 0): void {
    const { self: from, address, protocol, send } = this.#options
    if (this.#inContact.has(to)) {
      send({ type: 'beacon', from, to, summary: this.ownView, asks, wants })
    } else send({ type: 'shards', from, to, address, protocol, asks: true, views: [] })
  }

  /** Sends this server's own view, and those of the shards in the bit mask `wants`. */
  #sendViews(to: ServerId, wants: number): void {
    const { self: from, table, replica, send } = this.#options
    const others = table.views.filter(({ group }) => wants & (1 << shardOfGroup(group)))
    const own = replica.machine.config.eviction
    const eviction = isNewer(own, this.#eviction) ? own : this.#eviction
    const [views, memory] = [[this.ownView, ...others], this.#ownMemory]
    send({ type: 'views', from, to, asks: false, views, eviction, memory })
  }
}
