/** Token clusters of real `raftcached serve` processes, formed with `invite` and without systemd. */
import { execFile } from 'node:child_process'
import { copyFileSync, rmSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import type { ClusterStatus, MemberStatus } from '../../src/protocol/cluster/status.ts'
import { LOOPBACK, type Place, ProcessCluster, type ServerProcess } from './cluster.ts'
import { eventually } from './eventually.ts'
import { commandPath } from './processes.ts'

/** The default of `--max-voters`. */
const VOTERS_MAX = 5
const METRICS_TIMEOUT_MS = 5_000

export interface TokenMachine {
  readonly tokenPath: string
  /** Runs `raftcached invite`. @returns its output. */
  invite(): Promise<string>
  /** Stops the server if it runs, and starts it with the token. */
  restart(): Promise<void>
}

/**
 * The first machine, which serves alone, invites the others, and so leads at first.
 * @returns the output of `invite`.
 */
export async function inviteAll([first, ...others]: readonly TokenMachine[]): Promise<string> {
  if (!first) throw new Error('a cluster needs a machine')
  rmSync(first.tokenPath, { force: true })
  const output = await first.invite()
  await first.restart()
  for (const other of others) {
    copyFileSync(first.tokenPath, other.tokenPath)
    await other.restart()
  }
  return output
}

export function tokenOf({ directory }: ServerProcess): string {
  return `${directory}.token`
}

/** A cluster of any size. Add its servers with `addServer`, and then call `form`. */
export class TestTokenCluster extends ProcessCluster {
  /** Flags for every command that is run from now on, such as a login. */
  readonly commandFlags: string[] = []
  /** Whether the servers that are started from now on serve their metrics. */
  hasMetrics = false

  /** @param flags For every server. */
  constructor(flags: readonly string[] = []) {
    super()
    this.sharedFlags.push(...flags)
  }

  /** Starts all servers, and waits until they are ready. */
  async form(timeoutMs?: number): Promise<void> {
    await this.startAlone([], timeoutMs)
    await this.grow(timeoutMs)
  }

  /** Starts the first server without a token, and waits until it leads. */
  async startAlone(flags: readonly string[] = [], timeoutMs?: number): Promise<void> {
    const [first] = this.servers
    if (!first) throw new Error('a cluster needs a server')
    this.#serve(first, flags)
    await eventually('the first server leads', () => this.findLeader(), timeoutMs)
  }

  /** Follows `startAlone`, and waits until all servers are ready. @returns the output of `invite`. */
  async grow(timeoutMs?: number): Promise<string> {
    const machines = this.servers.map((server) => ({
      tokenPath: tokenOf(server),
      invite: () => this.invite(server),
      restart: () => this.restartServer(server),
    }))
    const output = await inviteAll(machines)
    await this.ready(timeoutMs)
    return output
  }

  invite(server: ServerProcess): Promise<string> {
    const address = `${server.place.sip}:${server.sport}`
    return this.runAt(server, 'invite', '--cluster', tokenOf(server), '--address', address)
  }

  leave(server: ServerProcess): Promise<string> {
    return this.runAt(server, 'leave', '--cluster', tokenOf(server))
  }

  /** On loopback, the server must find its own address. */
  startServer(server: ServerProcess): void {
    const { place, sport } = server
    const address = place.sip === LOOPBACK.sip ? [] : ['--sip', place.sip]
    this.#serve(server, ['--cluster', tokenOf(server), ...address, '--sport', `${sport}`])
  }

  async restartServer(server: ServerProcess): Promise<void> {
    await this.killServer(server, 'SIGTERM')
    this.startServer(server)
  }

  /** Runs a subcommand of `raftcached` on the server's machine. @returns its output. */
  async runAt({ place, cport }: ServerProcess, ...args: string[]): Promise<string> {
    const [program = '', ...prefix] = [...place.command, process.execPath, commandPath('store')]
    const flags = ['--server', `${place.cip}:${cport}`, ...this.commandFlags]
    return (await promisify(execFile)(program, [...prefix, ...args, ...flags])).stdout
  }

  status(): Promise<ClusterStatus> {
    return Promise.any(this.servers.map((server) => this.statusAt(server)))
  }

  statusAt({ place, cport }: ServerProcess): Promise<ClusterStatus> {
    return fetchStatus(this.serversIo, [{ host: place.cip, port: cport }], 'server')
  }

  /** The lines of the server's metrics. Needs `hasMetrics`. */
  async metricsAt(server: ServerProcess): Promise<string[]> {
    const signal = AbortSignal.timeout(METRICS_TIMEOUT_MS)
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(`http://${metricsAddressOf(server)}/metrics`, { signal, agent: false }, resolve).on(
        'error',
        reject,
      )
    })
    return (await text(response)).split('\n')
  }

  /** The reads that the server's process has answered under a lease. Needs `hasMetrics`. */
  async leasedReadsAt(server: ServerProcess): Promise<{ leader: number; follower: number }> {
    const lines = await this.metricsAt(server)
    const count = (role: string) => {
      const name = `raftcached_leased_reads_total{role="${role}"}`
      const line = lines.find((line) => line.startsWith(name))
      if (!line) throw new Error(`server ${server.cport} does not report ${name}`)
      return Number(line.slice(name.length))
    }
    return { leader: count('leader'), follower: count('follower') }
  }

  /** The first server to answer that it leads. */
  findLeader(): Promise<ServerProcess | undefined> {
    const claims = this.servers.map(async (server) => {
      const status = await this.statusAt(server)
      if (status.leader !== status.server) throw new Error(`server ${server.cport} does not lead`)
      return server
    })
    return Promise.any(claims).catch(() => undefined)
  }

  /** Waits until every server knows all voters, and has applied every entry committed so far. */
  async ready(timeoutMs = 20_000): Promise<void> {
    const readCommitIndex = async () => {
      const leader = await this.findLeader()
      return leader && selfIn(await this.statusAt(leader))?.commitIndex
    }
    const committed = await eventually('a leader', readCommitIndex, timeoutMs)
    const voterCount = this.servers.length < 3 ? 1 : Math.min(this.servers.length, VOTERS_MAX)
    const isReady = async (server: ServerProcess) => {
      const status = await this.statusAt(server)
      const voters = status.members.filter(({ voter }) => voter)
      return voters.length === voterCount && (selfIn(status)?.appliedIndex ?? 0) >= committed
    }
    // In turn: while one server refuses connections, unfinished requests would pile up at the others.
    const areReady = async () => {
      for (const server of this.servers) if (!(await isReady(server))) return false
      return true
    }
    await eventually(`${voterCount} voters, and every server up to date`, areReady, timeoutMs)
  }

  #serve(server: ServerProcess, flags: readonly string[]): void {
    const place: Place = { ...server.place, isPlain: true }
    const own = ['-l', place.cip, '-p', server.cport, '--hport', 0, '--data', server.directory]
    if (this.hasMetrics) own.push('--metrics-address', metricsAddressOf(server))
    server.process = this.spawn(place, ['serve', ...own, ...flags])
  }
}

/** `freePorts` leaves a gap after the ports of each server. */
function metricsAddressOf({ place, sport }: ServerProcess): string {
  return `${place.cip}:${sport + 1}`
}

/** What a server reports about itself. */
function selfIn({ members, server }: ClusterStatus): MemberStatus | undefined {
  return members.find(({ id }) => id === server)
}
