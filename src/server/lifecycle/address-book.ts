/**
 * Merges the addresses of other servers from load balancers, announcements, the token link and the
 * log, and gives them to the replica and the peer sockets. It also announces this server's address.
 */
import type { Timer } from '../../io/io.ts'
import type { Registration } from '../../protocol/cluster/balancer.ts'
import { peerAddressOf, type Token } from '../../protocol/cluster/token.ts'
import type { Presence } from '../discovery/relocation/presence.ts'
import type { TokenLink } from '../discovery/token/token-link.ts'
import { isSameAddress } from '../members/membership.ts'
import type { Peers } from '../peers/peers.ts'
import { memberOf } from '../raft/config.ts'
import type { Replica } from '../replica/replica.ts'
import type { MemberOptions } from './member-options.ts'
import type { MemberState } from './member-state.ts'

/** How often a server announces its address while peers may not know it. */
const ANNOUNCE_MS = 1_000

export interface AddressBookParts {
  readonly state: MemberState
  readonly peers: Peers
  readonly presence: Presence
  readonly tokenLink: TokenLink | undefined
}

export class AddressBook {
  readonly #options: MemberOptions
  readonly #parts: AddressBookParts
  /** The servers registered with load balancers, and when that list arrived. */
  #registered: readonly Registration[] = []
  #registeredMs = 0
  #announceTimer: Timer | null = null

  constructor(options: MemberOptions, parts: AddressBookParts) {
    this.#options = options
    this.#parts = parts
  }

  /** The client-facing hosts of the cluster's servers. Works without a load balancer. */
  get clientHosts(): string[] {
    const { state } = this.#parts
    const members = state.replica?.raft.config.members ?? []
    return [state.self, ...members, ...this.#registered].map(({ cip }) => cip)
  }

  /** The registered servers, with `silentMs` updated to the present. */
  get registered(): Registration[] {
    const ageMs = Math.floor(this.#options.io.clock.monotonicMs() - this.#registeredMs)
    return this.#registered.map((server) => ({ ...server, silentMs: server.silentMs + ageMs }))
  }

  setRegistered(servers: readonly Registration[]): void {
    this.#registered = servers
    this.#registeredMs = this.#options.io.clock.monotonicMs()
    this.update()
  }

  heardAt(sender: { readonly from: string; readonly sip: string; readonly sport: number }): void {
    const { state, tokenLink } = this.#parts
    tokenLink?.heard(sender.from, peerAddressOf(sender))
    if (tokenLink && state.replica) this.updatePeers(state.replica)
  }

  update(): void {
    const { state, presence } = this.#parts
    if (!state.replica) return
    state.replica.members.setRegistered(presence.withAnnounced(this.registered))
    this.updatePeers(state.replica)
  }

  updatePeers(replica: Replica): void {
    const { state, peers, tokenLink } = this.#parts
    const addresses = new Map([...replica.members.addresses(), ...(tokenLink?.addresses ?? [])])
    peers.setAddresses(addresses, state.shards?.addresses())
  }

  /**
   * Announces this server's address, and repeats that while it has no leader or the log has another
   * address for it. If all load balancers are down, peers know only the address in their log.
   */
  announce(): void {
    const { state, presence } = this.#parts
    const { timers } = this.#options.io
    if (state.replica) presence.announce(state.replica.raft.config.members)
    const isKnown = () => {
      if (!state.replica) return true
      const { config, leaderId } = state.replica.raft
      const known = memberOf(config, state.id)
      return leaderId !== null && (!known || isSameAddress(known, state.self))
    }
    const watch = () => {
      this.#announceTimer?.cancel()
      this.#announceTimer = timers.after(ANNOUNCE_MS, () => (isKnown() ? watch() : this.announce()))
    }
    if (!state.isStopped) watch()
  }

  /** Announces this server's address to those of `members` that have sent nothing lately. */
  announceToSilent(members: Token['members']): void {
    const { peers, presence } = this.#parts
    if (!this.#options.gateway.replica) return
    presence.announce(members.filter(({ id }) => peers.isSilent(id)))
  }

  stopAnnouncing(): void {
    this.#announceTimer?.cancel()
  }
}
