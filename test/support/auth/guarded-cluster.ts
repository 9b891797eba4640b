/** Real processes with a cluster key and, if wanted, TLS. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withTls } from '../../../src/client/tls.ts'
import type { TestCluster } from '../cluster.ts'
import { io } from '../processes.ts'
import { makePair } from './certificates.ts'

export const newKey = () => randomBytes(32).toString('hex')

/** @returns its path. */
export function writeSecret({ directory }: TestCluster, name: string, ...lines: string[]): string {
  writeFileSync(join(directory, name), `${lines.join('\n')}\n`, { mode: 0o600 })
  return join(directory, name)
}

/** For all that are started from now on, in the file `keys`. */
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
