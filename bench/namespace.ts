/** Runs a benchmark in a network namespace of its own, so that it cannot change the machine's network. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { networkInterfaces } from 'node:os'
import { kill } from '../test/support/processes.ts'
import { atEnd } from './ending.ts'

const FLAGS = ['--net', '--mount']

export function canCreateNamespaces(): boolean {
  return spawnSync('unshare', [...FLAGS, 'ip', 'link']).status === 0
}

/** In a new network namespace, not even the loopback interface is up. */
export function isInNewNamespace(): boolean {
  return Object.keys(networkInterfaces()).length === 0
}

/** Runs this program again in new network and mount namespaces, and adopts the exit status. */
export async function rerunInNewNamespace(): Promise<void> {
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const child = spawn('unshare', [...FLAGS, ...command], { stdio: 'inherit' })
  atEnd(() => kill(child, 'SIGTERM'))
  const [status] = await once(child, 'exit')
  process.exitCode = status ?? 1
}
