/** A proxy in front of a simulated cluster, and clients that time their requests. */
import type { Io, Stream } from '../../../../src/io/io.ts'
import type { ProxyOptions } from '../../../../src/proxy/proxy.ts'
import { Host } from '../environment/host.ts'
import { CLIENT_PORT, type Process } from './processes.ts'
import { ProxyProcess } from './proxy-process.ts'
import { SmallCluster } from './small-cluster.ts'

export class TimedClient {
  /** What has arrived since the last `reply`. */
  text = ''
  isClosed = false
  /** The simulated time from the last `send` to the latest input. */
  tookMs = 0
  replyMsMax = 30_000
  readonly stream: Stream
  readonly #cluster: SmallCluster
  #sentMs = 0

  constructor(cluster: SmallCluster, { network }: Io, { host }: Process) {
    const onClose = () => {
      this.isClosed = true
    }
    const onData = (chunk: Buffer) => {
      this.text += chunk.toString('latin1')
      this.tookMs = cluster.world.nowMs - this.#sentMs
    }
    const address = { host: host.name, port: CLIENT_PORT }
    this.#cluster = cluster
    this.stream = network.connect(address, { onData, onEnd: onClose, onClose })
  }

  send(requests: string): void {
    this.#sentMs = this.#cluster.world.nowMs
    this.stream.write(requests)
  }

  /** @returns what arrives until the text ends with `end`, or the connection closes. */
  async reply(end: string | null = '\r\n'): Promise<string> {
    const { world } = this.#cluster
    const isDone = () => this.isClosed || (end !== null && this.text.endsWith(end))
    await world.runFor(this.replyMsMax, isDone)
    const { text } = this
    this.text = ''
    return text
  }

  ask(requests: string, end: string | null = '\r\n'): Promise<string> {
    this.send(requests)
    return this.reply(end)
  }
}

export class Scenario {
  readonly cluster: SmallCluster
  readonly process: ProxyProcess
  readonly #clients: Io

  constructor(cluster = new SmallCluster(), options: Partial<ProxyOptions> = {}) {
    this.cluster = cluster
    this.process = new ProxyProcess(cluster, options)
    this.#clients = new Host(cluster.world, cluster.network, 'apps').boot()
  }

  /** Waits until the cluster has formed and the proxy has found it. */
  async ready(): Promise<this> {
    await this.cluster.settle()
    await this.cluster.pass(2_000)
    return this
  }

  readonly connect = (to: Process = this.process): TimedClient =>
    new TimedClient(this.cluster, this.#clients, to)
}

export function set(key: string, value: string): string {
  return `set ${key} 0 0 ${value.length}\r\n${value}\r\n`
}
