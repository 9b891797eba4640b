/** The machines of a token cluster, and an operator who adds and removes them. */
import { expect } from 'vitest'
import type { MembershipRules } from '../../../src/server/members/membership.ts'
import { voterCount } from '../../../src/server/raft/config.ts'
import { SETTINGS, SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'

const WAIT_MS = 30_000
const FOREVER_MS = 3_600_000
/** A new leader gets the request for a removal before it can choose another change. */
const REPEAT_MS = 10

export class ScriptedSite {
  readonly cluster = new SmallCluster(() => {}, {}, 1, 1, 0, { balancerCount: 0 })
  machines: Machine[] = []
  /** The settings of new machines, and what happens to each before its first start. */
  settings = SETTINGS
  prepare: (machine: Machine) => void = () => {}
  #token: Machine['token'] = null
  readonly #rules: MembershipRules | undefined

  constructor(rules?: MembershipRules) {
    this.#rules = rules
  }

  get leader(): Machine | undefined {
    return this.machines.find(({ replica }) => replica?.raft.role === 'leader')
  }

  get followers(): Machine[] {
    return this.machines.filter((machine) => machine !== this.leader)
  }

  /** Starts the machines. All have the first token, which names only the first of them. */
  async start(count: number): Promise<void> {
    const first = this.join()
    await this.cluster.pass(500)
    await this.cluster.ask('growth on\r\n', first)
    await this.cluster.ask(set('session', 'kept'), first)
    this.#token = { cluster: first.group ?? '', key: 'key 1', members: [first.address] }
    first.token = this.#token
    first.kill(0)
    await this.cluster.pass(200)
    while (this.machines.length < count) this.join()
  }

  async grow(count: number): Promise<void> {
    await this.start(count)
    await this.until(() => this.has([count % 2 === 1 ? count : count - 1, count]))
    await this.cluster.pass(1_000)
  }

  join(): Machine {
    const { world, network } = this.cluster
    const name = `m${this.machines.length + 1}`
    const machine = new Machine(world, network, name, [], this.settings, () => {})
    machine.token = this.#token
    machine.membership = this.#rules
    this.prepare(machine)
    machine.startAfter(0)
    this.machines.push(machine)
    return machine
  }

  /** Repeats the request, as `raftcached leave` does. The removed machine never runs again. */
  leave(machine: Machine | undefined): void {
    if (this.leader?.replica?.admin.remove(machine?.id ?? '').isOut) machine?.retire()
    this.cluster.world.after(REPEAT_MS, () => this.leave(machine))
  }

  async until(isDone: () => boolean): Promise<void> {
    await this.cluster.world.runFor(WAIT_MS, isDone)
    expect(isDone()).toBe(true)
  }

  /** Whether the leader's newest configuration has that many voters and members. */
  has([voters, members]: Size): boolean {
    const config = this.leader?.replica?.raft.config
    return config?.members.length === members && voterCount(config) === voters
  }

  /** The disks of `unsynced` complete no sync before the power of `victims` is cut. */
  async cutPower(unsynced: readonly Machine[], victims: readonly Machine[]): Promise<void> {
    for (const { host } of unsynced) host.syncDelayMs = [FOREVER_MS, FOREVER_MS]
    await this.cluster.pass(50)
    for (const machine of victims) machine.losePower({ contents: 'lose', names: 'lose' }, 500)
    for (const { host } of unsynced) host.syncDelayMs = host.usualSyncDelayMs
  }
}

export type Size = readonly [voters: number, members: number]
