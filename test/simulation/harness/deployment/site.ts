/** The machines of a site, and what its operator can see and do. */

import { accessByKey, removeMember } from '../../../../src/admin/machines.ts'
import { keyOf } from '../../../../src/auth/cluster-keys.ts'
import type { Io } from '../../../../src/io/io.ts'
import { DEFAULT_RULES } from '../../../../src/options/defaults.ts'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { originOf } from '../../../../src/protocol/cluster/cluster-id.ts'
import type { Token } from '../../../../src/protocol/cluster/token.ts'
import { memberOf, voterCount } from '../../../../src/server/raft/config.ts'
import { SettingError, SupersededError } from '../../../../src/server/setting-error.ts'
import { CRASH_POLICIES } from '../../../support/io/memory-disk.ts'
import { FlushCauses } from '../checks/flush-causes.ts'
import { fail } from '../checks/invariants.ts'
import type { Invariant } from '../checks/names.ts'
import { settingsOf } from '../clusters/small-cluster.ts'
import { Machine } from '../clusters/token-machine.ts'
import { Host } from '../environment/host.ts'
import { SimNetwork } from '../environment/network.ts'
import { type OnTrace, World } from '../environment/world.ts'
import { bothWays } from '../faults/actions/network.ts'
import { KNOWN_LIMITS, LIMIT_NAMES } from '../known-limits.ts'
import type { Plan } from '../plans/plan.ts'
import { Driver, PROGRESS, waitUntil } from '../runs/driver.ts'
import { Applications } from './applications.ts'
import { KEPT_PREFIXES, type VisitorPlan, Visitors } from './visitors.ts'

const KEY = 'key 1'
/** It includes the eviction of a dead member. */
const HEAL_MS = 60_000
/** The clients go on for this long after the faults. */
const AFTERMATH_MS = 500
/** The space that other programs leave on a low disk. */
const LOW_DISK_MIBS = [20, 48, 300]

export interface SitePlan extends Plan, VisitorPlan {
  /** How long the faults around one step last. */
  readonly faultsMs: number
  readonly syncMsMax: number
}

export class Site {
  readonly plan: SitePlan
  readonly world: World
  readonly network: SimNetwork
  readonly driver: Driver
  readonly visitors: Visitors
  readonly applications: Applications
  readonly flushes: FlushCauses
  readonly operator: Io
  /** The machines that should be members. The clients and the faults share this array. */
  readonly machines: Machine[] = []
  /** The machines whose servers have refused to run. Only those outside `machines` may. */
  readonly refusing = new Set<Machine>()
  /** Called after each event. */
  onEvent: () => void = () => {}
  readonly #all: Machine[] = []

