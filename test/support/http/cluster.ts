/** A cluster of real servers, each with an HTTP port. */
import { type ServerProcess, TestCluster } from '../cluster.ts'
import { freePorts } from '../ports.ts'

/** Generous, because three processes start slowly on a busy machine. */
const START_MS = 50_000

export class HttpCluster {
  readonly cluster: TestCluster
  readonly #firstPort: number

  private constructor(cluster: TestCluster, firstPort: number) {
    this.cluster = cluster
    this.#firstPort = firstPort
  }

  /** Three servers with these flags; waits until all are voters. */
  static async start(...flags: string[]): Promise<HttpCluster> {
    const cluster = await TestCluster.prepare(3, ...flags)
    const own = new HttpCluster(cluster, await freePorts(cluster.servers.length))
    cluster.startBalancer()
    for (const server of cluster.servers) own.startServer(server)
    await cluster.ready(START_MS).catch(async (error) => {
      await cluster.stop()
      throw error
    })
    return own
  }

  startServer(server: ServerProcess, ...flags: string[]): void {
    this.cluster.startServer(server, '--hport', `${this.portOf(server)}`, ...flags)
  }

  portOf(server: ServerProcess): number {
    return this.#firstPort + this.cluster.servers.indexOf(server)
  }

  async leaderFirst(): Promise<[ServerProcess, ServerProcess, ServerProcess]> {
    const leader = await this.cluster.leader()
    const others = this.cluster.servers.filter((server) => server !== leader)
    return [leader, ...others] as [ServerProcess, ServerProcess, ServerProcess]
  }
}
