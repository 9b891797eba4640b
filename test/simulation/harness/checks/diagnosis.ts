/** Checks that the diagnosis names a problem while requests fail, and none after healing. */
import { diagnose } from '../../../../src/admin/diagnosis.ts'
import { diagnoseSelf } from '../../../../src/admin/monitor.ts'
import { observe } from '../../../../src/admin/observe.ts'
import type { Problem } from '../../../../src/admin/problems.ts'
import type { ClientStats } from '../clients/memcached-client.ts'
import {
  BALANCER_CLIENT_PORT,
  type BalancerProcess,
  type ServerProcess,
} from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { fail } from './invariants.ts'

/** Consecutive seconds of refused requests without a stored write that count as an outage. */
const FAILING_S = 3
/** Long enough to evict a member whose disk was replaced, and for a shard to retire. */
const HEAL_MS = 60_000
/** These outlast the faults: a server counts repairs until it restarts, and disks stay small. */
const LASTING = ['diskCorrupt', 'diskLow']

/** Runs `raftcached status` over the simulated network. */
export class Operator {
  readonly #world: World
  readonly #io: ReturnType<Host['boot']>
  readonly #balancers: readonly BalancerProcess[]

  constructor(world: World, network: SimNetwork, balancers: readonly BalancerProcess[]) {
    this.#world = world
    this.#io = new Host(world, network, 'operator').boot()
    this.#balancers = balancers
  }

  /** @throws Error if no load balancer answers. */
  async problems(): Promise<Problem[]> {
    const [world, io] = [this.#world, this.#io]
    const asked = this.#balancers.map(({ host }) => ({
      host: host.name,
      port: BALANCER_CLIENT_PORT,
    }))
    const observing = observe({ asked, whom: 'load balancer', io, servers: io }, new Map())
    let isDone = false
    const finish = () => {
      isDone = true
    }
    observing.then(finish, finish)
    while (!isDone) await world.runFor(10)
    return diagnose(await observing)
  }

  /** To be called once the faults are over and the cluster has converged. */
  async checkHealed(servers: readonly ServerProcess[]): Promise<void> {
    const world = this.#world
    const deadlineMs = world.nowMs + HEAL_MS
    // A member whose data is gone stays in the configuration while no other can replace it.
    // Once it is removed, it is reported as lost.
    const isTrue = ({ code, server }: Problem) =>
      LASTING.includes(code) ||
      (code === 'twoVoters' && servers.some(hasTwoVoters)) ||
      (['serverUnreachable', 'serverLost'].includes(code) &&
        servers.every(({ id }) => id !== server)) ||
      (code === 'duplicateServer' && servers.some(({ copy }) => copy !== null))
    for (;;) {
      const wrong = await this.problems().then(
        (all) => all.filter((each) => !isTrue(each)).map(({ code, text }) => `${code}: ${text}`),
        (error) => [String(error)],
      )
      if (wrong.length === 0) return
      if (world.nowMs > deadlineMs) fail('a healed cluster has no problem', wrong.join('; '))
      await world.runFor(1_000)
    }
  }
}

function hasTwoVoters({ replica }: ServerProcess): boolean {
  return replica?.raft.config.members.filter(({ voter }) => voter).length === 2
}

/** Sends nothing and draws no random number, so it does not change the course of a seed. */
export class FailureWatch {
  #dueMs = 0
  #failingS = 0
  #last = { refusedCount: 0, storedCount: 0 }
  #running: readonly ServerProcess['server'][] = []

  /** To be called after each event. */
  check(nowMs: number, stats: ClientStats, servers: readonly ServerProcess[]): void {
    if (nowMs < this.#dueMs) return
    this.#dueMs = nowMs + 1_000
    const { refusedCount, storedCount } = stats
    const isFailing =
      refusedCount > this.#last.refusedCount && storedCount === this.#last.storedCount
    this.#last = { refusedCount, storedCount }
    this.#failingS = isFailing ? this.#failingS + 1 : 0
    const before = this.#running
    this.#running = servers.map(({ server }) => server)
    if (this.#failingS < FAILING_S) return
    // A server that is down cannot be asked, which `raftcached status` reports by itself. If it was down
    // during this second, its record of the refusals has ended with the process.
    if (this.#running.some((server) => !before.includes(server))) return
    if (servers.some(({ server }) => !server || diagnoseSelf(server.reports).length > 0)) return
    fail('requests that keep failing have a diagnosis', `refused for ${this.#failingS} s`)
  }
}
