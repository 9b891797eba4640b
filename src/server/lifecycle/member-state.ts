/** The state that the parts of a member share. `Startup` sets it, unless a field says otherwise. */
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import type { SplitGuard } from '../discovery/token/split-guard.ts'
import type { Arrival } from '../log/fingerprint.ts'
import type { Identity } from '../log/identity.ts'
import type { ServerOptions } from '../options.ts'
import { voterCount } from '../raft/config.ts'
import type { Replica } from '../replica/replica.ts'
import type { ShardRouter } from '../shards/shards.ts'
import type { KnownShards } from '../shards/topology/shard-file.ts'
import { advertisedAddress } from './member-options.ts'

/** The state read from the data directory. */
export interface Found {
  readonly identity: Identity
  readonly arrival: Arrival
  /** The term in the vote file, if that was read. */
  readonly term?: number
  readonly known: KnownShards | null
  /** Whether the directory holds data from before the server took its present ID. */
  readonly hasFormerData?: boolean
}

export class MemberState {
  /** All parts share this object, because `AddressWatch` changes its `sip`. */
  readonly self: Omit<ServerAddress, 'sip'> & { sip: string }
  identity: Identity
  /** Whether the directory may have been moved or copied. Set by `ArrivalCheck`. */
  arrival: Arrival
  replica: Replica | null = null
  /** null in an unsharded cluster. Set by `Sharding`. */
  shards: ShardRouter | null = null
  /** null with a load balancer, and until the data is loaded. */
  guard: SplitGuard | null = null
  /** Whether a server that started with data is still loading it. `ArrivalCheck` also clears it. */
  isLoading: boolean
  /** Also set when the member retires. */
  isStopped = false
  /** See `Found`. */
  readonly hasFormerData: boolean
  readonly #hasToken: boolean

  constructor(options: ServerOptions, { identity, arrival, hasFormerData = false }: Found) {
    this.hasFormerData = hasFormerData
    this.self = { id: identity.serverId, ...advertisedAddress(options) }
    this.identity = identity
    this.arrival = arrival
    this.isLoading = identity.clusterId !== null
    this.#hasToken = options.token !== undefined
  }

  get id(): string {
    return this.self.id
  }

  /** The ID of its shard's group; null until it belongs to a cluster. */
  get group(): string | null {
    return this.identity.clusterId
  }

  get isSoleVoter(): boolean {
    if (!this.replica) return false
    const { isVoter, config } = this.replica.raft
    return isVoter && (this.#hasToken ? voterCount(config) === 1 : config.growth === 'on')
  }
}
