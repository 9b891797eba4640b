/**
 * Divides the keys of a cluster anew when somebody asks for it, and tells how far that is.
 *
 * The first shard's leader writes down what is wanted (`Plan`). Whoever asks repeats it until it is done.
 */
import { HASHES, type HashRange, widthOf } from '../../protocol/hash-ranges.ts'
import {
  equalFirsts,
  type Plan,
  rangesOf,
  SHARDS_MAX,
  type ShardState,
} from '../../protocol/shards.ts'
import { SINCE } from '../../protocol/versions.ts'
import type { Changed } from '../members/settings.ts'
import type { Node } from '../node.ts'
import { WHY_OLDER, whyNotLeader } from '../peers/refusals.ts'
import { configProtocol } from '../raft/config.ts'
import { partsIn, planned, wantedRange } from './moving.ts'

/** With fewer, a shard would take no writes once one of them fails. */
const SERVERS_PER_SHARD = 2

/** Whether the keys are divided as wanted; if not, why not yet, or why never. */
export interface Divided extends Changed {
  readonly isRefused?: boolean
}

export interface DivisionSituation {
  readonly node: Node
  readonly group: string
  /** How many servers of all shards answer. */
  readonly liveCount: number
  /** For each shard what it says of itself; null if that is not known. */
  readonly states: readonly (ShardState | null)[]
}

/**
 * @param wanted How many shards there shall be; the first hash of each; or null for no more moves.
 */
export function divide(
  situation: DivisionSituation,
  wanted: number | readonly number[] | null,
): Divided {
  const { node, group, liveCount, states } = situation
  const { raft } = node
  if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
  const shard = raft.config.shard ?? { index: 0, count: 1 }
  if (shard.index !== 0) return { isDone: false, why: 'the leader of shard 0 decides that' }
  const refuse = (why: string) => ({ isDone: false, isRefused: true, why })
  const firsts = typeof wanted === 'number' ? equalFirsts(wanted) : wanted
  const count = firsts?.length ?? shard.count
  if (count < 1 || count > SHARDS_MAX) return refuse(`a cluster has 1 to ${SHARDS_MAX} shards`)
  if (configProtocol(raft.config) < SINCE.shards) return refuse(WHY_OLDER)
  const plan = shard.moves?.plan ?? null
  const isPlanned = firsts === null ? plan?.isHeld !== false : isSame(plan, firsts, shard)
  if (isPlanned) return progressOf(plan, states)
  const needed = count * (raft.config.floor === 1 ? 1 : SERVERS_PER_SHARD)
  if (firsts !== null && liveCount < needed) {
    const missing = needed - liveCount
    const each = raft.config.floor === 1 ? 'one' : 'two'
    return refuse(
      `${count} shards need ${needed} servers, ${each} each, and ${liveCount} answer: start ${missing} more`,
    )
  }
  const next = planned(shard, firsts, group, node.machine.flushes.done)
  const isProposed = node.changeConfig({ ...raft.config, shard: next })
  return {
    isDone: false,
    why: isProposed ? 'the plan is being written down' : 'another change is under way',
  }
}

function isSame(plan: Plan | null, firsts: readonly number[], { count }: ShardState): boolean {
  if (!plan) return `${firsts}` === `${equalFirsts(count)}`
  return !plan.isHeld && `${plan.firsts}` === `${firsts}`
}

/** How far the shards are from what is planned. Pure. */
export function progressOf(plan: Plan | null, states: readonly (ShardState | null)[]): Changed {
  if (!plan) return { isDone: true, why: 'every shard has its keys' }
  const onItsWay = states.some((state) => state?.moves?.gift)
  if (plan.isHeld) {
    return onItsWay
      ? { isDone: false, why: 'the last piece is on its way' }
      : { isDone: true, why: 'no more keys move' }
  }
  const unfounded = plan.groups.findIndex((group, shard) => {
    return shard < plan.firsts.length && (group === null || !states[shard])
  })
  if (unfounded !== -1) {
    return { isDone: false, why: `shard ${unfounded} is being founded: it waits for two servers` }
  }
  const left = plan.groups.map((_, shard) =>
    strangeWidth(states[shard] ?? null, wantedRange(plan, shard)),
  )
  const leftWidth = left.reduce((sum, width) => sum + width, 0)
  if (leftWidth > 0 || onItsWay) {
    const from = left.flatMap((width, shard) => (width > 0 ? [shard] : []))
    const percent = ((100 * leftWidth) / HASHES).toFixed(1)
    const whose = from.length === 0 ? '' : ` of shard ${from.join(' and ')}`
    return { isDone: false, why: `${percent} % of all keys have to move${whose}` }
  }
  const isEnding = plan.groups.length > plan.firsts.length
  return isEnding
    ? { isDone: false, why: `the servers of shard ${plan.groups.length - 1} join others` }
    : { isDone: true, why: 'every shard has its keys' }
}

/** How many of a shard's hashes are to be another one's. */
function strangeWidth(state: ShardState | null, wanted: HashRange | null): number {
  if (!state) return 0
  const ranges = rangesOf(state)
  const own = wanted ? partsIn(ranges, wanted) : []
  return widthOf(ranges) - widthOf(own)
}
