/** Finds the IP address at which a client reaches a host, for replies to `config get cluster`. */
import { type Address, type Io, isLoopback, isWildcardAddress, type LocalEnd } from './io.ts'

/** Shorter than the timeouts of most clients. The lookup continues, and serves the next request. */
const LOOKUP_MS = 500
/** For a caller that cannot go on without the address. The system may skip several dead name servers. */
export const FULL_LOOKUP_MS = 30_000

/** @returns the host's addresses, sorted; none if the name cannot be resolved in time. */
export function findIps(
  { network, timers }: Io,
  host: string,
  withinMs = LOOKUP_MS,
): Promise<string[]> {
  const { findAddresses } = network
  if (!findAddresses) return Promise.resolve([host])
  return new Promise((resolve) => {
    const timer = timers.after(withinMs, () => resolve([]))
    findAddresses(host, (_, found) => {
      timer.cancel()
      resolve(found.map(({ address }) => address).sort())
    })
  })
}

/**
 * @param ips The addresses of a host.
 * @param isHere Whether that host is this process's machine.
 * @returns undefined if the client cannot use any address.
 */
export function chooseIp(
  ips: readonly string[],
  isHere: boolean,
  { localHost, isLocal }: LocalEnd,
): string | undefined {
  if (localHost !== undefined && ips.includes(localHost)) return localHost
  const usable = ips.filter(
    (ip) => !isWildcardAddress(ip) && !(isLocal === false && isLoopback(ip)),
  )
  const wantsIpv6 = localHost?.includes(':') ?? false
  const chosen = usable.find((ip) => ip.includes(':') === wantsIpv6) ?? usable[0]
  if (ips.some(isWildcardAddress)) return chosen ?? localHost ?? '127.0.0.1'
  return chosen ?? (isHere ? localHost : undefined)
}

/** An advertised name stays in the host field, unless it would lead the client to its own machine. */
export function nodeAt(advertised: string, ip: string, port: number): Address & { ip: string } {
  const isUsable = !isWildcardAddress(advertised) && (!isLoopback(advertised) || isLoopback(ip))
  return { host: isUsable ? advertised : ip, ip, port }
}
