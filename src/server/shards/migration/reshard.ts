/**
 * Divides the keys of a cluster anew when somebody asks for it, and tells how far that is.
 *
 * The first shard's leader writes down what is wanted (`Plan`). Whoever asks repeats it until it is done.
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
  equalFirsts,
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

/** With fewer, a shard would take no writes once one of them fails. */
const SERVERS_PER_SHARD = 2

export const WHY_NO_BALANCER = 'no load balancer answers, and servers need one to change shards'

/** Whether the keys are divided as wanted; if not, why not yet, or why never. */
export interface Divided extends Changed {
  readonly isRefused?: boolean
}

/** How a server finds its load balancers. */
export interface BalancersNow {
  /** Whether any of them answers. */
  readonly hasBalancer: boolean
  /** Those that do not know keys that move. */
  readonly olderBalancers: readonly string[]
}

export interface DivisionSituation extends BalancersNow {
  readonly node: Replica
  readonly group: string
  /** How many servers of all shards answer. */
  readonly liveCount: number
  /** What is known of each shard; null if nothing is. */
  readonly shards: readonly (KnownShard | null)[]
}

/**
 * @param wanted How many shards there shall be; the first hash of each; or null for no more moves.
 */
export function divide(
  situation: DivisionSituation,
  wanted: number | readonly number[] | null,
): Divided {
  const { node, group, liveCount, shards } = situation
  const { raft } = node
  if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
  const shard = raft.config.shard ?? { index: 0, count: 1 }
  if (shard.index !== 0) return { isDone: false, why: 'the leader of shard 0 decides that' }
  const refuse = (why: string) => ({ isDone: false, isRefused: true, why })
  const firsts = typeof wanted === 'number' ? equalFirsts(wanted) : wanted
  const count = firsts?.length ?? shard.count
  if (count < 1 || count > SHARDS_MAX) return refuse(`a cluster has 1 to ${SHARDS_MAX} shards`)
  const plan = shard.moves?.plan ?? null
  const isPlanned = firsts === null ? plan?.isHeld !== false : isSame(plan, firsts, shard)
  // A recovered shard may not have the newest plan yet.
  if (shard.moves?.isUnsure) return { isDone: false, why: whyUnsure(0, shards) }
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
  // The first plan names the groups that came with the cluster, and load balancers take those for founded.
  const unheard = plan ? -1 : shards.findIndex((known, index) => index > 0 && !known?.state)
  if (unheard !== -1) {
    const why = `shard ${unheard} has not been heard of: see whether its servers and the first load balancer run`
    return { isDone: false, why }
  }
  const next = planned(shard, firsts, group, node.machine.flushes.done)
  const isProposed = node.admin.changeConfig({ ...raft.config, shard: next })
  return {
    isDone: false,
    why: isProposed ? 'the plan is being written down' : 'another change is under way',
  }
}

/** An older load balancer would found shards that take themselves for the owners of keys. */
function whyOlder({ node, olderBalancers }: DivisionSituation): string | null {
  const areServersNew = configProtocol(node.raft.config) >= SINCE.shards
  if (areServersNew && olderBalancers.length === 0) return null
  const servers = areServersNew ? [] : node.members.olderThan(SINCE.shards)
  const names = [
    ...servers.map((id) => `server ${id}`),
    ...olderBalancers.map((name) => `load balancer ${name}`),
  ]
  if (names.length === 0) return WHY_OLDER
  return `that needs this version everywhere; of an earlier one, or down since they were: ${names.join(', ')}`
}

function isSame(plan: Plan | null, firsts: readonly number[], { count }: ShardState): boolean {
  if (!plan) return `${firsts}` === `${equalFirsts(count)}`
  return !plan.isHeld && `${plan.firsts}` === `${firsts}`
}

type Known = DivisionSituation['shards']

/** How far the shards are from what is planned, and what they wait for. Pure. */
export function progressOf(plan: Plan | null, shards: Known): Changed {
  const why = whyNotDivided(plan, shards)
  if (why !== null) return { isDone: false, why }
  return { isDone: true, why: plan?.isHeld ? 'no more keys move' : 'every shard has its keys' }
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
  return `${whyNotDivided(plan, shards) === null} ${plan?.number} ${placed}`
}

