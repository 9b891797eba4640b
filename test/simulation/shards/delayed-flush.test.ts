/** A delayed flush is replaced just as it becomes due. */

import { expect, test, vi } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import type { Replica } from '../../../src/server/replica/replica.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Scenario, set } from '../harness/clusters/with-proxy.ts'

test('one that has run in shard 0 removes nothing after its successor is acknowledged', async () => {
  const scenario = await new Scenario(new SmallCluster(() => {}, {}, 1, 2)).ready()
  const { cluster } = scenario
  const [first, second] = [0, 1].map((shard) => cluster.leaderOf(shard)) as ServerProcess[]
  const key = [...'abcdefgh'].find((each) => shardOfKey(each, 2) === 1) as string
  const client = scenario.connect(first)
  await client.ask(set(key, 'old'))
  // The flush reaches shard 1 late, so it is due later there.
  cluster.network.slowLinks.set(`${first?.host.name}>${second?.host.name}`, 600)
  expect(await client.ask('flush_all 2\r\n')).toBe('OK\r\n')
  cluster.network.slowLinks.clear()
  // Shard 1 learns late that the flush has run in shard 0.
  const withheld = vi.spyOn(second?.replica as Replica, 'proposeInternal').mockReturnValue(false)
  await cluster.pass(2_100 - client.tookMs)
  cluster.world.after(400, () => withheld.mockRestore())
  expect(await client.ask('flush_all 1000\r\n')).toBe('OK\r\n')
  expect(await client.ask(set(key, 'new'))).toBe('STORED\r\n')
  await cluster.pass(3_000)
  expect(await client.ask(`get ${key}\r\n`, 'END\r\n')).toContain('new')
})
