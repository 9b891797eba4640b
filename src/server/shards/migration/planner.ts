/**
 * Decides a shard leader's next migration step. Pure. Keys migrate in batches of one hash range:
 *
 * 1. The source logs a configuration that marks the range as outgoing (serialized as `gift`). From
 *    that entry on, it rejects requests for the range.
 * 2. The target's leader pulls and logs the items, then logs a configuration that owns the range.
 *    Only that makes them readable, so the import is atomic: a new leader starts it over.
 * 3. The source deletes the items, then clears the outgoing range.
 *
 * A target that is out of space logs that it declines, and the source owns the range again. Every
 * step is idempotent, and none depends on a clock. See recovery.ts for recovered shards.
 */

import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import {
  ALL_HASHES,
  difference,
  type HashRange,
  overlap,
  RANGES_MAX,
  widthOf,
  without,
  withRange,
} from '../../../protocol/cluster/hash-ranges.ts'
import { baseOf, layoutOf, movesOf } from '../../../protocol/cluster/layout.ts'
import { areSameSettings, type SettingValues } from '../../../protocol/cluster/settings.ts'
import {
  groupsOf,
  isUnused,
  migrationStateOf,
  rangesOf,
  shardOfGroup,
} from '../../../protocol/cluster/shard-map.ts'
import {
  ENDED_MAX,
  type Layout,
  type MigrationOutcome,
  type MigrationState,
  type OutgoingMigration,
  type Plan,
  type ShardState,
} from '../../../protocol/cluster/shard-state.ts'
import { type MemoryReport, whyUnfit } from './memory-check.ts'
import {
  isPaused,
  recoveredOwnership,
  storedRanges,
  withoutSuperseded,
  withRecoveryLogged,
} from './recovery.ts'
import type { BatchSize } from './throttle.ts'

/** A shard's committed state, as reported by its leader. */
export interface KnownShard {
  readonly group: string
  readonly leader: string | null
  readonly members: readonly { readonly voter: boolean }[]
  readonly state: ShardState | null
  /** The log index of `state`. */
  readonly stateIndex: number
  /** Sequence number of the last applied `flush_all`. */
  readonly flush: number
}

export interface MigrationSituation {
  /** As committed and applied. */
  readonly own: ShardState
  readonly group: string
  readonly settings: SettingValues
  /** The other shards, by index; null if unknown. */
  readonly others: readonly (KnownShard | null)[]
  /** Known groups whose index is beyond the shard count. */
  readonly surplus?: readonly KnownShard[]
  /** The state of a retired or not yet known group, whose plan may be newer than all others. */
  readonly unlisted?: ShardState | null
  readonly itemCount: number
  readonly itemBytes: number
  /** Upper bound of this shard's command sequence numbers. */
  readonly lastSequence: number
  readonly wallMs: number
  readonly batchSize: BatchSize
  /** Whether the items of a range are within `size`. */
  readonly fits: (range: HashRange, size: BatchSize) => boolean
  /** Whether clients may still retry writes whose outcomes only this shard's sessions record. */
  readonly hasRetries?: boolean
  /** Whether a shard may be offered another batch now. */
  readonly mayMigrateTo: (group: string) => boolean
  readonly memoryOf: (shard: number) => MemoryReport
}

/** Another shard's outgoing migration to this shard. */
export interface Offer {
  readonly outgoing: OutgoingMigration
  readonly from: KnownShard
}

export type Step =
  /** Delete the items in `gone`, which other shards own, and then log `state`. */
  | { readonly kind: 'change'; readonly state: ShardState; readonly gone: readonly HashRange[] }
  /** Log `state`, which cancels a plan that cannot succeed. */
  | { readonly kind: 'cancel'; readonly state: ShardState; readonly why: string }
  /** Pull these batches concurrently, and then log the ownership of each. */
  | { readonly kind: 'take'; readonly offers: readonly Offer[] }

