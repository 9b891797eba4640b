/**
 * Health conditions that servers and load balancers report in `status`. admin/diagnosis.ts turns
 * them into problems. Codes are stable, and readers must accept unknown codes.
 */
import {
  extensible,
  isCount,
  isText,
  listOf,
  optional,
  orNull,
  type Shaped,
  shaped,
} from './shape.ts'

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
  | 'linkFailed'
  | 'filesLost'
  | 'diskFailed'
  | 'foreignData'
  | 'historyDiffers'
  | 'serverNotJoined'
  | 'versionTooOld'
  | 'notReplicated'
  | 'shardRecovering'
  | 'migrationDeclined'

export type ConditionCode = MemberCode | ProcessCode

const CONDITION = {
  code: extensible<ConditionCode>(),
  /** Human-readable. */
  text: isText,
  /** The affected shard, if any. */
  shard: optional(isCount),
}
export type HealthCondition = Shaped<typeof CONDITION>

const CONDITIONS_MAX = 256

export const areConditions = listOf(shaped(CONDITION), CONDITIONS_MAX)

export const NOT_MEMBER: HealthCondition = { code: 'notMember', text: 'no member' }
export const LOADING_DATA: HealthCondition = {
  code: 'serverStarting',
  text: 'is starting: it is loading its data',
}

export const NOTED = {
  /** The joined texts; null for a healthy voter. */
  note: orNull(isText),
  /** Absent if there are none. */
  conditions: optional(areConditions),
}
/** The conditions of a member. */
export type Noted = Shaped<typeof NOTED>

export function noted(conditions: readonly HealthCondition[]): Noted {
  if (conditions.length === 0) return { note: null }
  return { note: conditions.map(({ text }) => text).join('; '), conditions }
}

export function isStarting({ conditions = [] }: Noted): boolean {
  return conditions.some(({ code }) => code === 'serverStarting')
}

/** By code, the beginning of a condition's text as servers send it, and the words that people see instead. */
const WORDINGS: Readonly<Partial<Record<ConditionCode, readonly [string, string]>>> = {
  standby: ['learner, stands by', 'learner, standby'],
  removalBlocked: ['shall leave, kept', 'cannot be removed yet'],
  logCorrupt: ['log damaged', 'has a corrupt log'],
  diskCorrupt: ['disk rots', 'has disk corruption'],
  duplicateServer: ['runs twice: also', 'has a duplicate process'],
}

/** The condition with its text in standard terms. */
export function forDisplay(condition: HealthCondition): HealthCondition {
  const [sent, words] = WORDINGS[condition.code] ?? []
  if (sent === undefined || !condition.text.startsWith(sent)) return condition
  return { ...condition, text: `${words}${condition.text.slice(sent.length)}` }
}

/** @returns null if there are no conditions. */
export function describeConditions(conditions: readonly HealthCondition[]): string | null {
  return noted(conditions.map(forDisplay)).note
}
