/** Where a shard's requests go: to this server's own replica, or to a `RemoteShard`. */
import type { Io } from '../../../io/io.ts'
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import type { ShardPosition } from '../../../protocol/cluster/shard-state.ts'
import type { ServerAddress } from '../../../protocol/cluster/status.ts'
import type { PeerMessage, ShardView } from '../../peers/peer-messages.ts'
import { readerOf } from '../../read/reads.ts'
import type { Replica } from '../../replica/replica.ts'
import type { ShardTable } from '../topology/shard-table.ts'
import { RemoteShard, type RemoteShardOptions } from './remote-shard.ts'
import { Routes } from './routes.ts'

/** A replica that takes longer for a read is too far behind to serve clients. */
const QUICK_READ_MS = 500

export interface RoutingOptions {
  readonly io: Io
  readonly self: ServerAddress
  readonly position: ShardPosition
  /** The replica of this server's own shard. */
  readonly replica: Replica
  readonly requestTimeoutMs: number
  /** How many bytes of writes may wait for a shard that has no leader. */
  readonly heldBytesMax: number
  readonly send: (message: PeerMessage) => boolean
  readonly flush: () => void
  readonly onAnswered: () => void
  readonly onSettled: () => void
}

/** What the read router and the write router share. */
export interface RouterOptions extends RoutingOptions {
  readonly destinations: Destinations
  /** Slows migrations down while clients are active. */
  readonly throttle: { requestArrived(): void }
  /** Schedules a retry of the requests that wait for migrating keys. */
  readonly retrySoon: () => void
}

interface DestinationsOptions extends RoutingOptions, Pick<RemoteShardOptions, 'onMoved'> {
  readonly table: ShardTable
  readonly discoverLeader: (shard: number) => void
}

export class Destinations {
  readonly routes = new Routes()
  /** By shard; created on first use. */
  readonly remotes: (RemoteShard | undefined)[] = []
  /** The groups that the remotes belong to, ignoring recoveries. */
  readonly #groups: (string | null)[] = []
  readonly #options: DestinationsOptions
  /** False until a reassigned server has caught up. Until then, it forwards all requests. */
  hasData: boolean
  #isProbing = false

  constructor(options: DestinationsOptions) {
    this.#options = options
    this.hasData = options.replica.raft.log.lastIndex > 0
  }

  isHere(shard: number): boolean {
    return shard === this.#options.position.index && this.hasData
  }

  /** Tries a read on the local replica. Once that is fast, the shard's requests are served here. */
  probe(onCaughtUp: () => void): void {
    const { replica, io } = this.#options
    if (this.hasData || this.#isProbing || !replica.machine.config.shard) return
    this.#isProbing = true
    const untilMs = io.clock.monotonicMs() + QUICK_READ_MS
    const done = (failure: string | null) => {
      this.#isProbing = false
      const isBehind = io.clock.monotonicMs() > untilMs && replica.raft.role !== 'leader'
      if (failure !== null || isBehind) return
      this.hasData = true
      // Forwarded writes must be answered before later ones are proposed here.
      this.routes.allChanged()
      onCaughtUp()
    }
    replica.barrier(readerOf(done))
  }

  /** The best information about a shard's members and leader. */
  viewOf(shard: number): ShardView | null {
    const { position, replica, table } = this.#options
    if (shard !== position.index) return table.view(shard)
    const { term, leaderId: leader } = replica.raft
    const told = table.reportedOwnView
    return told && (leader === null ? told : { ...told, term, leader })
  }

  /** Whether the shard has no reachable leader, so that requests may take long. */
  isUnavailable(shard: number): boolean {
    const remote = this.remoteOf(shard)
    return remote ? remote.isUnavailable : this.#options.replica.raft.leaderId === null
  }

  /** null if the shard's requests are served here. */
  remoteOf(shard: number): RemoteShard | null {
    if (this.isHere(shard)) return null
    const view = this.viewOf(shard)
    const group = view && originOf(view.group)
    const before = this.remotes[shard]
    if (before && (group === null || (this.#groups[shard] ?? group) === group)) {
      this.#groups[shard] ??= group
      return before
    }
    // Sessions with a retired group mean nothing to its successor.
    before?.giveBack()
    before?.stop()
    const { self, replica, discoverLeader } = this.#options
    const remote = new RemoteShard({
      ...this.#options,
      shard,
      self: self.id,
      metrics: replica.metrics,
      view: () => this.viewOf(shard),
      discoverLeader: () => discoverLeader(shard),
      epoch: () => this.routes.epochOf(shard),
    })
    this.remotes[shard] = remote
    this.#groups[shard] = group
    return remote
  }
}
