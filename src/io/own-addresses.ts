/** The IP addresses of this machine. */
import dgram from 'node:dgram'
import { networkInterfaces } from 'node:os'
import { assertFree } from './free-addresses.ts'
import type { Io } from './io.ts'
import { type Address, isLoopback, isWildcardAddress } from './io.ts'
import type { HostNetwork } from './service-host.ts'

/** Bridges to the containers and virtual machines on this machine. */
const INNER = /^(docker|br-|veth|virbr|lxcbr|lxdbr|incusbr|cni|podman|flannel)/
const PRIVATE = /^(10\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|f[cd])/

export function isOwnAddress(ip: string): boolean {
  const interfaces = Object.values(networkInterfaces()).flat()
  return isWildcardAddress(ip) || isLoopback(ip) || interfaces.some((each) => each?.address === ip)
}

/** Those by which other machines would most likely reach this one: IPv4 if possible, and private if possible. */
export function likelyAddresses(): string[] {
  const all = Object.entries(networkInterfaces())
    .flatMap(([name, addresses = []]) => (INNER.test(name) ? [] : addresses))
    .map(({ address }) => address)
    .filter((ip) => !isLoopback(ip) && !/^(fe80:|169\.254\.)/.test(ip))
  const narrowed = (ips: string[], test: (ip: string) => boolean): string[] =>
    ips.some(test) ? ips.filter(test) : ips
  return narrowed(
    narrowed(all, (ip) => !ip.includes(':')),
    (ip) => PRIVATE.test(ip),
  )
}

/** The source address of packets to an IP address; null if there is no route. It sends nothing. */
export function addressTowards({ host, port }: Address): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = dgram.createSocket(host.includes(':') ? 'udp6' : 'udp4')
    const end = (ip: string | null): void => void socket.close(() => resolve(ip))
    socket.on('error', () => end(null)).on('connect', () => end(socket.address().address))
    socket.connect(port, host)
  })
}

export function createHostNetwork(io: Io): HostNetwork {
  return { io, isOwnAddress, likelyAddresses, addressTowards, assertFree }
}
