/** The raftcached server of a takeover: on memcached's addresses, or staged on a private socket. */

import { readFileSync, writeFileSync } from 'node:fs'
import type { ClientSecurity, ClusterAccess } from '../../../src/admin/cluster.ts'
import { SERVICE_DIRECTORY } from '../../../src/admin/single-server.ts'
import { dialAddress, type ListenPoint } from '../../../src/io/listen-points.ts'
import { withoutDependency } from '../../../src/procedures/units.ts'
import type { StatLines } from '../../../src/protocol/memcached/stat-lines.ts'
import { retrying } from '../../../src/transfer/memcached/copy.ts'
import { ClusterPeer, type Peer } from '../../../src/transfer/memcached/peer.ts'
import {
  listsIn,
  type Selection,
  selectSurviving,
} from '../../../src/transfer/memcached/selection.ts'
import { clusterWith } from '../../lib/cluster-flags.ts'
import { io } from '../../lib/io.ts'
import { ADDRESSES, reload, SERVICE, SOCKET, STAGED, stopTemporary, systemctl } from './systemd.ts'
import { type Takeover, WORK_DIRECTORY } from './takeover.ts'

export const DATA_DIRECTORY = SERVICE_DIRECTORY
export const STAGED_SOCKET = '/run/raftcached-serve/staged.sock'

export function localAccess(
  listener: ListenPoint,
  security: ClientSecurity = { login: null, tls: null },
): ClusterAccess {
  return clusterWith(io, { server: dialAddress(listener), lbip: '', lbport: 0 }, security)
}

export function storeAt(takeover: Takeover, listener: ListenPoint): ClusterPeer {
  return storeOf(takeover, localAccess(listener))
}

export function storeOf(takeover: Takeover, cluster: ClusterAccess): ClusterPeer {
  const peer = new ClusterPeer(cluster)
  takeover.defer(() => peer.close())
  return peer
}

/** The keys that go back to memcached. */
export async function survivingKeysOf(store: ClusterPeer): Promise<Selection> {
  return selectSurviving(listsIn(await askStats(store, 'settings')))
}

/** Outlasts a slow reply. */
export function askStats(peer: Peer, group: string): Promise<StatLines> {
  return retrying(io, [peer], () => peer.stats(group))
}

/**
 * Starts a copy of the real unit, with its user, sandbox, settings and data. That proves that the
 * real unit can start. Starting the real unit stops the copy first.
 */
export async function startStaged(takeover: Takeover): Promise<ClusterPeer> {
  const [variables, log] = [`${WORK_DIRECTORY}/staged.env`, `${WORK_DIRECTORY}/staged.log`]
  writeFileSync(variables, `RAFTCACHED_UNIX_SOCKET=${STAGED_SOCKET}\n`)
  writeFileSync(log, '')
  const unit = [
    [SOCKET, ADDRESSES].reduce(withoutDependency, await systemctl('cat', SERVICE)),
    '[Unit]',
    'Description=raftcached server during a takeover',
    `Conflicts=${SERVICE}`,
    `Before=${SERVICE}`,
    'CollectMode=inactive-or-failed',
    '[Service]',
    `EnvironmentFile=${variables}`,
    `StandardError=append:${log}`,
    'ExecStartPost=',
    'ExecStopPost=',
    'Restart=no',
  ]
  takeover.addUnit(STAGED, `${unit.join('\n')}\n`)
  await reload()
  takeover.defer(() => stopTemporary(STAGED))
  await systemctl('restart', STAGED).catch(() => {
    const last = readFileSync(log, 'utf8').trim().split('\n').at(-1)
    throw new Error(`the server cannot start: ${last || `see journalctl --unit ${STAGED}`}`)
  })
  return storeAt(takeover, STAGED_SOCKET)
}
