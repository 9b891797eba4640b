/**
 * Decides when a server leaves a group that the plan does not have. Pure.
 *
 * In: what is known of its group, again and again. Out: whether it is to begin anew now. While it stays it passes
 * on its clients' requests, so to wait costs them nothing.
 */

/**
 * So long the servers of a shard that has ended stay together. Not all hear of the end at once, and only a
 * majority can answer the writes that are still on their way to its log.
 */
const ENDED_MS = 2_000
/** A server that has just joined may know an older plan than the one it has joined for; not for so long. */
const IN_VAIN_MS = 5_000

export interface EndingSituation {
  /** Whether the plan says that its group has ended. */
  readonly hasEnded: boolean
  /** Whether the plan has a shard with the number of its own. */
  readonly hasPlace: boolean
  /** Whether the plan names its group. */
  readonly isNamed: boolean
  /** Whether it has no entry in its log, and knows no leader. */
  readonly isEmpty: boolean
  /** Only a load balancer can tell it which shard to join. */
  readonly hasBalancer: boolean
}

export class Ending {
  #sinceMs: number | null = null

  isDue(situation: EndingSituation, nowMs: number): boolean {
    const staysMs = staysMsIn(situation)
    if (staysMs === null) {
      this.#sinceMs = null
      return false
    }
    this.#sinceMs ??= nowMs
    return situation.hasBalancer && nowMs - this.#sinceMs >= staysMs
  }
}

/** @returns null if there is no reason to leave. */
function staysMsIn({ hasEnded, hasPlace, isNamed, isEmpty }: EndingSituation): number | null {
  // The group that takes the place of this one needs servers.
  if (hasEnded) return hasPlace ? 0 : ENDED_MS
  // Its group never began, so no plan will name it as ended. Without any entry there is nothing to lose.
  return isEmpty && !isNamed ? IN_VAIN_MS : null
}
