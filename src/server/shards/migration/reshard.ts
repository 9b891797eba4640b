/**
 * Starts resharding and reports its progress. The leader of shard 0 logs the `Plan`. The caller
 * repeats the request with the plan's number, which only watches that plan, until it is complete.
 */
import type { HealthCondition } from '../../../protocol/cluster/conditions.ts'
import {
  ALL_HASHES,
  difference,
  HASHES,
  widthOf,
  withRange,
} from '../../../protocol/cluster/hash-ranges.ts'
import { baseOf, layoutOf, movesOf, plannedRanges } from '../../../protocol/cluster/layout.ts'
import type { Changed } from '../../../protocol/cluster/settings.ts'
import { isUnused, rangesOf } from '../../../protocol/cluster/shard-map.ts'
import { type Layout, type Plan, SHARDS_MAX } from '../../../protocol/cluster/shard-state.ts'
import { whyNotLeader } from '../../peers/refusals.ts'
import type { Replica } from '../../replica/replica.ts'
import { checkMemory, type MemoryReport } from './memory-check.ts'
import { isEnding, type KnownShard, newestPlan, outcomeOf, planned } from './planner.ts'
import { storedRanges } from './recovery.ts'

/** A shard with fewer servers rejects writes. */
const SERVERS_PER_SHARD = 2

export const WHY_NO_BALANCER =
  'no load balancer is reachable, and servers need one to change shards'

/** Whether resharding is complete. If not, `why` is its progress or the reason for a refusal. */
export interface ReshardResult extends Changed {
  /** The number of the requested plan, once it is proposed. */
  readonly number?: number | undefined
}

/** A plan with which shard 0 stopped resharding by itself. */
export interface Cancellation {
  readonly number: number
  readonly why: string
}

export interface ReshardSituation {
  /** Whether any load balancer is reachable. */
  readonly hasBalancer: boolean
  readonly replica: Replica
  readonly group: string
  /** The number of reachable servers in all shards. */
  readonly liveCount: number
  /** By index; null if unknown. */
  readonly shards: readonly (KnownShard | null)[]
  readonly memoryOf: (shard: number) => MemoryReport
  readonly cancellation?: Cancellation | null | undefined
}

/**
 * @param wanted A shard count, a layout, or null to stop resharding.
 * @param submitted The plan number from an earlier result; 0 if there was none. A request whose
 * plan has since been cancelled or replaced is refused, so that repeating it undoes nothing.
 */
export function reshard(
  situation: ReshardSituation,
  wanted: number | Layout | null,
  submitted = 0,
): ReshardResult {
  const { replica, group, liveCount, shards } = situation
  const { raft } = replica
  if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
  const shard = raft.config.shard ?? { index: 0, count: 1 }
  if (shard.index !== 0) return { isDone: false, why: 'only the leader of shard 0 can reshard' }
  const refuse = (why: string) => ({ isDone: false, isRefused: true, why })
  if (raft.config.growth) return refuse('the cluster is still growing: wait for its second voter')
  const count = typeof wanted === 'number' ? wanted : (wanted?.firsts.length ?? shard.count)
  if (count < 1 || count > SHARDS_MAX) return refuse(`a cluster has 1 to ${SHARDS_MAX} shards`)
  const plan = shard.moves?.plan ?? null
  const current = plan ?? layoutOf(shard.count, shard.count)
  // From one shard, every layout moves the same number of keys, so start from contiguous ranges.
  const base = shard.count === 1 ? count : baseOf(current)
  const layout = typeof wanted === 'number' ? layoutOf(count, base) : wanted
  const isPlanned = layout ? !plan?.isHeld && isSame(current, layout) : plan?.isHeld !== false
  // A recovered shard may not have the newest plan yet.
  if (shard.moves?.isUnsure) return { isDone: false, why: whyRecovering(0, shards) }
  if (isPlanned) return { ...progressOf(plan, shards), number: plan?.number }
  if (plan && submitted > 0 && plan.number >= submitted) {
    const { number = 0, why } = situation.cancellation ?? {}
    return refuse(number > submitted ? `resharding was cancelled: ${why}` : whyReplaced(plan))
  }
  const needed = count * (raft.config.floor === 1 ? 1 : SERVERS_PER_SHARD)
  if (layout !== null && liveCount < needed) {
    const missing = needed - liveCount
    const each = raft.config.floor === 1 ? 'one' : 'two'
    return refuse(
      `${count} shards need ${needed} servers, ${each} each, and ${liveCount} answer: start ${missing} more`,
    )
  }
  if (count !== shard.count && !situation.hasBalancer) {
    return { isDone: false, why: WHY_NO_BALANCER }
  }
  const unheard = layout ? unheardShard(plan, shards) : -1
  if (unheard !== -1) {
    const why = `shard ${unheard} has not reported yet: check that its servers and the first load balancer are running`
    return { isDone: false, why }
  }
  const states = shards.map((known) => known?.state ?? null)
  const unfit = layout && checkMemory(layout, states, situation.memoryOf)
  if (unfit) return unfit
  const next = planned(shard, layout, group, replica.machine.flushes.done)
  if (!replica.admin.changeConfig({ ...raft.config, shard: next })) {
    return { isDone: false, why: 'another configuration change is in progress' }
  }
  const number = next.moves?.plan?.number
  return { isDone: false, why: 'the resharding plan is being committed', number }
}

