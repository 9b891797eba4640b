/**
 * A seed in which a standalone server grows into a token cluster. An operator then makes one change after
 * another, most of them amid crashes and partitions. After each, the cluster must become whole by itself.
 *
 * A recovery may lose the writes that its survivor lacks, so the clients of each epoch have their own keys.
 */

import { accessByKey, removeMember } from '../../../../src/admin/machines.ts'
import { keyOf } from '../../../../src/auth/cluster-keys.ts'
import type { Io } from '../../../../src/io/io.ts'
import { originOf } from '../../../../src/protocol/cluster/cluster-id.ts'
import type { Token } from '../../../../src/protocol/cluster/token.ts'
import { memberOf, voterCount } from '../../../../src/server/raft/config.ts'
import { SettingError, SupersededError } from '../../../../src/server/setting-error.ts'
import { CRASH_POLICIES } from '../../../support/io/memory-disk.ts'
import type { Dice } from '../../../support/random.ts'
import { digestOf, fail } from '../checks/invariants.ts'
import { ask } from '../clients/ask.ts'
import { SimClient } from '../clients/memcached-client.ts'
import type { Settings } from '../clusters/processes.ts'
import { settingsOf } from '../clusters/small-cluster.ts'
import { Machine } from '../clusters/token-machine.ts'
import { Host } from '../environment/host.ts'
import { SimNetwork } from '../environment/network.ts'
import { type OnTrace, World } from '../environment/world.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import type { Drawn, Plan } from '../plans/plan.ts'
import { Driver, PROGRESS, type SimulationResult, waitUntil } from './driver.ts'

const KEY = 'key 1'
const CHANGE_COUNT = 10
const MACHINES_MAX = 5
const DOWN_MS = 10_000_000
/** Faults begin within this time of a change, and last no longer. */
const FAULT_MS = 4_000
/** It includes the eviction of a dead member. */
const HEAL_MS = 60_000
/** By then, no request of a stopped client is in flight. */
const DRAIN_MS = 5_000
const WRITE_MS = 500
const PROMISES_MS = 5

export function drawTokenPlan(dice: Dice): Drawn {
  return {
    topology: { kind: 'token', servers: 1, shards: 1, balancers: 0 },
    timing: 'slowed',
    features: ['cluster key'],
    settings: {
      segmentBytes: dice.pick([1_000, 16_000, 1_000_000]),
      snapshotChunkBytes: dice.pick([1_000, 100_000]),
      evictAfterMs: dice.pick([4_000, 8_000, 30_000]),
    },
    clients: ['memcached'],
    actions: ['join', 'leave', 'removal', 'replacement', 'new address', 'recovery'],
    faults: aimedFaults(['kill', 'clean stop', 'power loss', 'partition']),
  }
}

export class TokenRun {
  readonly #world: World
  readonly #network: SimNetwork
  readonly #driver: Driver
  readonly #settings: Settings
  readonly #operator: Io
  readonly #all: Machine[] = []
  /** The machines that should be members. The clients share this array. */
  readonly #machines: Machine[] = []
  /** The machines whose servers refuse to run. */
  readonly #exited = new Set<Machine>()
  /** Keys that are written once. */
  #acknowledged: string[] = []
  #clients: SimClient[] = []
  #nextKey = 0
  #faultMs = 0
  #faultsEndMs = 0

