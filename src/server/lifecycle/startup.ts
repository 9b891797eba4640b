/**
 * Takes a member into its cluster: the one in its data directory, or the one that a load balancer
 * or the token's leader names. It prepares the directory, opens the replica, and starts to serve.
 */
import { asError } from '../../io/io.ts'
import type { BootstrapParams } from '../../protocol/cluster/balancer.ts'
import { isSuccessor } from '../../protocol/cluster/cluster-id.ts'
import { clusterOfGroup } from '../../protocol/cluster/shard-map.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import type { BalancerLink } from '../discovery/balancer-link.ts'
import type { AddressWatch } from '../discovery/token/address-watch.ts'
import type { CloneChecks } from '../discovery/token/clone-checks.ts'
import type { SplitGuard } from '../discovery/token/split-guard.ts'
import type { TokenLink } from '../discovery/token/token-link.ts'
import { GROUP } from '../log/group-directory.ts'
import { saveIdentity } from '../log/identity.ts'
import { VoteFile } from '../log/vote-file.ts'
import type { Peers } from '../peers/peers.ts'
import { createLog } from '../replica/open.ts'
import type { Replica } from '../replica/replica.ts'
import { adoptOptions, lead } from '../standalone.ts'
import type { AddressBook } from './address-book.ts'
import type { ArrivalCheck } from './arrival-check.ts'
import type { PeerDispatch } from './dispatch.ts'
import type { Exits } from './exits.ts'
import type { MemberOptions } from './member-options.ts'
import type { MemberState } from './member-state.ts'
import type { Sharding } from './sharding.ts'
import type { StateLogger } from './state-logger.ts'

export interface StartupParts {
  readonly state: MemberState
  readonly peers: Peers
  readonly link: BalancerLink
  readonly dispatch: PeerDispatch
  readonly sharding: Sharding
  readonly addressBook: AddressBook
  readonly arrivalCheck: ArrivalCheck
  readonly exits: Exits
  readonly stateLogger: StateLogger
  readonly addressWatch: AddressWatch | undefined
  readonly tokenLink: TokenLink | undefined
  readonly clones: CloneChecks | undefined
  readonly openReplica: (cluster: string, bootstrap: BootstrapParams | null) => Promise<Replica>
  readonly openGuard: (cluster: string, replica: Replica) => Promise<SplitGuard>
}

export class Startup {
  readonly #options: MemberOptions
  readonly #parts: StartupParts
  #joining: Promise<void> | null = null

  constructor(options: MemberOptions, parts: StartupParts) {
    this.#options = options
    this.#parts = parts
  }

  /** The opening of a replica that is in progress, if any. */
  get joining(): Promise<void> | null {
    return this.#joining
  }