  constructor(plan: SitePlan, onTrace: OnTrace) {
    const world = new World(plan.seed, onTrace)
    const network = new SimNetwork(world)
    this.plan = plan
    this.world = world
    this.network = network
    this.operator = new Host(world, network, 'operator').boot()
    const cluster = { world, network, servers: this.#all, balancers: [] }
    this.driver = new Driver(plan, cluster, this.machines)
    this.driver.onExit = (machine, error) => this.#mayExit(machine as Machine, error)
    this.visitors = new Visitors(plan, { ...cluster, servers: this.machines }, this.driver)
    this.applications = new Applications(this)
    this.flushes = new FlushCauses(plan, world, this.driver, this.#all)
  }

  get token(): Token {
    const cluster = originOf(this.#all.find(({ group }) => group)?.group ?? '')
    return { cluster, key: KEY, members: this.machines.map(({ address }) => address) }
  }

  get leader(): Machine | undefined {
    return this.machines.find(({ isLeader }) => isLeader)
  }

  // ---------------------------------------------------------------- machines

  /** @param token null starts a standalone server. */
  add(token: Token | null): Machine {
    const { world, network, plan } = this
    const machine = new Machine(world, network, `m${this.#all.length + 1}`, [], settingsOf(plan))
    machine.token = token
    machine.holdsPort = plan.features.includes('held port')
    machine.onWarning = (fields, message) => this.flushes.warned(machine, fields, message)
    machine.host.usualSyncDelayMs = [0.2, plan.syncMsMax]
    machine.host.syncDelayMs = machine.host.usualSyncDelayMs
    if (plan.features.includes('low disks'))
      machine.host.disk.availableBytes = world.pick(LOW_DISK_MIBS) * MIB
    if (!token) {
      machine.startOptions = {
        evicts: true,
        keep: KEPT_PREFIXES,
        whenFull: 'evict',
        isCacheMode: plan.features.includes('cache mode'),
        isVolatile: plan.features.includes('volatile cache'),
        persistsSessions: plan.features.includes('persistent sessions'),
      }
    }
    machine.startAfter(0)
    this.#all.push(machine)
    this.machines.push(machine)
    return machine
  }

  /** Clients and faults no longer reach the machine, and its server may refuse to run. */
  forget(machine: Machine): void {
    if (this.machines.includes(machine)) this.machines.splice(this.machines.indexOf(machine), 1)
  }

  destroy(machine: Machine): void {
    this.forget(machine)
    machine.isOff = true
    this.reboot(machine, 0)
  }

  reboot(machine: Machine, downMs: number): void {
    machine.losePower(this.world.pick(CRASH_POLICIES), downMs)
  }

  /** Starts a machine that was destroyed, or whose server has refused to run. */
  turnOn(machine: Machine, delayMs = 0): void {
    this.refusing.delete(machine)
    machine.isOff = false
    machine.startAfter(delayMs)
  }

  /** Runs `raftcached join` on former members, which sets their data aside. */
  rejoin(machines: readonly Machine[]): void {
    const { token } = this
    for (const machine of machines) {
      machine.token = token
      machine.needsSettingAside = true
      this.turnOn(machine)
      this.machines.push(machine)
    }
  }

  /** Repeats `raftcached remove` in the background. @returns a function that awaits its success. */
  remove({ address }: Pick<Machine, 'address'>): () => Promise<void> {
    const cluster = accessByKey(this.operator, keyOf(KEY), this.token.members)
    let why: string | null = `${address.sip} is not removed`
    const run = async (): Promise<void> => {
      while (why !== null)
        why = await removeMember(cluster, address.id, () => {}).then(() => null, String)
    }
    void run()
    return () => this.until(() => why)
  }

  /** The operator lets a copy join that has stayed out, unless it should have gone on by itself. */
  #admitCopy(copy: Machine, id: string): boolean {
    const { sip, sport } = copy.address
    const hasOriginal = this.#all.some((other) => other !== copy && other.id === id)
    const listed = this.leader?.replica?.raft.config.members.find((member) => member.id === id)
    copy.joinsAsCopy = true
    return hasOriginal || listed?.sip !== sip || listed.sport !== sport
  }

  #mayExit(machine: Machine, error: Error): boolean {
    const [, originalId] = /its original, server (\w+), belongs/.exec(error.message) ?? []
    if (originalId && this.machines.includes(machine)) return this.#admitCopy(machine, originalId)
    const isFinal = error instanceof SupersededError || error instanceof SettingError
    if (!isFinal || this.machines.includes(machine)) return false
    machine.isOff = true
    machine.startAfter(0)
    this.refusing.add(machine)
    return true
  }

  // ---------------------------------------------------------------- faults

  /** Runs the clients under the plan's faults. @param change Happens before the first fault, or after some. */
  async amidFaults(change: () => void = () => {}): Promise<void> {
    const { world, driver, visitors, plan } = this
    visitors.resume()
    this.applications.resume()
    driver.faults.start()
    const beforeMs = world.pick([0, plan.faultsMs / 4])
    await world.runFor(beforeMs)
    change()
    await world.runFor(plan.faultsMs - beforeMs)
    driver.faults.stop()
    await world.runFor(AFTERMATH_MS)
    visitors.pause()
    this.applications.pause()
  }

  cut(links: readonly string[]): void {
    for (const link of links) this.network.cuts.add(link)
  }

  /** Cuts these machines off from all other machines, until `reconnect`. */
  isolate(machines: readonly Machine[]): void {
    this.cut(
      bothWays(
        machines,
        this.#all.filter((other) => !machines.includes(other)),
      ),
    )
  }

  reconnect(): void {
    this.world.trace('!', () => 'the network heals')
    this.network.cuts.clear()
  }

  // ---------------------------------------------------------------- checks

  /** Call it after each event. */
  checkEvent(): void {
    this.onEvent()
    this.flushes.check()
  }

  until(whyNot: () => string | null, checker: Invariant = PROGRESS): Promise<void> {
    return waitUntil(this.world, whyNot, {
      timeoutMs: HEAL_MS,
      checker,
      maybeRemedy: this.#newRemedies(),
    })
  }

  /** In one wait, the operator tries the remedy of each known limit at most once. */
  #newRemedies(): () => boolean {
    const untried = new Set(LIMIT_NAMES)
    return () => {
      for (const name of untried) {
        const remedy = KNOWN_LIMITS[name].remedyAt?.(this)
        if (!remedy) continue
        untried.delete(name)
        this.driver.meetLimit(name)
        remedy()
        return true
      }
      return false
    }
  }

