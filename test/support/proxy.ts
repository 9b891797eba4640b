/** A real `raftcached proxy` in front of a test cluster. */
import { type ChildProcess, spawn } from 'node:child_process'
import type { TestCluster } from './cluster.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './ports.ts'
import { commandPath, kill } from './processes.ts'

const START_MS = 60_000

export interface ProxyProcess {
  readonly port: number
  readonly process: ChildProcess
}

/** Waits until it is ready. Its output is added to the cluster's log. */
export async function startProxy(cluster: TestCluster, ...flags: string[]): Promise<ProxyProcess> {
  const port = await freePorts(2)
  const places = ['--lbport', cluster.lbcport, '--cport', port, '--hport', port + 1].map(String)
  const child = spawn(process.execPath, [commandPath('store'), 'proxy', ...places, ...flags], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  child.stderr.on('data', (chunk) => {
    cluster.log += chunk
  })
  const isReady = async () => (await fetch(`http://127.0.0.1:${port + 1}/readyz`)).ok
  await eventually('the proxy ready', isReady, START_MS).catch(async (error) => {
    await kill(child)
    throw error
  })
  return { port, process: child }
}
