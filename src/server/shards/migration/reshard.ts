/**
 * Starts resharding and reports its progress. The leader of shard 0 logs the `Plan`, and the caller
 * repeats the request until resharding is complete.
 */
import type { HealthCondition } from '../../../protocol/cluster/conditions.ts'
import {
  ALL_HASHES,
  difference,
  HASHES,
  widthOf,
  without,
} from '../../../protocol/cluster/hash-ranges.ts'
import {
  equalBoundaries,
  type Plan,
  rangesOf,
  SHARDS_MAX,
  type ShardState,
} from '../../../protocol/cluster/shard-map.ts'
import { SINCE } from '../../../protocol/cluster/versions.ts'
import { WHY_OLDER, whyNotLeader } from '../../peers/refusals.ts'
import { configProtocol } from '../../raft/config.ts'
import type { Changed } from '../../replica/admin.ts'
import type { Replica } from '../../replica/replica.ts'
import { type KnownShard, newestPlan, planned, wantedRange } from './planner.ts'

/** A shard with fewer servers rejects writes. */
const SERVERS_PER_SHARD = 2

export const WHY_NO_BALANCER =
  'no load balancer is reachable, and servers need one to change shards'

/** Whether resharding is complete. If not, `why` is its progress or the reason for a refusal. */
export interface ReshardResult extends Changed {
  readonly isRefused?: boolean
}

/** The current state of a server's load balancers. */
export interface BalancersNow {
  /** Whether any load balancer is reachable. */
  readonly hasBalancer: boolean
  /** Load balancers whose version does not support migration. */
  readonly olderBalancers: readonly string[]
}

export interface ReshardSituation extends BalancersNow {
  readonly replica: Replica
  readonly group: string
  /** The number of reachable servers in all shards. */
  readonly liveCount: number
  /** By index; null if unknown. */
  readonly shards: readonly (KnownShard | null)[]
}

/** @param wanted A shard count, the first hash of each shard, or null to stop resharding. */
export function reshard(
  situation: ReshardSituation,
  wanted: number | readonly number[] | null,
): ReshardResult {
  const { replica, group, liveCount, shards } = situation
  const { raft } = replica
  if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
  const shard = raft.config.shard ?? { index: 0, count: 1 }
  if (shard.index !== 0) return { isDone: false, why: 'only the leader of shard 0 can reshard' }
  const refuse = (why: string) => ({ isDone: false, isRefused: true, why })
  const firsts = typeof wanted === 'number' ? equalBoundaries(wanted) : wanted
  const count = firsts?.length ?? shard.count
  if (count < 1 || count > SHARDS_MAX) return refuse(`a cluster has 1 to ${SHARDS_MAX} shards`)
  const plan = shard.moves?.plan ?? null
  const isPlanned = firsts === null ? plan?.isHeld !== false : isSame(plan, firsts, shard)
  // A recovered shard may not have the newest plan yet.
  if (shard.moves?.isUnsure) return { isDone: false, why: whyRecovering(0, shards) }
  if (isPlanned) return progressOf(plan, shards)
  const older = firsts === null ? null : whyOlder(situation)
  if (older !== null) return refuse(older)
  const needed = count * (raft.config.floor === 1 ? 1 : SERVERS_PER_SHARD)
  if (firsts !== null && liveCount < needed) {
    const missing = needed - liveCount
    const each = raft.config.floor === 1 ? 'one' : 'two'
    return refuse(
      `${count} shards need ${needed} servers, ${each} each, and ${liveCount} answer: start ${missing} more`,
    )
  }
  if (count !== shard.count && !situation.hasBalancer) {
    return { isDone: false, why: WHY_NO_BALANCER }
  }
  // The first plan names the cluster's original groups, which load balancers then assume to exist.
  const unheard = plan ? -1 : shards.findIndex((known, index) => index > 0 && !known?.state)
  if (unheard !== -1) {
    const why = `shard ${unheard} has not reported yet: check that its servers and the first load balancer are running`
    return { isDone: false, why }
  }
  const next = planned(shard, firsts, group, replica.machine.flushes.done)
  const isProposed = replica.admin.changeConfig({ ...raft.config, shard: next })
  return {
    isDone: false,
    why: isProposed
      ? 'the resharding plan is being committed'
      : 'another configuration change is in progress',
  }
}

/** An older load balancer would bootstrap shards that wrongly believe they own keys. */
function whyOlder({ replica, olderBalancers }: ReshardSituation): string | null {
  const areServersNew = configProtocol(replica.raft.config) >= SINCE.shards
  if (areServersNew && olderBalancers.length === 0) return null
  const servers = areServersNew ? [] : replica.members.olderThan(SINCE.shards)
  const names = [
    ...servers.map((id) => `server ${id}`),
    ...olderBalancers.map((name) => `load balancer ${name}`),
  ]
  if (names.length === 0) return WHY_OLDER
  return `resharding needs this version everywhere; upgrade or start: ${names.join(', ')}`
}

function isSame(plan: Plan | null, firsts: readonly number[], { count }: ShardState): boolean {
  if (!plan) return `${firsts}` === `${equalBoundaries(count)}`
  return !plan.isHeld && `${plan.firsts}` === `${firsts}`
}

type Known = ReshardSituation['shards']

/** Describes the progress of a plan, and what it is waiting for. Pure. */
export function progressOf(plan: Plan | null, shards: Known): Changed {
  const why = whyIncomplete(plan, shards)
  if (why !== null) return { isDone: false, why }
  return { isDone: true, why: plan?.isHeld ? 'resharding is stopped' : 'every shard has its keys' }
}