  /** Waits until every machine accepts a login, and checks that no earlier login or logout is lost. */
  async checkServing(
    checker: Invariant = PROGRESS,
    whyEarly = (): string | null => null,
  ): Promise<void> {
    let why: string | null = 'no login was tried'
    await waitUntil(this.world, () => whyEarly() ?? why, {
      timeoutMs: HEAL_MS,
      checker,
      maybeRemedy: this.#newRemedies(),
      pass: async () => {
        why = whyEarly() ?? (await this.visitors.whyNotServed(this.machines))
        if (why !== null) await this.world.runFor(100)
      },
    })
    this.visitors.checkSessions()
    await this.applications.checkRevoked()
  }

  /** Also waits until exactly these machines are the members, with the votes that the rules give them. */
  checkHealthy(): Promise<void> {
    return this.checkServing(PROGRESS, () => this.#whyIncomplete())
  }

  #whyIncomplete(): string | null {
    const config = this.leader?.replica?.machine.config
    if (!config) return 'there is no leader'
    for (const { address, token, peerList, replica, server, isCorrupt } of this.machines) {
      if (!replica || !server || server.isStopped) return `${address.sip} does not serve`
      if (isCorrupt && this.driver.raft.isComplete) return `${address.sip} is not repaired`
      const listed = memberOf(config, address.id)
      if ((token || peerList) && (listed?.sip !== address.sip || listed.sport !== address.sport))
        return `${address.sip} is no member at its address`
    }
    const count = this.machines.length
    if (config.members.length !== count)
      return `${count} machines are ${config.members.length} members`
    const votersWanted = count < 3 ? 1 : Math.min(count, DEFAULT_RULES.votersMax)
    return voterCount(config) === votersWanted ? null : `there are ${voterCount(config)} voters`
  }

  /** @param mayServe Whether the servers may open their client ports before they stop. */
  async checkRefusing(
    machines: readonly Machine[],
    checker: Invariant,
    mayServe = true,
  ): Promise<void> {
    this.onEvent = () => {
      const serving = machines.find(({ server }) => server)
      if (serving && !mayServe) fail(checker, `${serving.host.name} has opened its client port`)
    }
    await this.until(() => {
      const running = machines.find((machine) => !this.refusing.has(machine))
      return running ? `${running.host.name} still runs` : null
    }, checker)
    this.onEvent = () => {}
  }

  /** Starts the servers of the side that has stopped, while the other side is down. */
  async checkStayingStopped(stopped: readonly Machine[]): Promise<void> {
    for (const machine of this.machines) machine.kill(this.world.between(1_000, 2_000))
    for (const machine of stopped) {
      this.reboot(machine, 0)
      this.turnOn(machine)
    }
    await this.checkRefusing(stopped, 'a superseded server never serves again', false)
    await this.checkServing()
  }
}
