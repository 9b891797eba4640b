/** Decides which other member may answer a starting member's clients. Pure. */
import { originOf } from '../../protocol/cluster/cluster-id.ts'
import type { TargetState } from './relay-stream.ts'

/** What the starting member knows about itself before it has loaded anything. */
export interface OwnFacts {
  readonly id: string
  /** The cluster ID in its token, and that of its data; null without data. */
  readonly origin: string
  readonly cluster: string | null
  /** The term in its vote file. */
  readonly term: number
  /** Whether it may serve clients even if other members require a login; see admission.ts. */
  readonly isAdmitted: boolean
}

/**
 * A confirmed read proves only that the target has a majority of its own cluster. That may be the other
 * side of a recovery, or a restored image (split-rules.ts), which would return outdated items.
 */
export function mayRelayTo(target: TargetState, own: OwnFacts): boolean {
  if (!target.isServing || (target.needsLogin && !own.isAdmitted)) return false
  if (own.cluster === null) return originOf(target.cluster) === own.origin
  if (target.cluster !== own.cluster || target.term < own.term) return false
  // The image of a sole voter needs no other member to confirm its reads.
  const { members } = target
  return members.filter(({ voter }) => voter).length > 1 || members.some(({ id }) => id === own.id)
}
