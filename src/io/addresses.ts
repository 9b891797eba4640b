/**
 * Turns a host into the IP addresses that sockets use. A name may have both an IPv4 and an IPv6
 * address, and stands for both: a process listens on each, and is looked for at each.
 */
import { lookup } from 'node:dns'
import net from 'node:net'
import { performance } from 'node:perf_hooks'
import { type HostAddress, HostAddresses, type OnFound } from './host-addresses.ts'

/** The errors of binding an address that this machine does not have. */
const NOT_LOCAL = ['EADDRNOTAVAIL', 'EAFNOSUPPORT']

const hostAddresses = new HostAddresses({
  monotonicMs: () => performance.now(),
  after(delayMs, fn) {
    const timer = setTimeout(fn, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
  // The system's own look-up knows /etc/hosts, search domains, and whatever else the machine is
  // configured with.
  lookUp: (host, onFound) => lookup(host, { all: true }, (error, found) => onFound(error, found)),
})

/** Calls `onFound` before it returns if the host is an IP address, or a name that is known. */
export function findAddresses(host: string, onFound: OnFound): void {
  const family = net.isIP(host)
  if (family === 0) hostAddresses.find(host, onFound)
  else onFound(null, [{ address: family === 4 ? host : canonical(host), family }])
}

/** An IPv6 address as the system writes it, so that it can be compared with a sender's. */
function canonical(address: string): string {
  if (address.includes('%')) return address // `SocketAddress` would drop the zone
  return new net.SocketAddress({ address, family: 'ipv6' }).address
}

/** The first IPv4 and the first IPv6 address, in their order. */
export function firstOfEachFamily(all: readonly HostAddress[]): HostAddress[] {
  return all.filter((one) => one === all.find(({ family }) => family === one.family))
}

/** The `lookup` of `net.connect` with `autoSelectFamily`, which tries one address after the other. */
export const lookUpAll: net.LookupFunction = (host, _options, callback) => {
  findAddresses(host, (error, found) => callback(error, [...found]))
}

/**
 * Binds a socket for each family of the host's addresses. One that this machine does not have is
 * skipped, such as `::1` where IPv6 is disabled.
 * @returns at least one socket.
 * @throws what `bind` throws, after closing the sockets that were bound.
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
      if (NOT_LOCAL.includes((error as NodeJS.ErrnoException).code ?? '')) skipped ??= error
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
      // The handler stays: later errors are of clients that left before they were accepted.
      server.on('error', reject).listen({ ...options, host: address }, () => resolve(server))
    })
  })
}
