/** Whether `raftcached serve` runs alone, or as a member of the cluster that it grows into. */

import type { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import type { Users } from '../../../src/auth/users.ts'
import { findIps } from '../../../src/io/find-ips.ts'
import { type Address, isWildcardAddress } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { createHostNetwork } from '../../../src/io/own-addresses.ts'
import { retryJoinCheck } from '../../../src/server/discovery/token/await-admission.ts'
import type { OwnAddressOptions } from '../../../src/server/discovery/token/own-address.ts'
import { assertAdvertisable } from '../../../src/server/discovery/token/peer-address.ts'
import { identityIn } from '../../../src/server/log/identity.ts'
import type { ServerOptions } from '../../../src/server/options.ts'
import type { ServerRole } from '../../../src/server/start.ts'
import { listedRole, peerRole, standaloneRole, startOptionsOf } from '../../../src/server/start.ts'
import { readTokenFile } from '../../lib/credentials/key-file.ts'
import { watchKeys } from '../../lib/credentials/security.ts'
import { io } from '../../lib/io.ts'
import { warnOfLoopbackName } from '../../lib/reachability.ts'
import { notifySystemd } from '../../lib/service-manager.ts'
import { editedFile } from './config-file.ts'
import type { ResolvedFlags } from './flags.ts'

/** As long as a member with data waits for its leader. */
const READY_MS = 5_000

type Start = Pick<OwnAddressOptions, 'directory' | 'hasPredecessor'>

/** @throws Error if the cluster's proxies and clients could not reach a member. */
export async function serveRoleOf(
  flags: ResolvedFlags,
  listen: readonly Address[],
  client: Address,
  logger: Logger,
  start?: Start,
): Promise<ServerRole> {
  if (flags.peers) return listedPeersRole(flags, client, logger)
  if (flags.cluster !== undefined) return tokenRole(flags.cluster, flags, client, logger, start)
  const { join: balancers, sip, sport } = flags
  if (!balancers) return standaloneRole(client, flags.given)
  if (isWildcardAddress(sip)) {
    throw new Error(`--sip ${sip} can't be advertised: give the address that other servers use`)
  }
  await warnOfLoopbackName(logger, '--sip', sip)
  const isReachable = listen.some(({ host, port }) => {
    return port === client.port && (host === sip || isWildcardAddress(host))
  })
  if (!isReachable) {
    throw new Error(
      `a member of a cluster also serves clients over TCP at its --sip: add -l ${sip}, on port ${client.port}`,
    )
  }
  return {
    isOnlyAddress: true,
    startOptions: startOptionsOf(flags.given),
    peer: { host: sip, port: sport },
    advertiseCip: sip,
    advertiseSip: sip,
    balancers,
    keys: await watchKeys(io, logger, flags),
  }
}

async function tokenRole(
  path: string,
  flags: ResolvedFlags,
  client: Address,
  logger: Logger,
  start?: Start,
): Promise<ServerRole> {
  if (flags.join || flags.clusterKey !== undefined || flags.acceptPlain) {
    throw new Error(
      'the token of --cluster names the members and the key: remove --join, --cluster-key and --accept-plain',
    )
  }
  const token = await readTokenFile(io.disk, path)
  const { given } = flags
  if (given.sip !== undefined) assertAdvertisable(given.sip, await findIps(io, given.sip))
  const keys = (await watchKeys(io, logger, { clusterKey: path })) as ClusterKeys
  // `--check` has no directory, and must send nothing.
  if (!start) return standaloneRole(client, given)
  return {
    ...(await peerRole({ network: createHostNetwork(io), ...start, given, token, keys })),
    readToken: () => readTokenFile(io.disk, path),
    joinsAsCopy: flags.joinAsCopy,
    isOnlyAddress: true,
    startOptions: startOptionsOf(given),
    advertiseCip: client.host,
    balancers: [],
  }
}

/** The addresses and the cluster follow in `awaitCluster`. */
async function listedPeersRole(
  flags: ResolvedFlags,
  client: Address,
  logger: Logger,
): Promise<ServerRole> {
  if (flags.cluster !== undefined || flags.join || flags.acceptPlain)
    throw new Error('--peers names the members: remove --cluster, --join and --accept-plain')
  if (flags.clusterKey === undefined) {
    throw new Error(
      '--peers needs --cluster-key: create a file with raftcached keygen, and give all servers a copy',
    )
  }
  const { given, sip, sport } = flags
  if (given.sip !== undefined) assertAdvertisable(given.sip, await findIps(io, given.sip))
  return {
    keys: await watchKeys(io, logger, flags),
    joinsAsCopy: flags.joinAsCopy,
    isOnlyAddress: true,
    startOptions: startOptionsOf(given),
    peer: { host: sip, port: sport },
    advertiseCip: client.host,
    advertiseSip: sip,
    balancers: [],
  }
}

interface Wait extends Start {
  readonly users: Users | undefined
  readonly logger: Logger
  readonly onWaiting: (why: string) => void
  /** Called if a new member still waits after a few seconds. */
  readonly onLate: () => void
  readonly heldPort: ServerOptions['heldPort']
}

/**
 * A new member of a token cluster waits until the cluster is reachable, because it could serve nothing.
 * @returns what a list of peers adds to the role. @throws SettingError if its settings do not fit.
 */
export async function awaitCluster(
  { token, keys, ownAddress }: ServerRole,
  flags: ResolvedFlags,
  wait: Wait,
): Promise<Partial<ServerRole>> {
  if (!keys) return {}
  const { peers, given, config, memoryLimit: memoryBytes } = flags
  const memorySource = config === undefined ? 'its options' : editedFile(config)
  const joiner = { ...wait, io, keys, memoryBytes, memorySource }
  const isNew = !(await identityIn(io.disk, wait.directory))?.clusterId
  // The units that require this service, and with them the boot, must not wait for the cluster.
  const onLate = (): void => {
    notifySystemd()
    wait.onLate()
  }
  const late = isNew ? io.timers.after(READY_MS, onLate) : null
  try {
    if (peers) return await listedRole({ ...joiner, network: createHostNetwork(io), given, peers })
    if (isNew && token && ownAddress)
      await retryJoinCheck({ ...joiner, token, ownAddress }, wait.logger)
    return {}
  } finally {
    late?.cancel()
  }
}
