/** Servers that change shards leave each shard with members in as many zones as there can be. */
import { expect, test } from 'vitest'
import { reshard } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

/** @param zones A letter for each server. @returns the zones of each shard, after each change. */
async function zonesAfter(zones: string, counts: readonly number[], seed = 1): Promise<string[]> {
  const zoneOf = (host: string) => zones[Number(host.slice(1)) - 1]
  const cluster = new SmallCluster(() => {}, { zoneOf }, seed, 1, zones.length)
  await cluster.pass(7_000)
  const found: string[] = []
  for (const count of counts) {
    expect(await reshard(cluster, count, 12)).toBe('done')
    await cluster.pass(2_000)
    const shards = Array.from({ length: count }, (_, shard) => {
      const own = cluster.servers.filter((server) => server.replica && server.shard === shard)
      return own.map(({ host }) => zoneOf(host.name)).join('')
    })
    found.push(shards.join(' '))
  }
  return found
}

const SEEDS = process.env.LONG ? [1, 2, 3, 4, 5, 6, 7, 8] : [1]

test.each(SEEDS)('each of two shards gets one server of each machine: seed %d', async (seed) => {
  expect(await zonesAfter('aabbcc', [2], seed)).toEqual(['abc abc'])
})

test.each(SEEDS)('each of three shards gets one server of each machine: seed %d', async (seed) => {
  expect(await zonesAfter('aaabbbccc', [3], seed)).toEqual(['abc abc abc'])
})

test('a reassigned server does not return because the other shard has its zone too', async () => {
  const [zones = ''] = await zonesAfter('abcccc', [2])
  expect(zones.split(' ').map(({ length }) => length)).toEqual([3, 3])
})
