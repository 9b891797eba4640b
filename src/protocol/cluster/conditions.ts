/**
 * Health conditions that servers and load balancers report in `status`. admin/diagnosis.ts turns
 * them into problems. Codes are stable, and readers must accept unknown codes.
 */
import { isCount, isName, listOf, optional, shaped } from './shape.ts'

/** Member states that are not problems. */
export const NORMAL_STATES = ['notMember', 'catchingUp', 'standby'] as const

/** Conditions of a member, reported by the member, its leader or a load balancer. */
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

/** Conditions observed by the process that serves `status`. */
type ProcessCode =
  | 'memoryFull'
  | 'diskRefusals'
  | 'requestsFailed'
  | 'balancerUnreachable'
  | 'serverNotJoined'
  | 'notReplicated'
  | 'shardRecovering'
  | 'migrationDeclined'

export type ConditionCode = MemberCode | ProcessCode

export interface HealthCondition<Code extends string = ConditionCode> {
  readonly code: Code
  /** Human-readable. Only admin/legacy-status.ts may parse it. */
  readonly text: string
  /** The affected shard, if any. */
  readonly shard?: number
}

export const NOT_MEMBER: HealthCondition = { code: 'notMember', text: 'no member' }

/** The conditions of a member. */
export interface Noted {
  /** The joined texts; null for a healthy voter. Frozen: releases up to 8ffca87 parse it. */
  readonly note: string | null
  /** Absent if there are none, or if the note comes from one of those releases. */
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
