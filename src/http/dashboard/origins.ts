/**
 * Which web pages are the cluster's own: those from an HTTP port of one of its processes. Pure.
 *
 * A page outlives the process that served it, so a port is remembered after that has gone; not for
 * ever, as another program may get its address.
 */

import { type Address, addressText, isEveryAddress } from '../../io/io.ts'
import type { Report } from '../../protocol/cluster/balancer.ts'
import type { HeardBalancer } from '../../server/peers/balancer-link.ts'

const KEPT_MS = 24 * 3_600_000
const PORTS_MAX = 256
const LOOPBACK = ['127.0.0.1', '::1', 'localhost']

export class Origins {
  /** The one that was heard of last is last. */
  readonly #ports = new Map<string, { readonly address: Address; readonly atMs: number }>()

  see(addresses: readonly Address[], nowMs: number): void {
    for (const address of addresses) {
      const name = addressText(address)
      this.#ports.delete(name)
      this.#ports.set(name, { address, atMs: nowMs })
    }
    for (const [name, { atMs }] of this.#ports) {
      if (this.#ports.size > PORTS_MAX || nowMs - atMs > KEPT_MS) this.#ports.delete(name)
    }
  }

  /** @param names Further names of the cluster's machines. @returns `host:port` of each. */
  all(names: readonly string[], asked = 'localhost'): string[] {
    const addresses = [...this.#ports.values()].map(({ address }) => address)
    return seenFrom(asked, addresses).flatMap(({ host, port }) => {
      const hosts = [...(LOOPBACK.includes(host) ? LOOPBACK : [host]), ...names]
      return hosts.map((each) => addressText({ host: each, port }))
    })
  }
}

/** Processes that tell `0.0.0.0`, as those of `store up` may, are on the machine that was asked. */
export function seenFrom(asked: string, addresses: readonly Address[]): Address[] {
  return addresses.map(({ host, port }) => ({ host: isEveryAddress(host) ? asked : host, port }))
}

/** Where servers answer HTTP. */
export function httpOf(servers: readonly Pick<Report, 'cip' | 'hport'>[]): Address[] {
  return servers.flatMap(({ cip, hport }) => (hport ? [{ host: cip, port: hport }] : []))
}

/** The same for the servers of all shards that load balancers have told of. */
export function serversToldBy(balancers: readonly HeardBalancer[]): Address[] {
  return httpOf(
    balancers.flatMap(({ said }) => [...(said?.servers ?? []), ...(said?.neighbours ?? [])]),
  )
}

/** @param ownHost Under which clients know this machine. */
export function httpOfBalancers(balancers: readonly HeardBalancer[], ownHost: string): Address[] {
  return balancers.flatMap(({ address, said }) => {
    if (!said?.http) return []
    const { host, port } = said.http
    const isOnAllOfOurs = host === undefined && LOOPBACK.includes(address.host)
    const hosts = isOnAllOfOurs ? [address.host, ownHost] : [host ?? address.host]
    return hosts.map((each) => ({ host: each, port }))
  })
}
