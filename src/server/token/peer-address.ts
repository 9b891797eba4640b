/** Chooses the address at which the other machines of a token cluster reach this one. */
import { findIps } from '../../io/find-ips.ts'
import type { Address } from '../../io/io.ts'
import { isLoopback, isWildcardAddress } from '../../io/io.ts'
import type { HostNetwork } from '../../io/service-host.ts'
import { PEER_PORT } from '../../options/defaults.ts'
import { parseAddress, parseHost } from '../../options/values.ts'
import { isName } from '../../protocol/cluster/shape.ts'
import type { Token } from '../../protocol/cluster/token.ts'

export interface GivenAddress {
  readonly sip?: string | undefined
  readonly sport?: number | undefined
}

/** Parses `host` or `host:port`. */
export function parsePeerAddress(text: string): GivenAddress {
  if (!/^(\[.*\]|[^:]*):[^:]*$/.test(text)) return { sip: parseHost(text) }
  const { host, port } = parseAddress(text)
  return { sip: host, sport: port }
}

/** For the first member. @throws Error if the choice is not obvious. */
export async function firstPeerAddress(
  network: HostNetwork,
  { sip, sport = PEER_PORT }: GivenAddress,
): Promise<Address> {
  const [host, ...others] = sip === undefined ? network.likelyAddresses() : [sip]
  if (host !== undefined && others.length === 0)
    return assertAdvertisable(network, { host, port: sport })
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
  if (given.sip !== undefined) return assertAdvertisable(network, { host: given.sip, port })
  if (own && (await findIps(network.io, own.sip)).some((ip) => network.isOwnAddress(ip)))
    return { host: own.sip, port }
  for (const { sip, sport } of members.filter((member) => member !== own)) {
    const [ip] = await findIps(network.io, sip)
    const host = ip && (await network.addressTowards({ host: ip, port: sport }))
    if (host) return { host, port }
  }
  if (own) return { host: own.sip, port }
  const message = `this machine has no route to ${members.map(({ sip }) => sip).join(' or ')}: check its network`
  // The code makes a service manager try again.
  throw Object.assign(new Error(message), { code: 'ENETUNREACH' })
}

/** Behind NAT, or while the network is not up yet, the machine lacks the address that it advertises. */
export async function addressToBind(
  network: HostNetwork,
  { host, port }: Address,
): Promise<Address> {
  const isOwn = (await findIps(network.io, host)).some((ip) => network.isOwnAddress(ip))
  return { host: isOwn ? host : host.includes(':') ? '::' : '0.0.0.0', port }
}

async function assertAdvertisable(network: HostNetwork, address: Address): Promise<Address> {
  const { host } = address
  const advice = "give this machine's IP address"
  if (isWildcardAddress(host) || !isName(host))
    throw new Error(`other machines cannot connect to ${host}: ${advice}`)
  const ips = await findIps(network.io, host)
  if (ips.length === 0)
    throw Object.assign(new Error(`${host} does not resolve: ${advice}`), { code: 'EAI_AGAIN' })
  if (isLoopback(host) || !ips.every(isLoopback)) return address
  throw new Error(
    `${host} resolves to the loopback address ${ips[0]}, which no other machine can reach: ${advice}, or correct /etc/hosts`,
  )
}
