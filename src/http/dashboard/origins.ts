/**
 * Tracks the allowed origins: the HTTP ports of the cluster's own processes. Pure.
 *
 * A page outlives the process that served it, so a port is remembered after the process exits.
 * It expires eventually, because another program may reuse the address.
 */

import { type Address, addressText, isWildcardAddress } from '../../io/io.ts'
import type { Report } from '../../protocol/cluster/balancer.ts'
import type { HeardBalancer } from '../../server/discovery/balancer-link.ts'

const KEPT_MS = 24 * 3_600_000
const PORTS_MAX = 256
const WITH_PORT = /^(\[.*\]|[^:]+):\d+$/
const LOOPBACK = ['127.0.0.1', '::1', 'localhost']

export class Origins {
  /** Ordered from least to most recently seen. */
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

  /**
   * @param names Additional host names of the cluster; one with a port is a reverse proxy.
   * @returns each origin as `host:port`, or as `host` for a default port.
   */
  all(names: readonly string[], asked = 'localhost'): string[] {
    const addresses = [...this.#ports.values()].map(({ address }) => address)
    const proxies = names.filter((name) => WITH_PORT.test(name))
    const bareNames = names.filter((name) => !WITH_PORT.test(name))
    const own = seenFrom(asked, addresses).flatMap(({ host, port }) => {
      const hosts = [...(LOOPBACK.includes(host) ? LOOPBACK : [host]), ...bareNames]
      return hosts.map((each) => addressText({ host: each, port }))
    })
    return [...own, ...proxies.map((proxy) => proxy.replace(/:(80|443)$/, ''))]
  }
}

/** A process that reports `0.0.0.0`, as under `raftcached up`, runs on the queried host. */
export function seenFrom(asked: string, addresses: readonly Address[]): Address[] {
  return addresses.map(({ host, port }) => ({ host: isWildcardAddress(host) ? asked : host, port }))
}

/** The HTTP addresses of servers. */
export function httpOf(servers: readonly Pick<Report, 'cip' | 'hport'>[]): Address[] {
  return servers.flatMap(({ cip, hport }) => (hport ? [{ host: cip, port: hport }] : []))
}

/** The HTTP addresses of all servers, in any shard, that load balancers have reported. */
export function serversReportedBy(balancers: readonly HeardBalancer[]): Address[] {
  return httpOf(
    balancers.flatMap(({ said }) => [...(said?.servers ?? []), ...(said?.neighbours ?? [])]),
  )
}

/** @param ownHost The name by which clients know this machine. */
export function httpOfBalancers(balancers: readonly HeardBalancer[], ownHost: string): Address[] {
  return balancers.flatMap(({ address, said }) => {
    if (!said?.http) return []
    const { host, port } = said.http
    const isOnAllOfOurs = host === undefined && LOOPBACK.includes(address.host)
    const hosts = isOnAllOfOurs ? [address.host, ownHost] : [host ?? address.host]
    return hosts.map((each) => ({ host: each, port }))
  })
}
