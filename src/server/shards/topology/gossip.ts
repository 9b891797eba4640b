/** Exchanges leaders, membership, shard state and liveness between servers of different shards. */
import type { Io, Timer } from '../../../io/io.ts'
import type { Neighbour } from '../../../protocol/cluster/balancer.ts'
import type { ShardPosition } from '../../../protocol/cluster/shard-map.ts'
import type { PeerMessage, ShardGossip, ShardView } from '../../peers/peer-messages.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { progressMark } from '../migration/reshard.ts'
import type { ShardTable } from './shard-table.ts'

const GOSSIP_MS = 1_000
/** A server that sends nothing for this long counts as unreachable. */
const SILENT_MS = 3_500

export interface GossipOptions {
  readonly io: Io
  readonly self: ServerId
  /** The shard count may change. */
  readonly place: ShardPosition
  /** The replica of this server's own shard. */
  readonly replica: Replica
  readonly group: string
  readonly table: ShardTable
  readonly send: (message: PeerMessage) => number | null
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
  /** Whether this server was the leader at the last `changed`. */
  #isLeader = false
  /** Rotates through the members that receive the full table. */
  #turn = 0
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
    const { index, count } = this.#options.place
    return [...Array(count).keys()].filter((shard) => shard !== index)
  }

  /** The number of reachable members of other shards. */
  get liveCount(): number {
    const sinceMs = this.#options.io.clock.monotonicMs() - SILENT_MS
    const members = this.#options.table.views.flatMap((view) => view.members)
    return members.filter(({ id }) => (this.#heardMs.get(id) ?? 0) >= sinceMs).length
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
    const { place, table } = this.#options
    return Array.from({ length: place.count }, (_, shard) => {
      return shard === place.index ? this.ownView : table.view(shard)
    })
  }

  /** The state of this server's own shard, as applied here. */
  get ownView(): ShardView {
    const { group, replica } = this.#options
    const { term, leaderId: leader, config, log } = replica.raft
    const members = config.members.map(({ id, cip, cport, sip, sport, voter }) => {
      return { id, cip, cport, sip, sport, voter }
    })
    const { config: applied, configIndex: stateIndex, flushes } = replica.machine
    const { done: flush, next: nextFlush } = flushes
    const configIndex = log.config?.index ?? 0
    const state = applied.shard ?? null
    const view = { group, term, leader, configIndex, members, state, stateIndex, flush, nextFlush }
    return { ...view, protocol: applied.protocol }
  }

  // ---------------------------------------------------------------- receiving

  receive({ from, asks, views, eviction }: ShardGossip): void {
    const { table, replica, onAddresses, onLeaders } = this.#options
    this.markAlive(from)
    if (replica.raft.role === 'leader') replica.admin.adoptEviction(eviction)
    let hasChanged = false
    // The first view is the sender's own shard.
    for (const [at, view] of views.entries()) {
      if (table.learn(view, at === 0 ? from : null)) hasChanged = true
    }
    if (hasChanged) onAddresses(table.views)
    onLeaders()
    if (asks) this.#send(from, false)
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
    for (const shard of this.#others) this.sendToShard(shard, true)
  }

  #forgetSilentLeaders(): void {
    const { io, table, onLeaders } = this.#options
    const nowMs = io.clock.monotonicMs()
    for (const [id, atMs] of this.#heardMs) if (nowMs - atMs > SILENT_MS) this.#heardMs.delete(id)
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
    if (!this.#isLeader && !wasLeader) return
    for (const shard of this.#others) this.sendToShard(shard, false)
  }

  #tick(): void {
    const { io, table } = this.#options
    this.#timer = io.timers.after(GOSSIP_MS, () => this.#tick())
    this.changed()
    this.#forgetSilentLeaders()
    this.stalledMs()
    this.#turn++
    for (const shard of this.#others) {
      const members = table.view(shard)?.members ?? []
      const one = members[this.#turn % Math.max(1, members.length)]
      for (const member of members) {
        // The other members get only a heartbeat. A leader has already sent them its table.
        if (member === one) this.#send(member.id, true)
        else if (!this.#isLeader) this.#send(member.id, false, [])
      }
    }
  }

  /** Requests the latest state of a shard; for this server's own shard, from the leader. */
  askState(shard: number): void {
    const { place, replica, self } = this.#options
    const { leaderId } = replica.raft
    if (shard !== place.index || leaderId === null) this.sendToShard(shard, true)
    else if (leaderId !== self) this.#send(leaderId, true)
  }

  /** @param asks Whether the recipients should reply with their own views. */
  sendToShard(shard: number, asks: boolean): void {
    const { table, place, self } = this.#options
    const view = shard === place.index ? table.reportedOwnView : table.view(shard)
    for (const { id } of view?.members ?? []) if (id !== self) this.#send(id, asks)
  }

  /** @param others The views of other shards to include. */
  #send(to: ServerId, asks: boolean, others = this.#options.table.views): void {
    const { self, replica, send } = this.#options
    const eviction = this.#isLeader ? replica.machine.config.eviction : undefined
    send({ type: 'shards', from: self, to, asks, views: [this.ownView, ...others], eviction })
  }
}
