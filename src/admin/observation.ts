/** The raw answers that observe.ts collects from a cluster. */
import type { HealthCondition } from '../protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'

export interface Observation {
  /** From the first load balancer that replied, or from the queried server. */
  readonly status: ClusterStatus
  /** Empty if a server was queried instead. */
  readonly balancers: readonly BalancerAnswer[]
  /** The IDs of the servers that replied, even if only to reject a login or TLS, or that a member hears. */
  readonly answering: ReadonlySet<string>
  /** Each server's own `status` reply, by server ID. */
  readonly told: ReadonlyMap<string, ClusterStatus>
  /** The latest sample of each member, by server ID. */
  readonly samples: ReadonlyMap<string, Sample>
  /** The previous samples, from which rates are computed. */
  readonly before: ReadonlyMap<string, Sample>
  /** Why a queried member has no sample, by server ID. */
  readonly silences: ReadonlyMap<string, QueryFailure>
  /** The reply to `stats settings` of one member, preferably the leader. */
  readonly settings?: ReadonlyMap<string, string> | undefined
  /** In a server's self-diagnosis: whether each of its peers requires a login, by server ID. */
  readonly peerLogins?: ReadonlyMap<string, boolean> | undefined
}

export type QueryFailure = Omit<HealthCondition, 'code'> & {
  readonly code:
    | 'serverUnreachable'
    | 'serverSlow'
    | 'loginRequired'
    | 'connectionsFull'
    | 'statsUnavailable'
  /** The server has refused a login through a tunnel, because it requires none. */
  readonly hasNoUsers?: true
}

export interface BalancerAnswer {
  /** Its address for clients, as given. */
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

/** What one status shows, without querying the members. */
export function observationFrom(status: ClusterStatus): Observation {
  const empty = new Map<string, never>()
  const heard = { told: empty, samples: empty, before: empty, silences: empty }
  return { status, balancers: [], answering: new Set(), ...heard }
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

export function isLoginRequired({ silences }: Observation): boolean {
  return [...silences.values()].some(({ code }) => code === 'loginRequired')
}

/** The progress of the current migration, for people; null if there is none. */
export function migrationProgress({ told }: Observation): string | null {
  return [...told.values()].find(({ moving }) => moving)?.moving ?? null
}

/** Why the queried server can reach no other member, whatever their state; null if it may reach them. */
export function whyOffline({ status: { leader, whyNoAddress } }: Observation): string | null {
  if (leader !== null || whyNoAddress === undefined) return null
  return `this server waits for a peer address: ${whyNoAddress}`
}
