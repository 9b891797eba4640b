/** Servers with one list of peers, and the data of two clusters. */
import { expect, test } from 'vitest'
import { voterCount } from '../../../src/server/raft/config.ts'
import { SETTINGS, SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { DOMAIN } from '../harness/environment/address-plan.ts'

const STRANGER = 'has the data of cluster'

class ListedSite {
  readonly cluster: SmallCluster
  readonly #names: string[]
  readonly #domain: string
  /** The lists of the machines that spell the names differently. */
  readonly lists = new Map<Machine, string[]>()

  constructor(seed: number, count: number, domain = '') {
    this.cluster = new SmallCluster(() => {}, {}, seed, 1, 0, { balancerCount: 0 })
    this.#names = Array.from({ length: count }, (_, at) => `m${at + 1}`)
    this.#domain = domain
  }

  /** Forms a cluster of all names, and switches it off. */
  async form(): Promise<Machine[]> {
    const { world, network } = this.cluster
    const settings = { ...SETTINGS, timing: 'shipped' } as const
    const machines = this.#names.map((name) => {
      const machine = new Machine(world, network, name, [], settings, () => {})
      this.#start(machine, true)
      return machine
    })
    const isFormed = ({ server, replica }: Machine): boolean =>
      server !== null && replica !== null && voterCount(replica.machine.config) === machines.length
    await world.runFor(60_000, () => machines.every(isFormed))
    for (const machine of machines) expect(await this.stores(machine)).toBe(true)
    for (const machine of machines) this.stop(machine)
    return machines
  }

  /** Gives the first machine the data of a single server, which the other machines then join. */
  async split([first, ...others]: Machine[]): Promise<void> {
    if (!first) return
    first.swapDisk(0)
    this.#start(first, false)
    await this.cluster.pass(1_000)
    this.stop(first)
    for (const machine of others) machine.swapDisk(0)
    this.start([first, ...others])
    await this.cluster.pass(5_000)
    for (const machine of [first, ...others]) expect(await this.stores(machine)).toBe(true)
  }

  start(machines: readonly Machine[]): void {
    for (const machine of machines) this.#start(machine, true)
  }

  #start(machine: Machine, isListed: boolean): void {
    const names = this.lists.get(machine) ?? this.#names.map((name) => name + this.#domain)
    machine.peerList = isListed ? { names, key: 'key 1' } : null
    machine.isOff = false
    machine.startAfter(0)
  }

  stop(machine: Machine): void {
    machine.isOff = true
    machine.kill(0)
  }

  /** The peer ports answer, but no election can end, as while the servers load their data. */
  startWithoutLeader(machines: readonly Machine[]): void {
    for (const from of machines)
      for (const to of machines)
        if (from !== to) this.cluster.network.cuts.add(`${from.host.name}>${to.host.name}`)
    this.start(machines)
  }

  async stores(machine: Machine): Promise<boolean> {
    const client = this.cluster.connect(machine)
    client.send(set('session', 'kept'))
    await this.cluster.world.runFor(1_000, () => client.replies.endsWith('\r\n'))
    client.close()
    return client.replies === 'STORED\r\n'
  }

  /** The machines are restarted after each exit meanwhile. */
  async expectRefusing(machines: readonly Machine[]): Promise<void> {
    const { world } = this.cluster
    const clients = []
    for (const endMs = world.nowMs + 8_000; world.nowMs < endMs; await world.runFor(5)) {
      for (const machine of machines.filter(({ server }) => server)) {
        const client = this.cluster.connect(machine)
        client.send(set('session', 'lost'))
        clients.push(client)
      }
    }
    expect(clients.filter(({ replies }) => replies.startsWith('STORED'))).toHaveLength(0)
    expect(machines.map(({ lastFailure }) => lastFailure).join()).toContain(STRANGER)
  }
}

const CASES = [1, 2, 3].flatMap((seed) => [
  { seed, count: 3, minorityCount: 1 },
  { seed, count: 5, minorityCount: 2 },
])

test.each(CASES)(
  '$minorityCount of $count serve only until the others answer, and never stop them (seed $seed)',
  async ({ seed, count, minorityCount }) => {
    const site = new ListedSite(seed, count)
    const majority = await site.form()
    const minority = majority.splice(0, minorityCount)
    await site.split(minority)

    site.startWithoutLeader(majority)
    await site.cluster.pass(600)
    await site.expectRefusing(minority)

    site.cluster.network.cuts.clear()
    await site.expectRefusing(minority)
    for (const machine of majority) expect(await site.stores(machine)).toBe(true)
    expect(majority.map(({ lastFailure }) => lastFailure).join('')).toBe('')
  },
)

test('a minority of several members opens no port before slow strangers have answered', async () => {
  const site = new ListedSite(1, 5)
  const majority = await site.form()
  const minority = majority.splice(0, 2)
  await site.split(minority)
  for (const machine of minority) site.stop(machine)
  site.start(majority)
  await site.cluster.pass(5_000)

  for (const { host } of majority) host.pause()
  site.cluster.world.after(1_500, () => {
    for (const { host } of majority) host.resume()
  })
  site.start(minority)
  await site.expectRefusing(minority)
})

/** @returns a stopped sole member, beside two members of another cluster that run. */
async function soleMemberOf(site: ListedSite): Promise<Machine[]> {
  const majority = await site.form()
  const minority = majority.splice(0, 1)
  await site.split(minority)
  for (const machine of minority) site.stop(machine)
  site.start(majority)
  await site.cluster.pass(5_000)
  return minority
}

test('a sole member opens no port before slow lookups have ended', async () => {
  const site = new ListedSite(1, 3, DOMAIN)
  const sole = await soleMemberOf(site)
  site.cluster.network.addresses.lookupMs = 4_000
  site.start(sole)
  await site.expectRefusing(sole)
})

test('strangers count although they spell the list differently', async () => {
  const site = new ListedSite(1, 3, DOMAIN)
  const sole = await soleMemberOf(site)
  for (const machine of sole) site.lists.set(machine, ['m1', 'm2', 'm3'])
  site.start(sole)
  await site.expectRefusing(sole)
})
