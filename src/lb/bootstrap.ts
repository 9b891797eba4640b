/**
 * Decides which cluster a load balancer serves: it bootstraps a new one, or adopts one. Pure.
 *
 * When two servers have registered and none belongs to a cluster, the earlier one is asked to
 * bootstrap. That choice is on disk before it is announced, and is made only once: no other server
 * may ever bootstrap the cluster, and once it exists not even that one. Only the first load balancer
 * in the servers' list does this. Servers with data register before they load it, so a slow start is
 * not mistaken for a first start.
 *
 * If no server has the cluster's data, a load balancer can't know whether that data is lost or only
 * late. So it never replaces the cluster, and says which data an operator would have to remove
 * (advice.ts).
 */
import type { Report } from '../protocol/cluster/balancer.ts'
import { isSuccessor, originOf, recoveryOf } from '../protocol/cluster/cluster-id.ts'
import type { ShardPosition } from '../protocol/cluster/shard-state.ts'
import type { Registry } from './registry.ts'

/** What a load balancer stores on disk. */
export interface ClusterRecord {
  readonly cluster: string
  /** The server that may bootstrap the cluster; null once the cluster exists. */
  readonly formedBy: string | null
}

/** Write the record to disk, and call `clusterSaved` when it is durable. */
export type Save = { readonly kind: 'save'; readonly record: ClusterRecord }

export interface BootstrapOptions {
  readonly nowMs: number
  readonly record: ClusterRecord | null
  readonly createClusterId: () => string
  /** Undefined in an unsharded cluster. */
  readonly shard?: () => ShardPosition | undefined
  /** Whether a new group has a replication factor of one. */
  readonly isSingle?: () => boolean
}

interface BootstrapTiming {
  readonly formAfterMs: number
  readonly deadMs: number
}

export class Bootstrap {
  readonly #options: BootstrapOptions
  readonly #registry: Registry
  readonly #timing: BootstrapTiming
  #record: ClusterRecord | null
  #isSaved: boolean
  /** A recovered cluster that servers report, which would replace this balancer's cluster. */
  #claim: { readonly cluster: string; readonly sinceMs: number; heardMs: number } | null = null
  #isBootstrapperGone = false
  /** The members, as the cluster's last leader reported them. */
  members: Report['members']

  constructor(options: BootstrapOptions, registry: Registry, timing: BootstrapTiming) {
    this.#options = options
    this.#registry = registry
    this.#timing = timing
    this.#record = options.record
    this.#isSaved = options.record !== null
  }

  get record(): ClusterRecord | null {
    return this.#record
  }

  /** The record, if it is durable and may therefore be announced. */
  get savedRecord(): ClusterRecord | null {
    return this.#isSaved ? this.#record : null
  }

  get claimedCluster(): string | null {
    return this.#claim?.cluster ?? null
  }

  /** How many servers must register before the cluster is bootstrapped. */
  get serversNeeded(): number {
    return this.#options.isSingle?.() ? 1 : 2
  }

  /** The record is durable. That counts only if it is still the newest one. */
  saved(record: ClusterRecord): void {
    if (record === this.#record) this.#isSaved = true
  }

  /** The chosen server joined another shard before it was asked to bootstrap, so another one may. */
  bootstrapperGone(): void {
    this.#isBootstrapperGone = true
  }

  /** Adopts the group that the resharding plan names for this shard. */
  adoptGroup(group: string): Save[] {
    if (this.#record && originOf(this.#record.cluster) === group) return []
    return this.#save({ cluster: group, formedBy: null })
  }

  receive(nowMs: number, report: Report): Save[] {
    const saves = [...this.#maybeAdopt(nowMs, report), ...this.#maybeFormed(report)]
    if (report.members && report.cluster === (this.#record?.cluster ?? null)) {
      this.members = report.members
    }
    return saves
  }

  /**
   * @param mayForm Whether the other shards are ready to be bootstrapped too.
   * @returns null if no bootstrap server remains to be chosen.
   */
  tick(nowMs: number, mayForm: boolean): Save[] | null {
    if (!this.#record) {
      const formedBy = mayForm ? this.chooseBootstrapper(nowMs) : null
      if (formedBy === null) return []
      return this.#save({ cluster: this.#options.createClusterId(), formedBy })
    }
    if (!this.#isBootstrapperGone) return null
    const live = this.#registry.live(nowMs)
    const free = live.find((server) => server.mayForm && server.report.cluster === null)
    if (!free) return []
    this.#isBootstrapperGone = false
    return this.#save({ cluster: this.#record.cluster, formedBy: free.report.id })
  }

  /** The server that should bootstrap the cluster; null if it is too early, or a cluster exists. */
  chooseBootstrapper(nowMs: number): string | null {
    // If any server belongs to a cluster, even a dead one, that cluster exists.
    if (this.#record || this.#registry.reports.some(({ cluster }) => cluster !== null)) return null
    const known = this.#registry.live(nowMs)
    if (known.some(({ report }) => report.waits !== undefined)) return null
    const live = known.filter(({ mayForm }) => mayForm)
    const isEarly = nowMs - this.#options.nowMs < this.#timing.formAfterMs
    if (live.length < this.serversNeeded || isEarly) return null
    const [first] = live.sort((a, b) => a.firstHeardMs - b.firstHeardMs)
    return first?.report.id ?? null
  }

  /**
   * Adopts the cluster that a server reports: an existing one, or this balancer's own after a
   * recovery.
   *
   * A cluster that has a leader needs no recovery, and its members stop once it counts as recovered.
   * So a recovered cluster is adopted only after a delay in which an old leader can still report.
   */
  #maybeAdopt(nowMs: number, { cluster }: Report): Save[] {
    const leader = this.#registry.leader(nowMs)
    if (leader) this.#claim = null
    if (leader || cluster === null || cluster === this.#record?.cluster) return []
    if (this.#record && !isSuccessor(cluster, this.#record.cluster)) return []
    if (recoveryOf(cluster) !== '' && !this.#isClaimed(nowMs, cluster)) return []
    this.#claim = null
    return this.#save({ cluster, formedBy: null })
  }

  /** Whether this recovered cluster, and no earlier recovery, has been reported for long enough. */
  #isClaimed(nowMs: number, cluster: string): boolean {
    const claim = this.#claim
    const { deadMs } = this.#timing
    const isStale = !claim || nowMs - claim.heardMs > deadMs
    if (isStale || isSuccessor(claim.cluster, cluster)) {
      this.#claim = { cluster, sinceMs: nowMs, heardMs: nowMs }
      return false
    }
    if (claim.cluster !== cluster) return false
    claim.heardMs = nowMs
    return nowMs - claim.sinceMs >= deadMs
  }

  /**
   * Records that the cluster exists once it has data. The bootstrap server may come back without its
   * data, and must not bootstrap a second cluster then.
   */
  #maybeFormed({ cluster, commitIndex }: Report): Save[] {
    const record = this.savedRecord
    if (!record?.formedBy || record.cluster !== cluster || commitIndex === 0) return []
    return this.#save({ cluster, formedBy: null })
  }

  #save(record: ClusterRecord): Save[] {
    // A change of `formedBy` alone announces the same cluster, so servers need not wait for the disk.
    const isSame = record.cluster === this.#record?.cluster
    this.#isSaved &&= isSame
    if (!isSame) this.members = undefined
    this.#record = record
    return [{ kind: 'save', record }]
  }
}
