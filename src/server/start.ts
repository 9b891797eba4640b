/** Starts a server from its flags. `serve`, `addsrv`, `node` and the embedded server all start here. */

import type { ClusterKeys } from '../auth/cluster-keys.ts'
import type { Address } from '../io/io.ts'
import { PEER_PORT, STANDALONE } from '../options/defaults.ts'
import { intendedPrefixes } from '../options/prefixes.ts'
import type { ServeFlags, ServerFlags } from '../options/table.ts'
import type { PeerName } from '../options/values.ts'
import { listsOf } from '../protocol/cluster/eviction-settings.ts'
import type { StartOptions } from '../protocol/cluster/start-options.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { type FormationOptions, findCluster } from './discovery/peer-list/formation.ts'
import { asMembers, PeerList } from './discovery/peer-list/peer-list.ts'
import type { OwnAddressOptions } from './discovery/token/own-address.ts'
import { OwnAddress } from './discovery/token/own-address.ts'
import type { ServerOptions } from './options.ts'
import { Server } from './server.ts'
import { STANDALONE_TIMING } from './standalone.ts'

/** Recorded in the configuration but never opened: the default of `raftcached addsrv`. */
const UNUSED_PEER: Address = { host: STANDALONE.host, port: PEER_PORT }

/** Whether a server runs alone, or how it finds its cluster. */
export type ServerRole = Pick<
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
  | 'readToken'
  | 'ownAddress'
  | 'peerList'
  | 'isFounder'
  | 'joinsAsCopy'
>

/** What the caller has opened or chosen, beyond the flags. */
export type ServerSetup = Omit<
  ServerOptions,
  | 'flags'
  | 'zone'
  | 'requestTimeoutMs'
  | 'membership'
  | 'segmentBytes'
  | 'scrubIntervalMs'
  | 'limits'
  | 'connectionsMax'
  | 'clientMemoryBytes'
  | 'allowAnonymous'
>

/** @param onCreated See `Server.start`. */
export function startServer(
  flags: ServerFlags,
  setup: ServerSetup,
  onCreated?: (server: Server) => void,
): Promise<Server> {
  const options: ServerOptions = {
    ...setup,
    flags,
    ...(flags.zone === undefined ? {} : { zone: flags.zone }),
    requestTimeoutMs: flags.requestTimeout,
    membership: { evictAfterMs: flags.evictAfter, votersMax: flags.maxVoters },
    segmentBytes: flags.segmentBytes,
    scrubIntervalMs: flags.scrubInterval,
    limits: { memoryBytes: flags.memoryLimit, diskReserveBytes: flags.diskReserve ?? null },
    connectionsMax: flags.maxConnections,
    clientMemoryBytes: flags.clientMemory,
    allowAnonymous: flags.allowAnonymous,
  }
  return Server.start(options, onCreated)
}

export function standaloneRole(client: Address, given: Partial<ServeFlags>): ServerRole {
  return {
    standalone: startOptionsOf(given),
    timing: STANDALONE_TIMING,
    peer: UNUSED_PEER,
    advertiseCip: client.host,
    advertiseSip: UNUSED_PEER.host,
    balancers: [],
  }
}

/** How a member of a token cluster meets the others. While it has no address, its peer port stays closed. */
export async function peerRole(options: OwnAddressOptions & { readonly token: Token }): Promise<
  Pick<ServerRole, 'peer' | 'advertiseSip'> & {
    ownAddress: OwnAddress
    token: Token
    keys: ClusterKeys
  }
> {
  const { token, keys } = options
  return { token, keys, ...(await addressesOf(await OwnAddress.open(options))) }
}

/** Like `peerRole`, with a list of peers in place of a token. A server without data waits for its cluster. */
export async function listedRole(
  options: Omit<OwnAddressOptions, 'token'> &
    Omit<FormationOptions, 'io' | 'ownAddress' | 'peerList'> & {
      readonly peers: readonly PeerName[]
    },
): Promise<Omit<ServerRole, 'advertiseCip' | 'balancers'>> {
  const { network, keys, peers, given } = options
  const port = given.sport ?? PEER_PORT
  const names = peers.map((name) => ({ port, ...name }))
  const peerList = new PeerList({ network, keys, names, port })
  const ownAddress = await OwnAddress.open({ ...options, token: { members: asMembers(names) } })
  const found = await findCluster({ ...options, io: network.io, ownAddress, peerList })
  const readToken = async (): Promise<Pick<Token, 'members'>> => {
    return { members: await peerList.resolve() }
  }
  const token = { cluster: found.cluster, ...(await readToken()) }
  const { isFounder } = found
  return { token, keys, peerList, readToken, isFounder, ...(await addressesOf(ownAddress)) }
}

async function addressesOf(
  ownAddress: OwnAddress,
): Promise<Pick<ServerRole, 'peer' | 'advertiseSip'> & { ownAddress: OwnAddress }> {
  const choice = await ownAddress.choose()
  const advertiseSip = choice?.advertised ?? ownAddress.preferredHost ?? UNUSED_PEER.host
  const peer = { host: choice?.bound ?? UNUSED_PEER.host, port: ownAddress.port }
  return { ownAddress, peer, advertiseSip }
}

/** @param given Without the defaults, because only a given option changes a stored setting. */
export function startOptionsOf(given: Partial<ServeFlags>): StartOptions {
  const persistsSessions = given.persistSessions || undefined
  return {
    itemSizeMax: given.maxItemSize,
    evicts: !given.disableEvictions,
    ownLimitBytes: given.memoryLimit,
    ...listsOf((name) => given[name] && intendedPrefixes(name, given[name])),
    isVolatile: persistsSessions ?? given.volatileCache,
    persistsSessions,
    isCacheMode: given.cacheMode ?? persistsSessions,
    whenFull: given.whenFull,
  }
}