function whyNotDivided(plan: Plan | null, shards: Known): string | null {
  const unsure = shards.findIndex((known) => known?.state?.moves?.isUnsure)
  if (unsure !== -1) return whyUnsure(unsure, shards)
  if (!plan) return null
  const { groups, firsts, isHeld, number } = plan
  const there = [...groups.keys()].filter((shard) => groups[shard] !== null)
  const leaderless = there.filter((shard) => shards[shard]?.leader == null)
  const waits = leaderless.map((shard) => `shard ${shard} has no leader`)
  const told = (what: string) => [what, ...new Set(waits)].join('; ')
  const movesIn = (shard: number) => shards[shard]?.state?.moves
  if (!isHeld) {
    const flows = flowsOf(plan, shards)
    const takers = flows.length > 0 ? flows.map(({ to }) => to) : [...firsts.keys()]
    for (const shard of takers.filter((each) => groups[each] === null)) {
      waits.push(`shard ${shard} is being founded: it waits for servers and a load balancer`)
    }
    waits.push(...flows.flatMap((flow) => whyNotTaken(flow, plan, shards) ?? []))
    const width = flows.reduce((sum, flow) => sum + flow.width, 0)
    const ways = flows.map(({ from, to }) => `${from} to ${to}`).join(', ')
    const percent = (Math.ceil((1_000 * width) / HASHES) / 10).toFixed(1)
    if (width > 0) return told(`${percent} % of all keys are left to move, from shard ${ways}`)
    if (groups.includes(null)) return told('no keys are left to move')
  }
  if (there.some((shard) => movesIn(shard)?.gift)) return told('the last piece is on its way')
  // Until then it may go on with the plan before.
  const untold = there.find((shard) => (movesIn(shard)?.plan?.number ?? 0) < number)
  if (untold !== undefined) return told(`shard ${untold} has not confirmed the plan yet`)
  // The states are of different times: a piece may have left one shard after it was absent from another.
  const owned = there.flatMap((shard) => movesIn(shard)?.ranges ?? [])
  if (difference([ALL_HASHES], owned).length > 0) return told('the last piece is on its way')
  const isEnding = !isHeld && groups.length > firsts.length
  return isEnding ? told(`the servers of shard ${groups.length - 1} join others`) : null
}

function whyUnsure(shard: number, shards: Known): string {
  const group = shards[shard]?.group ?? ''
  const silent = [...shards.keys()].filter((other) => {
    return other !== shard && !shards[other]?.state?.moves?.heard?.groups.includes(group)
  })
  const whom = silent.length === 0 ? 'the others' : `shard ${silent.join(' and ')}`
  return `shard ${shard} was recovered, and waits to hear from ${whom} which keys are its own`
}

/** So many hashes have to go from one shard to another. */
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
  if (shard !== -1) return [{ code: 'shardRecovering', text: whyUnsure(shard, shards), shard }]
  if (!plan || plan.isHeld) return []
  const declined = flowsOf(plan, shards).filter((flow) => isDeclined(flow, plan, shards))
  return declined.map(({ to }) => ({ code: 'migrationDeclined', text: whyDeclined(to), shard: to }))
}

function isDeclined({ from, to }: Flow, { groups }: Plan, shards: Known): boolean {
  return shards[to]?.state?.moves?.taken[groups[from] ?? '']?.isTaken === false
}

function whyDeclined(shard: number): string {
  return `shard ${shard} has declined the last piece: see whether it lacks memory or disk space`
}

function whyNotTaken(flow: Flow, plan: Plan, shards: Known): string | null {
  const [{ from, to }, { groups }] = [flow, plan]
  const taker = shards[to]
  if (!taker || groups[to] === null) return null
  if (isDeclined(flow, plan, shards)) return whyDeclined(to)
  const voters = taker.members.filter(({ voter }) => voter).length
  const isBegun =
    taker.state?.moves?.had.length !== 0 || shards[from]?.state?.moves?.gift?.to === groups[to]
  const isWaiting = voters < 3 && !isBegun
  return isWaiting ? `shard ${to} waits for servers: it has ${voters} with a vote` : null
}
