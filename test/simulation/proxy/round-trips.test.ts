/** Counts the round trips of reads through the proxy and the library. All times are simulated. */
import { describe, expect, test } from 'vitest'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'
import { Scenario, set } from '../harness/clusters/with-proxy.ts'

const ROUND_TRIP_MS = 2
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']

/** Reads a key. @returns the round trips to the cluster that it took. */
type Read = (key: string) => Promise<number>

async function started(cluster = new SmallCluster()): Promise<Scenario> {
  const scenario = await new Scenario(cluster).ready()
  await cluster.pass(5_000)
  for (const key of KEYS) await cluster.ask(set(key, 'old'))
  const delayMs = ROUND_TRIP_MS / 2
  Object.assign(cluster.network.weather, { delayMsMin: delayMs, delayMsMax: delayMs })
  cluster.network.splitRatio = 0
  return scenario
}

const READERS: Record<string, (scenario: Scenario) => Promise<Read>> = {
  async proxy({ connect }) {
    const client = connect()
    return async (key) => {
      expect(await client.ask(`get ${key}\r\n`, 'END\r\n')).toContain('old')
      return Math.round(client.tookMs / ROUND_TRIP_MS) - 1 // the trip to the proxy
    }
  },
  async library({ cluster }) {
    const client = await clientOf(cluster, 'program')
    return async (key) => {
      const startMs = cluster.world.nowMs
      const read = client.get(key).then((value) => [`${value}`, cluster.world.nowMs] as const)
      const [value, endMs] = await within(cluster, 5_000, read)
      expect(value).toBe('old')
      return Math.round((endMs - startMs) / ROUND_TRIP_MS)
    }
  },
}

async function tripsOf({ cluster }: Scenario, read: Read, count = 60): Promise<number[]> {
  const trips: number[] = []
  for (let at = 0; at < count; at++) {
    trips.push(await read(KEYS[at % KEYS.length] as string))
    await cluster.pass(37)
  }
  return trips
}

function followersOf({ cluster }: Scenario): ServerProcess[] {
  return cluster.servers.filter((server) => server !== cluster.leader)
}

describe.each(Object.entries(READERS))('a read through the %s', (name, createReader) => {
  const host = name === 'proxy' ? 'proxy' : 'program'

  async function warmed(cluster?: SmallCluster): Promise<[Scenario, Read]> {
    const scenario = await started(cluster)
    const read = await createReader(scenario)
    await tripsOf(scenario, read, 30)
    return [scenario, read]
  }

  test.each([
    ['three voters', 1, 3],
    ['five voters and a learner', 1, 6],
    ['two shards', 2, 6],
  ])('takes one round trip with %s', async (_, shards, serverCount) => {
    const [scenario, read] = await warmed(new SmallCluster(() => {}, {}, 1, shards, serverCount))
    expect(new Set(await tripsOf(scenario, read))).toEqual(new Set([1]))
  })

  test.each([0, 1])('is delayed at most once when follower %d hangs', async (at) => {
    const [scenario, read] = await warmed()
    followersOf(scenario)[at]?.host.pause()
    const slow = (await tripsOf(scenario, read)).filter((trips) => trips > 1)
    expect(slow.length).toBeLessThanOrEqual(1)
    expect(Math.max(0, ...slow) * ROUND_TRIP_MS).toBeLessThanOrEqual(12)
  })

  test('falls back once if it cannot reach the followers, and recovers when it can', async () => {
    const [scenario, read] = await warmed()
    const { cuts } = scenario.cluster.network
    for (const follower of followersOf(scenario)) cuts.add(`${host}>${follower.host.name}`)
    const trips = await tripsOf(scenario, read, 200)
    expect(trips.filter((count) => count !== 2)).toHaveLength(1)
    cuts.clear()
    await tripsOf(scenario, read, 200)
    expect(new Set(await tripsOf(scenario, read))).toEqual(new Set([1]))
  })

  test('is confirmed by the server while the followers are far from the client', async () => {
    const [scenario, read] = await warmed()
    const { slowLinks } = scenario.cluster.network
    for (const follower of followersOf(scenario)) slowLinks.set(`${host}>${follower.host.name}`, 30)
    await tripsOf(scenario, read, 200)
    const trips = await tripsOf(scenario, read, 200)
    expect(trips.filter((count) => count > 2).length).toBeLessThanOrEqual(10)
    slowLinks.clear()
    await tripsOf(scenario, read, 500)
    expect(new Set(await tripsOf(scenario, read))).toEqual(new Set([1]))
  })

  test('takes one round trip again after a follower restarts, and after a failover', async () => {
    const [scenario, read] = await warmed()
    for (const server of [followersOf(scenario)[0], scenario.cluster.leader]) {
      server?.kill(500)
      await tripsOf(scenario, read, 150)
      expect(new Set(await tripsOf(scenario, read))).toEqual(new Set([1]))
    }
  })

  test('asks no follower under a lease', async () => {
    const [scenario, read] = await warmed()
    const { cluster } = scenario
    cluster.leader?.replica?.admin.changeSetting('reads', 'lease')
    await tripsOf(scenario, read)
    let probeCount = 0
    cluster.network.onSent = (bytes) => {
      if (Buffer.from(bytes).toString() === 'term\r\n') probeCount++
    }
    expect(new Set(await tripsOf(scenario, read))).toEqual(new Set([1]))
    expect(probeCount).toBe(0)
  })
})

