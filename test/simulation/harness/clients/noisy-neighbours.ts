/** Clients of the proxy that take more than their share, and a second cluster within its reach. */
import type { Io, Stream } from '../../../../src/io/io.ts'
import { WINDOW_BYTES } from '../../../../src/proxy/window.ts'
import { BalancerProcess, CLIENT_PORT, ServerProcess } from '../clusters/processes.ts'
import { SETTINGS, type SmallCluster } from '../clusters/small-cluster.ts'
import { Host } from '../environment/host.ts'

const LARGE_BYTES = 200_000
const STORE_LARGE = `set large 0 0 ${LARGE_BYTES}\r\n${'x'.repeat(LARGE_BYTES)}\r\n`

export class Neighbours {
  readonly #cluster: SmallCluster
  readonly #io: Io

  constructor(cluster: SmallCluster) {
    this.#cluster = cluster
    this.#io = new Host(cluster.world, cluster.network, 'neighbours').boot()
  }

  /** Each client sends all its writes at once. */
  flood(clientCount: number, writeCount: number): void {
    const { world } = this.#cluster
    for (let client = 0; client < clientCount; client++) {
      const noreply = world.chance(0.5) ? ' noreply' : ''
      const stream = this.#connect(world.between(2_000, 8_000))
      stream.write(`set greedy-${client} 0 0 1${noreply}\r\nv\r\n`.repeat(writeCount))
    }
  }

  /** Each client stores a large value. Together they exceed the proxy's window. */
  upload(): void {
    for (let bytes = 0; bytes <= WINDOW_BYTES; bytes += LARGE_BYTES) {
      this.#connect(this.#cluster.world.between(2_000, 8_000)).write(STORE_LARGE)
    }
  }

  /** Each client asks for a large value many times, and reads no reply. */
  stall(clientCount: number, readCount: number): void {
    const { world } = this.#cluster
    const read = world.pick(['get large\r\n', 'mg large v\r\n', 'get large large large\r\n'])
    for (let client = 0; client < clientCount; client++) {
      const stream = this.#connect(world.between(6_000, 20_000))
      stream.pause()
      stream.write((client === 0 ? STORE_LARGE : 'mn\r\n') + read.repeat(readCount))
    }
  }

  #connect(lifeMs: number): Stream {
    const handler = { onData() {}, onEnd() {}, onClose() {} }
    const stream = this.#io.network.connect({ host: 'proxy', port: CLIENT_PORT }, handler)
    this.#cluster.world.after(lifeMs, () => stream.destroy())
    return stream
  }
}

export const SECOND_BALANCER = 'lb2'

/** Starts empty servers under a load balancer that the clients know too. */
export function startSecondCluster({ world, network }: SmallCluster): ServerProcess[] {
  const servers = ['x1', 'x2'].map((name) => {
    return new ServerProcess(world, network, name, [SECOND_BALANCER], SETTINGS, (_, error) => {
      throw error
    })
  })
  for (const process of [new BalancerProcess(world, network, SECOND_BALANCER), ...servers]) {
    process.startAfter(0)
  }
  return servers
}
