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
 * be repeated, and no clock decides anything.
 */
import { originOf } from '../../protocol/cluster-id.ts'
import {
  ALL_HASHES,
  type HashRange,
  overlap,
  widthOf,
  without,
  withPiece,
} from '../../protocol/hash-ranges.ts'
import {
  ENDED_MAX,
  equalFirsts,
  type Gift,
  groupIdOf,
  type Moves,
  type Plan,
  type PlanSettings,
  rangesOf,
  type ShardState,
  type Taken,
} from '../../protocol/shards.ts'

/** A piece has about so much at most, as clients wait for it. */
const PIECE_ITEMS = 1_000
const PIECE_BYTES = 1024 * 1024

/** What the leader of a shard says of it, and has committed. */
export interface KnownShard {
  readonly group: string
  readonly leader: string | null
  readonly members: readonly { readonly voter: boolean }[]
  readonly state: ShardState | null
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
  readonly itemCount: number
  readonly itemBytes: number
  /** With fewer voters a shard takes no writes, and so no keys. */
  readonly votersMin: number
  /** Whether a shard may get another piece now. */
  readonly mayGive: (group: string) => boolean
}

export type Step =
  /** Log this; and before it that the items of `gone` are removed, which another shard has by now. */
  | { readonly kind: 'change'; readonly state: ShardState; readonly gone: HashRange | null }
  /** Fetch the items of a gift, and then log that they are here. */
  | { readonly kind: 'take'; readonly gift: Gift; readonly from: KnownShard }

export function nextStep(situation: MovingSituation): Step | null {
  const { own, group, others } = situation
  const plan = newestPlan([own, ...others.map((other) => other?.state)])
  const kept = own.index === 0 && plan ? keptPlan(plan, situation) : plan
  if (kept && kept !== (own.moves?.plan ?? null)) {
    const planned = { ...own, count: kept.groups.length }
    return change({ ...movesOf(own), plan: kept }, planned)
  }
  if (own.moves?.isUnsure) {
    const moves = sureAgain(movesOf(own), situation)
    return moves && change(moves, own)
  }
  const gift = own.moves?.gift ?? null
  const outcome = gift && outcomeOf(gift, group, others)
  if (gift && outcome) {
    if (!outcome.isTaken) return change(backAgain(movesOf(own), gift), own)
    const rest = { ...own, moves: { ...movesOf(own), gift: null } }
    return change(giveNext({ ...situation, own: rest }) ?? rest.moves, own, gift.range)
  }
  for (const from of others) {
    const theirs = from?.state?.moves?.gift
    if (!from || theirs?.to !== originOf(group)) continue
    if (theirs.id <= (own.moves?.taken[originOf(from.group)]?.id ?? 0)) continue
    // What this shard gave away first has to be settled before it can come back.
    if (!gift || !overlap(gift.range, theirs.range)) return { kind: 'take', gift: theirs, from }
  }
  if (gift) return null
  const next = giveNext(situation)
  return next && change(next, own)
}

function change(moves: Moves, own: ShardState, gone: HashRange | null = null): Step {
  return { kind: 'change', state: { ...own, moves }, gone }
}

