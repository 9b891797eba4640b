/**
 * Decides which hash ranges a shard owns after `raftcached recover`, whose data may predate any
 * number of migrations. Pure.
 *
 * There is one rule: a recovered shard claims hashes only while the whole cluster is paused for it.
 *
 * 1. The shard is recovering (`isUnsure`): it owns no keys, and its outgoing range is not imported.
 * 2. Every other shard logs the recovery (`heard`), and is paused from that entry on: it ignores
 *    the group's earlier reports, neither offers nor imports a batch, and retires no shard. Any
 *    report of a paused shard therefore lists all of its ranges, however late the report arrives.
 * 3. With such a report from every shard, the recovered shard claims the hashes that none of them
 *    owns. Only that ends the pause.
 *
 * `pausesOf` defines the pause for both sides. No shard pauses for a group that its plan does not
 * name, so the log of shard 0 has either the recovery or the retirement first, and a retired group
 * never claims a hash. Shards that recover at the same time decide in order of their index.
 */
import { epochOf, isSuccessor, originOf } from '../../../protocol/cluster/cluster-id.ts'
import {
  ALL_HASHES,
  difference,
  type HashRange,
  overlap,
} from '../../../protocol/cluster/hash-ranges.ts'
import {
  equalBoundaries,
  groupsOf,
  migrationStateOf,
  shardOfGroup,
} from '../../../protocol/cluster/shard-map.ts'
import type { MigrationState, Plan, ShardState } from '../../../protocol/cluster/shard-state.ts'
import { GROUP_COMMANDS_MAX } from '../../../protocol/commands/commands.ts'
import { CLOCKLESS_INDEX_MAX, clockIndex, INDEX_GAP } from '../../../protocol/index-gap.ts'

/** Plan numbers skipped by a recovery: load balancers may know plans that are in no log. */
const PLAN_GAP = 1_000_000

interface ShardReport {
  readonly group: string
  readonly state: ShardState | null
  readonly stateIndex: number
  readonly flush: number
}

interface Situation {
  readonly own: ShardState
  readonly group: string
  readonly others: readonly (ShardReport | null)[]
  /** Upper bound of this shard's command sequence numbers. */
  readonly lastSequence: number
  readonly wallMs: number
}

/** Replaces with null each report that predates a known recovery of its group. */
export function withoutSuperseded<T extends ShardReport>(
  own: ShardState,
  others: readonly (T | null)[],
): (T | null)[] {
  const heard = own.moves?.heard?.groups ?? []
  return others.map((other) => {
    return other && heard.some((group) => isSuccessor(group, other.group)) ? null : other
  })
}

/** The state to log after learning of another shard's recovery; null if there is no new one. */
export function withRecoveryLogged({
  own,
  group,
  others,
  lastSequence,
  wallMs,
}: Situation): MigrationState | null {
  const before = own.moves?.heard?.groups ?? []
  const recovering = others.find(
    (other) => other?.state?.moves?.isUnsure && !before.includes(other.group),
  )
  if (!recovering) return null
  const rest = groupsOf(own, group).filter((each) => each !== originOf(recovering.group))
  const groups = [...before.filter((each) => rest.includes(originOf(each))), recovering.group]
  // Record where the recovered log starts: the clock of its next recovery may be behind.
  const start =
    recovering.stateIndex * GROUP_COMMANDS_MAX + (recovering.state?.moves?.firstPlace ?? 0)
  // An earlier recovery continued above the recorded number, and may have passed its uniques on.
  const recorded = own.moves?.heard?.place ?? 0
  const earlier = before.map((each) => sequenceAfterGap(recorded, each, wallMs))
  const highest = Math.max(lastSequence, start, recorded, ...earlier)
  return { ...migrationStateOf(own), heard: { groups, place: highest } }
}

/** The recovered groups for which a shard pauses until they have claimed their ranges. */
function pausesOf(state: ShardState, group: string): string[] {
  const named = groupsOf(state, group)
  return (state.moves?.heard?.groups ?? []).filter((heard) => named.includes(originOf(heard)))
}

/** Whether this shard is paused, because another shard may still be recovering. */
export function isPaused({ own, group, others }: Situation): boolean {
  return pausesOf(own, group).some((recovered) => {
    const state = others[shardOfGroup(recovered)]?.state
    return !state || state.moves?.isUnsure
  })
}

