/** The cluster of a scenario: servers with a load balancer, or a token cluster. */
import type { ReadMode } from '../../../src/protocol/cluster/status.ts'
import { type Places, type ProcessCluster, TestCluster } from '../../support/cluster.ts'
import { TestTokenCluster } from '../../support/token-cluster.ts'
import { enableCacheMode, SERVE_SETTINGS } from './cache-mode.ts'
import type { Fault, Nemesis } from './nemesis.ts'
import { RollingUpgrade } from './upgrade.ts'

export const READY_MS = 30_000

export interface DeploymentOptions {
  readonly seconds: number
  readonly places: Places
  readonly reads: ReadMode
  readonly isCacheMode: boolean
  /** A token cluster has no load balancer, and is always in cache mode. */
  readonly hasToken: boolean
  /** The directory of the build that the processes start with. */
  readonly upgradeFrom: string | undefined
}

export interface Deployment {
  readonly cluster: ProcessCluster
  /** The servers' default of `--request-timeout`. */
  readonly requestTimeoutMs: number
  /** Resolves once the cluster has formed, and has its settings. */
  readonly start: () => Promise<void>
  /** The operator's steps, which run among the faults. */
  readonly steps: (nemesis: Nemesis) => Fault[]
  /** What went wrong with those steps. */
  readonly problems: () => string[]
}

export function createDeployment(options: DeploymentOptions): Promise<Deployment> {
  return options.hasToken ? withToken(options) : withBalancer(options)
}

async function withBalancer(options: DeploymentOptions): Promise<Deployment> {
  const { places, upgradeFrom } = options
  const upgrade = upgradeFrom === undefined ? null : new RollingUpgrade(places, upgradeFrom)
  // Servers that pause for long are evicted and then rejoin.
  const cluster = await TestCluster.launch(upgrade?.places ?? places, '--evict-after', '5000')
  return {
    cluster,
    requestTimeoutMs: 2_000,
    start: async () => {
      await cluster.ready(READY_MS)
      await cluster.setReads(options.reads)
      if (options.isCacheMode) await enableCacheMode(places.balancer.cip, cluster.lbcport)
    },
    steps: (nemesis) => (upgrade ? [upgrade.fault(cluster, nemesis, options.seconds)] : []),
    problems: () =>
      upgrade && !upgrade.isDone ? ['the upgrade did not finish: raise --seconds'] : [],
  }
}

async function withToken({ places, reads }: DeploymentOptions): Promise<Deployment> {
  const cluster = new TestTokenCluster(SERVE_SETTINGS)
  cluster.hasMetrics = reads !== 'quorum'
  for (const place of places.servers) await cluster.addServer(place)
  return {
    cluster,
    requestTimeoutMs: 4_500,
    start: async () => {
      await cluster.form(READY_MS)
      await cluster.runAt(await cluster.leader(), 'config', 'reads', reads)
    },
    steps: () => [],
    problems: () => [],
  }
}
