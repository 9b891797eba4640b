/** Measures the CPU time of servers without clients. */
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { TestCluster } from '../../test/support/cluster.ts'
import { placeOf } from '../../test/support/other-build.ts'
import { Raftcached } from '../systems/raftcached.ts'
import { startServer, VOLATILE } from './servers.ts'

/** V8 shrinks the heap of a new process for about this long. */
const SETTLE_MS = 40_000
const MEASURED_MS = 30_000

export const IDLE_TITLES = [
  '% of a core',
  'alone',
  'leader',
  'follower',
  'follower',
  'load balancer',
]

/** @returns a row of the table. */
export async function measureIdle(build: string): Promise<string[]> {
  const alone = await startServer(build, VOLATILE)
  const place = { ...placeOf(build), isPlain: true }
  const cluster = await TestCluster.launch({ balancer: place, servers: [place, place, place] })
  const system = new Raftcached(cluster)
  try {
    await cluster.ready()
    const pids = [alone, ...(await system.processes())].map(({ pid }) => pid)
    await sleep(SETTLE_MS)
    const before = pids.map(cpuMsOf)
    await sleep(MEASURED_MS)
    const usedMs = pids.map((pid, at) => cpuMsOf(pid) - (before[at] ?? 0))
    return [build, ...usedMs.map((ms) => ((100 * ms) / MEASURED_MS).toFixed(2))]
  } finally {
    await Promise.all([alone.system.stop(), system.stop()])
  }
}

/** The ticks of /proc/PID/stat are too coarse for this. */
function cpuMsOf(pid: number): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((task) => Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8'), 10))
    .reduce((sum, ns) => sum + ns / 1e6, 0)
}