/**
 * A value that changes whenever the migration advances, begins or ends. A declined batch, which is
 * offered again and again, does not change it.
 */
export function progressMark(shards: Known): string {
  const plan = newestPlan(shards.map((known) => known?.state))
  const placed = shards.map((known, shard) => {
    const wanted = plan && wantedRange(plan, shard)
    const ranges = known?.state ? rangesOf(known.state) : []
    return wanted ? widthOf(ranges) - widthOf(without(ranges, wanted)) : 0
  })
  return `${whyIncomplete(plan, shards) === null} ${plan?.number} ${placed}`
}

function whyIncomplete(plan: Plan | null, shards: Known): string | null {
  const recovering = shards.findIndex((known) => known?.state?.moves?.isUnsure)
  if (recovering !== -1) return whyRecovering(recovering, shards)
  if (!plan) return null
  const { groups, firsts, isHeld, number } = plan
  const there = [...groups.keys()].filter((shard) => groups[shard] !== null)
  const leaderless = there.filter((shard) => shards[shard]?.leader == null)
  const waits = leaderless.map((shard) => `shard ${shard} has no leader`)
  const withWaits = (what: string) => [what, ...new Set(waits)].join('; ')
  const movesIn = (shard: number) => shards[shard]?.state?.moves
  if (!isHeld) {
    const flows = flowsOf(plan, shards)
    const targets = flows.length > 0 ? flows.map(({ to }) => to) : [...firsts.keys()]
    for (const shard of targets.filter((each) => groups[each] === null)) {
      waits.push(`shard ${shard} is being created: waiting for servers and a load balancer`)
    }
    waits.push(...flows.flatMap((flow) => whyBlocked(flow, plan, shards) ?? []))
    const width = flows.reduce((sum, flow) => sum + flow.width, 0)
    const ways = flows.map(({ from, to }) => `${from} to ${to}`).join(', ')
    const percent = (Math.ceil((1_000 * width) / HASHES) / 10).toFixed(1)
    if (width > 0) return withWaits(`${percent} % of all keys are left to move, from shard ${ways}`)
    if (groups.includes(null)) return withWaits('no keys are left to move')
  }
  if (there.some((shard) => movesIn(shard)?.gift)) return withWaits('the last batch is in flight')
  // A shard follows the previous plan until it has logged this one.
  const unconfirmed = there.find((shard) => (movesIn(shard)?.plan?.number ?? 0) < number)
  if (unconfirmed !== undefined)
    return withWaits(`shard ${unconfirmed} has not confirmed the plan yet`)
  // The reports are from different times, so a migrating batch may be missing from all of them.
  const owned = there.flatMap((shard) => movesIn(shard)?.ranges ?? [])
  if (difference([ALL_HASHES], owned).length > 0) return withWaits('the last batch is in flight')
  const isEnding = !isHeld && groups.length > firsts.length
  return isEnding
    ? withWaits(`the servers of shard ${groups.length - 1} are joining other shards`)
    : null
}

function whyRecovering(shard: number, shards: Known): string {
  const group = shards[shard]?.group ?? ''
  const silent = [...shards.keys()].filter((other) => {
    return other !== shard && !shards[other]?.state?.moves?.heard?.groups.includes(group)
  })
  const whom = silent.length === 0 ? 'the other shards' : `shard ${silent.join(' and ')}`
  return `shard ${shard} was recovered, and is waiting for ${whom} to confirm which keys it owns`
}

/** `width` hashes remain to be migrated from one shard to another. */
interface Flow {
  readonly from: number
  readonly to: number
  readonly width: number
}

function flowsOf(plan: Plan, shards: Known): Flow[] {
  return shards.flatMap((known, from) => {
    const ranges = known?.state ? rangesOf(known.state) : []
    return plan.firsts.flatMap((_, to) => {
      const wanted = to === from ? null : wantedRange(plan, to)
      const width = wanted ? widthOf(ranges) - widthOf(without(ranges, wanted)) : 0
      return width > 0 ? [{ from, to, width }] : []
    })
  })
}

/** The problems of a migration or a recovery that `progressOf` describes. */
export function migrationConditions(plan: Plan | null, shards: Known): HealthCondition[] {
  const shard = shards.findIndex((known) => known?.state?.moves?.isUnsure)
  if (shard !== -1) return [{ code: 'shardRecovering', text: whyRecovering(shard, shards), shard }]
  if (!plan || plan.isHeld) return []
  const declined = flowsOf(plan, shards).filter((flow) => isDeclined(flow, plan, shards))
  return declined.map(({ to }) => ({ code: 'migrationDeclined', text: whyDeclined(to), shard: to }))
}

function isDeclined({ from, to }: Flow, { groups }: Plan, shards: Known): boolean {
  return shards[to]?.state?.moves?.taken[groups[from] ?? '']?.isTaken === false
}

function whyDeclined(shard: number): string {
  return `shard ${shard} has declined the last batch: check its free memory and disk space`
}

function whyBlocked(flow: Flow, plan: Plan, shards: Known): string | null {
  const [{ from, to }, { groups }] = [flow, plan]
  const target = shards[to]
  if (!target || groups[to] === null) return null
  if (isDeclined(flow, plan, shards)) return whyDeclined(to)
  const voters = target.members.filter(({ voter }) => voter).length
  const isBegun =
    target.state?.moves?.had.length !== 0 || shards[from]?.state?.moves?.gift?.to === groups[to]
  const isWaiting = voters < 3 && !isBegun
  return isWaiting ? `shard ${to} waits for servers: it has ${voters} of 3 voters` : null
}
