/**
 * The members and the version that a server reports to `config get cluster`.
 *
 * Clients ask any server, and ignore a list whose version is not above the last one they saw. No log
 * index rises across shards and restores, so the version is the time of the last change, in seconds.
 * Each shard logs that time (members-version.ts), so servers agree on it. A change that no log
 * records, such as a name's new IP address, is dated by the server that notices it.
 */
import { chooseIp, findIps, nodeAt } from '../../io/find-ips.ts'
import type { Io, LocalEnd } from '../../io/io.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import type { Discovered } from '../../protocol/memcached/discovery.ts'

export type ClientAddress = Pick<ServerAddress, 'cip' | 'cport'>

export interface KnownMembers {
  readonly members: readonly ServerAddress[]
  /** This server's ID. */
  readonly self: string
  /** The highest `membersVersion` of any shard. */
  readonly loggedVersion: number
  readonly unixMs: number
}

export class MemberList {
  readonly #io: Io
  #version = 0
  #listed = ''

  constructor(io: Io) {
    this.#io = io
  }

  /**
   * Omits members that have no address that the client can use.
   * @param dialed Replaces this server's advertised address.
   */
  async report(
    { members, self, loggedVersion, unixMs }: KnownMembers,
    end: LocalEnd,
    dialed?: ClientAddress,
  ): Promise<Discovered> {
    // A server that is changing shards, or was replaced, may be listed under two IDs.
    const byAddress = new Map(members.map((member) => [`${member.cip}|${member.cport}`, member]))
    const found = await Promise.all(
      [...byAddress.keys()].sort().map(async (address) => {
        const { cip, cport } = byAddress.get(address) as ServerAddress
        return { cip, cport, ips: await findIps(this.#io, cip) }
      }),
    )
    const version = this.#versionOf(JSON.stringify(found), loggedVersion, unixMs)
    const own = members.find(({ id }) => id === self)
    const nodes = found.flatMap(({ cip, cport, ips }) => {
      const isHere = cip === own?.cip
      if (dialed && isHere && cport === own.cport)
        return [nodeAt(dialed.cip, dialed.cip, dialed.cport)]
      const ip = chooseIp(ips, isHere, end)
      return ip === undefined ? [] : [nodeAt(cip, ip, cport)]
    })
    return { version, nodes }
  }

  #versionOf(listed: string, loggedVersion: number, unixMs: number): number {
    if (loggedVersion > this.#version) this.#version = loggedVersion
    else if (listed !== this.#listed) {
      this.#version = Math.max(this.#version + 1, Math.floor(unixMs / 1000))
    }
    this.#listed = listed
    return this.#version
  }
}
