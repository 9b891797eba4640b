/**
 * The peer addresses of token machines, on top of the network, which knows hosts by name. A machine's
 * address is its name until it gets another address. Clients and faults always use the name.
 */
import { HostAddresses } from '../../../../src/io/host-addresses.ts'
import {
  type Address,
  type Io,
  isWildcardAddress,
  type Network,
  type Stream,
} from '../../../../src/io/io.ts'
import type { HostNetwork } from '../../../../src/io/service-host.ts'

/** The suffix that makes a DNS name of a machine's name. */
export const DOMAIN = '.test'
const PUBLIC_IP = '203.0.113.1'
const LINK_LOCAL_IP = '169.254.7.7'
const NOWHERE = 'nowhere'

export class AddressPlan {
  /** The private address by machine; null while the machine has none. */
  readonly assigned = new Map<string, string | null>()
  /** The machines whose default route is on a public interface, which leads to no member. */
  readonly withPublicInterface = new Set<string>()
  /** The machines that have opened their peer port on that interface. */
  readonly exposed = new Set<string>()
  /** The machines that have a link-local address, which leads to no member, while they lack a private address. */
  readonly withLinkLocal = new Set<string>()
  /** The machines that have opened their peer port at that address. */
  readonly boundToLinkLocal = new Set<string>()
  /** NAT: the machine to which an outer address leads. */
  readonly forwarded = new Map<string, string>()
  /** By machine: the outdated result of a lookup; null if the name is not found. */
  readonly staleNames = new Map<string, string | null>()
  lookupMs = 0
  isDnsDown = false

  #addressOf(name: string): string | null {
    const assigned = this.assigned.get(name)
    return assigned === undefined ? name : assigned
  }

  #machineAt(ip: string): string {
    for (const [name, assigned] of this.assigned) if (assigned === ip) return name
    return this.forwarded.get(ip) ?? (this.assigned.has(ip) ? NOWHERE : ip)
  }

  /** The host that a machine should advertise. */
  advertisedBy(name: string, given = ''): string {
    const isValid = given === name + DOMAIN || this.forwarded.get(given) === name
    return isValid ? given : (this.#addressOf(name) ?? NOWHERE)
  }

  hostNetwork(name: string, io: Io): HostNetwork {
    const ownAddresses = (): string[] => {
      const publicIp = this.withPublicInterface.has(name) ? PUBLIC_IP : null
      const linkLocalIp = this.withLinkLocal.has(name) ? LINK_LOCAL_IP : null
      return [this.#addressOf(name) ?? linkLocalIp, publicIp].filter((ip) => ip !== null)
    }
    return {
      io,
      ownAddresses,
      isOwnAddress: (ip) => isWildcardAddress(ip) || ownAddresses().includes(ip),
      addressTowards: async () => ownAddresses()[0] ?? null,
      assertFree: async () => {},
    }
  }

  /** Makes a process use these addresses. A socket works only while the machine has the socket's address. */
  attach(name: string, peerPort: number, io: Io): Io {
    const inner = io.network
    const findAddresses = this.#resolverFor(io)
    /** Traffic for a name is lost until the name has resolved. */
    const ipOf = (host: string): string => {
      let ip = NOWHERE
      findAddresses(host, (_, [found]) => {
        ip = found?.address ?? NOWHERE
      })
      return ip
    }
    const routed = ({ host, port }: Address): Address => {
      return { host: this.#addressOf(name) ? this.#machineAt(ipOf(host)) : NOWHERE, port }
    }
    const bind = ({ host }: Address): (() => boolean) => {
      const [ip, isWildcard] = [ipOf(host), isWildcardAddress(host)]
      if (this.withPublicInterface.has(name) && (isWildcard || ip === PUBLIC_IP))
        this.exposed.add(name)
      if (ip === LINK_LOCAL_IP) this.boundToLinkLocal.add(name)
      return () => isWildcard || ip === this.#addressOf(name)
    }
    const network: Network = {
      ...inner,
      findAddresses,
      connect: (remote, ...rest) => inner.connect(routed(remote), ...rest),
      listen(local, onStream, ...rest) {
        if (local.port !== peerPort) return inner.listen(local, onStream, ...rest)
        const isUsable = bind(local)
        const accept = (stream: Stream): void => (isUsable() ? onStream(stream) : stream.destroy())
        return inner.listen({ ...local, host: name }, accept, ...rest)
      },
      bindDatagrams: async (local, onDatagram) => {
        const isUsable = bind(local)
        const socket = await inner.bindDatagrams({ ...local, host: name }, (bytes, from) => {
          if (isUsable())
            onDatagram(bytes, { ...from, host: this.#addressOf(from.host) ?? NOWHERE })
        })
        return {
          send: (bytes, to) => (isUsable() ? socket.send(bytes, routed(to)) : undefined),
          close: () => socket.close(),
        }
      },
    }
    return { ...io, network }
  }

  #resolverFor({ clock, timers }: Io): NonNullable<Network['findAddresses']> {
    const cache = new HostAddresses({
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, fn) => timers.after(delayMs, fn),
      lookUp: (host, onFound) =>
        timers.after(this.lookupMs, () => {
          const name = host.slice(0, -DOMAIN.length)
          const known = this.staleNames.has(name)
            ? this.staleNames.get(name)
            : this.#addressOf(name)
          const address = this.isDnsDown ? null : known
          onFound(null, address ? [{ address, family: 4 }] : [])
        }),
    })
    return (host, onFound) =>
      host.endsWith(DOMAIN) ? cache.find(host, onFound) : onFound(null, [{ address: host }])
  }
}
