/** A fault: for the first seconds of a run, the eviction settings do not spread from shard 0. */
import { isNewer } from '../../../../src/protocol/cluster/eviction-settings.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { World } from '../environment/world.ts'

const LATE_RATIO = 0.5
const LATE_MS = [4_000, 15_000] as const

export class LateSettings {
  #isLate: boolean
  readonly #servers: readonly ServerProcess[]
  readonly #known = new WeakSet<Replica>()

  constructor(world: World, servers: readonly ServerProcess[]) {
    this.#servers = servers
    this.#isLate = world.chance(LATE_RATIO)
    world.after(world.between(...LATE_MS), () => this.stop())
  }

  stop(): void {
    this.#isLate = false
  }

  /** Call after each event, to include restarted servers. */
  check(): void {
    if (!this.#isLate) return
    for (const { replica } of this.#servers) {
      if (replica && !this.#known.has(replica)) this.#intercept(replica)
    }
  }

  #intercept(replica: Replica): void {
    this.#known.add(replica)
    const { admin, raft } = replica
    const adopt = admin.adoptEviction.bind(admin)
    admin.adoptEviction = (eviction) =>
      this.#isLate && isNewer(eviction, raft.config.eviction) ? false : adopt(eviction)
  }
}
