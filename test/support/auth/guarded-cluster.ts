/** Configures a real cluster with a cluster key and, optionally, TLS. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withTls } from '../../../src/client/tls.ts'
import type { TestCluster } from '../cluster.ts'
import { io } from '../processes.ts'
import { makePair } from './certificates.ts'

export const newKey = () => randomBytes(32).toString('hex')

/** @returns the path of the file. */
export function writeSecret({ directory }: TestCluster, name: string, ...lines: string[]): string {
  writeFileSync(join(directory, name), `${lines.join('\n')}\n`, { mode: 0o600 })
  return join(directory, name)
}

/** Writes the key to the file `keys` and passes it to every process started from now on. */
export function addKey(cluster: TestCluster, key = newKey()): void {
  cluster.sharedFlags.push('--cluster-key', writeSecret(cluster, 'keys', key))
}

export function addTls(cluster: TestCluster) {
  const authority = makePair(cluster.directory, 'authority')
  const pair = makePair(cluster.directory, 'server', authority)
  const tls = { ca: authority.cert }
  cluster.sharedFlags.push('--tls-cert', pair.certPath, '--tls-key', pair.keyPath)
  cluster.balancerIo = cluster.serversIo = withTls(io, () => tls)
  return { authority, pair, tls }
}
