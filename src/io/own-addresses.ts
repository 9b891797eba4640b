/** The IP addresses of this machine. */
import dgram from 'node:dgram'
import { readFileSync } from 'node:fs'
import { SocketAddress } from 'node:net'
import { networkInterfaces } from 'node:os'
import { assertFree } from './free-addresses.ts'
import type { Io } from './io.ts'
import { type Address, isLoopback, isWildcardAddress } from './io.ts'
import type { HostNetwork } from './service-host.ts'

/** Bridges to the containers and virtual machines on this machine. */
const INNER = /^(docker|br-|veth|virbr|lxcbr|lxdbr|incusbr|cni|podman|flannel)/
/** `IFA_F_TEMPORARY`: an IPv6 privacy address, which changes every day. */
const TEMPORARY_FLAG = 0x01

export function isOwnAddress(ip: string): boolean {
  const interfaces = Object.values(networkInterfaces()).flat()
  return isWildcardAddress(ip) || isLoopback(ip) || interfaces.some((each) => each?.address === ip)
}

function ownAddresses(): string[] {
  const temporary = temporaryAddresses()
  return Object.entries(networkInterfaces())
    .flatMap(([name, addresses = []]) => (INNER.test(name) ? [] : addresses))
    .map(({ address }) => address)
    .filter((ip) => !isLoopback(ip) && !temporary.has(ip))
}

/** Maps each temporary address to a lasting address in the same /64 network, or to null. */
function temporaryAddresses(): Map<string, string | null> {
  const all = ipv6Lines().map((line) => {
    const [hex = '', , , , flags = ''] = line.split(/\s+/)
    const full = hex.replace(/.{4}(?!$)/g, '$&:')
    return {
      ip: new SocketAddress({ address: full, family: 'ipv6' }).address,
      prefix: hex.slice(0, 16),
      isTemporary: (Number.parseInt(flags, 16) & TEMPORARY_FLAG) !== 0,
    }
  })
  const lastingIn = (prefix: string): string | null =>
    all.find((each) => each.prefix === prefix && !each.isTemporary)?.ip ?? null
  const temporary = all.filter(({ isTemporary }) => isTemporary)
  return new Map(temporary.map(({ ip, prefix }) => [ip, lastingIn(prefix)]))
}

function ipv6Lines(): string[] {
  try {
    return readFileSync('/proc/net/if_inet6', 'latin1').split('\n').filter(Boolean)
  } catch {
    return [] // IPv6 is disabled, or the system is not Linux
  }
}

async function addressTowards(address: Address): Promise<string | null> {
  const source = await sourceTowards(address)
  const lasting = source?.includes(':') ? temporaryAddresses().get(source) : undefined
  return lasting === undefined ? source : lasting
}

/** The source address of packets to an IP address; null if there is no route. It sends nothing. */
function sourceTowards({ host, port }: Address): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = dgram.createSocket(host.includes(':') ? 'udp6' : 'udp4')
    const end = (ip: string | null): void => void socket.close(() => resolve(ip))
    socket.on('error', () => end(null)).on('connect', () => end(socket.address().address))
    socket.connect(port, host)
  })
}

export function createHostNetwork(io: Io): HostNetwork {
  return { io, isOwnAddress, ownAddresses, addressTowards, assertFree }
}
