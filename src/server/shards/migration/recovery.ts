/**
 * Decides which keys a shard has after `store recover`, whose data may be older than any number of moves. Pure.
 *
 * 1. The recovered shard is unsure: it has no keys, and nobody takes its gift.
 * 2. Each other shard logs that it has heard of the recovery. From that entry on it believes nothing that the
 *    group said before, and takes no keys from anybody until the recovered shard is sure. So whatever it has
 *    told since then names all that it has, however late that is heard.
 * 3. The recovered shard takes all hashes that no other one has, with the items that it has of them.
 *
 * Several that are unsure at once decide one after the other, the lowest first.
 */
import { epochOf, isSuccessor, originOf } from '../../../protocol/cluster/cluster-id.ts'
import {
  ALL_HASHES,
  difference,
  type HashRange,
  overlap,
} from '../../../protocol/cluster/hash-ranges.ts'
import {
  equalFirsts,
  groupsOf,
  type Moves,
  movesOf,
  type Plan,
  type ShardState,
} from '../../../protocol/cluster/shard-map.ts'
import { GROUP_COMMANDS_MAX } from '../../../protocol/commands/commands.ts'
import { CLOCKLESS_INDEX_MAX, clockIndex, INDEX_GAP } from '../../../protocol/index-gap.ts'

/** Left out of the numbers of plans: load balancers may know some that no log has any more. */
const PLAN_GAP = 1_000_000

interface Told {
  readonly group: string
  readonly state: ShardState | null
  readonly stateIndex: number
  readonly flush: number
}

interface Situation {
  readonly own: ShardState
  readonly group: string
  readonly others: readonly (Told | null)[]
  /** The highest place that any command of this shard can have had. */
  readonly place: number
  readonly wallMs: number
}

/** What is known of the others, without what a group said before its recovery. */
export function believed<T extends Told>(
  own: ShardState,
  others: readonly (T | null)[],
): (T | null)[] {
  const heard = own.moves?.heard?.groups ?? []
  return others.map((other) => {
    return other && heard.some((group) => isSuccessor(group, other.group)) ? null : other
  })
}

/** What a shard logs once it hears of a recovery; null if there is no such news. */
export function withRecoveryHeard({ own, group, others, place }: Situation): Moves | null {
  const before = own.moves?.heard?.groups ?? []
  const news = others.find(
    (other) => other?.state?.moves?.isUnsure && !before.includes(other.group),
  )
  if (!news) return null
  const rest = groupsOf(own, group).filter((each) => each !== originOf(news.group))
  const groups = [...before.filter((each) => rest.includes(originOf(each))), news.group]
  // Where the recovered log starts is kept for its next recovery, whose clock may be behind.
  const start = news.stateIndex * GROUP_COMMANDS_MAX + (news.state?.moves?.firstPlace ?? 0)
  const highest = Math.max(place, start, own.moves?.heard?.place ?? 0)
  return { ...movesOf(own), heard: { groups, place: highest } }
}

/** Whether another shard may still have to find out which keys it has. */
export function isAnyUnsure({ own, group, others }: Situation): boolean {
  return (own.moves?.heard?.groups ?? []).some((heard) => {
    const shard = groupsOf(own, group).indexOf(originOf(heard))
    const state = others[shard]?.state
    return shard !== -1 && (!state || state.moves?.isUnsure)
  })
}

/** What a recovered shard has; null as long as it has to wait for others. */
export function sureAgain(situation: Situation): Moves | null {
  const { own, group, others, place, wallMs } = situation
  const answers = answersTo(situation)
  if (!answers) return null
  const moves = movesOf(own)
  const self = originOf(group)
  const all = [...answers.values()]
  const held = all.flatMap((their) => (their.isUnsure ? [] : their.ranges))
  const gifts = []
  for (const [giver, { gift, isUnsure }] of answers) {
    if (!gift || isUnsure) continue
    const last = (gift.to === self ? moves : answers.get(gift.to))?.taken[giver]
    if (last && last.id > gift.id) return null // newer news of the giver will tell what came of it
    if (last?.id !== gift.id || !last.isTaken) gifts.push({ ...gift, giver })
  }
  const taken = { ...moves.taken }
  for (const { id, range, to, giver } of gifts.sort((a, b) => b.id - a.id)) {
    // In what was lost this shard has taken it and passed it on, and the giver has not heard that.
    const isPassedOn = to === self && held.some((theirs) => overlap(theirs, range))
    if (isPassedOn) taken[giver] = { id, isTaken: true }
    else held.push(range)
  }
  // Of two that were recovered, the one with the newer data has what both remember.
  for (const their of all.filter(({ isUnsure }) => isUnsure)) {
    held.push(...difference(remembered(their), their.epoch > moves.epoch ? [] : remembered(moves)))
  }
  const epochs = all.flatMap((their) => [their.epoch, their.taken[self]?.id ?? 0])
  const epoch = Math.max(moves.epoch, ...epochs) + 1
  // The lost data may have continued from the CAS uniques of any shard, and from the gaps of earlier
  // recoveries. A log that was recovered with a correct clock is above all of these already, and a
  // gap would take it past the clock, where a later restore would issue its uniques again.
  // The numbers of flushes count too: other shards would skip a flush_all with a lower one.
  const flushes = others.map((other) => other?.flush ?? 0)
  const theirs = Math.max(0, ...flushes, ...all.map(({ heard }) => heard?.place ?? 0))
  const index = theirs / GROUP_COMMANDS_MAX
  const isClockless = index < CLOCKLESS_INDEX_MAX || index > clockIndex(wallMs)
  const highest = theirs + (isClockless ? 2 * epochOf(group) * INDEX_GAP * GROUP_COMMANDS_MAX : 0)
  return {
    ...moves,
    ...{ epoch, since: epoch, returned: null, had: [ALL_HASHES], gift: null, taken },
    ranges: difference([ALL_HASHES], held),
    firstPlace: moves.firstPlace + Math.max(0, highest - place),
    plan: own.index === 0 ? planAfterGap(own, group) : moves.plan,
    isUnsure: undefined,
  }
}

/** Takes the place of all plans that were lost; if none is left, it says that the shards stay as they are. */
function planAfterGap(own: ShardState, group: string): Plan | null {
  if (own.count === 1 && !own.moves?.plan) return null
  const plan = own.moves?.plan ?? {
    ...{ number: 0, firsts: equalFirsts(own.count), groups: groupsOf(own, group) },
    ...{ ended: [], flush: 0, isHeld: false, settings: {} },
  }
  return { ...plan, number: plan.number + PLAN_GAP }
}

/** What all others say, by the first ids of their groups; null unless all have heard of this recovery. */
function answersTo({ own, group, others }: Situation): Map<string, Moves> | null {
  const answers = new Map<string, Moves>()
  for (const [shard, origin] of groupsOf(own, group).entries()) {
    if (origin === null || shard === own.index) continue
    const their = others[shard]?.state?.moves
    if (!their?.heard?.groups.includes(group) || (their.isUnsure && shard < own.index)) return null
    answers.set(origin, their)
  }
  return answers
}

function remembered({ ranges, gift }: Moves): readonly HashRange[] {
  return gift ? [...ranges, gift.range] : ranges
}
