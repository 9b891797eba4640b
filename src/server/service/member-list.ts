/**
 * The members and the version that a server reports to `config get cluster`.
 *
 * Clients ask any server, and ignore a list whose version is not above the last one they saw. No log
 * index rises across shards and restores, so the version is the cluster's time in seconds. It rises
 * even if nothing has changed, so a stale list from a lagging server is replaced at the next poll.
 */
import { isWildcardAddress } from '../../io/io.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import type { DiscoveredNode } from '../../protocol/memcached/discovery.ts'

export interface Discovered {
  readonly version: number
  readonly nodes: readonly DiscoveredNode[]
}

export class MemberList {
  #version = 0
  #addresses = ''

  /** @param localHost The address that the client connected to, which replaces a wildcard. */
  report(members: readonly ServerAddress[], unixMs: number, localHost = '127.0.0.1'): Discovered {
    // A server that is changing shards, or was replaced, may be listed under two IDs.
    const byAddress = new Map(members.map((member) => [`${member.cip}|${member.cport}`, member]))
    const addresses = [...byAddress.keys()].sort()
    const isChanged = addresses.join() !== this.#addresses
    this.#addresses = addresses.join()
    this.#version = Math.max(Math.floor(unixMs / 1000), this.#version + (isChanged ? 1 : 0))
    const nodes = addresses.map((address) => {
      const { cip, cport: port } = byAddress.get(address) as ServerAddress
      const host = isWildcardAddress(cip) ? localHost : cip
      return { host, ip: host, port }
    })
    return { version: this.#version, nodes }
  }
}
