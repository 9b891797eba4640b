/** What all clients of a run share: the cluster, what they have found wrong, and when keys may have been flushed. */
import type { Stream } from '../../../src/io/io.ts'
import { CLIENT_PORT } from '../cluster.ts'
import type { Host } from '../host.ts'
import type { SmallCluster } from '../small-cluster.ts'

const KEEPALIVE_MS = 5_000

/** A `flush_all` takes effect between these times, at another moment for each key. */
export interface Flush {
  readonly fromMs: number
  untilMs: number
  /** It was answered, and no later one has taken its place. */
  isCertain: boolean
}

export class Scene {
  readonly cluster: SmallCluster
  readonly wrong: string[] = []
  /** What clients were told in place of a reply. */
  readonly errors: string[] = []
  readonly flushes: Flush[] = []
  /** Lifetimes and delays end so much later at most. */
  readonly lateMs: number
  replyCount = 0
  isStopped = false

  constructor(cluster: SmallCluster, lateMs: number) {
    this.cluster = cluster
    this.lateMs = lateMs
  }

  say(what: string): void {
    this.wrong.push(this.#noted(what))
  }

  failed(what: string): void {
    this.errors.push(this.#noted(what))
  }

  #noted(what: string): string {
    const { world } = this.cluster
    world.trace('!', () => what)
    return `${(world.nowMs / 1000).toFixed(3)} s: ${what}`
  }

  /** Those that may have taken effect since then. */
  flushesSince(sinceMs: number): Flush[] {
    const { nowMs } = this.cluster.world
    return this.flushes.filter(({ fromMs, untilMs }) => fromMs <= nowMs && untilMs >= sinceMs)
  }
}

/** A connection to any server. Nothing is heard of it once it is closed. */
export class Line {
  readonly server: string
  readonly stream: Stream
  #isClosed = false

  constructor(
    { world, servers }: SmallCluster,
    { network }: ReturnType<Host['boot']>,
    onData: (chunk: Buffer) => void,
    onLost: () => void,
  ) {
    const lost = () => {
      if (this.#isClosed) return
      this.close()
      onLost()
    }
    const { host } = world.pick(servers)
    const { epoch } = host
    // TCP's keepalive finds out that a machine has lost power.
    const probe = () => {
      if (host.epoch !== epoch) lost()
      else if (!this.#isClosed) world.after(KEEPALIVE_MS, probe)
    }
    world.after(KEEPALIVE_MS, probe)
    this.server = host.name
    this.stream = network.connect(
      { host: this.server, port: CLIENT_PORT },
      { onData: (chunk) => this.#isClosed || onData(chunk), onEnd: lost, onClose: lost },
    )
  }

  close(): void {
    this.#isClosed = true
    this.stream.destroy()
  }
}
