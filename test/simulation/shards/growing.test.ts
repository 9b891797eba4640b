/** A cluster of one shard gets more of them, and fewer again, while a client reads and writes. */
import { expect, test } from 'vitest'
import { isIn } from '../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf, plannedRanges } from '../../../src/protocol/cluster/layout.ts'
import { hashOf } from '../../../src/protocol/key-hash.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

const KEYS = Array.from({ length: 60 }, (_, at) => `key${at}`)

function leaderOfFirst({ servers }: SmallCluster): ServerProcess | undefined {
  return servers.find(({ replica, shard }) => shard === 0 && replica?.raft.role === 'leader')
}

/** Asks for so many shards until they are there. */
async function divide(cluster: SmallCluster, count: number): Promise<string> {
  let why = ''
  for (let tries = 0; tries < 400; tries++) {
    const divided = leaderOfFirst(cluster)?.server?.admin.reshard(count)
    if (divided?.isDone) return 'done'
    why = divided?.why ?? 'no leader'
    await cluster.pass(100)
  }
  return why
}

test('one shard becomes three, and then two', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 6)
  await cluster.pass(10_000)
  const sets = KEYS.map((key) => `set ${key} 0 0 3\r\nabc\r\n`).join('')
  const stored = 'STORED\r\n'.repeat(KEYS.length)
  expect(await cluster.ask(sets, undefined, stored)).toBe(stored)
  for (const count of [3, 2, 1]) {
    expect(await divide(cluster, count)).toBe('done')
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
