/** The raw answers that observe.ts collects from a cluster. */
import type { HealthCondition } from '../protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'

/** All answers that an overview is made of. */
export interface Observation {
  /**
   * The status from the first load balancer that answered, or from the server that was asked
   * instead.
   */
  readonly status: ClusterStatus
  /** The answers of the load balancers; empty if a server was asked instead. */
  readonly balancers: readonly BalancerAnswer[]
  /** The ids of the servers that answered, even if only to refuse a login or TLS. */
  readonly answering: ReadonlySet<string>
  /** The `status` that each server gave, by its id. */
  readonly told: ReadonlyMap<string, ClusterStatus>
  /** The last sample of each member, by its id. */
  readonly samples: ReadonlyMap<string, Sample>
  /** The samples before those, from which rates are computed. */
  readonly before: ReadonlyMap<string, Sample>
  /** Why a member has no sample although it was asked, by its id. */
  readonly silences: ReadonlyMap<string, Silence>
}

export type Silence = HealthCondition<
  'serverUnreachable' | 'loginRequired' | 'connectionsFull' | 'statsUnavailable'
>

export interface BalancerAnswer {
  readonly host: string
  readonly port: number
  /** Why it did not answer; null if it did. */
  readonly failure: string | null
  readonly status: ClusterStatus | null
}

/** A member's `stats`, and when they arrived. */
export interface Sample {
  readonly atMs: number
  readonly stats: ReadonlyMap<string, string>
}

/** A server's own status. In its self-diagnosis, that is the only status there is. */
export function ownStatusOf(
  id: string | null,
  { status, told }: Observation,
): ClusterStatus | undefined {
  return told.get(id ?? '') ?? (status.server === id ? status : undefined)
}

/** Whether a server is reported as dead, or has just failed to answer. */
export function isUnresponsive(
  { id, alive }: Pick<MemberStatus, 'id' | 'alive'>,
  { silences }: Observation,
): boolean {
  return alive === false || silences.get(id)?.code === 'serverUnreachable'
}

export function wantsLogin({ silences }: Observation): boolean {
  return [...silences.values()].some(({ code }) => code === 'loginRequired')
}

/** The progress of the current migration, for people; null if there is none. */
export function movingIn({ told }: Observation): string | null {
  return [...told.values()].find(({ moving }) => moving)?.moving ?? null
}
