/** A token cluster of real `raftcached serve` processes, formed with `invite` and without systemd. */
import { once } from 'node:events'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import type { ClusterStatus } from '../../src/protocol/cluster/status.ts'
import { type Place, ProcessCluster, type ServerProcess } from './cluster.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './ports.ts'
import { io } from './processes.ts'

export class TestTokenCluster extends ProcessCluster {
  /** Flags for every server. */
  readonly #flags: readonly string[]

  private constructor(firstPort: number, places: readonly Place[], flags: readonly string[]) {
    super()
    this.#flags = flags
    for (const [k, place] of places.entries()) {
      this.servers.push({
        place: { ...place, isPlain: true },
        cport: firstPort + 2 * k,
        sport: firstPort + 2 * k + 1,
        directory: join(this.directory, `srv-${k + 1}`),
        process: null,
      })
    }
  }

  /** Allocates ports and directories without starting any process. */
  static async prepare(
    places: readonly Place[],
    flags: readonly string[],
  ): Promise<TestTokenCluster> {
    return new TestTokenCluster(await freePorts(2 * places.length), places, flags)
  }

  /** The first server starts alone, and invites the others. Resolves once all servers vote. */
  async form(timeoutMs: number): Promise<void> {
    const [first, ...others] = this.servers
    if (!first) throw new Error('a cluster needs a server')
    this.#serve(first, [])
    await eventually('the first server leads', () => this.findLeader(), timeoutMs)
    const address = `${first.place.sip}:${first.sport}`
    await this.runAt(first, 'invite', '--cluster', tokenOf(first), '--address', address)
    await this.killServer(first, 'SIGTERM')
    for (const other of others) copyFileSync(tokenOf(first), tokenOf(other))
    for (const server of this.servers) this.startServer(server)
    await this.ready(timeoutMs)
  }

  startServer(server: ServerProcess): void {
    const { place, sport } = server
    this.#serve(server, ['--cluster', tokenOf(server), '--sip', place.sip, '--sport', `${sport}`])
  }

  /** Runs a subcommand of `raftcached` on the server's machine. */
  async runAt({ place, cport }: ServerProcess, ...args: string[]): Promise<void> {
    const child = this.spawn(place, [...args, '--server', `${place.cip}:${cport}`])
    const [status] = await once(child, 'close')
    if (status !== 0) throw new Error(`raftcached ${args.join(' ')} failed: ${this.log}`)
  }

  status(): Promise<ClusterStatus> {
    return Promise.any(this.servers.map(statusAt))
  }

  /** The first server to answer that it leads. */
  findLeader(): Promise<ServerProcess | undefined> {
    const claims = this.servers.map(async (server) => {
      const status = await statusAt(server)
      if (status.leader !== status.server) throw new Error(`server ${server.cport} does not lead`)
      return server
    })
    return Promise.any(claims).catch(() => undefined)
  }

  /** Waits until all servers are voters that have applied every entry committed so far. */
  async ready(timeoutMs = 20_000): Promise<void> {
    const readCommitIndex = async () => {
      const leader = await this.findLeader()
      return leader && (await memberAt(leader))?.commitIndex
    }
    const committed = await eventually('a leader', readCommitIndex, timeoutMs)
    const areReady = async () => {
      const members = await Promise.all(this.servers.map(memberAt))
      return members.every((member) => member?.voter && (member.appliedIndex ?? 0) >= committed)
    }
    await eventually('every server a voter and up to date', areReady, timeoutMs)
  }

  #serve(server: ServerProcess, flags: readonly string[]): void {
    const { place, cport, directory } = server
    const own = ['-l', place.cip, '-p', cport, '--hport', 0, '--data', directory]
    server.process = this.spawn(place, ['serve', ...own, ...this.#flags, ...flags])
  }
}

function tokenOf({ directory }: ServerProcess): string {
  return `${directory}.token`
}

function statusAt({ place, cport }: ServerProcess): Promise<ClusterStatus> {
  return fetchStatus(io, [{ host: place.cip, port: cport }], 'server')
}

/** What the server reports about itself. */
async function memberAt(
  server: ServerProcess,
): Promise<ClusterStatus['members'][number] | undefined> {
  const status = await statusAt(server)
  return status.members.find(({ id }) => id === status.server)
}
