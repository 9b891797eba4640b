/** What the steps of one command share: the host, the operator, and the connections to close in the end. */
import type { ClientSecurity, ClusterAccess } from '../admin/cluster.ts'
import { withLogin } from '../client/login.ts'
import { withTls } from '../client/tls.ts'
import type { Io } from '../io/io.ts'
import type { ListenPoint } from '../io/listen-points.ts'
import { dialAddress } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { throughSocket } from '../io/unix-address.ts'
import type { StatLines } from '../protocol/memcached/stat-lines.ts'
import { retrying } from '../transfer/memcached/copy.ts'
import { ClusterPeer, MemcachedPeer, type Peer } from '../transfer/memcached/peer.ts'

export interface Operator {
  /** Is aborted when the operator interrupts the command. */
  readonly signal: AbortSignal
  /** Prints lines of the command's result. */
  readonly say: (text: string) => void
  /** Prints a line of progress. */
  readonly note: (line: string) => void
  readonly warn: (warning: string) => void
  /** @throws Error unless the operator agrees. */
  readonly confirm: (question: string) => Promise<void>
  /** The answer is not echoed, and is empty if nobody can be asked. */
  readonly askSecret: (question: string) => Promise<string>
  /** The first answer is the default, also if nobody can be asked. */
  readonly choose: <T extends string>(question: string, answers: readonly [T, ...T[]]) => Promise<T>
}

interface Closable {
  close(): unknown
}

export class ProcedureRun {
  readonly host: ServiceHost
  readonly io: Io
  readonly operator: Operator
  /** For the local server. */
  readonly security: ClientSecurity
  /** Whether a switch or a rollback has begun. Neither is interrupted. */
  ignoresSignals = false
  /** Whether this command has begun to change the machine, and so must clean up after a failure. */
  hasBegun = false
  /** Whether this command has rolled back another, unfinished procedure. */
  hasRolledBackOther = false
  /** The memcached that this command has examined, and its `PeerFacts.identity` at that time. */
  examined: { readonly peer: Peer; readonly identity: string } | null = null
  readonly #opened: Closable[] = []

  constructor(
    host: ServiceHost,
    operator: Operator,
    security: ClientSecurity = { login: null, tls: null },
  ) {
    this.host = host
    this.io = host.io
    this.operator = operator
    this.security = security
  }

  get isInterrupted(): boolean {
    return this.operator.signal.aborted && !this.ignoresSignals
  }

  assertNotInterrupted(): void {
    if (this.isInterrupted) throw new Error('interrupted: run the same command to resume')
  }

  /** Closes the resource at the next `closeAll`. */
  using<T extends Closable>(resource: T): T {
    this.#opened.push(resource)
    return resource
  }

  async closeAll(): Promise<void> {
    await Promise.allSettled(this.#opened.splice(0).map(async (each) => each.close()))
  }

  accessAt(listener: ListenPoint): ClusterAccess {
    const { login, tls } = this.security
    const address = dialAddress(listener)
    // A Unix socket has no TLS.
    const io =
      typeof listener === 'string'
        ? throughSocket(this.io, address)
        : withTls(this.io, tls && (() => tls))
    const servers = withLogin(io, login)
    return { asked: [address], whom: 'server', io: servers, servers, login }
  }

  storeAt(listener: ListenPoint): ClusterPeer {
    return this.using(new ClusterPeer(this.accessAt(listener)))
  }

  memcachedAt(listener: ListenPoint): MemcachedPeer {
    const address = dialAddress(listener)
    return this.using(new MemcachedPeer(throughSocket(this.io, address), address))
  }

  /** Outlasts a slow reply. */
  askStats(peer: Peer, group: string): Promise<StatLines> {
    return retrying(this.io, [peer], () => peer.stats(group))
  }
}
