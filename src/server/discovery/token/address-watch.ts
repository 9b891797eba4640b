/** Keeps a member's peer port at the address that address-rules.ts chooses, while the network changes. */
import {
  type Address,
  asError,
  type Io,
  isLoopback,
  isWildcardAddress,
  type Timer,
} from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import { peerAddressOf, type Token } from '../../../protocol/cluster/token.ts'
import type { Peers } from '../../peers/peers.ts'
import type { ServerId } from '../../raft/types.ts'
import type { AddressChoice } from './address-rules.ts'
import type { OwnAddress } from './own-address.ts'
import { DIRECT_FILE } from './own-address.ts'
import { isAddressMissing } from './peer-address.ts'

const WATCH_MS = 500

export interface AddressWatchOptions {
  readonly io: Io
  readonly logger: Logger
  readonly id: ServerId
  readonly ownAddress: OwnAddress
  readonly peers: Pick<Peers, 'bind' | 'unbind'>
  /** The stored configuration; empty until the data is loaded. */
  readonly members: () => Token['members']
  /** Other addresses at which members may be. */
  readonly hints: () => readonly Address[]
  /** Whether this server follows a leader, or leads other voters. */
  readonly isConnected: () => boolean
  readonly onAdvertised: (host: string) => void
}

/** A name is bound again when its addresses change. */
interface Binding extends AddressChoice {
  readonly ips: string
}

export class AddressWatch {
  readonly #options: AddressWatchOptions
  #binding: Binding | null = null
  #timer: Timer | null = null
  #saving: Promise<void> | null = null
  #lastWarning = ''
  /** Whether the last check found no address, although a socket may still be bound. */
  #isWaiting = false
  #hasChosen = false
  #isStopped = false

  constructor(options: AddressWatchOptions) {
    this.#options = options
  }

  /** Does not wait for a missing address. @throws Error if the port is taken. */
  async start(): Promise<void> {
    await this.#update().catch((error) => {
      if (!isAddressMissing(error)) throw error
    })
    this.#schedule()
  }

  /** Why this member has no peer address; null if it has an address. */
  get whyMissing(): string | null {
    return this.#binding && !this.#isWaiting ? null : this.#lastWarning || null
  }

  #schedule(): void {
    if (this.#isStopped) return
    const { io, ownAddress } = this.#options
    // After a failure, the next start tries again.
    if (ownAddress.isDirect) this.#saving ??= ownAddress.saveAsDirect().catch(() => {})
    this.#timer = io.timers.after(WATCH_MS, () => {
      void this.#update()
        .catch((error) => this.#warn(asError(error).message))
        .then(() => this.#schedule())
    })
  }

  async #update(): Promise<void> {
    const { logger, ownAddress, peers, onAdvertised } = this.#options
    if (await this.#isWorking()) {
      this.#isWaiting = false
      return
    }
    const choice = await this.#choose()
    this.#isWaiting = !choice
    if (!choice) return this.#wait()
    const { advertised, bound } = choice
    const ips = (await ownAddress.ownIpsOf(bound)).join()
    const before = this.#binding
    // An interface without a carrier is not listed, but keeps its address. Binding that address
    // again would close the streams just as they recover.
    const isBound = before?.ips === ips || (ips === '' && before?.bound === bound)
    if (this.#isStopped || (before?.advertised === advertised && isBound)) return
    this.#binding = null
    await peers.unbind()
    this.#hasChosen = true
    onAdvertised(advertised)
    await peers.bind({ host: bound, port: ownAddress.port })
    this.#binding = { ...choice, ips }
    const { preferredHost = advertised } = ownAddress
    const instead =
      preferredHost === advertised
        ? ''
        : `, because it lacks ${preferredHost}; if NAT now forwards that address, delete ${DIRECT_FILE} in the data directory, and restart`
    if (before || instead || this.#lastWarning)
      logger.info({}, `this machine now has the peer address ${advertised}${instead}`)
    this.#lastWarning = ''
  }

  /** Call it when the stored members are known, and before a sole voter logs its address. */
  recallAddress(): void {
    const { id, ownAddress, members, onAdvertised } = this.#options
    const host = ownAddress.preferredHost ?? members().find((member) => member.id === id)?.sip
    if (!this.#hasChosen && host) onAdvertised(host)
  }

  /** A change of the routes alone does not move a member that the others reach. */
  async #isWorking(): Promise<boolean> {
    const { ownAddress, isConnected } = this.#options
    if (!this.#binding || ownAddress.preferredHost !== undefined || !isConnected()) return false
    return (await ownAddress.ownIpsOf(this.#binding.bound)).length > 0
  }

  #choose(): Promise<AddressChoice | null> {
    const { id, ownAddress, members, hints } = this.#options
    // A server that has run alone is stored with a loopback address.
    const stored = members().filter(({ sip }) => !isLoopback(sip))
    const recorded = [stored.find((member) => member.id === id)?.sip, this.#binding?.advertised]
    const others = stored.filter((member) => member.id !== id).map(peerAddressOf)
    return ownAddress.choose(
      recorded.filter((host) => host !== undefined),
      [...hints(), ...others],
    )
  }

  /** A socket at a single address stays open, and works again when that address returns. */
  async #wait(): Promise<void> {
    this.#warn(this.#options.ownAddress.whyWaiting)
    if (!this.#binding || !isWildcardAddress(this.#binding.bound)) return
    this.#binding = null
    await this.#options.peers.unbind()
  }

  #warn(why: string): void {
    if (why !== this.#lastWarning)
      this.#options.logger.warn({}, `waiting for a peer address: ${why}`)
    this.#lastWarning = why
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#saving
  }
}
