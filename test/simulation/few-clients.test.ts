/** Clients that write one at a time, on fast disks and links: nothing waits for requests that don't come. */
import { expect, test } from 'vitest'
import { ClientState, waiterOf } from '../../src/server/requests/writes.ts'
import { SmallCluster } from './small-cluster.ts'

const SET = Buffer.from('set k 0 0 1\r\nx\r\n')

/** How long the writes of so many clients took, in ms, the fastest first. */
async function writeTimes(clientCount: number, where: 'leader' | 'followers'): Promise<number[]> {
  const cluster = new SmallCluster()
  await cluster.settle()
  await cluster.pass(2_000)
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
