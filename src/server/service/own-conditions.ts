/** The conditions that a server reports about itself in `status`. Pure. */
import { addressText } from '../../io/io.ts'
import type { HealthCondition } from '../../protocol/cluster/conditions.ts'
import type { HeardBalancer } from '../discovery/balancer-link.ts'
import { RECENT_MS, type RefusalReason } from '../requests/metrics.ts'

const LATELY = `in the last ${RECENT_MS / 1_000} s`
const FAILED = { code: 'requestsFailed', text: `requests failed ${LATELY}` } as const

const REFUSALS: Partial<Record<RefusalReason, HealthCondition>> = {
  memory: { code: 'memoryFull', text: `writes were refused for lack of memory ${LATELY}` },
  disk: { code: 'diskRefusals', text: `requests were refused for lack of disk space ${LATELY}` },
}

const NOTHING_TO_EVICT: HealthCondition = {
  code: 'memoryFull',
  text: `writes were refused for lack of memory ${LATELY}: the remaining items cannot be evicted`,
}

export const NOT_REPLICATED: HealthCondition = {
  code: 'notReplicated',
  text: 'the data is not replicated yet: one server accepts writes until a second has caught up',
}

export function ownConditions(
  refusals: readonly RefusalReason[],
  balancers: readonly HeardBalancer[],
  isEvicting: boolean,
): HealthCondition[] {
  const unreachable = balancers.flatMap(({ address, isSilent, foreign }): HealthCondition[] => {
    if (foreign !== undefined && !isSilent) {
      return [
        {
          code: 'foreignData',
          text: `load balancer ${addressText(address)} belongs to another cluster, and refuses this server: ${foreign}`,
        },
      ]
    }
    const text = `load balancer ${addressText(address)} does not answer servers`
    return isSilent ? [{ code: 'balancerUnreachable', text }] : []
  })
  const conditionOf = (reason: RefusalReason): HealthCondition =>
    isEvicting && reason === 'memory' ? NOTHING_TO_EVICT : (REFUSALS[reason] ?? FAILED)
  return [...new Set(refusals.map(conditionOf)), ...unreachable]
}
