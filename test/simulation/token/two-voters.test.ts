/**
 * A power cut at each step of the membership changes that pass through an even number of voters. The entry
 * of that step is durable only at the leader, or only at the other servers.
 */
import { describe, expect, test } from 'vitest'
import { voterCount } from '../../../src/server/raft/config.ts'
import { SETTINGS, SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'

const WAIT_MS = 30_000
const FOREVER_MS = 3_600_000
/** A new leader gets the request for a removal before it can choose another change. */
const REPEAT_MS = 10

/** The machines of a token cluster, and an operator who adds and removes them. */
class Site {
  readonly cluster = new SmallCluster(() => {}, {}, 1, 1, 0, { balancerCount: 0 })
  machines: Machine[] = []
  #token: Machine['token'] = null

  get leader(): Machine | undefined {
    return this.machines.find(({ replica }) => replica?.raft.role === 'leader')
  }

  get followers(): Machine[] {
    return this.machines.filter((machine) => machine !== this.leader)
  }

  async grow(count: number): Promise<void> {
    const first = this.join()
    await this.cluster.pass(500)
    await this.cluster.ask('growth on\r\n', first)
    await this.cluster.ask(set('session', 'kept'), first)
    this.#token = { cluster: first.group ?? '', key: 'key 1', members: [first.address] }
    first.token = this.#token
    first.kill(0)
    await this.cluster.pass(200)
    while (this.machines.length < count) this.join()
    await this.until(() => this.has([count % 2 === 1 ? count : count - 1, count]))
    await this.cluster.pass(1_000)
  }

  join(): Machine {
    const { world, network } = this.cluster
    const name = `m${this.machines.length + 1}`
    const machine = new Machine(world, network, name, [], SETTINGS, () => {})
    machine.token = this.#token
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

type Size = readonly [voters: number, members: number]

interface Change {
  readonly name: string
  readonly machineCount: number
  readonly begin: (site: Site) => void
  /** The configurations that the change appends. */
  readonly steps: readonly Size[]
}

const CHANGES: readonly Change[] = [
  {
    name: 'a follower of three leaves',
    machineCount: 3,
    begin: (site) => site.leave(site.followers[0]),
    steps: [
      [2, 2],
      [1, 2],
    ],
  },
  {
    name: 'the leader of three leaves',
    machineCount: 3,
    begin: (site) => site.leave(site.leader),
    steps: [
      [2, 2],
      [1, 2],
    ],
  },
  {
    name: 'the sole voter leaves',
    machineCount: 2,
    begin: (site) => site.leave(site.leader),
    steps: [
      [2, 2],
      [1, 1],
    ],
  },
  {
    name: 'a third machine joins',
    machineCount: 2,
    begin: (site) => site.join(),
    steps: [
      [1, 3],
      [2, 3],
      [3, 3],
    ],
  },
  {
    name: 'a standby replaces a stopping voter',
    machineCount: 6,
    begin: (site) => site.followers.find(({ replica }) => replica?.raft.isVoter)?.stopCleanly(500),
    steps: [
      [6, 6],
      [5, 6],
    ],
  },
]

describe.each(CHANGES)('$name', ({ machineCount, begin, steps }) => {
  describe.each(steps)('at the entry with %i voters of %i members', (...step) => {
    test.each([
      ['leader', 'leader'],
      ['leader', 'all'],
      ['followers', 'followers'],
      ['followers', 'all'],
    ] as const)('not synced by the %s, power cut of: %s', async (unsynced, victims) => {
      const site = new Site()
      await site.grow(machineCount)
      begin(site)
      for (const size of steps) {
        await site.until(() => site.has(size))
        if (size.join() === step.join()) break
      }
      const { leader, followers, machines: all } = site
      const sides = { leader: leader ? [leader] : [], followers, all }
      await site.cutPower(sides[unsynced], sides[victims])

      await site.cluster.pass(3_000)
      await site.until(() => site.has(steps.at(-1) ?? step))
      expect(await site.cluster.ask(set('k', 'v'), site.leader)).toBe('STORED\r\n')
      expect(await site.cluster.ask('get session\r\n', site.leader, 'END\r\n')).toContain('kept')
    })
  })
})
