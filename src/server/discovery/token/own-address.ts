/**
 * Gathers the facts for address-rules.ts in a server's process.
 *
 * A machine lacks its preferred address either behind NAT, or because it has lost that address. To tell
 * these cases apart, the data directory records a preferred address that is known to be direct.
 */
import type { ClusterKeys } from '../../../auth/cluster-keys.ts'
import { findIps } from '../../../io/find-ips.ts'
import { type Address, type Disk, isLoopback } from '../../../io/io.ts'
import { replaceFile } from '../../../io/replace-file.ts'
import type { HostNetwork } from '../../../io/service-host.ts'
import { PEER_PORT } from '../../../options/defaults.ts'
import { isName, isPort, optional, type Shaped } from '../../../protocol/cluster/shape.ts'
import { peerAddressOf, type Token } from '../../../protocol/cluster/token.ts'
import { marksIn } from '../../log/directory-marks.ts'
import { identityIn } from '../../log/identity.ts'
import { JsonFile } from '../../log/json-file.ts'
import { type AddressChoice, chooseAddress, type PreferredHost } from './address-rules.ts'
import { isEchoed } from './join-checks.ts'
import { type GivenAddress, routesTo } from './peer-address.ts'

export const DIRECT_FILE = 'direct-address'
/** How long a start waits for another member to answer at an address that this machine lacks. */
const ECHO_MS = 500

/** A member's entry in its token. A clone keeps only the port of its original. */
const LISTING = { id: optional(isName), sip: optional(isName), sport: isPort }
type Listing = Shaped<typeof LISTING>

export interface OwnAddressOptions {
  readonly network: HostNetwork
  readonly directory: string
  readonly given: GivenAddress
  readonly token: Pick<Token, 'members'>
  readonly keys: ClusterKeys
  /** Whether the previous process of an overlapping restart still has the peer port. */
  readonly hasPredecessor?: boolean
}

/** @returns the host that is known not to be forwarded by NAT. */
export async function directHostIn(disk: Disk, directory: string): Promise<string | undefined> {
  const bytes = await disk.readFile(`${directory}/${DIRECT_FILE}`).catch(() => null)
  return bytes?.toString().trim()
}

function listingFile({ network, directory }: OwnAddressOptions): JsonFile<typeof LISTING> {
  return new JsonFile(network.io.disk, directory, 'listed-address', LISTING)
}

/** A join has tested the new member's address, so the listing of the data that it sets aside is void. */
async function savedListing(options: OwnAddressOptions): Promise<Listing | null> {
  const listing = await listingFile(options).read()
  if (!listing) return null
  const { isMarkedAside } = await marksIn(options.network.io.disk, options.directory)
  return isMarkedAside ? null : listing
}

export class OwnAddress {
  readonly port: number
  readonly preferredHost: string | undefined
  /** Whether the preferred host has belonged to this machine, or is known not to lead to this machine. */
  isDirect = false
  readonly #options: OwnAddressOptions
  readonly #listed: Listing | null
  readonly #invited: readonly Address[]

  private constructor(options: OwnAddressOptions, listed: Listing | null) {
    const { given, token } = options
    this.#listed = listed
    this.#options = options
    this.#invited = token.members.filter(({ id }) => id !== listed?.id).map(peerAddressOf)
    this.port = given.sport ?? listed?.sport ?? PEER_PORT
    this.preferredHost = given.sip ?? listed?.sip
  }

  /** Call it before this process opens the peer port, so that only another member can answer there. */
  static async open(options: OwnAddressOptions): Promise<OwnAddress> {
    const { network, directory, token, keys } = options
    const { io } = network
    const identity = await identityIn(io.disk, directory)
    const listed = token.members.find(({ id }) => id === identity?.serverId)
    const address = new OwnAddress(options, listed ?? (await savedListing(options)))
    const { preferredHost: host, port } = address
    address.isDirect = host !== undefined && host === (await directHostIn(io.disk, directory))
    // The previous process would answer itself, and has asked at its own start.
    const choice = address.isDirect || options.hasPredecessor ? null : await address.choose()
    if (choice && choice.advertised !== choice.bound) {
      const asker = { io, keys, peer: { host: choice.bound, port } }
      const to = { host: choice.advertised, port }
      address.isDirect = await isEchoed(asker, to, ECHO_MS).catch(() => false)
    }
    return address
  }

  /**
   * @param recorded See `AddressFacts`. @param others The members' addresses, beyond those in the token.
   * @param excludesNat Chooses as if the preferred host were known to be direct.
   */
  async choose(
    recorded: readonly string[] = [],
    others: readonly Address[] = [],
    excludesNat = false,
  ): Promise<AddressChoice | null> {
    const { network } = this.#options
    const preferred = await this.#examinePreferred(excludesNat)
    const routes = preferred?.isOwn ? [] : await routesTo(network, [...others, ...this.#invited])
    const own = preferred?.isOwn ? [] : network.ownAddresses()
    return chooseAddress({ preferred, recorded, routes, own })
  }

  async #examinePreferred(excludesNat: boolean): Promise<PreferredHost | null> {
    const { network, given } = this.#options
    const host = this.preferredHost
    if (host === undefined) return null
    const ips = (await findIps(network.io, host)).filter(
      (ip) => isLoopback(host) || !isLoopback(ip),
    )
    const isOwn = ips.some((ip) => network.isOwnAddress(ip))
    if (isOwn) this.isDirect = true
    // The first token has the address that was given to `invite`.
    const mayBeGiven = given.sip !== undefined || this.#invited.length === 0
    return { host, ips, isOwn, mayBeForwarded: mayBeGiven && !this.isDirect && !excludesNat }
  }

  /** The addresses of a host that this machine has. */
  async ownIpsOf(host: string): Promise<string[]> {
    const { network } = this.#options
    return (await findIps(network.io, host)).filter((ip) => network.isOwnAddress(ip))
  }

  /** Call it once the directory is locked, and `isDirect` is true. */
  async saveAsDirect(): Promise<void> {
    const { network, directory } = this.#options
    const { disk } = network.io
    if ((await directHostIn(disk, directory)) === this.preferredHost) return
    await replaceFile(disk, directory, DIRECT_FILE, [Buffer.from(`${this.preferredHost}\n`)])
  }

  /** Call it before the server takes a new ID, under which its next start would not find it in the token. */
  async saveListing(): Promise<void> {
    if (!this.#listed) return
    const { sip, sport } = this.#listed
    const isSameHost = (await this.choose())?.advertised === sip
    await listingFile(this.#options).write(isSameHost ? this.#listed : { sport })
  }

  get whyWaiting(): string {
    const what = this.preferredHost
      ? `${this.preferredHost} is not an address of this machine, and no other address can replace it`
      : `this machine has no suitable route to ${this.#invited.map(({ host }) => host).join(' or ')}`
    return `${what}: check the network and DNS, or give another address in --sip`
  }
}
