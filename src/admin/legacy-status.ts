/**
 * Derives typed facts from the status of releases 8ffca87 and older, which report only sentences,
 * and from leaders' `waiting` replies. This is the only file that may parse them. Pure.
 */
import {
  type ConditionCode,
  forDisplay,
  type HealthCondition,
  type Noted,
} from '../protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'

type Patterns = readonly (readonly [RegExp, ConditionCode])[]

const NOTES: Patterns = [
  [/^no member$/, 'notMember'],
  [/^learner, stands by/, 'standby'],
  [/^learner, .* behind/, 'catchingUp'],
  [/^(learner, silent|silent|dead) /, 'cutOff'],
  [/^shall leave/, 'removalBlocked'],
  [/^log damaged/, 'logCorrupt'],
  [/^disk rots/, 'diskCorrupt'],
  [/^out of disk space/, 'diskFull'],
  [/^slow disk/, 'diskSlow'],
  [/^runs twice/, 'duplicateServer'],
]

const MIGRATIONS: Patterns = [
  [/was recovered/, 'shardRecovering'],
  [/has declined/, 'migrationDeclined'],
]

export function memberConditions({ note, conditions }: Noted): readonly HealthCondition[] {
  // An old load balancer clears an outdated note, but passes its conditions on.
  if (note === null) return []
  const parse = (text: string): HealthCondition => {
    return { code: NOTES.find(([pattern]) => pattern.test(text))?.[1] ?? 'unknownCondition', text }
  }
  return (conditions ?? note.split('; ').map(parse)).map(forDisplay)
}

export function processConditions(status: ClusterStatus): readonly HealthCondition[] {
  const { conditions, moving: text = '' } = status
  return conditions ?? MIGRATIONS.flatMap(([is, code]) => (is.test(text) ? { code, text } : []))
}

/** Strips durations and entry counts, so that a `waiting` reason is printed only once. */
export function withoutProgressCounters(reason: string): string {
  return reason.replace(/[\d.,]+ (ms|s|entries)\b/g, '')
}

/** Whether this status came from the expected server, and not from another one at its address. */
export function isStatusOf(expected: MemberStatus, status: ClusterStatus): boolean {
  const { server, cluster, members } = status
  if (server !== undefined) return server === expected.id
  if (cluster === null) return expected.cluster === null
  // An old server does not name itself, but it reports no term except its own.
  return members.every((member) => (member.id === expected.id) === (member.term !== null))
}

/** Splits the reply to `shard-count`. Released servers send no field for the percentage left. */
export function reshardingStage(progress: string): { percent: number | null; stage: string } {
  const [head = '', percent] = /^([\d.]+) %/.exec(progress) ?? []
  return { percent: percent ? Number(percent) : null, stage: progress.slice(head.length) }
}

/** Whether a member has been unresponsive for `--evict-after`. Only its leader's note says so. */
export function isDeclaredDead(note: string | null): boolean {
  return /(^|; )dead /.test(note ?? '')
}

/** Strips `--evict-after` from a text that quotes the leader's note about an unresponsive voter. */
export function withoutTimeUntilDead(text: string): string {
  return text.replace(/, dead after \d+ s/, '')
}