  /** Rejoins the cluster named in the data directory, or waits to be assigned to one. */
  async begin(): Promise<void> {
    const { state, peers, link, exits, stateLogger, addressWatch, tokenLink } = this.#parts
    const { io, logger, protocol, standalone, preloaded, peerList, startOptions } = this.#options
    if (!standalone) await peers.start(addressWatch && (() => addressWatch.start()))
    // Loading may take minutes. Register first, or a load balancer that does not know this cluster
    // could let empty servers bootstrap a new one.
    link.register()
    const { clusterId } = state.identity
    if (clusterId === null) return tokenLink?.seek()
    // A directory that may be a copy needs confirmation from peers, which may never arrive.
    if (state.arrival.why !== null) return this.join(clusterId, null)
    this.#joining = this.#open(clusterId, null).finally(() => {
      this.#joining = null
    })
    await this.#joining.catch((error) => {
      state.isStopped = true // or a load balancer's next message would open the data again
      throw error
    })
    if (exits.isHalted) return
    const earlier = { loggedCache: preloaded?.loggedCache, portWatch: this.#options.portWatch }
    if (standalone && state.replica)
      await lead(io, state.replica, state.self, standalone, logger, protocol, earlier)
    // A growing server is the only voter, so its clients need not wait for an election timeout.
    else if (state.isSoleVoter) state.replica?.admin.campaign()
    if (peerList && startOptions && state.replica && state.isSoleVoter)
      await adoptOptions(io, state.replica, startOptions)
    if (state.replica) stateLogger.logSettings(state.replica.raft.config)
  }

  /** Joins `cluster`, or bootstraps it if `bootstrap` is set. Does nothing if already a member. */
  join(cluster: string, bootstrap: BootstrapParams | null, position?: ShardPosition): void {
    const { state } = this.#parts
    // A server that stopped between joining and bootstrapping a cluster starts over. A server
    // without data may follow its cluster into a recovery that happened before it had any.
    const isOther = state.identity.clusterId !== cluster
    const isBegun = state.replica && !(this.#isEmpty && (bootstrap || isOther))
    if (isBegun || this.#joining || state.isStopped) return
    this.#joining = this.#open(cluster, bootstrap, position)
      .catch((error) => this.#options.onFailure(asError(error)))
      .finally(() => {
        this.#joining = null
      })
  }

  get #isEmpty(): boolean {
    const log = this.#parts.state.replica?.raft.log
    return log?.lastIndex === 0 && !log.needsRepair
  }

  async #open(
    cluster: string,
    bootstrap: BootstrapParams | null,
    told?: ShardPosition,
  ): Promise<void> {
    const { state, sharding, arrivalCheck, exits, addressWatch, tokenLink } = this.#parts
    const { gateway, standalone } = this.#options
    const { clusterId } = state.identity
    const isMember = clusterId === cluster
    if (clusterId !== null && !isMember) {
      if (!this.#isEmpty || !isSuccessor(cluster, clusterId)) return
    }
    if (state.replica) {
      const replica = state.replica
      state.replica = null
      gateway.replica = null
      sharding.stopRouter()
      await replica.stop()
    }
    if (!isMember) await this.#prepareDirectory(cluster, bootstrap ? 'forming' : 'joining', told)
    await arrivalCheck.begin(cluster)
    const replica = await this.#parts.openReplica(cluster, bootstrap)
    if (state.isStopped && state.arrival.why !== null) replica.keystore.abandon()
    if (state.isStopped) return replica.stop()
    await arrivalCheck.settle()
    if (tokenLink || standalone) state.guard = await this.#parts.openGuard(cluster, replica)
    state.replica = replica
    addressWatch?.recallAddress()
    if (tokenLink && state.isSoleVoter) await this.#askBeforeLeading(replica)
    if (!exits.isHalted) this.#serve(cluster, replica)
  }

  async #prepareDirectory(
    cluster: string,
    how: 'forming' | 'joining',
    told?: ShardPosition,
  ): Promise<void> {
    const { state, sharding } = this.#parts
    const { io, directory, logger } = this.#options
    const { serverId } = state.identity
    await VoteFile.create(io.disk, directory, serverId)
    // Create the log first: a server with an identity but no log has lost data and cannot start.
    await createLog(io, directory, GROUP, cluster)
    await sharding.savePosition(cluster, told)
    const joined = { serverId, clusterId: cluster }
    await saveIdentity(io.disk, directory, joined)
    // Report the cluster only now, or after a power cut load balancers would await lost data.
    state.identity = joined
    const what = told ? `shard ${told.index} of cluster` : 'cluster'
    logger.info({}, `${how} ${what} ${clusterOfGroup(cluster)} as server ${serverId}`)
  }

  async #askBeforeLeading({ raft }: Replica): Promise<void> {
    const { state, exits, tokenLink, clones } = this.#parts
    const [isReplaced] = await Promise.all([
      clones?.isReplaced(raft.config, state.arrival.settlement.settledMs),
      tokenLink?.askBeforeLeading(),
    ])
    if (isReplaced && !exits.isHalted) exits.asCopy(`a copy has replaced server ${state.id}`)
  }

  #serve(cluster: string, replica: Replica): void {
    const { state, peers, link, dispatch, sharding, addressBook, tokenLink } = this.#parts
    const { gateway, admin, admission, standalone } = this.#options
    state.isLoading = false
    dispatch.resetValidator()
    sharding.maybeStartRouter(replica)
    gateway.replica = replica
    replica.proposer.memoryLimitBytes = admin.memoryLimitBytes
    peers.join(cluster, GROUP, state.arrival.settlement.settledMs)
    addressBook.update()
    replica.start()
    if (!standalone) addressBook.announce()
    tokenLink?.seek()
    admission.join({
      replica,
      shards: () => state.shards,
      greet: (id) => peers.greet(id),
    })
    gateway.resumeWaiting()
    link.register()
  }
}
