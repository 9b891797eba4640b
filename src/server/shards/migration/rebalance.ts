/**
 * Lets servers of this shard go to others that have too few, as the leader. `mayRelease` decides.
 *
 * A server that goes answers its clients first, then is removed from the shard, and joins another one as a
 * new server. Load balancers say which (src/lb/placement.ts).
 */
import type { Clock } from '../../../io/io.ts'
import type { ShardState } from '../../../protocol/cluster/shard-map.ts'
import type { PeerMessage, Release } from '../../peers/peer-messages.ts'
import { whyNotLeader } from '../../peers/refusals.ts'
import { memberOf } from '../../raft/config.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { type Divided, WHY_NO_BALANCER } from './reshard.ts'

/** Shards may have too few servers for so long before another one helps: new ones may be about to join. */
const PATIENCE_MS = { planned: 500, otherwise: 10_000 } as const
/** A server that does not answer for so long stays. */
const READY_MS = 5_000
/** It lets new requests wait, for as long as it is told so again. */
const TELL_MS = 250
/** One that has left has joined another shard after so long, or never will. */
const ON_ITS_WAY_MS = 15_000

/**
 * Whether a shard lets a server go. Pure.
 * @param sizes How many servers each shard has that is to have keys.
 * @param onTheirWay How many have left their shard, and joined no other one yet.
 * @param mins See `ShardState.serversMin`.
 */
export function mayRelease(
  own: number,
  sizes: readonly number[],
  onTheirWay: number,
  mins: readonly (number | undefined)[] = [],
): boolean {
  const size = sizes[own]
  if (size === undefined || sizes.length < 2) return false
  const total = sizes.reduce((sum, each) => sum + each, onTheirWay)
  const fair = Math.floor(total / sizes.length)
  const lacking = sizes.reduce((sum, each, shard) => {
    return sum + Math.max(0, Math.min(fair, mins[shard] ?? fair) - each)
  }, 0)
  return size > fair && lacking > onTheirWay
}

export interface ReleasesOptions {
  readonly clock: Clock
  readonly self: ServerId
  readonly own: number
  readonly node: Replica
  /** How many members each shard has, as far as is known. */
  readonly sizes: () => readonly number[]
  readonly states: () => readonly (ShardState | null)[]
  /** Whether a load balancer answers, and has since that time. Without one no server can join a shard. */
  readonly hasBalancer: (sinceMs?: number) => boolean
  readonly send: (message: PeerMessage) => number | null
  readonly flush: () => void
}

interface Leaving {
  readonly id: ServerId
  readonly untilMs: number
  /** The shard that somebody wants it to join; undefined if load balancers may choose. */
  readonly shard: number | undefined
  isReady: boolean
  toldMs: number
}

export class Releases {
  readonly #options: ReleasesOptions
  /** How many servers have left this shard, and joined no other one yet. */
  get onTheirWay(): number {
    return this.#leftMs.length
  }

  #leaving: Leaving | null = null
  /** When each of those on their way has left. */
  #leftMs: number[] = []
  #sinceMs: number | null = null
  /** How many servers the other shards had at the last look. */
  #elsewhereCount = 0
  /** And how many this one had: a server may come back, as a new one. */
  #ownCount = 0

  constructor(options: ReleasesOptions) {
    this.#options = options
  }