export function nextStep(input: MigrationSituation): Step | null {
  const situation = { ...input, others: withoutSuperseded(input.own, input.others) }
  const { own, group, others } = situation
  const moves = migrationStateOf(own)
  const plan = newestPlan([own, ...others.map((other) => other?.state), situation.unlisted])
  if (plan && plan !== moves.plan) {
    // Shard 0 makes all plans. If it lacks one, it was recovered from older data.
    return withPlan(own.index === 0 ? { ...moves, isUnsure: true } : moves, plan, own)
  }
  const heard = withRecoveryLogged(situation)
  if (heard) return change(heard, own, moves.isUnsure ? [] : foreignRanges(moves))
  if (moves.isUnsure) {
    const recovered = recoveredOwnership(situation)
    const count = recovered?.plan?.groups.length ?? own.count
    return recovered && change(recovered, { ...own, count }, foreignRanges(recovered))
  }
  const why = own.index === 0 && plan ? whyImpossible(plan, situation) : null
  if (plan && why !== null) {
    return { kind: 'cancel', state: planned(own, null, group, plan.flush), why }
  }
  const updated = own.index === 0 && plan && updatedPlan(plan, situation)
  if (updated && updated !== plan) return withPlan(moves, updated, own)
  const outgoing = moves.gift
  const outcome = outgoing && outcomeOf(outgoing, group, others)
  const offers = offersTo(situation)
  const [first] = offers
  if (outgoing && outcome) {
    if (!outcome.isTaken) return change(takeBack(moves, outgoing), own)
    // Its last batch keeps a shard, and with it its sessions, from being retired.
    if (situation.hasRetries && isEnding(own) && !first) return null
    const rest = { ...own, moves: { ...moves, gift: null } }
    const next = first ? null : startNextBatch({ ...situation, own: rest })
    return change(next ?? rest.moves, own, [outgoing.range])
  }
  const refusesAll = first && (isPaused(situation) || whyTooSmall(own.index, situation) !== null)
  const refused = refusesAll ? first : offers.find((offer) => !hasRoom(moves, offer))
  if (refused) {
    const state = withDeclined(own, refused.outgoing, refused.from)
    return { kind: 'change', state, gone: [refused.outgoing.range] }
  }
  // Imports come first: clients are blocked on offered ranges, but not on ranges still owned here.
  if (first) return { kind: 'take', offers }
  const next = outgoing ? null : startNextBatch(situation)
  return next && change(next, own)
}

/** Whether a shard owns no keys, and its plan removes it. */
export function isEnding({ index, moves }: ShardState): boolean {
  return (
    moves?.ranges.length === 0 && index >= (moves.plan?.firsts.length ?? Number.POSITIVE_INFINITY)
  )
}

function change(moves: MigrationState, own: ShardState, gone: readonly HashRange[] = []): Step {
  return { kind: 'change', state: { ...own, moves }, gone }
}

function withPlan(moves: MigrationState, plan: Plan, own: ShardState): Step {
  const isSame = `${plan.firsts}` === `${moves.plan?.firsts}`
  const rest = isSame ? own : withoutServersMin(own)
  return change({ ...moves, plan }, { ...rest, count: plan.groups.length })
}

function withoutServersMin({ serversMin: _, ...rest }: ShardState): ShardState {
  return rest
}

/** The ranges in which a shard must keep no items. */
function foreignRanges(moves: MigrationState): readonly HashRange[] {
  return difference([ALL_HASHES], storedRanges(moves))
}

function offersTo({ own, group, others }: MigrationSituation): Offer[] {
  const leaving = own.moves?.gift
  return others.flatMap((from) => {
    const { gift: outgoing, isUnsure } = from?.state?.moves ?? {}
    if (!from || !outgoing || isUnsure || outgoing.to !== originOf(group)) return []
    if (outgoing.id <= (own.moves?.taken[originOf(from.group)]?.id ?? 0)) return []
    // A range cannot migrate back until its outgoing migration has completed.
    return leaving && overlap(leaving.range, outgoing.range) ? [] : [{ outgoing, from }]
  })
}