/**
 * A shard that may own keys, and whose state is unknown; -1 if there is none. Its memory use
 * must be checked, and load balancers assume that the groups of the first plan exist.
 */
function unheardShard(plan: Plan | null, shards: Known): number {
  const stored = shards.flatMap((known) =>
    known?.state?.moves ? storedRanges(known.state.moves) : [],
  )
  if (plan && difference([ALL_HASHES], stored).length === 0) return -1
  return shards.findIndex((known, at) => at > 0 && !known?.state && plan?.groups[at] !== null)
}

function whyReplaced({ isHeld, firsts }: Plan): string {
  return isHeld
    ? 'resharding was cancelled by another command, or because a new shard is too small: repeat this command to resume it'
    : `another command has requested ${firsts.length} shard(s) since: raftcached shards shows its progress`
}

function isSame(one: Layout, other: Layout): boolean {
  return JSON.stringify(plannedRanges(one)) === JSON.stringify(plannedRanges(other))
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
  const left = plan ? flowsOf(plan, shards).map(({ width }) => width) : []
  return `${whyIncomplete(plan, shards) === null} ${plan?.number} ${left}`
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
    const named = (end: 'from' | 'to') => [...new Set(flows.map((flow) => flow[end]))].join(', ')
    const ways = `${named('from')} to ${named('to')}`
    const percent = (Math.ceil((1_000 * width) / HASHES) / 10).toFixed(1)
    if (width > 0) return withWaits(`${percent} % of all keys are left to move, from shard ${ways}`)
    if (groups.includes(null)) return withWaits('no keys are left to move')
  }
  const source = there.map((shard) => shards[shard]?.state).find((state) => state?.moves?.gift)
  if (source && isEnding(source))
    return withWaits(`shard ${source.index} is answering its last requests`)
  if (source) return withWaits('the last batch is in flight')
  // A shard follows the previous plan until it has logged this one.
  const unconfirmed = there.find((shard) => (movesIn(shard)?.plan?.number ?? 0) < number)
  if (unconfirmed !== undefined)
    return withWaits(`shard ${unconfirmed} has not confirmed the plan yet`)
  // The reports are from different times, so a migrating batch may be missing from all of them.
  const owned = there.flatMap((shard) => movesIn(shard)?.ranges ?? [])
  if (difference([ALL_HASHES], owned).length > 0) return withWaits('the last batch is in flight')
  return !isHeld && groups.length > firsts.length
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

/** A batch counts until its target has accepted it, so a declined one is no step backwards. */
function flowsOf(plan: Plan, shards: Known): Flow[] {
  return shards.flatMap((known, from) => {
    const ranges = known?.state ? rangesOf(known.state) : []
    const outgoing = known?.state?.moves?.gift
    const isLeft = outgoing && !outcomeOf(outgoing, known.group, shards)?.isTaken
    const moves = movesOf(plan, from, isLeft ? withRange(ranges, outgoing.range) : ranges)
    return [...new Set(moves.map(({ to }) => to))].map((to) => {
      return {
        from,
        to,
        width: widthOf(moves.flatMap((move) => (move.to === to ? [move.range] : []))),
      }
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
  const isBegun = !isUnused(target.state) || shards[from]?.state?.moves?.gift?.to === groups[to]
  const isWaiting = voters < 3 && !isBegun
  return isWaiting ? `shard ${to} waits for servers: it has ${voters} of 3 voters` : null
}
