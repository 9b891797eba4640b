/** A rolling upgrade from another build, whose steps run among the faults. */
import type { Place, Places, TestCluster } from '../../support/cluster.ts'
import { placeOf } from '../../support/other-build.ts'
import { BALANCER, type Fault, type Nemesis } from './nemesis.ts'

/** The rest of the scenario tests what only an upgraded cluster does. */
const UPGRADE_SHARE = 0.6

export class RollingUpgrade {
  /** They run the other build until their step. */
  readonly places: Places
  /** For the load balancer and then each server, makes its later starts use this build. */
  readonly #installs: (() => void)[] = []
  #doneCount = 0

  constructor({ balancer, servers }: Places, directory: string) {
    const withOtherBuild = (place: Place): Place => {
      const command = [...place.command, ...placeOf(directory).command]
      this.#installs.push(() => void command.splice(place.command.length))
      return { ...place, command }
    }
    this.places = { balancer: withOtherBuild(balancer), servers: servers.map(withOtherBuild) }
  }

  get isDone(): boolean {
    return this.#doneCount === this.#installs.length
  }

  fault(cluster: TestCluster, nemesis: Nemesis, seconds: number): Fault {
    const stepMs = (seconds * 1_000 * UPGRADE_SHARE) / cluster.servers.length
    let startMs: number | undefined
    let isRunning = false
    return {
      name: 'upgrade of a process',
      weight: 0,
      isDue: () => {
        startMs ??= performance.now()
        return !isRunning && !this.isDone && performance.now() >= startMs + this.#doneCount * stepMs
      },
      run: () => {
        const server = cluster.servers[this.#doneCount - 1]
        return nemesis.with([server ?? BALANCER], async () => {
          isRunning = true
          await (server ? cluster.killServer(server, 'SIGTERM') : cluster.killBalancer('SIGTERM'))
          this.#installs[this.#doneCount++]?.()
          if (server) cluster.startServer(server)
          else cluster.startBalancer()
          isRunning = false
        })
      },
    }
  }
}
