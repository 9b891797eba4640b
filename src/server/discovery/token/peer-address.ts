/** Chooses and checks a peer address for `invite` and `join`. A server uses own-address.ts. */
import { FULL_LOOKUP_MS, findIps } from '../../../io/find-ips.ts'
import type { Address } from '../../../io/io.ts'
import { isLoopback, isWildcardAddress } from '../../../io/io.ts'
import type { HostNetwork } from '../../../io/service-host.ts'
import { PEER_PORT } from '../../../options/defaults.ts'
import { hasPort, parseAddress, parseHost } from '../../../options/values.ts'
import { isName } from '../../../protocol/cluster/shape.ts'
import type { Token } from '../../../protocol/cluster/token.ts'
import { peerAddressOf } from '../../../protocol/cluster/token.ts'
import type { AddressFacts } from './address-rules.ts'
import { chooseAddress, likelyAddresses } from './address-rules.ts'

const ADVICE = "give this machine's IP address"

export interface GivenAddress {
  readonly sip?: string | undefined
  readonly sport?: number | undefined
}

/** Parses `host` or `host:port`. */
export function parsePeerAddress(text: string): GivenAddress {
  if (!hasPort(text)) return { sip: parseHost(text) }
  const { host, port } = parseAddress(text)
  return { sip: host, sport: port }
}

/** For the first member. @throws Error if the choice is not obvious. */
export async function firstPeerAddress(
  network: HostNetwork,
  { sip, sport = PEER_PORT }: GivenAddress,
): Promise<Address> {
  const [host, ...others] = sip === undefined ? likelyAddresses(network.ownAddresses()) : [sip]
  if (host !== undefined && others.length === 0) return resolvable(network, { host, port: sport })
  const found = host ? `several addresses (${[host, ...others].join(', ')})` : 'no network address'
  throw new Error(
    `this machine has ${found}: name the one that the other machines reach with --address`,
  )
}

/** For any member: the given address, its own in the token, or else the one that leads to the others. */
export async function memberAddress(
  network: HostNetwork,
  given: GivenAddress,
  { members }: Token,
  serverId?: string,
): Promise<Address> {
  const own = members.find(({ id }) => id === serverId)
  const port = given.sport ?? own?.sport ?? PEER_PORT
  if (given.sip !== undefined) return resolvable(network, { host: given.sip, port })
  if (own && (await hasHost(network, own.sip))) return { host: own.sip, port }
  const others = members.filter((member) => member !== own).map(peerAddressOf)
  const quick = await routesTo(network, others)
  const routes = quick.length > 0 ? quick : await routesTo(network, others, FULL_LOOKUP_MS)
  const choice = chooseAddress({ preferred: null, recorded: [], own: [], routes })
  const host = choice?.advertised ?? own?.sip
  if (host) return { host, port }
  const where = members.map(({ sip }) => sip).join(' or ')
  throw new Error(
    routes[0]
      ? `this machine has no private address that leads to ${where}: check its network, or add --address ${routes[0].from}`
      : `this machine has no route to ${where}: check its network`,
  )
}

/** Omits the hosts that have no route, or do not resolve in time. */
export async function routesTo(
  network: HostNetwork,
  addresses: readonly Address[],
  lookupMs?: number,
): Promise<AddressFacts['routes']> {
  const ports = new Map(addresses.map(({ host, port }) => [host, port]))
  const routes = [...ports].map(async ([host, port]) => {
    const ips = await findIps(network.io, host, lookupMs)
    // A list of peers includes this machine, whose name Debian resolves to a loopback address.
    const to = ips.find((ip) => isLoopback(host) || !isLoopback(ip))
    const from = to && (await network.addressTowards({ host: to, port }))
    return to && from ? [{ from, to }] : []
  })
  return (await Promise.all(routes)).flat()
}

export async function hasHost(network: HostNetwork, host: string): Promise<boolean> {
  return (await findIps(network.io, host, FULL_LOOKUP_MS)).some((ip) => network.isOwnAddress(ip))
}

/** Whether a port could not be opened because its address has just gone, or is not usable yet. */
export function isAddressMissing(error: Error): boolean {
  return 'code' in error && error.code === 'EADDRNOTAVAIL'
}

/** Behind NAT, or while the network is not up yet, the machine lacks the address that it advertises. */
export async function addressToBind(
  network: HostNetwork,
  { host, port }: Address,
): Promise<Address> {
  const isOwn = await hasHost(network, host)
  return { host: isOwn ? host : host.includes(':') ? '::' : '0.0.0.0', port }
}

async function resolvable(network: HostNetwork, address: Address): Promise<Address> {
  const { host } = address
  const ips = await findIps(network.io, host, FULL_LOOKUP_MS)
  assertAdvertisable(host, ips)
  if (ips.length > 0) return address
  throw Object.assign(new Error(`${host} does not resolve: ${ADVICE}`), { code: 'EAI_AGAIN' })
}

/** @param ips The host's addresses, as far as they are known. */
export function assertAdvertisable(host: string, ips: readonly string[]): void {
  if (isWildcardAddress(host) || !isName(host))
    throw new Error(`other machines cannot connect to ${host}: ${ADVICE}`)
  if (isLoopback(host) || ips.length === 0 || !ips.every(isLoopback)) return
  throw new Error(
    `${host} resolves to the loopback address ${ips[0]}, which no other machine can reach: ${ADVICE}, or correct /etc/hosts`,
  )
}