/** Why a shard cannot hold its part of the plan; null if it may. */
function whyTooSmall(shard: number, { own, others, memoryOf }: MigrationSituation): string | null {
  const plan = own.moves?.plan
  const states = others.map((other, at) => (at === own.index ? own : (other?.state ?? null)))
  return plan && !plan.isHeld ? whyUnfit(shard, plan, states, memoryOf) : null
}

/** A new shard's capacity is unknown until it has servers, so it is checked during the plan. */
function whyImpossible({ groups }: Plan, situation: MigrationSituation): string | null {
  for (const [shard, known] of situation.others.entries()) {
    const isNew = groups[shard] && isUnused(known?.state)
    const why = isNew ? whyTooSmall(shard, situation) : null
    if (why !== null) return why
  }
  return null
}

/** Whether a shard stays within `RANGES_MAX` with a batch, even if its own batch returns. */
function hasRoom({ ranges, gift: leaving }: MigrationState, { outgoing }: Offer): boolean {
  const after = withRange(ranges, outgoing.range)
  const returned = leaving ? withRange(after, leaving.range) : after
  return Math.max(after.length, returned.length) <= RANGES_MAX
}

/**
 * Returns the state of shard 0 with a new resharding plan.
 * @param layout The wanted layout; null to stop resharding.
 */
export function planned(
  own: ShardState,
  layout: Layout | null,
  group: string,
  flush: number,
): ShardState {
  const moves = migrationStateOf(own)
  const { plan } = moves
  const known = groupsOf(own, group)
  const { firsts, base } = layout ?? plan ?? layoutOf(own.count, own.count)
  const groups = Array.from({ length: Math.max(known.length, firsts.length) }, (_, shard) => {
    return known[shard] ?? null
  })
  const [number, isHeld] = [(plan?.number ?? 0) + 1, layout === null]
  const { ended = [], settings = {} } = plan ?? {}
  const next = { number, firsts, ...(base && { base }), groups, ended, flush, isHeld, settings }
  return { ...withoutServersMin(own), count: groups.length, moves: { ...moves, plan: next } }
}

export function newestPlan(states: readonly (ShardState | null | undefined)[]): Plan | null {
  let newest: Plan | null = null
  for (const state of states) {
    const plan = state?.moves?.plan
    if (plan && plan.number > (newest?.number ?? 0)) newest = plan
  }
  return newest
}

/**
 * Whether a group's servers may discard its data. If two shards remain, two must know that it is
 * retired: otherwise shard 0, recovered from older data, would wait for the group forever.
 */
export function hasEnded(
  group: string,
  plan: Plan,
  states: readonly (ShardState | null)[],
): boolean {
  const origin = originOf(group)
  if (!plan.ended.includes(origin)) return false
  if (isReplaced(group, plan)) return true
  const witnesses = states.filter((_, shard) => shard > 0 && plan.groups[shard])
  return (
    witnesses.length === 0 || witnesses.some((state) => state?.moves?.plan?.ended.includes(origin))
  )
}

/** Whether the plan names another group for this group's shard. The plan may be the older one. */
export function isReplaced(group: string, plan: Plan): boolean {
  const origin = originOf(group)
  return (plan.groups[shardOfGroup(group)] ?? origin) !== origin
}

/** Whether the target has accepted or declined an outgoing migration; null if undecided. */
export function outcomeOf(
  outgoing: OutgoingMigration,
  group: string,
  others: MigrationSituation['others'],
): MigrationOutcome | null {
  const target = others.find((other) => other && originOf(other.group) === outgoing.to)
  if (target?.state?.moves?.isUnsure) return null
  const taken = target?.state?.moves?.taken[originOf(group)]
  return taken?.id === outgoing.id ? taken : null
}

/**
 * Shard 0's automatic updates to the plan: it records the IDs of bootstrapped groups, and retires
 * groups that own no keys and can receive none. Those include the unused shards of a cancelled
 * growth, whose servers are needed where the keys are.
 */
