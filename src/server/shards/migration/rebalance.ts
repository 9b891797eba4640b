/**
 * Runs on a shard's leader and reassigns servers to shards that have too few. A server drains its
 * requests, is removed, and joins under a new ID the shard that load balancers pick for it.
 */
import type { Clock } from '../../../io/io.ts'
import type { ShardState } from '../../../protocol/cluster/shard-map.ts'
import type { PeerMessage, Release } from '../../peers/peer-messages.ts'
import { whyNotLeader } from '../../peers/refusals.ts'
import { memberOf } from '../../raft/config.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { type ReshardResult, WHY_NO_BALANCER } from './reshard.ts'

/** How long a shard may be short of servers before rebalancing: new ones may be about to join. */
const GRACE_MS = { planned: 500, otherwise: 10_000 } as const
/** A server that is not ready within this time stays in its shard. */
const READY_MS = 5_000
/** How often `prepare` is repeated. The server holds new requests only while that continues. */
const PREPARE_MS = 250
/** After this time, a released server has joined another shard or never will. */
const TRANSIT_MS = 15_000

/**
 * Whether shard `own` should release a server. Pure.
 * @param sizes The server count of each shard in the plan.
 * @param inTransitCount How many servers have left a shard and not yet joined another.
 * @param mins See `ShardState.serversMin`.
 */
export function mayRelease(
  own: number,
  sizes: readonly number[],
  inTransitCount: number,
  mins: readonly (number | undefined)[] = [],
): boolean {
  const size = sizes[own]
  if (size === undefined || sizes.length < 2) return false
  const total = sizes.reduce((sum, each) => sum + each, inTransitCount)
  const fair = Math.floor(total / sizes.length)
  const lacking = sizes.reduce((sum, each, shard) => {
    return sum + Math.max(0, Math.min(fair, mins[shard] ?? fair) - each)
  }, 0)
  return size > fair && lacking > inTransitCount
}

export interface RebalancerOptions {
  readonly clock: Clock
  readonly self: ServerId
  readonly own: number
  readonly replica: Replica
  /** The last known member count of each shard. */
  readonly sizes: () => readonly number[]
  readonly states: () => readonly (ShardState | null)[]
  /** Whether a load balancer has responded since `sinceMs`. A server needs one to join a shard. */
  readonly hasBalancer: (sinceMs?: number) => boolean
  readonly send: (message: PeerMessage) => number | null
  readonly flush: () => void
}

interface Leaving {
  readonly id: ServerId
  readonly untilMs: number
  /** The shard that an operator chose; undefined if load balancers choose. */
  readonly shard: number | undefined
  isReady: boolean
  sentMs: number
}

export class Rebalancer {
  readonly #options: RebalancerOptions
  /** How many servers have left this shard and not yet joined another. */
  get inTransitCount(): number {
    return this.#leftMs.length
  }

  #leaving: Leaving | null = null
  /** When each server in transit left. */
  #leftMs: number[] = []
  #sinceMs: number | null = null
  /** The server count of the other shards at the last poll. */
  #elsewhereCount = 0
  /** The same for this shard, which a released server may rejoin under a new ID. */
  #ownCount = 0

  constructor(options: RebalancerOptions) {
    this.#options = options
  }

