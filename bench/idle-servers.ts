/** Waits until the servers of a benchmark have finished their background work. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { TestTokenCluster } from '../test/support/token-cluster.ts'
import { readProcess } from './proc.ts'

/** The share of a core that the idle clusters may use together. */
const IDLE_SHARE = 0.5
const WAIT_S_MAX = 300

/** After a start, the members exchange the use of their items, which would slow the next measurement. */
export async function awaitIdleServers(clusters: readonly TestTokenCluster[]): Promise<void> {
  const pids = clusters.flatMap(({ servers }) =>
    servers.flatMap(({ process }) => process?.pid ?? []),
  )
  const cpuS = (): number => pids.reduce((sum, pid) => sum + readProcess(pid).cpuS, 0)
  for (let left = WAIT_S_MAX; left > 0; left--) {
    const beforeS = cpuS()
    await sleep(1_000)
    if (cpuS() - beforeS < IDLE_SHARE) return
  }
  throw new Error(`the servers are still busy after ${WAIT_S_MAX} s`)
}
