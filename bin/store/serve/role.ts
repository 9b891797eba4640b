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
import type { ServerRole } from '../../../src/server/start.ts'
import { peerRole, standaloneRole, startOptionsOf } from '../../../src/server/start.ts'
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
    isOnlyAddress: true,
    startOptions: startOptionsOf(given),
    advertiseCip: client.host,
    balancers: [],
  }
}

/**
 * A new member of a token cluster waits until the cluster is reachable, because it could serve nothing.
 * @throws SettingError if its settings do not fit.
 */
export async function awaitJoinable(
  role: ServerRole,
  flags: ResolvedFlags,
  users: Users | undefined,
  logger: Logger,
  directory: string,
  onWaiting: (why: string) => void,
): Promise<void> {
  const { token, keys, ownAddress } = role
  if (!token || !keys || !ownAddress || (await identityIn(io.disk, directory))?.clusterId) return
  const memorySource = flags.config === undefined ? 'its options' : editedFile(flags.config)
  const joiner = {
    io,
    token,
    keys,
    ownAddress,
    users,
    memoryBytes: flags.memoryLimit,
    memorySource,
    onWaiting,
  }
  // The units that require this service, and with them the boot, must not wait for the cluster.
  const late = io.timers.after(READY_MS, notifySystemd)
  await retryJoinCheck(joiner, logger).finally(() => late.cancel())
}
