/** Passes peer messages and stream events to the shard router, or else to the replica. */
import type { PeerMessage, ReadsRequest } from '../peers/peer-messages.ts'
import type { Peers } from '../peers/peers.ts'
import { type MessageRefusal, MessageValidator } from '../peers/validate.ts'
import { memberOf } from '../raft/config.ts'
import type { ServerId } from '../raft/types.ts'
import { ReadsForOthers } from '../shards/routing/reads-for-others.ts'
import type { MemberState } from './member-state.ts'
import type { Sharding } from './sharding.ts'

export interface PeerDispatchParts {
  readonly state: MemberState
  readonly peers: Peers
  readonly sharding: Sharding
}

export class PeerDispatch {
  readonly #state: MemberState
  readonly #peers: Peers
  readonly #sharding: Sharding
  #validator = new MessageValidator()

  constructor({ state, peers, sharding }: PeerDispatchParts) {
    this.#state = state
    this.#peers = peers
    this.#sharding = sharding
  }

  /** Call it for each new replica. */
  resetValidator(): void {
    this.#validator = new MessageValidator()
  }

  /** @returns null to accept the message. */
  refusalOf(message: PeerMessage): MessageRefusal | null {
    const { replica } = this.#state
    return replica && this.#validator.refusalOf(message, replica.raft)
  }

  receive(message: PeerMessage): void {
    const state = this.#state
    if (!state.shards) this.#sharding.learnFrom(message)
    if (!state.shards && message.type === 'reads') this.#readForFollower(message)
    if (!state.shards?.receive(message)) state.replica?.receive(message)
  }

  receiving(id: ServerId): void {
    if (!this.#state.shards?.receiving(id)) this.#state.replica?.receiving(id)
  }

  outgoingLost(id: ServerId): void {
    if (!this.#state.shards?.outgoingLost(id)) this.#state.replica?.outgoingLost(id)
  }

  incomingClosed(id: ServerId): void {
    if (!this.#state.shards?.incomingClosed(id)) this.#state.replica?.incomingClosed(id)
  }

  /** Serves a follower that is behind. In a sharded cluster, the router does that. */
  #readForFollower(message: ReadsRequest): void {
    const { replica } = this.#state
    const { from: to, id } = message
    if (!replica || !memberOf(replica.raft.config, to)) return
    new ReadsForOthers(replica).answer(message, (answer) => {
      this.#peers.send({ type: 'readsResp', from: this.#state.id, to, id, ...answer })
      this.#peers.flush()
    })
  }
}
