/** The port of `--metrics-address`, which other machines may reach, because no route leads to an item. */
import { explain } from '../admin/explain.ts'
import { isNotLocal } from '../io/addresses.ts'
import type { Timer } from '../io/io.ts'
import { addressText } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import type { FrontOptions } from './front.ts'
import { HttpFront } from './front.ts'

/** These connections come out of the file descriptors that a server reserves for itself. */
const SCRAPERS_MAX = 32
const PATHS = ['/metrics', '/livez', '/readyz', '/readyz/quorum']
const RETRY_MS = 1_000

/** The address may appear after the start, and the store must not depend on it, so a failure is retried. */
export class MetricsPort {
  readonly #options: FrontOptions
  readonly #logger: Logger
  #opening: Promise<HttpFront | null>
  #retry: Timer | null = null
  #isStopped = false

  /** @param options Those of the server's HTTP port, whose TLS and users apply here too. */
  constructor(options: Omit<FrontOptions, 'connectionsMax'>, logger: Logger) {
    const routes = options.routes.filter(({ path }) => PATHS.includes(path))
    this.#options = { ...options, routes, origins: () => [], connectionsMax: SCRAPERS_MAX }
    this.#logger = logger
    this.#opening = this.#open()
  }

  async #open(): Promise<HttpFront | null> {
    const { timers } = this.#options
    try {
      const front = await this.#listen()
      this.#logger.info({}, `metrics at ${addressText(front.address)}`)
      return front
    } catch (error) {
      if (this.#isStopped) return null
      if (!this.#retry)
        this.#logger.warn(
          {},
          `--metrics-address cannot be opened yet, and is retried: ${explain(error)}`,
        )
      this.#retry = timers.after(RETRY_MS, () => {
        this.#opening = this.#open()
      })
      return null
    }
  }

  /** A socket on `::` accepts IPv4 too, but a host without IPv6 cannot open it. */
  #listen(): Promise<HttpFront> {
    const { host, port } = this.#options.address
    return HttpFront.start(this.#options).catch((error) => {
      if (host !== '::' || !isNotLocal(error)) throw error
      return HttpFront.start({ ...this.#options, address: { host: '0.0.0.0', port } })
    })
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#retry?.cancel()
    await (await this.#opening)?.stop()
  }
}