test('the metrics of the proxy and the leader count both kinds of reads', async () => {
  const scenario = await started()
  await tripsOf(scenario, await (READERS.proxy as (typeof READERS)[string])(scenario))
  const { byClient = 0, byServer = 0, discarded } = scenario.process.proxy?.metrics.readCounts ?? {}
  expect([byClient + byServer, discarded]).toEqual([60, 0])
  expect(byServer).toBeGreaterThan(0)
  expect(byClient).toBeGreaterThan(50)
  const { client, server = 0 } = scenario.cluster.leader?.replica?.metrics.readsConfirmedBy ?? {}
  expect(client).toBe(byClient)
  expect(server).toBeGreaterThanOrEqual(byServer)
})

describe('a server', () => {
  const CLIENT = /^CLIENT (\S+) (\d+) 1 (\S+) (\S+)\r\n$/

  test('names the incarnations of the other voters, which answer with the same words', async () => {
    const scenario = await started()
    const leader = scenario.connect(scenario.cluster.leader as ServerProcess)
    const [, group, term, ...voters] =
      CLIENT.exec(await leader.ask('confirm-reads client\r\n')) ?? []
    const answers: string[] = []
    for (const follower of followersOf(scenario)) {
      const client = scenario.connect(follower)
      expect(await client.ask('confirm-reads client\r\n')).toBe('SERVER\r\n')
      answers.push(await client.ask('term\r\n'))
    }
    expect(answers.sort()).toEqual(voters.sort().map((each) => `TERM ${group} ${term} ${each}\r\n`))
  })

  test('reports no term as a learner, and neither does the proxy', async () => {
    const scenario = await started(new SmallCluster(() => {}, {}, 1, 1, 6))
    const learner = scenario.cluster.servers.find(({ replica }) => !replica?.raft.isVoter)
    for (const client of [scenario.connect(learner as ServerProcess), scenario.connect()]) {
      expect(await client.ask('term\r\n')).toMatch(/^SERVER_ERROR this server is not/)
      expect(await client.ask('confirm-reads client\r\n')).toBe('SERVER\r\n')
    }
  })

  test.each([
    ['the client says so', 'confirm-reads server\r\n', 'SERVER\r\n'],
    ['a read may change its item', 'gat 0 none\r\n', 'END\r\n'],
    ['an mg may win a refresh', 'mg none v\r\n', 'EN\r\n'],
  ])('confirms reads again once %s', async (_, request, reply) => {
    const scenario = await started()
    const client = scenario.connect(scenario.cluster.leader as ServerProcess)
    await client.ask('confirm-reads client\r\n')
    await client.ask('get a\r\n', 'END\r\n')
    expect(client.tookMs).toBeCloseTo(ROUND_TRIP_MS, 0)
    for (const { host } of followersOf(scenario)) host.pause()
    const replies = await client.ask(`get a\r\n${request}get b\r\n`, 'ms\r\n')
    expect(replies).toMatch(/^VALUE a 0 3\r\nold\r\nEND\r\n.*SERVER_ERROR no leader confirmed/s)
    expect(replies).not.toContain('VALUE b')
    expect(replies.includes(`END\r\n${reply}`)).toBe(reply === 'SERVER\r\n')
  })

  test('does not leave reads that were sent earlier to the client', async () => {
    const scenario = await started()
    const client = scenario.connect(scenario.cluster.leader as ServerProcess)
    for (const { host } of followersOf(scenario)) host.pause()
    const replies = await client.ask('get a\r\nconfirm-reads client\r\n', 'SERVER\r\n')
    expect(replies).toMatch(/^SERVER_ERROR no leader confirmed/)
  })

  test('confirms reads again once the voters have changed', async () => {
    const scenario = await started(new SmallCluster(() => {}, {}, 1, 1, 5))
    const { cluster } = scenario
    const client = scenario.connect(cluster.leader as ServerProcess)
    await client.ask('confirm-reads client\r\n')
    cluster.leader?.replica?.admin.remove(followersOf(scenario)[0]?.id as string)
    await cluster.pass(200)
    await client.ask('get a\r\n', 'END\r\n')
    expect(client.tookMs).toBeCloseTo(2 * ROUND_TRIP_MS, 0)
  })
})
