/** Clients that write one at a time, on fast disks and links: nothing waits for requests that don't come. */
import { expect, test } from 'vitest'
import type { Replica } from '../../src/server/replica/replica.ts'
import { ClientState, waiterOf } from '../../src/server/requests/writes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const SET = Buffer.from('set k 0 0 1\r\nx\r\n')

/** How long the writes of so many clients took, in ms, the fastest first. */
async function writeTimes(clientCount: number, where: 'leader' | 'followers'): Promise<number[]> {
  const cluster = await new SmallCluster().ready(2_000)
  const { world, network, leader } = cluster
  Object.assign(network.weather, { delayMsMin: 0.03, delayMsMax: 0.06 })
  for (const host of cluster.hosts) host.syncDelayMs = [0.3, 0.5]
  const servers = cluster.servers.filter((one) => (one === leader) === (where === 'leader'))
  const times: number[] = []
  for (let at = 0; at < clientCount; at++) {
    const client = new ClientState()
    const write = () => {
      const startMs = world.nowMs
      const done = () => {
        times.push(world.nowMs - startMs)
        world.after(world.between(0.05, 0.15), write)
      }
      servers[at % servers.length]?.replica?.write(SET, waiterOf(client, done))
    }
    write()
  }
  await cluster.pass(300)
  return times.sort((a, b) => a - b)
}

test.each([
  [1, 'leader'],
  [1, 'followers'],
  [2, 'followers'],
  [16, 'followers'],
] as const)('%i on the %s: 95 %% within twice the median', async (count, where) => {
  const times = await writeTimes(count, where)
  const at = (part: number) => times[Math.floor(times.length * part)] as number
  expect(times.length).toBeGreaterThan(250 * count)
  expect(at(0.95)).toBeLessThan(2 * at(0.5))
})

/** A leader with fast links and disks, whose reads need no round. */
async function leaseHolder(): Promise<[SmallCluster, Replica]> {
  const cluster = new SmallCluster()
  await cluster.settle()
  const replica = cluster.leader?.replica as Replica
  await cluster.pass(2_000)
  replica.admin.changeSetting('reads', 'lease')
  await cluster.pass(2_000)
  Object.assign(cluster.network.weather, { delayMsMin: 0.05, delayMsMax: 0.05 })
  for (const host of cluster.hosts) host.syncDelayMs = [0.1, 0.1]
  return [cluster, replica]
}

/** Has the clients write together until they are awaited. @returns how long the last write took. */
async function writeTogether(
  { world }: SmallCluster,
  replica: Replica,
  clients: readonly ClientState[],
  times = 140,
): Promise<number> {
  let startMs = 0
  for (let left = times; left > 0; left--) {
    let pendingCount = clients.length
    startMs = world.nowMs
    for (const client of clients)
      replica.write(
        SET,
        waiterOf(client, () => pendingCount--),
      )
    await world.runUntil(startMs + 100, () => pendingCount === 0)
  }
  return world.nowMs - startMs
}

test("a write on an application's second connection does not wait for its first", async () => {
  const [cluster, replica] = await leaseHolder()
  await writeTogether(cluster, replica, [new ClientState()])
  expect(await writeTogether(cluster, replica, [new ClientState()], 1)).toBeLessThan(1)
})

test('a write does not wait for a client that has gone on to read', async () => {
  const [cluster, replica] = await leaseHolder()
  const [writer, reader] = [new ClientState(), new ClientState()]
  await writeTogether(cluster, replica, [writer, reader])
  cluster.world.after(0.1, () => expect(replica.canReadNow('keys', reader)).toBe(true))
  expect(await writeTogether(cluster, replica, [writer], 1)).toBeLessThan(1)
})
