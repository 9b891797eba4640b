/** State shared by the clients of a run: the cluster, violations, and the times of flushes. */
import type { Stream } from '../../../../src/io/io.ts'
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { SmallCluster } from '../clusters/small-cluster.ts'
import type { Host } from '../environment/host.ts'

const KEEPALIVE_MS = 5_000

/** A `flush_all` takes effect within this interval, at a different moment for each key. */
export interface Flush {
  readonly fromMs: number
  untilMs: number
  /** It was acknowledged, and no later flush has replaced it. */
  isCertain: boolean
}

export class ReshardingState {
  readonly cluster: SmallCluster
  readonly wrong: string[] = []
  /** Error replies and lost connections. */
  readonly errors: string[] = []
  readonly flushes: Flush[] = []
  /** How late an expiry or a delayed flush may take effect. */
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

  /** The flushes that may have taken effect since `sinceMs`. */
  flushesSince(sinceMs: number): Flush[] {
    const { nowMs } = this.cluster.world
    return this.flushes.filter(({ fromMs, untilMs }) => fromMs <= nowMs && untilMs >= sinceMs)
  }
}

/** A connection to a random server. No callback runs after it is closed. */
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
    // TCP keepalive detects a machine that has lost power.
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
