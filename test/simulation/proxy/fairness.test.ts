/** What one client of the proxy may cost another, and itself. All times are simulated. */
import { expect, test } from 'vitest'
import { PROXY_REQUEST_TIMEOUT_MS } from '../../../src/options/defaults.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Scenario, set } from '../harness/clusters/with-proxy.ts'

const SYNC_MS = 50

test('clients that flood with writes starve no other', async () => {
  const { cluster, connect } = await new Scenario().ready()
  const polite = connect()
  await polite.ask(set('n', '0'))
  for (const host of cluster.hosts) host.syncDelayMs = [SYNC_MS, SYNC_MS]
  // Together they have more writes in flight than a session has sequence numbers.
  const floods = Array.from({ length: 20 }, () => connect())
  for (const [at, flood] of floods.entries()) {
    const write = `set f 0 0 1${at % 2 === 0 ? '' : ' noreply'}\r\nv\r\n`
    flood.send(`${write.repeat(2_000)}mn\r\n`)
  }
  await cluster.pass(100)
  for (const expected of ['1\r\n', '2\r\n', '3\r\n']) {
    expect(await polite.ask('incr n 1\r\n')).toBe(expected)
    expect(polite.tookMs).toBeLessThan(12 * SYNC_MS)
  }
  expect(floods.filter(({ text }) => text.endsWith('MN\r\n'))).toEqual([])
})

test('clients that do not read their large values delay other reads only briefly', async () => {
  const { cluster, connect } = await new Scenario().ready()
  const polite = connect()
  await polite.ask(set('large', 'x'.repeat(500_000)))
  await polite.ask(set('small', 'v'))
  cluster.network.thinTo.set('proxy', 20_000)
  const stalled = Array.from({ length: 4 }, () => connect())
  for (const client of stalled) {
    client.stream.pause()
    client.send('get large\r\n'.repeat(500))
  }
  for (let round = 0; round < 10; round++) {
    if (round === 5) for (const client of stalled) client.stream.destroy()
    await cluster.pass(50)
    expect(await polite.ask('get small\r\n', 'END\r\n')).toBe('VALUE small 0 1\r\nv\r\nEND\r\n')
    expect(polite.tookMs).toBeLessThan(500)
  }
})

test.each([500_000, 15_000])(
  'many new clients that ask for many values of %d bytes delay other reads only briefly',
  async (bytes) => {
    const { cluster, connect } = await new Scenario().ready()
    const polite = connect()
    await polite.ask(set('large', 'x'.repeat(bytes)))
    await polite.ask(set('small', 'v'))
    await polite.ask('get small\r\n', 'END\r\n')
    cluster.network.thinTo.set('proxy', 20_000)
    const stalled = Array.from({ length: 60 }, () => connect())
    for (const client of stalled) {
      client.stream.pause()
      client.send(`get${' large'.repeat(100)}\r\n`.repeat(20))
    }
    for (let round = 0; round < 4; round++) {
      if (round === 2) for (const client of stalled) client.stream.destroy()
      await cluster.pass(50)
      expect(await polite.ask('get small\r\n', 'END\r\n')).toBe('VALUE small 0 1\r\nv\r\nEND\r\n')
      expect(polite.tookMs).toBeLessThan(1_000)
    }
  },
)

test('pipelined gats of small values share their syncs', async () => {
  const { cluster, connect } = await new Scenario().ready()
  const [client, leader] = [connect(), connect(cluster.leader as ServerProcess)]
  const syncCount = async () => {
    return Number(/log_syncs (\d+)/.exec(await leader.ask('stats\r\n', 'END\r\n'))?.[1])
  }
  await client.ask(set('k', 'v'))
  const before = await syncCount()
  const replies = await client.ask(`${'gat 100 k\r\n'.repeat(500)}mn\r\n`, 'MN\r\n')
  expect(replies).toBe(`${'VALUE k 0 1\r\nv\r\nEND\r\n'.repeat(500)}MN\r\n`)
  expect((await syncCount()) - before).toBeLessThan(25)
})

test.each([
  ['mixed requests', 'incr a 1\r\nget b\r\nincr c 1\r\nget d\r\n'.repeat(5), 20],
  ['more requests than the proxy accepts at once', 'get a\r\nget b\r\n'.repeat(1_500), 3_000],
  ['requests that are passed through', 'get a\r\nstats\r\n'.repeat(3), 6],
])('the timeouts of %s do not add up', async (_, requests, count) => {
  const { cluster, connect } = await new Scenario(new SmallCluster(() => {}, {}, 1, 2)).ready()
  const client = connect()
  await client.ask(set('a', '0'))
  for (const server of cluster.servers) server.retire()
  const replies = await client.ask(`${requests}mn\r\n`, 'MN\r\n')
  expect(replies.match(/^SERVER_ERROR /gm)).toHaveLength(count)
  expect(client.tookMs).toBeLessThan(PROXY_REQUEST_TIMEOUT_MS + 500)
})
