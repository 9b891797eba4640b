/**
 * Decides how keys move from one shard to another. Pure.
 *
 * In: what a shard has, by its own configuration, and what is known of the others. Out: its leader's next
 * step. Keys move in pieces, each in these steps, of which the first two and the last are entries of a log:
 *
 * 1. The giver's configuration names the piece as a gift. From that entry on it takes no requests for it.
 * 2. The taker's leader fetches the items and logs them. They can't be read yet. Behind them it logs a
 *    configuration that has the piece. So the piece is there with all of its items, or not at all: a later
 *    leader begins anew.
 * 3. The giver removes the items, and then forgets the gift.
 *
 * A taker without room for the piece logs that it declines, and the giver has the piece again. Each step may
 * be repeated, and no clock decides anything. What follows a recovery is in recovered.ts.
 */
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import {
  ALL_HASHES,
  difference,
  type HashRange,
  overlap,
  widthOf,
  without,
  withPiece,
} from '../../../protocol/cluster/hash-ranges.ts'
import {
  ENDED_MAX,
  equalFirsts,
  type Gift,
  groupsOf,
  type Moves,
  movesOf,
  type Plan,
  type PlanSettings,
  rangesOf,
  type ShardState,
  shardOfGroup,
  type Taken,
} from '../../../protocol/cluster/shard-map.ts'
import { believed, isAnyUnsure, sureAgain, withRecoveryHeard } from './recovery.ts'
import type { PieceSize } from './throttle.ts'

/** What the leader of a shard says of it, and has committed. */
export interface KnownShard {
  readonly group: string
  readonly leader: string | null
  readonly members: readonly { readonly voter: boolean }[]
  readonly state: ShardState | null
  /** The log index of that state. */
  readonly stateIndex: number
  /** The number of the newest `flush_all` that it has carried out. */
  readonly flush: number
}

export interface MovingSituation {
  /** As committed and applied. */
  readonly own: ShardState
  readonly group: string
  readonly settings: PlanSettings
  /** All other shards, in their order; null for one that nothing is known of. */
  readonly others: readonly (KnownShard | null)[]
  /** Groups that are heard of, and have no place among these. */
  readonly surplus?: readonly KnownShard[]
  /** The last state of a group that has ended. It may be the only one to have logged the plan that ends it. */
  readonly ended?: ShardState | null
  readonly itemCount: number
  readonly itemBytes: number
  /** The highest place that any command of this shard can have had. */
  readonly place: number
  readonly wallMs: number
  readonly pieceSize: PieceSize
  /** Whether the items of a range are no more than that. */
  readonly fits: (range: HashRange, size: PieceSize) => boolean
  /** With fewer voters a shard takes no writes, and so no keys. */
  readonly votersMin: number
  /** Whether a shard may get another piece now. */
  readonly mayGive: (group: string) => boolean
}

/** A piece that another shard gives to this one. */
export interface Offer {
  readonly gift: Gift
  readonly from: KnownShard
}

export type Step =
  /** Log this; and before it that the items of `gone` are removed, which are other shards'. */
  | { readonly kind: 'change'; readonly state: ShardState; readonly gone: readonly HashRange[] }
  /** Fetch the items of these, side by side, and then log for each that they are here. */
  | { readonly kind: 'take'; readonly offers: readonly Offer[] }

