/** A cluster of one shard gets more of them, and fewer again, while a client reads and writes. */
import { expect, test } from 'vitest'
import { isIn } from '../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf, plannedRanges } from '../../../src/protocol/cluster/layout.ts'
import { hashOf } from '../../../src/protocol/key-hash.ts'
import { reshard } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

const KEYS = Array.from({ length: 60 }, (_, at) => `key${at}`)

test('one shard becomes three, and then two', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 6)
  await cluster.pass(10_000)
  const sets = KEYS.map((key) => `set ${key} 0 0 3\r\nabc\r\n`).join('')
  const stored = 'STORED\r\n'.repeat(KEYS.length)
  expect(await cluster.ask(sets, undefined, stored)).toBe(stored)
  for (const count of [3, 2, 1]) {
    expect(await reshard(cluster, count, 40)).toBe('done')
    for (const server of cluster.servers) {
      const reply = await cluster.ask(`get ${KEYS.join(' ')}\r\n`, server, 'END\r\n')
      expect(reply.match(/(?<=VALUE )\S+/g)).toEqual(KEYS)
    }
    await cluster.pass(5_000) // some have joined just now
    for (const { replica, shard } of cluster.servers) {
      const ranges = plannedRanges(layoutOf(count, 3))[shard] ?? []
      const keys = KEYS.filter((key) => ranges.some((range) => isIn(range, hashOf(key))))
      expect([...(replica?.machine.items ?? [])].map(([key]) => key).sort()).toEqual(keys.sort())
    }
  }
})
