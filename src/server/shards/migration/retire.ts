/**
 * Decides when a server leaves a group that is not in the plan, or that does not add it. Pure. Until
 * then it forwards its clients' requests, so the delay costs them nothing.
 */

/**
 * How long a retired shard's servers stay together. They learn of the retirement at different
 * times, and in-flight writes need a quorum to be answered.
 */
const ENDED_MS = 2_000
/** How long a new member may know only a plan older than the one that it joined for. */
const UNUSED_MS = 5_000
/** How long a server waits to be added by a group, which may have lost its leader meanwhile. */
const UNADMITTED_MS = 10_000

export interface RetirementSituation {
  /** Whether the plan has retired the server's group. */
  readonly hasEnded: boolean
  /** Whether the plan names another group for the server's shard. */
  readonly isReplaced: boolean
  /** Whether the plan has a shard with the server's shard index. */
  readonly isListed: boolean
  /** Whether the plan names the server's group. */
  readonly isNamed: boolean
  /** Whether the server has an empty log and knows no leader. */
  readonly isEmpty: boolean
  /** Whether the group exists and is not full, but none of its leaders has reached the server. */
  readonly isUnadmitted: boolean
  /** Only a load balancer can assign the server to another shard. */
  readonly hasBalancer: boolean
}

export class Retirement {
  #sinceMs: number | null = null

  isDue(situation: RetirementSituation, nowMs: number): boolean {
    const staysMs = staysMsIn(situation)
    if (staysMs === null) {
      this.#sinceMs = null
      return false
    }
    this.#sinceMs ??= nowMs
    return situation.hasBalancer && nowMs - this.#sinceMs >= staysMs
  }
}

export function hasReasonToLeave(situation: RetirementSituation): boolean {
  return staysMsIn(situation) !== null
}

/** @returns null if there is no reason to leave. */
function staysMsIn(situation: RetirementSituation): number | null {
  const { hasEnded, isReplaced, isListed, isNamed, isEmpty, isUnadmitted } = situation
  // The group that replaces this one needs servers.
  if (hasEnded) return isListed ? 0 : ENDED_MS
  if (isReplaced) return UNUSED_MS
  // The group never started, so no plan will retire it. An empty log has nothing to lose.
  if (isEmpty && !isNamed) return UNUSED_MS
  return isEmpty && isUnadmitted ? UNADMITTED_MS : null
}
