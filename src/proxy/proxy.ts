/**
 * A proxy: one address for stock memcached clients, which stays up while servers fail. It is a
 * client of the cluster, with no data, no cluster key and no login of its own.
 */
import { chooseIp, findIps, nodeAt } from '../io/find-ips.ts'
import type { Stream } from '../io/io.ts'
import type { Discovered } from '../protocol/memcached/discovery.ts'
import { ClientListener, type ClientsOptions } from '../server/memcached/listener.ts'
import { ProxyConnection } from './connection.ts'
import type { ProxyMetrics } from './metrics.ts'
import { Upstream, type UpstreamOptions } from './upstream.ts'

export interface ProxyOptions extends UpstreamOptions, ClientsOptions {
  /** The host that `config get cluster` reports. Default: the one that the client connected to. */
  readonly advertisedHost?: string | undefined
}

/** How long a shutdown waits for the last replies to be written, after the request timeout. */
const LINGER_MS = 500

export class ProxyServer {
  readonly #options: ProxyOptions
  readonly #upstream: Upstream
  readonly #clients: ClientListener
  #isStopping = false

  private constructor(options: ProxyOptions) {
    const upstream = new Upstream(options)
    const shared = { upstream, discover: (stream: Stream) => this.#discover(stream) }
    this.#options = options
    this.#upstream = upstream
    this.#clients = new ClientListener(options, upstream.metrics.stats, (stream, host) => {
      return new ProxyConnection(stream, shared, host)
    })
    const { flushes } = this.#clients
    upstream.onReplies = () => flushes.run()
  }

  /** Listens at once, even if the cluster is down. @throws Error if a port is taken. */
  static async start(options: ProxyOptions): Promise<ProxyServer> {
    const proxy = new ProxyServer(options)
    await proxy.#clients.listen().catch(async (error) => {
      await proxy.#clients.close()
      throw error
    })
    proxy.#upstream.start()
    return proxy
  }

  get metrics(): ProxyMetrics {
    return this.#upstream.metrics
  }

  get connectionCount(): number {
    return this.#clients.count
  }

  /** The number of connections to servers. */
  get upstreamCount(): number {
    return this.#upstream.linkCount + this.metrics.passthroughCount
  }

  /** null if it is ready for clients. */
  get whyNotReady(): string | null {
    return this.#isStopping ? 'the proxy is stopping' : this.#upstream.whyNotReady
  }

  /** Stops accepting requests, and closes each connection once its requests are answered. */
  async stop(): Promise<void> {
    if (this.#isStopping) return
    this.#isStopping = true
    await this.#clients.close()
    await this.#clients.linger()
    await this.#clients.drain(this.#options.requestTimeoutMs + LINGER_MS)
    this.#clients.destroy()
    this.#upstream.close()
  }

  /** Lists only the proxy, so the version never changes. */
  async #discover(stream: Stream): Promise<Discovered> {
    const { io, addresses, advertisedHost } = this.#options
    const [address] = addresses
    if (!address) return { version: 1, nodes: [] }
    const host = advertisedHost ?? address.host
    const ip = chooseIp(await findIps(io, host), true, stream)
    return { version: 1, nodes: ip === undefined ? [] : [nodeAt(host, ip, address.port)] }
  }
}
