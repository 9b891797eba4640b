/** How administrative requests reach a cluster. */
import type { ProcessKind } from '../client/balancer-client.ts'
import type { Address, Io } from '../io/io.ts'

export interface ClusterAccess {
  /** The load balancers to query, or a single server. */
  readonly asked: readonly Address[]
  readonly whom: ProcessKind
  /** The Io to reach `asked` with. */
  readonly io: Io
  /** The Io to reach servers with; it logs in. */
  readonly servers: Io
}
