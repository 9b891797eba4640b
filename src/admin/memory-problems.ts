/** The problems of memory that kept items fill, and of sessions that are not kept. Pure. */

import { advise, MEMORY_OPTION } from '../options/advice.ts'
import { keepAdviceFor } from '../protocol/cluster/unprotected-keys.ts'
import { counted } from '../protocol/words.ts'
import { unprotectedOf } from './differences.ts'
import { shortSizeText } from './format.ts'
import { isMemoryFull, memoryOf } from './gauges.ts'
import type { MemberStats } from './member-stats.ts'
import type { Observation } from './observation.ts'
import { type MemberOverview, nameOf, type ObservedShard } from './observed-shard.ts'
import type { Details, ProblemDraft } from './problems.ts'
import { type ProblemCode, problem } from './problems.ts'

/** Under `when-full evict`, kept items can be evicted from three quarters of the limit on. */
const KEPT_WARNING_SHARE = 0.7
/** Eviction frees memory in batches, so a full store stays a little below its limit. */
const FULL_SHARE = 0.9

const EVICT_KEPT: Details = {
  advice: advise`Raise ${MEMORY_OPTION}, or let the least used kept items be evicted.`,
  commands: ['raftcached config when-full evict'],
}

export function memoryProblems(
  member: MemberOverview,
  { shard, status }: ObservedShard,
): ProblemDraft[] {
  const { id: server, keptEvictions, unevictableBytes, memoryLimitBytes } = member
  const found = (code: ProblemCode, text: string, details?: Details): ProblemDraft[] => [
    problem(code, `${nameOf(member)} ${text}`, { server, shard, ...details }),
  ]
  const memory = memoryOf(member)
  // Only the leader's limit decides whether a write is accepted, or an item evicted.
  const isLeader = server === status.leader
  if (member.whenFull === 'evict') {
    const share = memoryLimitBytes ? (unevictableBytes ?? 0) / memoryLimitBytes : 0
    if (!isLeader || share < KEPT_WARNING_SHARE) return []
    const kept = keptEvictions
      ? found(
          'keptEvicted',
          `has evicted ${counted(keptEvictions, 'kept item')} for lack of memory: ${memory?.text}`,
        )
      : found(
          'keptNearLimit',
          `will evict the least used kept items once its memory is full: ${memory?.text}`,
        )
    const starvation = starvationOf(member)
    return starvation ? [...kept, ...found('cacheStarved', starvation)] : kept
  }
  const remedy = memoryRemedyFor(member)
  if (isLeader && isMemoryFull(member)) {
    const impact = 'reads continue, writes that need space may be refused'
    return found('memoryFull', `has reached its memory limit: ${memory?.text}`, {
      impact,
      ...remedy,
    })
  }
  return memory?.isNear
    ? found('memoryLow', `is near its memory limit: ${memory.text}`, remedy)
    : []
}

/** Describes a cache that does not fit into the memory that the kept items leave; null if it fits. */
function starvationOf(stats: MemberStats): string | null {
  const { itemBytes, unevictableBytes, memoryLimitBytes, evictions, keptEvictions } = stats
  if (itemBytes === null || unevictableBytes === null || !memoryLimitBytes) return null
  const evictedCount = (evictions ?? 0) - (keptEvictions ?? 0)
  if (evictedCount === 0 || itemBytes < FULL_SHARE * memoryLimitBytes) return null
  const size = `${shortSizeText(itemBytes - unevictableBytes)} of ${shortSizeText(memoryLimitBytes)}`
  return `has a starved cache: kept items leave the cache ${size}, and it has evicted ${counted(evictedCount, 'cached item')}`
}

/** A store that evicts nothing may hold data, for which eviction is no remedy. */
function memoryRemedyFor({ cache }: MemberStats): Details {
  return cache === null ? {} : EVICT_KEPT
}

/** Without cache mode, a flush removes kept keys too, so nothing has promised that sessions survive one. */
export function unkeptSessions(
  observation: Observation,
  shards: readonly ObservedShard[],
): ProblemDraft[] {
  const unprotected = unprotectedOf(observation, shards)
  if (!unprotected?.found.some(({ use }) => use === 'session')) return []
  const isCacheMode = shards.some(({ members }) => members.some(hasCacheMode))
  const advice = (unprotected.isVolatile || isCacheMode) && keepAdviceFor(unprotected)
  if (!advice) return []
  const { text, commands } = advice
  const code = unprotected.isVolatile ? 'sessionsVolatile' : 'sessionsNotKept'
  if (commands.length > 0) return [problem(code, text, { commands })]
  const fallback = unprotected.isVolatile
    ? ' With --persist-sessions in place of --volatile-cache, new sessions survive restarts.'
    : ''
  return [problem(code, text, { advice: `A short prefix can cover many.${fallback}` })]
}

function hasCacheMode({ cache }: MemberStats): boolean {
  return cache === 'cacheMode' || cache === 'persistSessions'
}
