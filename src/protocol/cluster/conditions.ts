/**
 * Conditions: the typed facts about health that servers and load balancers report in `status`.
 * admin/diagnosis.ts turns them into problems.
 *
 * Codes are stable. A reader must accept codes that it does not know.
 */
import { isCount, isName, listOf, optional, shaped } from './shape.ts'

/** The states of a member that are not a problem. */
export const NORMAL_STATES = ['notMember', 'catchingUp', 'standby'] as const

/** What is reported about a member, by itself, its leader or a load balancer. */
type MemberCode =
  | (typeof NORMAL_STATES)[number]
  | 'cutOff'
  | 'removalBlocked'
  | 'logCorrupt'
  | 'diskCorrupt'
  | 'diskFull'
  | 'diskSlow'
  | 'duplicateServer'
  | 'serverStarting'
  | 'unknownCondition'

/** What the process that answers `status` has observed itself. */
type ProcessCode =
  | 'memoryFull'
  | 'diskRefusals'
  | 'requestsFailed'
  | 'balancerUnreachable'
  | 'shardRecovering'
  | 'migrationDeclined'

export type ConditionCode = MemberCode | ProcessCode

export interface HealthCondition<Code extends string = ConditionCode> {
  readonly code: Code
  /** For people; only admin/legacy-status.ts may parse it. */
  readonly text: string
  /** The shard that it is about, if any. */
  readonly shard?: number
}

export const NOT_MEMBER: HealthCondition = { code: 'notMember', text: 'no member' }

/** The conditions of a member. */
export interface Noted {
  /**
   * Their texts; null for a healthy voter. Releases 8ffca87 and older parse it, so its wording must
   * not change.
   */
  readonly note: string | null
  /** Absent if there are none, or if a server or load balancer of those releases reported the note. */
  readonly conditions?: readonly HealthCondition[] | undefined
}

export function noted(conditions: readonly HealthCondition[]): Noted {
  if (conditions.length === 0) return { note: null }
  return { note: conditions.map(({ text }) => text).join('; '), conditions }
}

const CONDITIONS_MAX = 256

export const areConditions = optional(
  listOf(
    shaped({ code: isName, text: (value) => typeof value === 'string', shard: optional(isCount) }),
    CONDITIONS_MAX,
  ),
)