export function nextStep(told: MovingSituation): Step | null {
  const situation = { ...told, others: believed(told.own, told.others) }
  const { own, group, others } = situation
  const moves = movesOf(own)
  const plan = newestPlan([own, ...others.map((other) => other?.state), situation.ended])
  if (plan && plan !== moves.plan) {
    // The first shard makes all plans. If it lacks one it was recovered, from a time when it was alone.
    return withPlan(own.index === 0 ? { ...moves, isUnsure: true } : moves, plan, own)
  }
  const heard = withRecoveryHeard(situation)
  if (heard) return change(heard, own, moves.isUnsure ? [] : strangeRanges(moves))
  if (moves.isUnsure) {
    const sure = sureAgain(situation)
    return sure && change(sure, own, strangeRanges(sure))
  }
  const kept = own.index === 0 && plan && keptPlan(plan, situation)
  if (kept && kept !== plan) return withPlan(moves, kept, own)
  const { gift } = moves
  const outcome = gift && outcomeOf(gift, group, others)
  const offers = offersTo(situation)
  const [first] = offers
  if (gift && outcome) {
    if (!outcome.isTaken) return change(backAgain(moves, gift), own)
    const rest = { ...own, moves: { ...moves, gift: null } }
    const next = first ? null : giveNext({ ...situation, own: rest })
    return change(next ?? rest.moves, own, [gift.range])
  }
  if (first && isAnyUnsure(situation)) {
    const state = withoutGift(own, first.gift, first.from)
    return { kind: 'change', state, gone: [first.gift.range] }
  }
  // Clients wait for what is offered, and not for what is still here.
  if (first) return { kind: 'take', offers }
  const next = gift ? null : giveNext(situation)
  return next && change(next, own)
}

function change(moves: Moves, own: ShardState, gone: readonly HashRange[] = []): Step {
  return { kind: 'change', state: { ...own, moves }, gone }
}

function withPlan(moves: Moves, plan: Plan, own: ShardState): Step {
  const isSame = `${plan.firsts}` === `${moves.plan?.firsts}`
  const rest = isSame ? own : withoutServersMin(own)
  return change({ ...moves, plan }, { ...rest, count: plan.groups.length })
}

function withoutServersMin({ serversMin: _, ...rest }: ShardState): ShardState {
  return rest
}

/** The hashes of which a shard has to keep no items. */
function strangeRanges({ ranges, gift }: Moves): readonly HashRange[] {
  return difference([ALL_HASHES], gift ? [...ranges, gift.range] : ranges)
}

function offersTo({ own, group, others }: MovingSituation): Offer[] {
  const given = own.moves?.gift
  return others.flatMap((from) => {
    const { gift, isUnsure } = from?.state?.moves ?? {}
    if (!from || !gift || isUnsure || gift.to !== originOf(group)) return []
    if (gift.id <= (own.moves?.taken[originOf(from.group)]?.id ?? 0)) return []
    // What this shard gave away first has to be settled before it can come back.
    return given && overlap(given.range, gift.range) ? [] : [{ gift, from }]
  })
}

/**
 * What the first shard has once the keys are to be divided anew.
 * @param firsts See `Plan`; null to stop what is under way.
 */
export function planned(
  own: ShardState,
  firsts: readonly number[] | null,
  group: string,
  flush: number,
): ShardState {
  const moves = movesOf(own)
  const { plan } = moves
  const known = groupsOf(own, group)
  const wanted = firsts ?? plan?.firsts ?? equalFirsts(own.count)
  const groups = Array.from({ length: Math.max(known.length, wanted.length) }, (_, shard) => {
    return known[shard] ?? null
  })
  const [number, isHeld] = [(plan?.number ?? 0) + 1, firsts === null]
  const { ended = [], settings = {} } = plan ?? {}
  const next = { number, firsts: wanted, groups, ended, flush, isHeld, settings }
  return { ...withoutServersMin(own), count: groups.length, moves: { ...moves, plan: next } }
}

/** @param states What is known of shards. */
export function newestPlan(states: readonly (ShardState | null | undefined)[]): Plan | null {
  let newest: Plan | null = null
  for (const state of states) {
    const plan = state?.moves?.plan
    if (plan && plan.number > (newest?.number ?? 0)) newest = plan
  }
  return newest
}

/**
 * Whether the servers of a group may give up its data. Two shards have to know of its end, if there are two:
 * were the first one recovered without that, it would wait for ever to hear from the group.
 */
