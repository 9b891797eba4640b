/** The settings and callbacks with which a server starts. */
import type { ClusterKeys } from '../auth/cluster-keys.ts'
import type { Users } from '../auth/users.ts'
import type { Address, Io, ServerTls, SocketFile } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import type { ServerFlags } from '../options/table.ts'
import type { StartOptions } from '../protocol/cluster/start-options.ts'
import type { Token } from '../protocol/cluster/token.ts'
import type { PeerList } from './discovery/peer-list/peer-list.ts'
import type { OwnAddress } from './discovery/token/own-address.ts'
import type { Limits, SlownessRules } from './limits/capacity-rules.ts'
import type { MembershipRules } from './members/membership.ts'
import type { RaftTiming } from './raft/raft.ts'
import type { Preloaded } from './replica/preload.ts'

/** Sockets that a service manager keeps open between processes. The times are infinite if unknown. */
export interface HeldPort {
  /** When this process got them, in monotonic time. */
  readonly inheritedMs: number
  /** When a process last called `recordServed` at these sockets. */
  servedMsAgo(): number
  /** When the machine booted, provided that all clients run on it, and its shutdown ended the previous process. */
  bootedMsAgo(): Promise<number>
  recordServed(): void
  /** Makes the next process take the port for closed. */
  recordRefusal(): void
}

export interface ServerOptions {
  readonly io: Io
  readonly logger: Logger
  /** The program version for display. It must not contain a space. */
  readonly version?: string
  readonly directory: string
  /** Where clients connect. */
  readonly client: Address
  /** The TCP addresses to listen on, if not just `client`. */
  readonly listen?: readonly Address[]
  /** An additional Unix socket for clients. */
  readonly socket?: SocketFile
  /** Another, for the server's own user, who may lack access to the first. */
  readonly adminSocket?: SocketFile | undefined
  /** The address for other servers and load balancers. */
  readonly peer: Address
  /** The hosts advertised to clients (`advertiseCip`) and to servers (`advertiseSip`). */
  readonly advertiseCip: string
  readonly advertiseSip: string
  /** The failure domain, such as a machine, rack or site. Defaults to the host. */
  readonly zone?: string
  /** Load balancers; the first one bootstraps the cluster. */
  readonly balancers: readonly Address[]
  /** If present, the members find each other, and tunnel administrative commands. It needs `keys`. */
  readonly token?: Pick<Token, 'cluster' | 'members'> | undefined
  /** Reads the token again, in which an operator may have saved new addresses. */
  readonly readToken?: (() => Promise<Pick<Token, 'members'>>) | undefined
  /** With `--peers`, from which `token` is derived. */
  readonly peerList?: PeerList | undefined
  /** Whether the server creates the cluster of `token`, unless its directory belongs to a cluster. */
  readonly isFounder?: boolean | undefined
  /** With a token: whether a copy of a member's directory may become a new member at another address. */
  readonly joinsAsCopy?: boolean | undefined
  /** With a token: chooses the hosts of `peer` and `advertiseSip` again while the server runs. */
  readonly ownAddress?: OwnAddress | undefined
  /** If present, the server runs alone and opens no peer port; see standalone.ts. */
  readonly standalone?: StartOptions
  /** The settings of a cluster that this server bootstraps. Any other cluster keeps its own. */
  readonly startOptions?: StartOptions
  /**
   * Whether its clients know no other server. It then opens its port only once its data is loaded,
   * and answers their requests before it stops. A standalone server always does.
   */
  readonly isOnlyAddress?: boolean
  /** Whether a service manager keeps the clients' sockets open during a restart. */
  readonly areSocketsKept?: boolean
  /** See lifecycle/port-watch.ts. */
  readonly heldPort?: HeldPort | undefined
  /** Whether the machine has had a server, although the data directory may be empty. */
  readonly hasLostData?: boolean | undefined
  /** Whether the previous start has failed. A member then relays nothing, which would hide the cause. */
  readonly followsFailure?: boolean | undefined
  /** See preload.ts. */
  readonly preloaded?: Preloaded | undefined
  /** Runs once the directory is locked, before anything in it changes. If it throws, so does the start. */
  readonly beforeOpen?: () => Promise<void>
  readonly requestTimeoutMs: number
  readonly timing?: RaftTiming
  readonly membership?: MembershipRules
  readonly segmentBytes?: number
  readonly snapshotChunkBytes?: number
  readonly scrubIntervalMs?: number
  /** The peer protocol version. Set an older one to test an upgrade. */
  readonly protocol?: number
  readonly limits?: Limits
  readonly slowness?: SlownessRules
  /** Maximum number of concurrent client connections. */
  readonly connectionsMax?: number
  /** How many client connections may wait to be accepted. */
  readonly backlog?: number | undefined
  /** Idle connections are closed after this time; 0 disables the timeout. */
  readonly idleTimeoutMs?: number
  /** Memory limit for the in-flight requests and replies of all clients; see `clientBudgetOf`. */
  readonly clientMemoryBytes?: number | undefined
  /** If absent, clients need no login. */
  readonly users?: Users | undefined
  /** Serve without users even if all other members require a login. */
  readonly allowAnonymous?: boolean | undefined
  /** The command's flags, for the parts that use a value as it is. */
  readonly flags?: Partial<ServerFlags>
  /** If absent, client connections are not encrypted. */
  readonly tls?: ServerTls | undefined
  /** If absent, peer traffic is neither encrypted nor authenticated. */
  readonly keys?: ClusterKeys | undefined
  /**
   * The command with which an operator confirms a relocation. Defaults to `raftcached moved DIR`.
   */
  readonly moveCommand?: string
  /** Called when a client requests a shutdown. If absent, such requests are refused. */
  readonly onShutdown?: () => void
  /** Called when this server was removed from the cluster; the process must stop it. */
  readonly onLeave: () => void
  /** Called on a fatal error, such as a disk failure; the process must exit. */
  readonly onFailure: (error: Error) => void
}
