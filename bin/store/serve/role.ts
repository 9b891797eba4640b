/** Whether `store serve` runs alone, or as a member of the cluster that it grows into. */
import { type Address, isWildcardAddress } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { parsePrefixList } from '../../../src/protocol/cluster/eviction-settings.ts'
import type { StartOptions } from '../../../src/protocol/cluster/start-options.ts'
import type { ServerOptions } from '../../../src/server/options.ts'
import { STANDALONE_TIMING } from '../../../src/server/standalone.ts'
import { watchKeys } from '../../lib/credentials/security.ts'
import { io } from '../../lib/io.ts'
import { warnOfLoopbackName } from '../../lib/reachability.ts'
import type { ServeFlags } from './options.ts'

const REQUEST_TIMEOUT_MS = 2_000
/** Recorded in the configuration but never opened: the default of `store addsrv`. */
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
): Promise<ServeMode> {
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