function updatedPlan(plan: Plan, situation: MigrationSituation): Plan {
  const { own, others, surplus = [], settings } = situation
  const groups = plan.groups.map((group, shard) => {
    const known = others[shard]
    // Its state may have a newer plan, which shard 0 has lost in a recovery.
    const origin = known?.state && known.leader !== null ? originOf(known.group) : null
    return group ?? (origin !== null && !plan.ended.includes(origin) ? origin : null)
  })
  const needless = surplus.filter((each) => isNeedless(each, plan))
  const ended = [...new Set([...plan.ended, ...needless.map(({ group }) => originOf(group))])]
  const last = groups.at(-1) ?? null
  const isAbandoned = plan.isHeld && (last === null || isUnused(others[groups.length - 1]?.state))
  const mayEnd = groups.length > plan.firsts.length || isAbandoned
  if (mayEnd && (last === null || (!isPaused(situation) && isOver(last, plan, own, others)))) {
    groups.pop()
    if (last !== null) ended.push(last)
  }
  const isSame =
    `${groups}` === `${plan.groups}` &&
    groups.length === plan.groups.length &&
    ended.length === plan.ended.length &&
    areSameSettings(settings, plan.settings)
  if (isSame) return plan
  const layout = groups.length < plan.firsts.length ? layoutOf(groups.length, baseOf(plan)) : plan
  return {
    ...plan,
    number: plan.number + 1,
    firsts: layout.firsts,
    base: layout.base,
    groups,
    ended: ended.slice(-ENDED_MAX),
    settings,
  }
}

/** Whether a group was bootstrapped for a plan that was replaced or lost before it named it. */
function isNeedless({ state }: KnownShard, { number, groups }: Plan): boolean {
  if (!state?.moves || state.index < groups.length) return false
  return isUnused(state) && state.moves.plan?.number === number
}

/** Whether a group has finished its last batch, and all shards know that it must receive none. */
function isOver(
  group: string,
  plan: Plan,
  own: ShardState,
  others: MigrationSituation['others'],
): boolean {
  const rest = plan.groups.flatMap((each, shard) => {
    const state = shard === 0 ? own : others[shard]?.state
    // The group itself must know too, unless it has no leader.
    const isLost = each === group && others[shard]?.leader == null
    return each === null || isLost ? [] : [state ?? null]
  })
  const areInformed = rest.every((state) => {
    const { plan: known, gift: outgoing } = state?.moves ?? {}
    const isInvolved =
      outgoing && (outgoing.to === group || state?.index === plan.groups.length - 1)
    return known?.number === plan.number && !isInvolved
  })
  // It owns nothing if the other shards own every hash.
  const there = rest.flatMap((state) =>
    state && state.index < plan.groups.length - 1 ? rangesOf(state) : [],
  )
  return areInformed && widthOf(there) === widthOf([ALL_HASHES])
}

// ---------------------------------------------------------------- changes

/** The target's state once it has imported the items. */
export function withImported(
  own: ShardState,
  { id, range }: OutgoingMigration,
  from: KnownShard,
  firstPlace: number,
): ShardState {
  const moves = migrationStateOf(own)
  const epoch = Math.max(moves.epoch, id, from.state?.moves?.epoch ?? 0) + 1
  const taken = { ...moves.taken, [originOf(from.group)]: { id, isTaken: true } }
  return { ...own, moves: { ...withOwned(moves, range, epoch), taken, firstPlace } }
}

/** The target's state once it has declined the batch. */
export function withDeclined(
  own: ShardState,
  { id }: OutgoingMigration,
  { group }: KnownShard,
): ShardState {
  const moves = migrationStateOf(own)
  const taken = { ...moves.taken, [originOf(group)]: { id, isTaken: false } }
  return { ...own, moves: { ...moves, taken } }
}

