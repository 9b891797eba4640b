/**
 * Stops a member with its clocks, as a hypervisor does, and changes keys at the other members meanwhile.
 * The member then resumes, still cut off, and believes in its lease. Only a cached hit may be outdated.
 */
import { holdsLease } from '../checks/holders.ts'
import { type ServerProcess, TIMINGS, type Timing } from '../clusters/processes.ts'
import type { SmallCluster } from '../clusters/small-cluster.ts'
import { set } from '../clusters/with-proxy.ts'
import { Host } from '../environment/host.ts'
import { bothWays } from '../faults/actions/network.ts'
import type { Driver } from '../runs/driver.ts'
import { ask } from './ask.ts'

export class StoppedClocks {
  readonly #cluster: SmallCluster
  readonly #driver: Driver
  readonly #timing: (typeof TIMINGS)[Timing]
  readonly #io: ReturnType<Host['boot']>
  #count = 0

  constructor(cluster: SmallCluster, driver: Driver, timing: Timing) {
    this.#cluster = cluster
    this.#driver = driver
    this.#timing = TIMINGS[timing]
    this.#io = new Host(cluster.world, cluster.network, 'probe').boot()
  }

  async strike(): Promise<void> {
    const { world, network, servers, leader } = this.#cluster
    if (!leader) return
    const { suspectMs, electionTimeoutMs } = this.#timing
    const [session, page] = [`session:probe-${++this.#count}`, `page:probe-${this.#count}`]
    if (!(await this.#stores(leader, set(session, 'old'), suspectMs / 4))) return
    const victim = world.pick([leader, leader, ...servers.filter(holdsLease)])
    const others = servers.filter((server) => server !== victim)
    if (!victim.host.isUp || victim.host.isPaused) return

    this.#driver.faults.count('stopped clocks')
    const links = bothWays([victim], others).filter((link) => !network.cuts.has(link))
    for (const link of links) network.cuts.add(link)
    victim.host.stopClocks(suspectMs)
    const writes = set(session, 'new') + set(page, 'new')
    const isChanged = await this.#stores(world.pick(others), writes, 3 * electionTimeoutMs, 2)
    victim.host.resume()

    // The page did not exist at the stop, so the member has no cached hit of it.
    const outdated: [request: string, reply: RegExp][] = [
      [`get ${session}\r\n`, /\bold\b/],
      [`get ${page}\r\n`, /^END/],
      [`delete ${page}\r\n`, /^NOT_FOUND/],
      [set(page, 'fill'), /^STORED/],
    ]
    const [request, wrong] = world.pick(outdated)
    const reply = await this.#ask(victim, request, suspectMs / 2)
    // Another fault may have ended the cut, and with it the member's ignorance.
    const isStillCut = bothWays([victim], others).every((link) => network.cuts.has(link))
    if (isChanged && isStillCut && wrong.test(reply)) {
      const what = `${victim.host.name} answered ${JSON.stringify([request, reply])}`
      this.#driver.failLater('only a cached hit relies on clocks', what)
    }
    for (const link of links) network.cuts.delete(link)
  }

  async #stores(at: ServerProcess, sets: string, ms: number, count = 1): Promise<boolean> {
    return (await this.#ask(at, sets, ms)) === 'STORED\r\n'.repeat(count)
  }

  async #ask({ host }: ServerProcess, request: string, ms: number): Promise<string> {
    const { world } = this.#cluster
    let received = ''
    const onReply = (reply: string): void => {
      received = reply
    }
    ask(world, this.#io, host, request, onReply, ms)
    await world.runFor(ms + 1)
    return received
  }
}
