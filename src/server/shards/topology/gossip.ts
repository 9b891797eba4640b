/**
 * Servers of different shards tell each other who leads, who is a member, and that they live.
 *
 * In: what others tell, and that something about this server's own shard has changed. Out: the table has
 * the newest of it, and others are told.
 */
import type { Io, Timer } from '../../../io/io.ts'
import type { Neighbour } from '../../../protocol/cluster/balancer.ts'
import type { ShardPlace } from '../../../protocol/cluster/shard-map.ts'
import type { PeerMessage, ShardNews, ShardView } from '../../peers/peer-messages.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { progressMark } from '../migration/reshard.ts'
import type { ShardTable } from './shard-table.ts'

/** How often servers of different shards tell each other what they know. */
const TELL_MS = 1_000
/** A leader that tells nothing for so long is gone. */
const SILENT_MS = 3_500

export interface GossipOptions {
  readonly io: Io
  readonly self: ServerId
  /** How many shards there are may change. */
  readonly place: ShardPlace
  /** This server's own shard. */
  readonly node: Replica
  readonly group: string
  readonly table: ShardTable
  readonly send: (message: PeerMessage) => number | null
  /** The servers of other shards, or their addresses, have changed. */
  readonly onAddresses: (views: readonly ShardView[]) => void
  /** Another shard may have another leader, or none. */
  readonly onLeaders: () => void
}

export class Gossip {
  readonly #options: GossipOptions
  #timer: Timer | null = null
  /** When the leader of each shard was last heard, or became known. */
  readonly #heard: { leader: ServerId | null; atMs: number }[] = []
  /** When each server of another shard was last heard. */
  readonly #heardMs = new Map<ServerId, number>()
  /** Whether this server led its shard when others were told last. */
  #isLeader = false
  /** Counts the times at which members were told something, so that all have their turn. */
  #turn = 0
  /** The migration's last `progressMark`, and when it was first seen. */
  #progress = { mark: '', atMs: 0 }

  constructor(options: GossipOptions) {
    this.#options = options
    this.#tell()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  get #others(): number[] {
    const { index, count } = this.#options.place
    return [...Array(count).keys()].filter((shard) => shard !== index)
  }

  /** How many members of other shards answer. */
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

  /** What this server knows of all shards, in their order. */
  get views(): (ShardView | null)[] {
    const { place, table } = this.#options
    return Array.from({ length: place.count }, (_, shard) => {
      return shard === place.index ? this.ownView : table.view(shard)
    })
  }

  /** The state of this server's own shard, as applied here. */
  get ownView(): ShardView {
    const { group, node } = this.#options
    const { term, leaderId: leader, config, log } = node.raft
    const members = config.members.map(({ id, cip, cport, sip, sport, voter }) => {
      return { id, cip, cport, sip, sport, voter }
    })
    const { config: applied, configIndex: stateIndex, flushes } = node.machine
    const { done: flush, next: nextFlush } = flushes
    const configIndex = log.config?.index ?? 0
    const state = applied.shard ?? null
    return { group, term, leader, configIndex, members, state, stateIndex, flush, nextFlush }
  }

  // ---------------------------------------------------------------- hearing

  hear({ from, asks, views }: ShardNews): void {
    const { table, onAddresses, onLeaders } = this.#options
    this.heardOf(from)
    let isNews = false
    // The first is of the sender's own shard.
    for (const [at, view] of views.entries()) {
      if (table.learn(view, at === 0 ? from : null)) isNews = true
    }
    if (isNews) onAddresses(table.views)
    onLeaders()
    if (asks) this.#send(from, false)
  }

  /** If that server leads a shard, it is not gone. */
  heardOf(id: ServerId): void {
    this.#heardMs.set(id, this.#options.io.clock.monotonicMs())
    const heard = this.#heard.find((each) => each?.leader === id)
    if (heard) heard.atMs = this.#options.io.clock.monotonicMs()
  }

  /** A load balancer knows these servers. */
  setNeighbours(neighbours: readonly Neighbour[]): void {
    const { table, onAddresses } = this.#options
    const isNews = neighbours.map((neighbour) => table.hint(neighbour)).includes(true)
    if (!isNews) return
    onAddresses(table.views)
    for (const shard of this.#others) this.tellAll(shard, true)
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

  // ---------------------------------------------------------------- telling

  /** Who leads this server's own shard has changed, or its members have. */
  changed(): void {
    const wasLeader = this.#isLeader
    this.#isLeader = this.#options.node.raft.role === 'leader'
    if (!this.#isLeader && !wasLeader) return
    for (const shard of this.#others) this.tellAll(shard, false)
  }

  #tell(): void {
    const { io, table } = this.#options
    this.#timer = io.timers.after(TELL_MS, () => this.#tell())
    this.changed()
    this.#forgetSilentLeaders()
    this.stalledMs()
    this.#turn++
    for (const shard of this.#others) {
      const members = table.view(shard)?.members ?? []
      const one = members[this.#turn % Math.max(1, members.length)]
      for (const member of members) {
        // All hear that this server lives. A leader has told them more already.
        if (member === one) this.#send(member.id, true)
        else if (!this.#isLeader) this.#send(member.id, false, [])
      }
    }
  }

  /** Asks for the newest state of a shard. For this server's own shard the leader has it. */
  askState(shard: number): void {
    const { place, node, self } = this.#options
    const { leaderId } = node.raft
    if (shard !== place.index || leaderId === null) this.tellAll(shard, true)
    else if (leaderId !== self) this.#send(leaderId, true)
  }

  /** @param asks Whether they are to tell what they know. */
  tellAll(shard: number, asks: boolean): void {
    const { table, place, self } = this.#options
    const view = shard === place.index ? table.toldOfOwn : table.view(shard)
    for (const { id } of view?.members ?? []) if (id !== self) this.#send(id, asks)
  }

  /** @param others What it tells of other shards than this one. */
  #send(to: ServerId, asks: boolean, others = this.#options.table.views): void {
    const { self, send } = this.#options
    send({ type: 'shards', from: self, to, asks, views: [this.ownView, ...others] })
  }
}