  /** To be called often. */
  look(): void {
    const { node, clock, sizes, own } = this.#options
    if (node.raft.role !== 'leader') {
      this.#leaving = null
      this.#sinceMs = null
      return
    }
    const nowMs = clock.monotonicMs()
    this.#leftMs = this.#leftMs.filter((leftMs) => nowMs - leftMs < ON_ITS_WAY_MS)
    const elsewhereCount = sizes().reduce(
      (sum, size, shard) => (shard === own ? sum : sum + size),
      0,
    )
    this.#leftMs.splice(0, elsewhereCount - this.#elsewhereCount) // so many have arrived
    this.#elsewhereCount = elsewhereCount
    const ownCount = node.raft.config.members.length
    this.#leftMs.splice(0, ownCount - this.#ownCount)
    this.#ownCount = ownCount
    if (this.#leaving) return this.#goOn(this.#leaving, nowMs)
    if (!this.#isDue(nowMs)) return
    const id = node.members.spare
    if (id !== null) this.#prepare(id)
  }

  /** Somebody wants a member to join another shard. Whoever does asks again until it has left. */
  let(id: ServerId, shard: number): Divided {
    const { node, self, own } = this.#options
    const { role, leaderId, config } = node.raft
    if (role !== 'leader') return { isDone: false, why: whyNotLeader(leaderId) }
    if (!memberOf(config, id)) return { isDone: true, why: `server ${id} has left` }
    const serversMin = config.members.length - 1
    const needed = Math.min(config.floor, 2)
    if (serversMin < needed) {
      const servers = needed === 1 ? 'its server' : `${needed} servers`
      return {
        isDone: false,
        isRefused: true,
        why: `shard ${own} needs ${servers}: start another one first`,
      }
    }
    if (!this.#options.hasBalancer()) return { isDone: false, why: WHY_NO_BALANCER }
    // It would hold its clients' requests, and then not be let go.
    if (node.members.liveCount <= needed) return { isDone: false, why: 'too few others answer' }
    if (id === self) {
      void node.admin.handOver()
      return { isDone: false, why: 'it leads, and hands over first' }
    }
    if (this.#leaving && this.#leaving.id !== id)
      return { isDone: false, why: 'another server is leaving' }
    if (config.shard && config.shard.serversMin !== serversMin) {
      node.admin.changeConfig({ ...config, shard: { ...config.shard, serversMin } })
      return { isDone: false, why: 'that is being written down' }
    }
    if (!this.#leaving) this.#prepare(id, shard)
    return { isDone: false, why: 'it answers its clients first' }
  }

  #prepare(id: ServerId, shard?: number): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#leaving = { id, untilMs: nowMs + READY_MS, shard, isReady: false, toldMs: nowMs }
    this.#tell(id, 'prepare')
  }

  #isDue(nowMs: number): boolean {
    const { node, own, sizes } = this.#options
    const { plan } = node.machine.config.shard?.moves ?? {}
    const all = sizes()
    const wanted = all.slice(0, plan?.firsts.length)
    // With one server a shard can neither take keys nor give them away. Those that are to end help, too.
    const isOneAlone = node.raft.config.floor > 1 && all.includes(1)
    const helps = isOneAlone && (all[own] ?? 0) > 2 && this.onTheirWay === 0
    const mins = this.#options.states().map((state) => state?.serversMin)
    if (!helps && !mayRelease(own, wanted, this.onTheirWay, mins)) {
      this.#sinceMs = null
      return false
    }
    this.#sinceMs ??= nowMs
    if (!this.#options.hasBalancer(this.#sinceMs)) return false
    return nowMs - this.#sinceMs >= (plan ? PATIENCE_MS.planned : PATIENCE_MS.otherwise)
  }

  #goOn(leaving: Leaving, nowMs: number): void {
    const { node } = this.#options
    const { id, untilMs, isReady, shard } = leaving
    if (isReady && node.admin.letGo(id)) {
      this.#tell(id, 'done', shard)
      this.#leftMs.push(nowMs)
      this.#leaving = null
    } else if (nowMs > untilMs) this.#leaving = null
    else if (nowMs - leaving.toldMs >= TELL_MS) {
      leaving.toldMs = nowMs
      this.#tell(id, 'prepare')
    }
  }

  receive({ from, step }: Release): void {
    if (step !== 'ready' || this.#leaving?.id !== from) return
    this.#leaving.isReady = true
    this.look()
  }

  #tell(to: ServerId, step: Release['step'], shard?: number): void {
    const { self: from, send, flush } = this.#options
    send({ type: 'release', from, to, step, shard })
    flush()
  }
}