export function hasEnded(
  group: string,
  plan: Plan,
  states: readonly (ShardState | null)[],
): boolean {
  const origin = originOf(group)
  if ((plan.groups[shardOfGroup(group)] ?? origin) !== origin) return true
  if (!plan.ended.includes(origin)) return false
  const witnesses = states.filter((_, shard) => shard > 0 && plan.groups[shard])
  return (
    witnesses.length === 0 || witnesses.some((state) => state?.moves?.plan?.ended.includes(origin))
  )
}

/** What the taker says of a gift; null if nothing yet. */
export function outcomeOf(
  gift: Gift,
  group: string,
  others: MovingSituation['others'],
): Taken | null {
  const taker = others.find((other) => other && originOf(other.group) === gift.to)
  if (taker?.state?.moves?.isUnsure) return null
  const taken = taker?.state?.moves?.taken[originOf(group)]
  return taken?.id === gift.id ? taken : null
}

/**
 * What the first shard changes in the plan by itself: groups that were founded get their names, and those
 * that have no keys any more, and can't get any, have ended.
 */
function keptPlan(plan: Plan, { own, others, surplus = [], settings }: MovingSituation): Plan {
  const groups = plan.groups.map((group, shard) => {
    const founded = others[shard]
    const origin = founded && founded.leader !== null ? originOf(founded.group) : null
    return group ?? (origin !== null && !plan.ended.includes(origin) ? origin : null)
  })
  const needless = surplus.filter((each) => isNeedless(each, plan))
  const ended = [...new Set([...plan.ended, ...needless.map(({ group }) => originOf(group))])]
  const isLast = groups.length > plan.firsts.length
  const last = groups.at(-1) ?? null
  if (isLast && (last === null || isOver(last, plan, own, others))) {
    groups.pop()
    if (last !== null) ended.push(last)
  }
  const { itemSizeMax, reads } = plan.settings
  const isSame =
    `${groups}` === `${plan.groups}` &&
    groups.length === plan.groups.length &&
    ended.length === plan.ended.length &&
    settings.itemSizeMax === itemSizeMax &&
    settings.reads === reads
  if (isSame) return plan
  return { ...plan, number: plan.number + 1, groups, ended: ended.slice(-ENDED_MAX), settings }
}

/** Whether a group was founded for a plan that has been replaced or lost before it had the group's name. */
function isNeedless({ state }: KnownShard, { number, groups }: Plan): boolean {
  if (!state?.moves || state.index < groups.length) return false
  return state.moves.had.length === 0 && state.moves.plan?.number === number
}

/** Whether a group has no keys, and all others know that it is to get none. */
function isOver(
  group: string,
  plan: Plan,
  own: ShardState,
  others: MovingSituation['others'],
): boolean {
  const rest = plan.groups.flatMap((each, shard) => {
    const state = shard === 0 ? own : others[shard]?.state
    // The group itself has to know it, unless it is lost.
    const isLost = each === group && others[shard]?.leader == null
    return each === null || isLost ? [] : [state ?? null]
  })
  const areTold = rest.every((state) => {
    const { plan: known, gift } = state?.moves ?? {}
    return known?.number === plan.number && gift?.to !== group
  })
  // It has nothing if the others have all.
  const there = rest.flatMap((state) =>
    state && state.index < plan.groups.length - 1 ? rangesOf(state) : [],
  )
  return areTold && widthOf(there) === widthOf([ALL_HASHES])
}

// ---------------------------------------------------------------- changes

/** What the taker has once the items are here. */
export function withGift(
  own: ShardState,
  { id, range }: Gift,
  from: KnownShard,
  firstPlace: number,
): ShardState {
  const moves = movesOf(own)
  const epoch = Math.max(moves.epoch, id, from.state?.moves?.epoch ?? 0) + 1
  const taken = { ...moves.taken, [originOf(from.group)]: { id, isTaken: true } }
  return { ...own, moves: { ...withRange(moves, range, epoch), taken, firstPlace } }
}

/** What the taker has if it declines. */
export function withoutGift(own: ShardState, { id }: Gift, { group }: KnownShard): ShardState {
  const moves = movesOf(own)
  const taken = { ...moves.taken, [originOf(group)]: { id, isTaken: false } }
  return { ...own, moves: { ...moves, taken } }
}

