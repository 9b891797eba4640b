/** What a server is started with. */
import type { ClusterKeys } from '../auth/cluster-keys.ts'
import type { Users } from '../auth/users.ts'
import type { Address, Io, ServerTls, SocketFile } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import type { Limits, SlownessRules } from './limits/capacity-rules.ts'
import type { MembershipRules } from './members/membership.ts'
import type { RaftTiming } from './raft/raft.ts'

export interface ServerOptions {
  readonly io: Io
  readonly logger: Logger
  /** This program's version, for people; without a space. */
  readonly version?: string
  readonly directory: string
  /** Where clients connect. */
  readonly client: Address
  /** A Unix socket at which they can connect as well. */
  readonly socket?: SocketFile
  /** Where other servers and load balancers send to. */
  readonly peer: Address
  /**
   * The hosts under which clients (`advertiseCip`) and servers (`advertiseSip`) reach it, if they
   * differ from those above.
   */
  readonly advertiseCip: string
  readonly advertiseSip: string
  /** The machine, rack or site whose failure would take this server along; absent: its host. */
  readonly zone?: string
  /** Load balancers; the first forms the cluster. */
  readonly balancers: readonly Address[]
  readonly requestTimeoutMs: number
  readonly timing?: RaftTiming
  readonly membership?: MembershipRules
  readonly segmentBytes?: number
  readonly snapshotPieceBytes?: number
  readonly scrubIntervalMs?: number
  /** The version of the peers' protocol. An older one can be given to try an upgrade. */
  readonly protocol?: number
  readonly limits?: Limits
  readonly slowness?: SlownessRules
  /** How many clients may be connected at the same time. */
  readonly connectionsMax?: number
  /** A connection on which nothing is asked for this long is closed; 0 for never. */
  readonly idleTimeoutMs?: number
  /** How much memory unfinished requests and replies of all clients may take together. */
  readonly clientMemoryBytes?: number
  /** The users of this server. Absent: everybody may use it. */
  readonly users?: Users | undefined
  /** Serve without users even if all other members require a login. */
  readonly allowAnonymous?: boolean | undefined
  /** Absent: clients speak no TLS. */
  readonly tls?: ServerTls | undefined
  /** Absent: members talk in the clear, and everybody can pass for one. */
  readonly keys?: ClusterKeys | undefined
  /** How a person confirms that the directory was moved. Absent: `store moved DIR`. */
  readonly moveCommand?: string
  /** Called when a client asks this process to end. Absent: no client may. */
  readonly onShutdown?: () => void
  /** This server was removed from the cluster, so the process has to stop it. */
  readonly onLeave: () => void
  /** The disk failed; the process must end. */
  readonly onFailure: (error: Error) => void
}