export function movesOf(state: ShardState): Moves {
  if (state.moves) return state.moves
  const ranges = rangesOf(state)
  return {
    ...{ epoch: 0, ranges, had: ranges, returned: null, since: 0 },
    ...{ gift: null, taken: {}, firstPlace: 0, plan: null },
  }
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
  const cluster = originOf(group)
  const founded = Array.from({ length: own.count }, (_, shard) => groupIdOf(cluster, shard))
  const known = plan?.groups ?? founded
  const wanted = firsts ?? plan?.firsts ?? equalFirsts(own.count)
  const groups = Array.from({ length: Math.max(known.length, wanted.length) }, (_, shard) => {
    return known[shard] ?? null
  })
  const [number, isHeld] = [(plan?.number ?? 0) + 1, firsts === null]
  const { ended = [], settings = {} } = plan ?? {}
  const next = { number, firsts: wanted, groups, ended, flush, isHeld, settings }
  return { ...own, count: groups.length, moves: { ...moves, plan: next } }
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

function outcomeOf(gift: Gift, group: string, others: MovingSituation['others']): Taken | null {
  const taker = others.find((other) => other && originOf(other.group) === gift.to)
  const taken = taker?.state?.moves?.taken[originOf(group)]
  return taken?.id === gift.id ? taken : null
}

/**
 * What the first shard changes in the plan by itself: groups that were founded get their names, and those
 * that have no keys any more, and can't get any, have ended.
 */
function keptPlan(plan: Plan, { own, others, settings }: MovingSituation): Plan {
  const groups = plan.groups.map((group, shard) => {
    const founded = others[shard]
    const origin = founded && founded.leader !== null ? originOf(founded.group) : null
    return group ?? (origin !== null && !plan.ended.includes(origin) ? origin : null)
  })
  const ended = [...plan.ended]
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
    settings.itemSizeMax === itemSizeMax &&
    settings.reads === reads
  if (isSame) return plan
  return { ...plan, number: plan.number + 1, groups, ended: ended.slice(-ENDED_MAX), settings }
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

/**
 * What a recovered shard has, once it has heard from all others: what it remembers, without what they got
 * since then; and what nobody has any more.
 * @returns null as long as others are not heard.
 */
function sureAgain(moves: Moves, { own, others, group }: MovingSituation): Moves | null {
  const count = moves.plan?.groups.length ?? own.count
  const known = Array.from({ length: count }, (_, shard) => {
    const isThere = shard !== own.index && moves.plan?.groups[shard] !== null
    return isThere ? (others[shard]?.state ?? null) : undefined
  })
  if (known.includes(null)) return null
  const there = known.filter((state) => state != null)
  let ranges: readonly HashRange[] = [ALL_HASHES]
  for (const state of there) {
    const { epoch, ranges: theirs, gift, isUnsure } = movesOf(state)
    // Of two that were recovered, the one with the newer data has what both remember.
    const isOlder = epoch < moves.epoch || (epoch === moves.epoch && state.index > own.index)
    const mine = isUnsure && isOlder ? moves.ranges : []
    const taken = theirs.flatMap((range) => mine.reduce<HashRange[]>(without, [range]))
    for (const range of gift ? [...taken, gift.range] : taken) ranges = without(ranges, range)
  }
  const { gift } = moves
  // In what was lost since, the other shard may have had that gift, and later ones.
  const isOld = there.some(
    ({ moves: their }) => (their?.taken[originOf(group)]?.id ?? 0) > (gift?.id ?? 0),
  )
  if (gift && !isOld) ranges = without(ranges, gift.range)
  const isFirst = there.every(({ index, moves: their }) => !their?.isUnsure || index > own.index)
  if (!isFirst) ranges = ranges.flatMap((range) => partsIn(moves.ranges, range))
  const epoch = Math.max(moves.epoch, ...there.map((state) => state.moves?.epoch ?? 0)) + 1
  const since = { since: epoch, returned: null, had: [ALL_HASHES] }
  return {
    ...moves,
    ...since,
    epoch,
    gift: isOld ? null : gift,
    ranges: joined(ranges),
    isUnsure: undefined,
  }
}

/** The parts of a range that are in others. */
export function partsIn(others: readonly HashRange[], range: HashRange): HashRange[] {
  return others.flatMap((other): HashRange[] => {
    const both = overlap(range, other)
    return both ? [both] : []
  })
}

function joined(ranges: readonly HashRange[]): readonly HashRange[] {
  return ranges.reduce<readonly HashRange[]>(withPiece, [])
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
  if (!plan || plan.isHeld) return null
  const width = pieceWidth(situation, widthOf(ranges))
  for (const shard of plan.firsts.keys()) {
    const wanted = shard === own.index ? null : wantedRange(plan, shard)
    const other = others[shard]
    if (!wanted || !other?.state || plan.groups[shard] !== originOf(other.group)) continue
    const isAble = other.members.filter(({ voter }) => voter).length >= votersMin
    if (other.leader === null || !isAble || !mayGive(other.group)) continue
    for (const range of ranges) {
      const surplus = overlap(range, wanted)
      if (!surplus) continue
      const [first, last] = surplus
      const isBelow = rangesOf(other.state).some((theirs) => theirs[1] + 1 === first)
      const piece: HashRange =
        isBelow || shard < own.index
          ? [first, Math.min(last, first + width - 1)]
          : [Math.max(first, last - width + 1), last]
      return { range: piece, to: originOf(other.group) }
    }
  }
  return null
}

/** Hashes are spread evenly, so items are too. */
function pieceWidth({ itemCount, itemBytes }: MovingSituation, hashCount: number): number {
  const pieceCount = Math.max(itemCount / PIECE_ITEMS, itemBytes / PIECE_BYTES, 1)
  return Math.max(1, Math.floor(hashCount / pieceCount))
}