function withRange(moves: Moves, range: HashRange, epoch: number): Moves {
  const isBack = moves.had.some((before) => overlap(before, range))
  return {
    ...moves,
    epoch,
    ranges: withPiece(moves.ranges, range),
    had: withPiece(moves.had, range),
    returned: isBack ? { range, epoch } : moves.returned,
    since: isBack ? (moves.returned?.epoch ?? moves.since) : moves.since,
  }
}

function backAgain(moves: Moves, { range }: Gift): Moves {
  return { ...withRange(moves, range, moves.epoch + 1), gift: null }
}

function giveNext(situation: MovingSituation): Moves | null {
  const piece = nextPiece(situation)
  if (!piece) return null
  const moves = movesOf(situation.own)
  const epoch = moves.epoch + 1
  const gift = { id: epoch, ...piece }
  return { ...moves, epoch, gift, ranges: without(moves.ranges, piece.range) }
}

// ---------------------------------------------------------------- pieces

/** The range that a shard is to have; null if it is to have none. */
export function wantedRange({ firsts }: Plan, shard: number): HashRange | null {
  const first = firsts[shard]
  if (first === undefined) return null
  const last = (firsts[shard + 1] ?? 2 ** 32) - 1
  return first <= last ? [first, last] : null
}

/**
 * The piece to give away next: the part of a range that is to be another shard's, next to what that one has
 * already. So there are few ranges at any time.
 */
function nextPiece(situation: MovingSituation): Pick<Gift, 'range' | 'to'> | null {
  const { own, others, mayGive, votersMin } = situation
  const { plan, ranges } = movesOf(own)
  if (!plan || plan.isHeld || isAnyUnsure(situation)) return null
  for (const shard of plan.firsts.keys()) {
    const wanted = shard === own.index ? null : wantedRange(plan, shard)
    const other = others[shard]
    if (!wanted || !other?.state || plan.groups[shard] !== originOf(other.group)) continue
    const isAble = other.members.filter(({ voter }) => voter).length >= votersMin
    if (other.leader === null || !isAble || !mayGive(other.group)) continue
    // One that has logged no plan may have members of an earlier version, and would not take the piece.
    if (!other.state.moves) continue
    if (other.state.moves.had.length === 0 && !isKnownToAll(shard, plan, situation)) continue
    for (const range of ranges) {
      const surplus = overlap(range, wanted)
      if (!surplus) continue
      const isBelow = rangesOf(other.state).some((theirs) => theirs[1] + 1 === surplus[0])
      const piece = cut(surplus, isBelow || shard < own.index, situation)
      return { range: piece, to: originOf(other.group) }
    }
  }
  return null
}

/** A new shard gets keys once all have logged its name: one that is recovered learns from them whom to ask. */
function isKnownToAll(taker: number, { groups }: Plan, { own, others }: MovingSituation): boolean {
  return groups.every((group, shard) => {
    if (group === null || shard === own.index) return true
    return others[shard]?.state?.moves?.plan?.groups[taker] === groups[taker]
  })
}

/** A piece at one end of a range. Items are mostly spread evenly; where they are not, it is halved. */
function cut([first, last]: HashRange, isLow: boolean, situation: MovingSituation): HashRange {
  const { own, itemCount, itemBytes, pieceSize, fits } = situation
  const bySize = Math.max(itemCount / pieceSize.count, itemBytes / pieceSize.bytes)
  const pieceCount = Math.max(1, Math.min(bySize, itemCount))
  const most = { count: 2 * pieceSize.count, bytes: 2 * pieceSize.bytes }
  let width = Math.min(last - first + 1, Math.ceil(widthOf(rangesOf(own)) / pieceCount))
  for (; ; width = Math.ceil(width / 2)) {
    const piece: HashRange = isLow ? [first, first + width - 1] : [last - width + 1, last]
    if (width === 1 || fits(piece, most)) return piece
  }
}