  /** Call periodically. */
  poll(): void {
    const { replica, clock, sizes, own } = this.#options
    if (replica.raft.role !== 'leader') {
      this.#leaving = null
      this.#sinceMs = null
      return
    }
    const nowMs = clock.monotonicMs()
    this.#leftMs = this.#leftMs.filter((leftMs) => nowMs - leftMs < TRANSIT_MS)
    const elsewhereCount = sizes().reduce(
      (sum, size, shard) => (shard === own ? sum : sum + size),
      0,
    )
    this.#leftMs.splice(0, elsewhereCount - this.#elsewhereCount) // these have arrived
    this.#elsewhereCount = elsewhereCount
    const ownCount = replica.raft.config.members.length
    this.#leftMs.splice(0, ownCount - this.#ownCount)
    this.#ownCount = ownCount
    if (this.#leaving) return this.#advance(this.#leaving, nowMs)
    if (!this.#isDue(nowMs)) return
    const id = replica.members.spare
    if (id !== null) this.#prepare(id)
  }

  /** Takes one step in moving a member to `shard`. The caller repeats it until it is done. */
  reassign(id: ServerId, shard: number): ReshardResult {
    const { replica, self, own } = this.#options
    const { role, leaderId, config } = replica.raft
    if (role !== 'leader') return { isDone: false, why: whyNotLeader(leaderId) }
    if (!memberOf(config, id)) return { isDone: true, why: `server ${id} has left` }
    const serversMin = config.members.length - 1
    const needed = Math.min(config.floor, 2)
    if (serversMin < needed) {
      const servers = needed === 1 ? 'its server' : `${needed} servers`
      return {
        isDone: false,
        isRefused: true,
        why: `shard ${own} needs ${servers}: start another server first`,
      }
    }
    if (!this.#options.hasBalancer()) return { isDone: false, why: WHY_NO_BALANCER }
    // The server would hold its clients' requests, and its removal would then be refused.
    if (replica.members.liveCount <= needed)
      return { isDone: false, why: 'too few other servers are reachable' }
    if (id === self) {
      void replica.admin.transferLeadership()
      return { isDone: false, why: 'the server is the leader: transferring leadership first' }
    }
    if (this.#leaving && this.#leaving.id !== id)
      return { isDone: false, why: 'another server is leaving' }
    if (config.shard && config.shard.serversMin !== serversMin) {
      replica.admin.changeConfig({ ...config, shard: { ...config.shard, serversMin } })
      return { isDone: false, why: 'the new server count is being committed' }
    }
    if (!this.#leaving) this.#prepare(id, shard)
    return { isDone: false, why: 'the server is finishing its in-flight requests' }
  }

  #prepare(id: ServerId, shard?: number): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#leaving = { id, untilMs: nowMs + READY_MS, shard, isReady: false, sentMs: nowMs }
    this.#send(id, 'prepare')
  }

  #isDue(nowMs: number): boolean {
    const { replica, own, sizes } = this.#options
    const { plan } = replica.machine.config.shard?.moves ?? {}
    const all = sizes()
    const wanted = all.slice(0, plan?.firsts.length)
    // A shard with one server cannot migrate keys in or out, so retiring shards help too.
    const isOneAlone = replica.raft.config.floor > 1 && all.includes(1)
    const helps = isOneAlone && (all[own] ?? 0) > 2 && this.inTransitCount === 0
    const mins = this.#options.states().map((state) => state?.serversMin)
    if (!helps && !mayRelease(own, wanted, this.inTransitCount, mins)) {
      this.#sinceMs = null
      return false
    }
    this.#sinceMs ??= nowMs
    if (!this.#options.hasBalancer(this.#sinceMs)) return false
    return nowMs - this.#sinceMs >= (plan ? GRACE_MS.planned : GRACE_MS.otherwise)
  }

  #advance(leaving: Leaving, nowMs: number): void {
    const { replica } = this.#options
    const { id, untilMs, isReady, shard } = leaving
    if (isReady && replica.admin.removeForReassignment(id)) {
      this.#send(id, 'done', shard)
      this.#leftMs.push(nowMs)
      this.#leaving = null
    } else if (nowMs > untilMs) this.#leaving = null
    else if (nowMs - leaving.sentMs >= PREPARE_MS) {
      leaving.sentMs = nowMs
      this.#send(id, 'prepare')
    }
  }

  receive({ from, step }: Release): void {
    if (step !== 'ready' || this.#leaving?.id !== from) return
    this.#leaving.isReady = true
    this.poll()
  }

  #send(to: ServerId, step: Release['step'], shard?: number): void {
    const { self: from, send, flush } = this.#options
    send({ type: 'release', from, to, step, shard })
    flush()
  }
}
