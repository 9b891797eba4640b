/** Counts the followers' leased reads. The counters are polled, because each restart resets one. */
import type { ChildProcess } from 'node:child_process'
import type { ServerProcess } from '../../support/cluster.ts'
import type { TestTokenCluster } from '../../support/token-cluster.ts'

const POLL_MS = 1_000

export class LeasedReads {
  readonly #cluster: TestTokenCluster
  readonly #counts = new Map<ChildProcess, number>()
  readonly #timer: NodeJS.Timeout

  constructor(cluster: TestTokenCluster) {
    this.#cluster = cluster
    this.#timer = setInterval(() => {
      for (const server of cluster.servers) void this.#poll(server)
    }, POLL_MS)
  }

  /** @returns a lower bound, which lacks each process's reads since its last poll. */
  stop(): number {
    clearInterval(this.#timer)
    return [...this.#counts.values()].reduce((sum, count) => sum + count, 0)
  }

  async #poll(server: ServerProcess): Promise<void> {
    const { process } = server
    if (!process) return
    // The server may be down, paused or cut off.
    const counts = await this.#cluster.leasedReadsAt(server).catch(() => null)
    if (counts && server.process === process) this.#counts.set(process, counts.follower)
  }
}
