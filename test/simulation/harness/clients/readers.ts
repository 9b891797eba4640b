/**
 * Reads counters through the proxy and the library, which confirm the leader themselves, while other
 * clients increment them at any server. No read may return less than was known when it began.
 */
import { type Client, connect, StoreError } from '../../../../src/client/client.ts'
import type { Io, Stream } from '../../../../src/io/io.ts'
import { fail } from '../checks/invariants.ts'
import { BALANCER_CLIENT_PORT, CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import { ProxyProcess } from '../clusters/proxy-process.ts'
import { ReplyReader } from '../codecs/replies.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { settlingPromises } from './library-counters.ts'

/** The hosts that read from the servers. */
export const READER_HOSTS = ['proxy', 'library'] as const

const KEYS = ['read-a', 'read-b']
const READ_PAUSES_MS = [30, 300, 1_000]
const PIPELINED_MAX = 20
const WRITE_PAUSE_MS = 200
const WRITE_TIMEOUT_MS = 1_000

export class Readers {
  readonly proxy: ProxyProcess
  isStopped = false
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #apps: Io
  /** The highest value of each counter that any client has seen. */
  readonly #known = new Map<string, number>()
  #wrong: string | null = null

  constructor(
    world: World,
    network: SimNetwork,
    servers: readonly ServerProcess[],
    balancerNames: readonly string[],
  ) {
    const balancers = balancerNames.map((host) => ({ host, port: BALANCER_CLIENT_PORT }))
    this.#world = world
    this.#servers = servers
    this.proxy = new ProxyProcess({ world, network }, { balancers })
    this.#apps = new Host(world, network, 'apps').boot()
    const io = settlingPromises(world, new Host(world, network, 'library').boot())
    this.#every(WRITE_PAUSE_MS, () => this.#increment())
    this.#readThroughProxy()
    void this.#readThroughLibrary(io, balancers)
  }

  check(): void {
    if (this.#wrong !== null) fail('no read returns an old value', this.#wrong)
  }

  #every(pauseMsMax: number, run: () => void): void {
    this.#world.after(this.#world.between(0, pauseMsMax), () => {
      if (this.isStopped) return
      run()
      this.#every(pauseMsMax, run)
    })
  }

  #knownOf(key: string): number {
    return this.#known.get(key) ?? 0
  }

  /** @param least What was known before the read began, or was read before it on its connection. */
  #onRead(who: string, key: string, value: number, least: number): void {
    this.#world.trace(who, () => `${key} is ${value}`)
    if (value < least) this.#wrong ??= `${who} read ${value} for ${key} after it was ${least}`
    this.#known.set(key, Math.max(value, this.#knownOf(key)))
  }

  #connect(host: string, onData: (chunk: Buffer) => void, onLost = () => {}): Stream {
    const handler = { onData, onEnd: onLost, onClose: onLost }
    return this.#apps.network.connect({ host, port: CLIENT_PORT }, handler)
  }

  #increment(): void {
    const key = this.#world.pick(KEYS)
    const replies = new ReplyReader()
    const stream = this.#connect(this.#world.pick(this.#servers).host.name, (chunk) => {
      replies.push(chunk)
      const line = replies.line() ?? ''
      if (line === 'NOT_FOUND') stream.write(`add ${key} 0 0 1\r\n0\r\n`)
      else if (/^\d+$/.test(line)) this.#onRead('apps', key, Number(line), 0)
    })
    stream.write(`incr ${key} 1\r\n`)
    this.#world.after(WRITE_TIMEOUT_MS, () => stream.destroy())
  }

  #readThroughProxy(): void {
    let read: ((key: string) => void) | null = null
    const onLost = () => {
      read = null
    }
    this.#every(this.#world.pick(READ_PAUSES_MS), () => {
      read ??= this.#connectToProxy(onLost)
      read(this.#world.pick(KEYS))
    })
  }

  /** Pipelines reads on one connection. Among them, a counter must not go back either. */
  #connectToProxy(onLost: () => void): (key: string) => void {
    const replies = new ReplyReader()
    const pending: { readonly key: string; readonly least: number }[] = []
    const lastRead = new Map<string, number>()
    const onData = (chunk: Buffer) => {
      replies.push(chunk)
      for (let reply = replies.next(); reply; reply = replies.next()) {
        const { key = '', least = 0 } = pending.shift() ?? {}
        if (reply.line.startsWith('SERVER_ERROR')) continue
        const value = Number(reply.hits[0]?.value ?? reply.value ?? 0)
        this.#onRead('proxy', key, value, Math.max(least, lastRead.get(key) ?? 0))
        lastRead.set(key, value)
      }
    }
    const stream = this.#connect('proxy', onData, onLost)
    return (key) => {
      if (pending.length >= PIPELINED_MAX) return
      pending.push({ key, least: this.#knownOf(key) })
      stream.write(this.#world.chance(0.8) ? `get ${key}\r\n` : `mg ${key} v\r\n`)
    }
  }

  async #readThroughLibrary(io: Io, balancers: Parameters<typeof connect>[0]): Promise<void> {
    const world = this.#world
    let client: Client | null = null
    while (!client && !this.isStopped) {
      await new Promise<void>((resolve) => io.timers.after(500, resolve))
      client = await connect(balancers, { io, timeoutMs: 2_000 }).catch(() => null)
    }
    this.#every(world.pick(READ_PAUSES_MS), () => {
      const key = world.pick(KEYS)
      const least = this.#knownOf(key)
      client?.get(key).then(
        (value) => this.#onRead('library', key, Number(value ?? 0), least),
        (error) => {
          if (!(error instanceof StoreError)) throw error
        },
      )
    })
  }
}