function withOwned(moves: MigrationState, range: HashRange, epoch: number): MigrationState {
  const isBack = moves.had.some((before) => overlap(before, range))
  const had = withRange(moves.had, range)
  return {
    ...moves,
    epoch,
    ranges: withRange(moves.ranges, range),
    had: had.length > RANGES_MAX ? [ALL_HASHES] : had,
    returned: isBack ? { range, epoch } : moves.returned,
    since: isBack ? (moves.returned?.epoch ?? moves.since) : moves.since,
  }
}

function takeBack(moves: MigrationState, { range }: OutgoingMigration): MigrationState {
  return { ...withOwned(moves, range, moves.epoch + 1), gift: null }
}

function startNextBatch(situation: MigrationSituation): MigrationState | null {
  const batch = nextBatch(situation)
  if (!batch) return null
  const moves = migrationStateOf(situation.own)
  const epoch = moves.epoch + 1
  const outgoing = { id: epoch, ...batch }
  return { ...moves, epoch, gift: outgoing, ranges: without(moves.ranges, batch.range) }
}

// ---------------------------------------------------------------- batches

/**
 * Picks the next batch. One that adjoins the target's ranges goes first, because it adds a range to
 * neither shard. No batch takes a shard past `RANGES_MAX`.
 */
function nextBatch(situation: MigrationSituation): Pick<OutgoingMigration, 'range' | 'to'> | null {
  const { own, others } = situation
  const { plan, ranges } = migrationStateOf(own)
  if (!plan || plan.isHeld || isPaused(situation)) return null
  const candidates = movesOf(plan, own.index, ranges).flatMap(({ range, to }) => {
    const target = others[to]
    if (!target?.state || !isReady(target, to, plan, situation)) return []
    const theirs = rangesOf(target.state)
    const isBelow = theirs.some(([, last]) => last + 1 === range[0])
    const isAbove = theirs.some(([first]) => first - 1 === range[1])
    const isLow = isBelow || (!isAbove && ranges.some(([first]) => first === range[0]))
    const edge = isLow ? range[0] : range[1]
    if (without(ranges, [edge, edge]).length > RANGES_MAX) return []
    const isAdjacent = isBelow || isAbove
    // The target may need one range for a batch of its own that returns.
    if (!isAdjacent && theirs.length >= RANGES_MAX - 1) return []
    return [{ range, isLow, isAdjacent, to: originOf(target.group) }]
  })
  const next = candidates.find(({ isAdjacent }) => isAdjacent) ?? candidates[0]
  return next ? { range: cut(next.range, next.isLow, situation), to: next.to } : null
}

/** Whether a shard may be offered a batch now. */
function isReady(
  { group, leader, state }: KnownShard,
  shard: number,
  plan: Plan,
  situation: MigrationSituation,
): boolean {
  if (!state?.moves || plan.groups[shard] !== originOf(group)) return false
  if (leader === null || !situation.mayMigrateTo(group)) return false
  return !isUnused(state) || isKnownToAll(shard, plan, situation)
}

/** A new shard gets keys only once all shards have logged its ID, so a recovery can find it. */
function isKnownToAll(
  target: number,
  { groups }: Plan,
  { own, others }: MigrationSituation,
): boolean {
  return groups.every((group, shard) => {
    if (group === null || shard === own.index) return true
    return others[shard]?.state?.moves?.plan?.groups[target] === groups[target]
  })
}

/** Cuts a batch from one end of a range, assuming evenly spread items. Halves it until it fits. */
function cut([first, last]: HashRange, isLow: boolean, situation: MigrationSituation): HashRange {
  const { own, itemCount, itemBytes, batchSize, fits } = situation
  const bySize = Math.max(itemCount / batchSize.count, itemBytes / batchSize.bytes)
  const batchCount = Math.max(1, Math.min(bySize, itemCount))
  const most = { count: 2 * batchSize.count, bytes: 2 * batchSize.bytes }
  let width = Math.min(last - first + 1, Math.ceil(widthOf(rangesOf(own)) / batchCount))
  for (; ; width = Math.ceil(width / 2)) {
    const batch: HashRange = isLow ? [first, first + width - 1] : [last - width + 1, last]
    if (width === 1 || fits(batch, most)) return batch
  }
}
