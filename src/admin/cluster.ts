/** How administrative requests reach a cluster. */
import type { ProcessKind } from '../client/balancer-client.ts'
import { type Login, withLogin } from '../client/login.ts'
import { withTunnels } from '../client/tunnels.ts'
import type { Address, ClientTls, Io } from '../io/io.ts'
import type { ClusterStatus } from '../protocol/cluster/status.ts'

export interface ClusterAccess {
  /** The load balancers to query, or a single server. */
  readonly asked: readonly Address[]
  readonly whom: ProcessKind
  /** The Io to reach `asked` with. */
  readonly io: Io
  /** The Io to reach servers with; it logs in. */
  readonly servers: Io
  /** The login of `servers`, which a tunneled connection has to repeat. */
  readonly login?: Login | null
  /** Whether `servers` has the cluster key, and reaches peer addresses. */
  readonly hasKey?: boolean
}

/** The Io to reach the members that a status lists. Those of a token cluster go by their peer addresses. */
export function ioForMembers(
  { servers, asked: [via], login = null, hasKey }: ClusterAccess,
  status: ClusterStatus,
): Io {
  if (!status.hasToken || hasKey || !via) return servers
  const own = status.members.find(({ id }) => id === status.server)
  const { network } = withLogin(withTunnels(servers, via), login)
  const connect: Io['network']['connect'] = (remote, handler) =>
    remote.host === own?.sip && remote.port === own.sport
      ? servers.network.connect(via, handler)
      : network.connect(remote, handler)
  return { ...servers, network: { ...network, connect } }
}

export interface ClientSecurity {
  readonly login: Login | null
  readonly tls: ClientTls | null
}
