/** What a member receives from its server, and the settings that it passes on to its replica. */

import type { PeerTransport } from '../../auth/peer-transport.ts'
import { DEFAULT_RULES } from '../../options/defaults.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import type { CloneChecksOptions } from '../discovery/token/clone-checks.ts'
import type { Clients } from '../memcached/listener.ts'
import type { ServerOptions } from '../options.ts'
import type { ShardView } from '../peers/peer-messages.ts'
import type { RelayServer } from '../relay/relay-server.ts'
import type { ReplicaOptions } from '../replica/open.ts'
import type { Administration } from '../service/administration.ts'
import type { Admission } from '../service/admission.ts'
import type { ClientGateway } from '../service/client-gateway.ts'
import type { Reports } from '../service/reports.ts'
import { sheddingOf } from '../standalone.ts'
import type { PortWatch } from './port-watch.ts'

export interface MemberOptions extends ServerOptions {
  readonly transport: PeerTransport
  readonly gateway: ClientGateway
  readonly admin: Administration
  readonly reports: Reports
  readonly clients: Clients
  readonly admission: Admission
  readonly relayServer: RelayServer | undefined
  readonly portWatch: PortWatch
  /** See `ReplicaOptions`. */
  readonly servedMs?: number | undefined
  /** The HTTP port to advertise; 0 if there is none. */
  readonly httpPort: () => number
  /** Called when the server has been released from its shard and should join another. */
  readonly onReleased: (shard?: number) => void
  readonly onRedundant: CloneChecksOptions['onRedundant']
  /** Called when another process has this token member's ID, and the directory is marked as a copy. */
  readonly onDisplaced: () => void
  /** This process's previous server ID and its last shard views; null if it had none. */
  readonly before: { readonly id: string; readonly views: readonly ShardView[] } | null
  /** The shard to join, if an operator chose one. */
  readonly joins?: number | undefined
}

/** The addresses that a server advertises. */
export function advertisedAddress(options: ServerOptions): Omit<ServerAddress, 'id'> {
  const { advertiseCip: cip, client, advertiseSip: sip, peer } = options
  return { cip, cport: client.port, sip, sport: peer.port }
}

export function replicaSettingsOf(options: ServerOptions): Partial<ReplicaOptions> {
  const { timing, membership, segmentBytes, snapshotChunkBytes, scrubIntervalMs } = options
  const { directory, limits, slowness, protocol, standalone, token, startOptions } = options
  return {
    ...(timing ? { timing } : {}),
    ...(membership ? { membership } : {}),
    ...(token && { membership: { ...DEFAULT_RULES, ...membership, hasToken: true } }),
    ...(segmentBytes ? { segmentBytes } : {}),
    ...(snapshotChunkBytes ? { snapshotChunkBytes } : {}),
    ...(scrubIntervalMs ? { scrubIntervalMs } : {}),
    ...(limits ? { limits } : {}),
    ...(slowness ? { slowness } : {}),
    ...(protocol ? { protocol } : {}),
    otherFiles: [`${directory}/identity`],
    isStandalone: standalone !== undefined,
    isVolatile: standalone?.isVolatile === true && !standalone.persistsSessions,
    startOptions,
    preloaded: options.preloaded,
    shedding: standalone && limits && sheddingOf(standalone, limits.memoryBytes),
  }
}