  constructor(plan: Plan, onTrace: OnTrace) {
    const world = new World(plan.seed, onTrace)
    this.#world = world
    this.#network = new SimNetwork(world)
    const cluster = { world, network: this.#network, servers: this.#all, balancers: [] }
    this.#driver = new Driver(plan, cluster, this.#machines)
    this.#driver.onExit = (machine, error) => this.#mayExit(machine as Machine, error)
    this.#operator = new Host(world, this.#network, 'operator').boot()
    this.#settings = settingsOf(plan)
  }

  run(): Promise<SimulationResult> {
    return this.#driver.run(() => this.#run())
  }

  async #run(): Promise<void> {
    this.#world.settlePromisesEvery(PROMISES_MS)
    await this.#invite()
    for (let left = CHANGE_COUNT; left > 0; left--) {
      await this.#world.pick(this.#changes)()
      await this.#checkHealed()
      if (this.#machines.length === 2) await this.#checkWithoutLearner()
    }
    await this.#stopClients()
    const digests = this.#machines.map(({ replica }) => replica && digestOf(replica.machine))
    if (new Set(digests).size > 1) fail('replicas agree once faults are over', `${digests}`)
    this.#driver.checkHistory()
  }

  // ---------------------------------------------------------------- changes

  get #changes(): (() => Promise<void> | void)[] {
    const count = this.#machines.length
    const join = () => this.#join()
    if (count === 1) return [join]
    return [
      ...(count < MACHINES_MAX ? [join] : []),
      ...(count === 2 ? [join, join, join] : []),
      () => this.#leave(),
      () => this.#removeDead(),
      () => this.#replace(),
      () => this.#loseDisk(),
      () => this.#move(),
      () => this.#reboot(),
      () => this.#recover(),
    ]
  }

  async #invite(): Promise<void> {
    const first = this.#add(null)
    this.#startClients()
    await this.#world.runFor(3_000)
    ask(this.#world, this.#operator, first.host, 'growth on\r\n', () => {})
    await this.#world.runFor(500)
    first.token = this.#token
    first.stopCleanly(100)
    await this.#world.runFor(1_000)
    await this.#checkHealed()
  }

  #join(): void {
    this.#driver.faults.count('join')
    const token = this.#token
    this.#add(token)
    if (this.#machines.length === 2 && this.#world.chance(0.3)) this.#add(token)
    this.#maybeDisturb()
  }