/** The state with which a shard ends its recovery; null while it must wait for other shards. */
export function recoveredOwnership(situation: Situation): MigrationState | null {
  const { own, group, others, lastSequence, wallMs } = situation
  const answers = answersTo(situation)
  if (!answers) return null
  const moves = migrationStateOf(own)
  const self = originOf(group)
  const all = [...answers.values()]
  const held = all.flatMap((their) => (their.isUnsure ? [] : their.ranges))
  const pending = []
  for (const [source, { gift: outgoing, isUnsure }] of answers) {
    if (!outgoing || isUnsure) continue
    const last = (outgoing.to === self ? moves : answers.get(outgoing.to))?.taken[source]
    if (last && last.id > outgoing.id) return null // stale report: wait for a newer one
    if (last?.id !== outgoing.id || !last.isTaken) pending.push({ ...outgoing, source })
  }
  const taken = { ...moves.taken }
  for (const { id, range, to, source } of pending.sort((a, b) => b.id - a.id)) {
    // In the lost log, this shard imported the range and migrated it on, unknown to the source.
    const isPassedOn = to === self && held.some((theirs) => overlap(theirs, range))
    if (isPassedOn) taken[source] = { id, isTaken: true }
    else held.push(range)
  }
  // If two recovering shards remember the same range, the one with the newer data owns it.
  for (const their of all.filter(({ isUnsure }) => isUnsure)) {
    const ours = their.epoch > moves.epoch ? [] : storedRanges(moves)
    held.push(...difference(storedRanges(their), ours))
  }
  const epochs = all.flatMap((their) => [their.epoch, their.taken[self]?.id ?? 0])
  const epoch = Math.max(moves.epoch, ...epochs) + 1
  // The lost data may have continued from the CAS uniques of any shard.
  // Flush numbers count too: other shards would skip a flush_all with a lower one.
  const flushes = others.map((other) => other?.flush ?? 0)
  const theirs = Math.max(0, ...flushes, ...all.map(({ heard }) => heard?.place ?? 0))
  const highest = sequenceAfterGap(theirs, group, wallMs)
  return {
    ...moves,
    epoch,
    since: epoch,
    returned: null,
    had: [ALL_HASHES],
    gift: null,
    taken,
    ranges: difference([ALL_HASHES], held),
    firstPlace: moves.firstPlace + Math.max(0, highest - lastSequence),
    plan: own.index === 0 ? planAfterGap(own, [self, ...answers.keys()]) : moves.plan,
    isUnsure: undefined,
  }
}

/**
 * Where a recovered group continues if the other shards know of sequence numbers up to `lastSequence`. A
 * log recovered with a correct clock is already above all of them, and a gap would take it past the
 * clock, where a later restore would issue its uniques again.
 */
function sequenceAfterGap(lastSequence: number, group: string, wallMs: number): number {
  const index = lastSequence / GROUP_COMMANDS_MAX
  const isClockless = index < CLOCKLESS_INDEX_MAX || index > clockIndex(wallMs)
  return lastSequence + (isClockless ? 2 * epochOf(group) * INDEX_GAP * GROUP_COMMANDS_MAX : 0)
}

/** Returns a plan that supersedes all lost plans. If none survived, it keeps `groups`. */
function planAfterGap(own: ShardState, groups: readonly string[]): Plan | null {
  // No other shard has confirmed this plan. A newer one must be able to restart the recovery.
  if (groups.length === 1) return own.moves?.plan ?? null
  const plan = own.moves?.plan ?? {
    number: 0,
    firsts: equalBoundaries(groups.length),
    groups,
    ended: [],
    flush: 0,
    isHeld: false,
    settings: {},
  }
  return { ...plan, number: plan.number + PLAN_GAP }
}

/** The other shards' states by original group ID; null until all have paused for this shard. */
function answersTo({ own, group, others }: Situation): Map<string, MigrationState> | null {
  const answers = new Map<string, MigrationState>()
  let count = Number.POSITIVE_INFINITY
  for (const [shard, origin] of groupsOf(own, group).entries()) {
    if (origin === null || shard === own.index || shard >= count) continue
    const other = others[shard]
    const their = other?.state?.moves
    if (!other?.state || !their || !pausesOf(other.state, other.group).includes(group)) return null
    if (their.isUnsure && shard < own.index) return null
    answers.set(originOf(other.group), their)
    // `raftcached recover --lost` may have taken its count from a plan that no surviving log has.
    // The shards that such a plan added own no keys, and may not exist.
    const isOriginal = !own.moves?.plan && !their.isUnsure && originOf(other.group) === origin
    if (isOriginal) count = other.state.count
  }
  return answers
}

/** The ranges whose items a shard stores. */
export function storedRanges({ ranges, gift: outgoing }: MigrationState): readonly HashRange[] {
  return outgoing ? [...ranges, outgoing.range] : ranges
}
