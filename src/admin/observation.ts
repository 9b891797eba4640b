/** The raw answers that observe.ts collects from a cluster. */
import type { ClusterStatus } from '../protocol/cluster/status.ts'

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
  readonly silences: ReadonlyMap<string, string>
}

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