  async #leave(): Promise<void> {
    this.#driver.faults.count('leave')
    const machine = this.#world.pick(this.#machines)
    const isDisturbed = this.#maybeDisturb()
    this.#forget(machine)
    await this.#remove(machine)
    if (!isDisturbed) return this.#checkExited([machine], 'a removed member stays out')
    // It may have missed its removal, and joined again.
    machine.retire()
    await this.#remove(machine)
  }

  async #removeDead(): Promise<void> {
    this.#driver.faults.count('removal')
    const machine = this.#destroyOne()
    this.#maybeDisturb()
    await this.#remove(machine)
  }

  #replace(): void {
    const token = this.#token
    this.#driver.faults.count('replacement')
    this.#destroyOne()
    this.#add(token)
    this.#maybeDisturb()
  }

  #loseDisk(): void {
    this.#driver.faults.count('disk swap')
    this.#pickDispensable().swapDisk(this.#world.pick([100, 10_000]))
    this.#maybeDisturb()
  }

  #move(): void {
    this.#driver.faults.count('new address')
    const machine = this.#world.pick(this.#machines)
    machine.peerPort++
    machine.kill(this.#world.pick([100, 10_000]))
    this.#maybeDisturb()
  }

  #reboot(): void {
    const world = this.#world
    this.#driver.faults.count('power loss of all')
    for (const machine of this.#machines)
      machine.losePower(world.pick(CRASH_POLICIES), world.between(100, 10_000))
  }

  /** The other machines are down, or cut off and still serving. Later they return. */
  async #recover(): Promise<void> {
    const world = this.#world
    await this.#stopClients()
    this.#driver.faults.count('recovery')
    const survivor = world.pick(this.#machines)
    const others = this.#machines.filter((machine) => machine !== survivor)
    this.#acknowledged = this.#acknowledged.filter((key) => hasItem(survivor, key))
    const areDown = world.chance(0.6)
    for (const other of others) {
      this.#forget(other)
      if (areDown) other.losePower(world.pick(CRASH_POLICIES), DOWN_MS)
    }
    const reconnect = this.#isolate(survivor)
    survivor.needsRecovery = true
    survivor.stopCleanly(100)
    await this.#until(() => (survivor.needsRecovery ? 'the survivor is not recovered' : null))
    this.#startClients()
    await this.#checkHealed()
    await world.runFor(world.pick([0, 10_000]))
    reconnect()
    for (const other of others) other.startAfter(world.between(0, 2_000))
    await this.#checkExited(others, 'one cluster serves')
  }

  // ---------------------------------------------------------------- machines

  get #token(): Token {
    const cluster = originOf(this.#machines[0]?.group ?? '')
    return { cluster, key: KEY, members: this.#machines.map(({ address }) => address) }
  }

  get #leader(): Machine | undefined {
    return this.#machines.find(({ replica }) => replica?.raft.role === 'leader')
  }

  #add(token: Token | null): Machine {
    const name = `m${this.#all.length + 1}`
    const machine: Machine = new Machine(this.#world, this.#network, name, [], this.#settings)
    machine.token = token
    machine.startAfter(0)
    this.#all.push(machine)
    this.#machines.push(machine)
    return machine
  }

  #forget(machine: Machine): void {
    this.#machines.splice(this.#machines.indexOf(machine), 1)
  }

  /** Any machine but a sole voter. */
  #pickDispensable(): Machine {
    const machines = this.#machines
    return this.#world.pick(machines.filter((each) => machines.length > 2 || each !== this.#leader))
  }

  #destroyOne(): Machine {
    const machine = this.#pickDispensable()
    this.#forget(machine)
    machine.losePower(this.#world.pick(CRASH_POLICIES), DOWN_MS)
    machine.retire()
    return machine
  }

  /** Runs the command until it succeeds. */
  async #remove({ address }: Machine): Promise<void> {
    const cluster = accessByKey(this.#operator, keyOf(KEY), this.#token.members)
    let why: string | null = `${address.sip} is not removed`
    const run = async (): Promise<void> => {
      while (why !== null) {
        why = await removeMember(cluster, address.id, () => {}).then(() => null, String)
      }
    }
    void run()
    await this.#until(() => why)
  }

  #mayExit(machine: Machine, error: Error): boolean {
    const isFinal = error instanceof SupersededError || error instanceof SettingError
    machine.retire()
    if (isFinal && !this.#machines.includes(machine)) this.#exited.add(machine)
    return this.#exited.has(machine)
  }

  // ---------------------------------------------------------------- faults

  #maybeDisturb(): boolean {
    const world = this.#world
    const count = world.integer(0, 3)
    for (let left = count; left > 0; left--) {
      const machine = world.pick(this.#machines)
      const delayMs = world.between(0, world.pick([50, 700, FAULT_MS]))
      const lastsMs = world.between(50, FAULT_MS)
      this.#faultsEndMs = Math.max(this.#faultsEndMs, world.nowMs + delayMs + lastsMs)
      world.after(delayMs, () => this.#disturb(machine, lastsMs))
    }
    return count > 0
  }

  #disturb(machine: Machine, lastsMs: number): void {
    const world = this.#world
    if (!machine.host.isUp) return
    const kind = world.pick(['kill', 'clean stop', 'power loss', 'partition'] as const)
    this.#driver.faults.count(kind)
    this.#faultMs = world.nowMs
    if (kind === 'kill') machine.kill(lastsMs)
    else if (kind === 'clean stop') machine.stopCleanly(lastsMs)
    else if (kind === 'power loss') machine.losePower(world.pick(CRASH_POLICIES), lastsMs)
    else world.after(lastsMs, this.#isolate(machine))
  }

  /** Clients still reach the machine. @returns a function that ends the partition. */
  #isolate({ host: { name } }: Machine): () => void {
    const cuts = this.#all.flatMap(({ host }) => [`${name}>${host.name}`, `${host.name}>${name}`])
    for (const cut of cuts) this.#network.cuts.add(cut)
    return () => {
      for (const cut of cuts) this.#network.cuts.delete(cut)
    }
  }

  // ---------------------------------------------------------------- clients

  #startClients(): void {
    const world = this.#world
    const { history, stats } = this.#driver
    const keys = [1, 2, 3, 4].map(() => `k${this.#nextKey++}`)
    const clients = keys.map(
      (key, at) =>
        new SimClient(
          world,
          this.#network,
          `c${key}`,
          this.#machines,
          [],
          keys,
          history,
          stats,
          2_000,
          'plain',
          at === 0,
          () => this.#faultMs,
        ),
    )
    this.#clients = clients
    const write = (): void => {
      if (this.#clients !== clients) return
      this.#write(world.pick(this.#machines))
      world.after(world.between(0, 400), write)
    }
    write()
  }

  async #stopClients(): Promise<void> {
    for (const client of this.#clients) client.isStopped = true
    this.#clients = []
    await this.#world.runFor(DRAIN_MS)
  }

  /** @returns the key, which is acknowledged after `WRITE_MS` or never. */
  #write({ host }: Machine): string {
    const key = `once${this.#nextKey++}`
    const onReply = (reply: string) => reply === 'STORED\r\n' && this.#acknowledged.push(key)
    ask(this.#world, this.#operator, host, `set ${key} 0 0 1\r\nv\r\n`, onReply, WRITE_MS)
    return key
  }

  async #acceptWrites(machines: readonly Machine[]): Promise<boolean> {
    const keys = machines.map((machine) => this.#write(machine))
    await this.#world.runFor(WRITE_MS + 1)
    return keys.every((key) => this.#acknowledged.includes(key))
  }

  // ---------------------------------------------------------------- checks

  #until(whyNot: () => string | null, checker = PROGRESS): Promise<void> {
    return waitUntil(this.#world, whyNot, { timeoutMs: HEAL_MS, checker })
  }

  async #checkHealed(): Promise<void> {
    const world = this.#world
    await world.runUntil(Math.max(world.nowMs, this.#faultsEndMs))
    let isServing = false
    await waitUntil(world, () => this.#whyIncomplete() ?? (isServing ? null : 'a write fails'), {
      timeoutMs: HEAL_MS,
      pass: async () => {
        isServing = false
        if (this.#whyIncomplete()) await world.runFor(100)
        else isServing = await this.#acceptWrites(this.#machines)
      },
    })
    const lost = this.#acknowledged.filter((key) => !hasItem(this.#leader, key))
    if (lost.length > 0) fail('no acknowledged write is lost', `${lost}`)
  }

  #whyIncomplete(): string | null {
    const config = this.#leader?.replica?.machine.config
    if (!config) return 'there is no leader'
    for (const { address, replica, server } of this.#machines) {
      if (!replica || !server || server.isStopped) return `${address.sip} does not serve`
      const listed = memberOf(config, address.id)
      if (listed?.sip !== address.sip || listed.sport !== address.sport)
        return `${address.sip} is no member at its address`
    }
    const count = this.#machines.length
    if (config.members.length !== count)
      return `${count} machines are ${config.members.length} members`
    return count < 3 || voterCount(config) === count ? null : 'a machine is no voter'
  }

  async #checkWithoutLearner(): Promise<void> {
    const world = this.#world
    const second = this.#pickDispensable()
    const first = this.#machines.find((machine) => machine !== second) as Machine
    second.losePower(world.pick(CRASH_POLICIES), 2_000)
    if (world.chance(0.5)) first.kill(0)
    await world.runFor(1_000)
    if (!(await this.#acceptWrites([first])))
      fail('two machines are as available as one', `${first.host.name} refuses a write`)
    await this.#checkHealed()
  }

  #checkExited(machines: readonly Machine[], checker: string): Promise<void> {
    return this.#until(() => {
      const running = machines.find((machine) => !this.#exited.has(machine))
      return running ? `${running.host.name} still runs` : null
    }, checker)
  }
}

function hasItem(machine: Machine | undefined, key: string): boolean {
  return Boolean(machine?.replica?.machine.items.get(key))
}
