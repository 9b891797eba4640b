/** The real proxy on a simulated host. It listens on the servers' client port. */
import type { Io } from '../../../../src/io/io.ts'
import { PROXY_REQUEST_TIMEOUT_MS } from '../../../../src/options/defaults.ts'
import { type ProxyOptions, ProxyServer } from '../../../../src/proxy/proxy.ts'
import { BALANCER_CLIENT_PORT, CLIENT_PORT, Process, Violation } from './processes.ts'
import type { SmallCluster } from './small-cluster.ts'

export class ProxyProcess extends Process {
  proxy: ProxyServer | null = null
  readonly #options: Partial<ProxyOptions>

  constructor(
    { world, network }: Pick<SmallCluster, 'world' | 'network'>,
    options: Partial<ProxyOptions> = {},
  ) {
    super(world, network, 'proxy')
    this.#options = options
    this.startAfter(0)
  }

  async start(io: Io): Promise<void> {
    this.proxy = await ProxyServer.start({
      io,
      logger: this.logger(),
      connectionsMax: 100,
      idleTimeoutMs: 0,
      addresses: [{ host: this.host.name, port: CLIENT_PORT }],
      balancers: [{ host: 'lb', port: BALANCER_CLIENT_PORT }],
      servers: [],
      requestTimeoutMs: PROXY_REQUEST_TIMEOUT_MS,
      ...this.#options,
    })
  }

  stopped(): void {
    this.proxy = null
  }

  onFailure({ stack }: Error): void {
    throw new Violation('no process ends by itself', `proxy: ${stack}`)
  }
}
