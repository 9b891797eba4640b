/**
 * What a user counts on: acknowledged writes survive kill -9 of anything, and
 * writes go on. Real processes, real sockets, real files. Two leaders die in a test, with
 * LONG=1 ten.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { beforeEach, describe, expect, test } from 'vitest'
import { TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { stopAfterTest } from '../support/fixtures.ts'
import { Load } from '../support/load.ts'
import { checkPausedLeader } from '../support/paused-leader.ts'
import { TextClient } from '../support/text-client.ts'

const DEATHS = process.env.LONG ? 10 : 2
const WRITES_PER_ROUND = 500

let cluster: TestCluster

beforeEach(async () => {
  cluster = stopAfterTest(await TestCluster.start())
})

/** How long it takes until a write that begins now or later is acknowledged. */
async function gapMs(load: Load): Promise<number> {
  const sinceMs = performance.now()
  await eventually('an acknowledged write', () => load.latestStartMs > sinceMs)
  return performance.now() - sinceMs
}

/** Waits until the load has stored enough new keys for a loss to show. */
async function moreWrites(load: Load): Promise<void> {
  const count = load.stored.size + WRITES_PER_ROUND
  await eventually(`${count} acknowledged writes`, () => load.stored.size >= count)
}

describe('failover', () => {
  test('leaders killed under load: nothing acknowledged is lost', {
    timeout: 120_000,
  }, async () => {
    const load = new Load(cluster)
    const gaps: number[] = []
    for (let round = 0; round < DEATHS; round++) {
      await moreWrites(load)
      const leader = await cluster.leader()
      await cluster.killServer(leader)
      gaps.push(Math.round(await gapMs(load)))
      await delay(200)
      cluster.startServer(leader)
      await cluster.ready()
    }
    await load.stop()
    console.log(
      `${DEATHS} leaders killed: ${load.stored.size} stored, ${load.refused.size} refused, ` +
        `${load.unknown.size} unknown; gaps in ms: ${gaps.join(' ')}`,
    )
    for (const server of cluster.servers) await load.check(server)
  })

  test('leaders stopped under load transfer leadership and answer the requests in flight', {
    timeout: 120_000,
  }, async () => {
    const load = new Load(cluster)
    const gaps: number[] = []
    for (let round = 0; round < DEATHS; round++) {
      await moreWrites(load)
      const leader = await cluster.leader()
      load.takeLongestGapMs()
      await cluster.killServer(leader, 'SIGTERM')
      await gapMs(load)
      gaps.push(Math.round(load.takeLongestGapMs()))
      cluster.startServer(leader)
      await cluster.ready()
    }
    await load.stop()
    console.log(
      `${DEATHS} leaders stopped: ${load.stored.size} stored, ${load.refused.size} refused, ` +
        `${load.unknown.size} unknown; gaps in ms: ${gaps.join(' ')}`,
    )
    expect([...load.refused]).toEqual([])
    for (const server of cluster.servers) await load.check(server)
  })

  test('all servers killed at once under load: nothing acknowledged is lost', {
    timeout: 90_000,
  }, async () => {
    const load = new Load(cluster)
    for (let round = 0; round < DEATHS; round++) {
      await moreWrites(load)
      await Promise.all(cluster.servers.map((server) => cluster.killServer(server)))
      const order = [...cluster.servers].sort(() => Math.random() - 0.5)
      for (const server of order) {
        cluster.startServer(server)
        await delay(Math.random() * 400)
      }
      await cluster.ready()
      await gapMs(load)
    }
    await load.stop()
    for (const server of cluster.servers) await load.check(server)
  })

  test('load balancer killed and restarted under load: no write fails', {
    timeout: 60_000,
  }, async () => {
    const load = new Load(cluster)
    for (let round = 0; round < DEATHS; round++) {
      await moreWrites(load)
      await cluster.killBalancer()
      await Promise.all([delay(700), moreWrites(load)])
      cluster.startBalancer()
      await cluster.ready()
    }
    await load.stop()
    expect([...load.refused, ...load.unknown]).toEqual([])
    for (const server of cluster.servers) await load.check(server)
  })

  test('without a load balancer the servers elect a leader themselves', {
    timeout: 60_000,
  }, async () => {
    const load = new Load(cluster)
    await delay(300)
    const leader = await cluster.leader()
    await cluster.killBalancer()
    await cluster.killServer(leader)
    await gapMs(load)
    cluster.startServer(leader)
    cluster.startBalancer()
    await cluster.ready()
    await load.stop()
    for (const server of cluster.servers) await load.check(server)
  })

  test('one server of three left refuses writes with a reason', {
    timeout: 60_000,
  }, async () => {
    const [leader, other, survivor] = await cluster.leaderAndFollowers()
    await Promise.all([cluster.killServer(leader), cluster.killServer(other)])
    const client = await TextClient.connect(survivor.cport)
    const reply = await client?.set('lonely', 'value')
    expect(reply).toMatch(/^SERVER_ERROR (not stored|outcome unknown): \S/)
    await expect(client?.get(['lonely'])).rejects.toThrow(/^SERVER_ERROR \S/)
    client?.close()

    cluster.startServer(other)
    const again = await TextClient.connect(survivor.cport)
    await eventually(
      'writes with two servers',
      async () => (await again?.set('k', 'v')) === 'STORED',
    )
    again?.close()
  })

  test('a paused leader serves no stale reads when it resumes', { timeout: 60_000 }, () => {
    return checkPausedLeader(cluster)
  })
})
