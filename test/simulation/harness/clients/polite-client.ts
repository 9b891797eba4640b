/** Clients that send one request at a time. They may get an error only from an unhealthy shard. */
import type { Client } from '../../../../src/client/client.ts'
import type { Io, Stream } from '../../../../src/io/io.ts'
import type { Invariant } from '../checks/names.ts'
import type { ShardHealth } from '../checks/shard-health.ts'
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { SmallCluster } from '../clusters/small-cluster.ts'
import { ReplyReader } from '../codecs/replies.ts'
import { Host } from '../environment/host.ts'

/** The default timeout of the library and of the proxy. */
const PATIENCE_MS = 5_000

export const POLITE_KEYS = ['polite-a', 'polite-b', 'polite-c']

/** Stores the value, or reads the key if it is null. @param done Gets the error, if any. */
export type Send = (key: string, value: string | null, done: (error: string | null) => void) => void

export interface PoliteOptions {
  readonly health: ShardHealth
  readonly onWrong: (checker: Invariant, what: string) => void
}

export class PoliteClient {
  replyCount = 0
  isStopped = false
  isIdle = true
  readonly #cluster: SmallCluster
  readonly #name: string
  readonly #send: Send
  readonly #options: PoliteOptions

  constructor(cluster: SmallCluster, name: string, send: Send, options: PoliteOptions) {
    this.#cluster = cluster
    this.#name = name
    this.#send = send
    this.#options = options
    this.#next()
  }

  #next(): void {
    const { world } = this.#cluster
    const { health, onWrong } = this.#options
    if (this.isStopped) return
    const key = world.pick(POLITE_KEYS)
    const value = world.chance(0.5) ? 'v'.repeat(world.chance(0.2) ? 30_000 : 10) : null
    const startMs = world.nowMs
    this.isIdle = false
    const judge = (error: string): void => {
      if (!health.isHealthySince(key, startMs)) return
      const request = `${value === null ? 'get' : 'set'} ${key} at ${startMs.toFixed(1)}`
      onWrong('a healthy shard serves polite clients', `${this.#name}: ${request}: ${error}`)
    }
    const { replyCount } = this
    world.after(PATIENCE_MS, () => {
      if (this.replyCount === replyCount) judge(`no reply within ${PATIENCE_MS} ms`)
    })
    this.#send(key, value, (error) => {
      this.isIdle = true
      this.replyCount++
      if (error !== null) judge(error)
      world.after(world.between(0, 400), () => this.#next())
    })
  }
}

export function throughLibrary(client: Client): Send {
  return (key, value, done) => {
    const call = value === null ? client.get(key) : client.set(key, value)
    call.then(
      () => done(null),
      (error: Error) => done(error.message),
    )
  }
}

export function throughProxy({ world, network }: SmallCluster, name: string): Send {
  const io: Io = new Host(world, network, name).boot()
  let stream: Stream | null = null
  let waiting: Parameters<Send>[2] | null = null
  const settle = (error: string | null) => {
    const done = waiting
    waiting = null
    done?.(error)
  }
  const connect = (): Stream => {
    const replies = new ReplyReader()
    const onData = (chunk: Buffer) => {
      replies.push(chunk)
      const line = replies.next()?.line
      if (line !== undefined) settle(line === 'END' || line === 'STORED' ? null : line)
    }
    const onLost = () => {
      if (stream !== opened) return
      stream = null
      opened.destroy()
      settle('the connection was closed')
    }
    const handler = { onData, onEnd: onLost, onClose: onLost }
    const opened: Stream = io.network.connect({ host: 'proxy', port: CLIENT_PORT }, handler)
    return opened
  }
  return (key, value, done) => {
    waiting = done
    stream ??= connect()
    stream.write(
      value === null ? `get ${key}\r\n` : `set ${key} 0 0 ${value.length}\r\n${value}\r\n`,
    )
  }
}
