/** Resolves hosts to IP addresses. For a dual-stack name, both families are bound and dialed. */

import { lookup } from 'node:dns'
import net from 'node:net'
import { type HostAddress, HostAddresses, type OnFound } from './host-addresses.ts'
import { clearTimeout, monotonicMs, setTimeout } from './real-time.ts'

/** The errors of binding an address that this machine does not have. */
const NOT_LOCAL = ['EADDRNOTAVAIL', 'EAFNOSUPPORT']

export function isNotLocal(error: unknown): boolean {
  return NOT_LOCAL.includes((error as NodeJS.ErrnoException).code ?? '')
}

const hostAddresses = new HostAddresses({
  monotonicMs,
  after(delayMs, fn) {
    const timer = setTimeout(fn, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
  // The system resolver honors /etc/hosts, search domains and other local configuration.
  lookUp: (host, onFound) => lookup(host, { all: true }, (error, found) => onFound(error, found)),
})

/** Calls `onFound` synchronously if the host is an IP address or a cached name. */
export function findAddresses(host: string, onFound: OnFound): void {
  const family = net.isIP(host)
  if (family === 0) hostAddresses.find(host, onFound)
  else onFound(null, [{ address: family === 4 ? host : canonical(host), family }])
}

export function resolveAhead(host: string): void {
  if (net.isIP(host) === 0 && !host.startsWith('unix:')) hostAddresses.resolveAhead(host)
}

/** The canonical form of an IPv6 address, comparable with a sender's address. */
function canonical(address: string): string {
  if (address.includes('%')) return address // `SocketAddress` would drop the zone
  return new net.SocketAddress({ address, family: 'ipv6' }).address
}

/** The first IPv4 and the first IPv6 address, in their order. */
export function firstOfEachFamily(all: readonly HostAddress[]): HostAddress[] {
  return all.filter((one) => one === all.find(({ family }) => family === one.family))
}

/** The `lookup` for `net.connect` with `autoSelectFamily`, which tries the addresses in turn. */
export const lookUpAll: net.LookupFunction = (host, _options, callback) => {
  findAddresses(host, (error, found) => callback(error, [...found]))
}

/**
 * Binds one socket per address family of the host. Skips addresses that this machine does not have,
 * such as `::1` if IPv6 is disabled.
 * @returns at least one socket.
 * @throws the error of `bind`, after closing the sockets already bound.
 */
export async function bindEachFamily<T extends { close(): unknown }>(
  host: string,
  bind: (local: HostAddress) => Promise<T>,
): Promise<T[]> {
  const all = await new Promise<readonly HostAddress[]>((resolve, reject) => {
    findAddresses(host, (error, found) => (error ? reject(error) : resolve(found)))
  })
  const sockets: T[] = []
  let skipped: unknown
  for (const local of firstOfEachFamily(all)) {
    try {
      sockets.push(await bind(local))
    } catch (error) {
      if (isNotLocal(error)) skipped ??= error
      else {
        for (const socket of sockets) socket.close()
        throw error
      }
    }
  }
  if (sockets.length === 0) throw skipped
  return sockets
}

/** Makes a server listen on each family of the host's addresses. */
export function listenOnEachFamily<T extends net.Server>(
  { host, ...options }: { readonly host: string; readonly port: number; readonly backlog?: number },
  create: () => T,
): Promise<T[]> {
  return bindEachFamily(host, ({ address }) => {
    return new Promise<T>((resolve, reject) => {
      const server = create()
      // Keep the handler: later errors come from clients that disconnected before being accepted.
      server.on('error', reject).listen({ ...options, host: address }, () => resolve(server))
    })
  })
}
