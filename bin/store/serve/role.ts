/** Whether `raftcached serve` runs alone, or as a member of the cluster that it grows into. */

import type { Users } from '../../../src/auth/users.ts'
import { type Address, isWildcardAddress } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { parsePrefixList } from '../../../src/protocol/cluster/eviction-settings.ts'
import type { StartOptions } from '../../../src/protocol/cluster/start-options.ts'
import { identityIn } from '../../../src/server/log/identity.ts'
import type { ServerOptions } from '../../../src/server/options.ts'
import { STANDALONE_TIMING } from '../../../src/server/standalone.ts'
import { retryJoinCheck } from '../../../src/server/token/join-checks.ts'
import { readTokenFile } from '../../lib/credentials/key-file.ts'
import { watchKeys } from '../../lib/credentials/security.ts'
import { io } from '../../lib/io.ts'
import { addressToBind, memberAddress } from '../../lib/peer-address.ts'
import { warnOfLoopbackName } from '../../lib/reachability.ts'
import type { ServeFlags } from './options.ts'

const REQUEST_TIMEOUT_MS = 2_000
/** Recorded in the configuration but never opened: the default of `raftcached addsrv`. */
const UNUSED_PEER: Address = { host: '127.0.0.1', port: 6001 }

export type ServeMode = Pick<
  ServerOptions,
  | 'standalone'
  | 'startOptions'
  | 'isOnlyAddress'
  | 'timing'
  | 'peer'
  | 'advertiseCip'
  | 'advertiseSip'
  | 'balancers'
  | 'keys'
  | 'token'
  | 'requestTimeoutMs'
>

export function standaloneMode(client: Address, standalone: StartOptions): ServeMode {
  return {
    standalone,
    timing: STANDALONE_TIMING,
    peer: UNUSED_PEER,
    advertiseCip: client.host,
    advertiseSip: UNUSED_PEER.host,
    balancers: [],
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  }
}

/** @throws Error if the cluster's proxies and clients could not reach a member. */
export async function serveModeOf(
  flags: ServeFlags,
  listen: readonly Address[],
  client: Address,
  logger: Logger,
  directory?: string,
): Promise<ServeMode> {
  if (flags.cluster !== undefined) return tokenMode(flags.cluster, flags, client, logger, directory)
  const { join: balancers, sip, sport } = flags
  if (!balancers) return standaloneMode(client, startOptionsOf(flags))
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
    startOptions: startOptionsOf(flags),
    peer: { host: sip, port: sport },
    advertiseCip: sip,
    advertiseSip: sip,
    balancers,
    keys: await watchKeys(io, logger, flags),
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  }
}

async function tokenMode(
  path: string,
  flags: ServeFlags,
  client: Address,
  logger: Logger,
  directory?: string,
): Promise<ServeMode> {
  if (flags.join || flags.clusterKey !== undefined || flags.acceptPlain) {
    throw new Error(
      'the token of --cluster names the members and the key: remove --join, --cluster-key and --accept-plain',
    )
  }
  const token = await readTokenFile(io.disk, path)
  const identity = directory === undefined ? null : await identityIn(io.disk, directory)
  const address = await memberAddress(flags.givenPeer ?? {}, token, identity?.serverId)
  return {
    token,
    isOnlyAddress: true,
    startOptions: startOptionsOf(flags),
    peer: await addressToBind(address),
    advertiseCip: client.host,
    advertiseSip: address.host,
    balancers: [],
    keys: await watchKeys(io, logger, { clusterKey: path }),
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  }
}

/**
 * A new member of a token cluster waits until the cluster is reachable, because it could serve nothing.
 * @throws SettingError if its settings do not fit.
 */
export async function awaitJoinable(
  mode: ServeMode,
  flags: ServeFlags,
  users: Users | undefined,
  logger: Logger,
  directory: string,
): Promise<void> {
  const { token, keys, peer, advertiseSip: sip } = mode
  if (!token || !keys || (await identityIn(io.disk, directory))?.clusterId) return
  const memorySource =
    flags.config?.replace('raftcached/memcached.conf.copy', 'memcached.conf') ?? 'its options'
  const joiner = { io, token, keys, peer, sip, users, memoryBytes: flags.memoryLimit, memorySource }
  await retryJoinCheck(joiner, logger)
}

function startOptionsOf(flags: ServeFlags): StartOptions {
  return {
    itemSizeMax: flags.maxItemSize,
    evicts: !flags.disableEvictions,
    ownLimitBytes: flags.hasOwnLimit ? flags.memoryLimit : undefined,
    evict: flags.evict && parsePrefixList(flags.evict),
    keep: flags.keep && parsePrefixList(flags.keep),
    except: flags.except && parsePrefixList(flags.except),
    isVolatile: flags.volatileCache,
    isCacheMode: flags.cacheMode,
    whenFull: flags.whenFull,
  }
}
