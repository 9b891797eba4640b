/** A real cluster with fault injection, and its true state as observed without the page. */
import { statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import { withLogin } from '../../../src/client/login.ts'
import { type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/ports.ts'
import { io } from '../../support/processes.ts'

export interface Shape {
  readonly servers: number
  readonly shards: number
  readonly voters: number
}

/** Free disk space. With `low` a server accepts only deletes; with `none` it falls behind. */
export type Room = 'enough' | 'low' | 'none'

export interface Host extends ServerProcess {
  readonly hport: number
  room: Room
  isPaused: boolean
}

const LOGIN = { user: 'anna', password: 'sesame' }
const authorization = `Basic ${btoa(`${LOGIN.user}:${LOGIN.password}`)}`
/** Enough keys to cover every shard. */
const KEYS = [...'abcdefgh']
const VALUE = 'v'.repeat(1_000)
const FILLERS = Array.from({ length: 160 }, (_, at) => `/v1/keys/filler${at}`)

/** Offsets a process's wall clock by `aheadMs`, and by that much again on each SIGUSR2. */
function clockFlag(aheadMs: number): string {
  const code = `const { now } = Date; let count = 1
    process.on('SIGUSR2', () => count++); Date.now = () => now() + count * ${aheadMs}`
  return `--import=data:text/javascript,${encodeURIComponent(code)}`
}

export class PageCluster {
  readonly hosts: Host[] = []
  readonly cluster: TestCluster
  readonly shape: Shape
  readonly balancer: { readonly hport: number }

  private constructor(cluster: TestCluster, shape: Shape, hport: number) {
    this.cluster = cluster
    this.shape = shape
    this.balancer = { hport }
  }

  static async prepare(shape: Shape, aheadMs: () => number): Promise<PageCluster> {
    const cluster = await TestCluster.prepare(shape.servers)
    const hport = await eventually('ports for HTTP', async () => {
      const port = await freePorts(1 + shape.servers)
      return Math.abs(port - cluster.lbcport) > 2 + 2 * shape.servers && port
    })
    const world = new PageCluster(cluster, shape, hport)
    for (const [at, server] of cluster.servers.entries()) {
      const place = { ...server.place, nodeFlags: [clockFlag(aheadMs())] }
      const own = { place, hport: hport + 1 + at, room: 'enough', isPaused: false } as const
      world.hosts.push(Object.assign(server, own))
    }
    const users = `users 2\n${LOGIN.user} admin * ${LOGIN.password}\n`
    writeFileSync(join(cluster.directory, 'users'), users, { mode: 0o600 })
    return world
  }

  get live(): Host[] {
    return this.hosts.filter(({ process, isPaused }) => process?.exitCode === null && !isPaused)
  }

  async startBalancer(): Promise<void> {
    const { shards, voters } = this.shape
    const flags = [`--hport=${this.balancer.hport}`, `--shards=${shards}`]
    this.cluster.startBalancer(...flags, ...(voters === 1 ? ['--single-copy'] : []))
    await this.#listens(this.balancer)
  }

  async restart(host: Host, room: Room = 'enough'): Promise<void> {
    const { cluster, shape } = this
    await cluster.killServer(host)
    Object.assign(host, { room, isPaused: false })
    const { bavail, bsize } = statfsSync(cluster.directory)
    // A server short of under a quarter of its reserve still has space while writing a keystore.
    const reserve = Math.ceil(bavail * bsize * { enough: 0.001, low: 1.7, none: 100 }[room])
    cluster.startServer(
      host,
      `--hport=${host.hport}`,
      `--auth-file=${join(cluster.directory, 'users')}`,
      '--memory-limit=64k',
      `--disk-reserve=${reserve}`,
      '--request-timeout=700',
      `--max-voters=${Math.max(3, shape.voters)}`,
    )
    await this.#listens(host)
  }

  #listens(at: { hport: number }) {
    return eventually('HTTP', async () => (await this.ask(at, '/livez')).status > 0, 40_000)
  }

  pause(host: Host, isPaused: boolean): void {
    host.isPaused = isPaused
    host.process?.kill(isPaused ? 'SIGSTOP' : 'SIGCONT')
  }

  /** The status is 0 if there is no reply. */
  async ask(at: { hport: number }, path: string, method = 'GET') {
    try {
      const reply = await fetch(`http://127.0.0.1:${at.hport}${path}`, {
        method,
        headers: at === this.balancer ? {} : { authorization },
        body: method === 'PUT' ? VALUE : null,
        signal: AbortSignal.timeout(path.startsWith('/v1/changes') ? 25_000 : 5_000),
      })
      return { status: reply.status, text: await reply.text() }
    } catch (error) {
      return { status: 0, text: `${error}` }
    }
  }

  /** Writes or deletes more data than the memory limit allows. */
  async fill(host: Host, method: 'PUT' | 'DELETE'): Promise<void> {
    await Promise.all(FILLERS.map((path) => this.ask(host, path, method)))
  }

  /** Whether every key can be read, and written, through some server. */
  async service(): Promise<{ reads: boolean; writes: boolean }> {
    const works = async (method: string) => {
      const served = KEYS.map(async (key) => {
        const asked = this.live.map((host) => this.ask(host, `/v1/keys/${key}`, method))
        return (await Promise.all(asked)).some(({ status }) => [200, 204, 404].includes(status))
      })
      return (await Promise.all(served)).every(Boolean)
    }
    const [reads, writes] = await Promise.all([works('GET'), works('PUT')])
    await works('DELETE')
    return { reads, writes }
  }

  /** The servers that report themselves as leaders, with their voters. */
  async leaders() {
    const found = this.live.map(async ({ cport }) => {
      const address = { host: '127.0.0.1', port: cport }
      const status = await fetchStatus(withLogin(io, LOGIN), [address], 'server').catch(() => null)
      const self = status?.members.find(({ term }) => term !== null)
      if (!status || self?.role !== 'leader') return []
      const own = status.shards?.find(({ members }) => members.includes(self.id))
      const voters = status.members.filter(
        ({ id, voter }) => voter && (own?.members.includes(id) ?? true),
      )
      const live = this.live.filter((host) => voters.some((voter) => voter.cport === host.cport))
      const fit = live.filter(({ room }) => room === 'enough')
      const majority = Math.floor(voters.length / 2) + 1
      const spare = fit.length - majority
      return [
        { id: self.id, shard: own?.shard ?? 0, voters, spare, areFit: fit.length === live.length },
      ]
    })
    return (await Promise.all(found)).flat()
  }
}
