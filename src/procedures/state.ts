/** Observes the machine. Every choice of a step depends only on this state, and on the steps that the command has taken. */
import type { ServiceHost } from '../io/service-host.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { type DirectoryMarks, isServerFile, marksIn } from '../server/log/directory-marks.ts'
import { isDetectedCopy } from '../server/log/fingerprint.ts'
import { identityIn } from '../server/log/identity.ts'
import type { Journal } from './journal.ts'
import { readJournal } from './journal.ts'
import { serviceToken } from './membership.ts'
import { DATA_DIRECTORY, HOLD_FILE, MEMCACHED, SERVICE, SOCKET } from './names.ts'

export interface DataState extends DirectoryMarks {
  /** Whether a server has files there, apart from data that is set aside. */
  readonly hasFiles: boolean
  readonly serverId: string | null
  readonly clusterId: string | null
  /** Whether the data is a clone or has moved, so that the server ID may be that of another machine. */
  readonly isCopy: boolean
}

export interface HostState {
  readonly journal: Journal | null
  /** Whether memcached.service is a name of raftcached's service. */
  readonly hasAlias: boolean
  readonly isMemcachedActive: boolean
  /** Whether a switch has stopped memcached, or keeps it from starting. A reboot ends that. */
  readonly isMemcachedHeld: boolean
  readonly isServiceActive: boolean
  readonly isSocketActive: boolean
  /** Whether the service and its socket start at boot. */
  readonly isEnabled: boolean
  /** null unless the service is set up as a member. */
  readonly token: Token | null
  readonly data: DataState
}

export async function observeHost(host: ServiceHost): Promise<HostState> {
  const [memcached, service, socket] = await host.units(MEMCACHED, SERVICE, SOCKET)
  const hasAlias = memcached.id === SERVICE
  return {
    journal: await readJournal(host),
    hasAlias,
    isMemcachedActive: !hasAlias && memcached.activeState === 'active',
    isMemcachedHeld: (await host.stat(HOLD_FILE)) !== null,
    isServiceActive: service.activeState === 'active',
    isSocketActive: socket.activeState === 'active',
    isEnabled: service.isEnabled && socket.isEnabled,
    token: await serviceToken(host),
    data: await observeData(host),
  }
}

export async function observeData(host: ServiceHost): Promise<DataState> {
  const { disk } = host.io
  const names = await host.list(DATA_DIRECTORY)
  const identity = await identityIn(disk, DATA_DIRECTORY)
  return {
    hasFiles: names.some(isServerFile),
    serverId: identity?.serverId ?? null,
    clusterId: identity?.clusterId ?? null,
    isCopy: await isDetectedCopy(host.io, DATA_DIRECTORY),
    ...(await marksIn(disk, DATA_DIRECTORY)),
  }
}

export function isServiceServing({ isServiceActive, isSocketActive }: HostState): boolean {
  return isServiceActive && isSocketActive
}

/** Whether a switch has taken the port from memcached. */
export function hasLeftMemcached({
  hasAlias,
  isMemcachedActive,
  isMemcachedHeld,
}: HostState): boolean {
  return !isMemcachedActive && (hasAlias || isMemcachedHeld)
}

export function isDataOf({ clusterId }: DataState, { cluster }: Token): boolean {
  return clusterId !== null && originOf(clusterId) === cluster
}

/** Whether the service has run as a member, and so may have served the cluster's items. */
export function hasJoined({ token, data, isMemcachedActive }: HostState): boolean {
  return token !== null && isDataOf(data, token) && !data.isMarkedAside && !isMemcachedActive
}
