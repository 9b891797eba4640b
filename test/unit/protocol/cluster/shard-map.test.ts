import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { nextEpoch } from '../../../../src/protocol/cluster/cluster-id.ts'
import {
  clusterOfGroup,
  groupIdOf,
  rangeOf,
  shardOfGroup,
  shardOfHash,
  shardOfKey,
} from '../../../../src/protocol/cluster/shard-map.ts'
import { SHARDS_MAX } from '../../../../src/protocol/cluster/shard-state.ts'
import { seededRandom } from '../../../support/random.ts'

describe('ranges', () => {
  test('each hash is in the range of the shard that it belongs to, up to both ends', () => {
    for (let count = 1; count <= SHARDS_MAX; count++) {
      let next = 0
      for (let index = 0; index < count; index++) {
        const [first, last] = rangeOf({ index, count })
        expect(first).toBe(next)
        expect([shardOfHash(first, count), shardOfHash(last, count)]).toEqual([index, index])
        next = last + 1
      }
      expect(next).toBe(2 ** 32)
    }
  })

  const random = seededRandom(45)
  const letters = () => Array.from({ length: 12 }, () => String.fromCharCode(33 + 94 * random()))
  const KEYS = {
    random: Array.from({ length: 100_000 }, () => letters().join('')),
    counted: Array.from({ length: 100_000 }, (_, at) => `key${at + 1}`),
  }

  test.each([
    ['random', 2],
    ['random', 3],
    ['random', 5],
    ['random', 7],
    ['counted', 2],
    ['counted', 3],
    ['counted', 5],
    ['counted', 7],
  ] as const)(
    '100,000 %s keys are within 3 percent of equal shares of %i shards',
    (kind, count) => {
      const shares = Array.from({ length: count }, () => 0)
      for (const key of KEYS[kind]) (shares[shardOfKey(key, count)] as number)++
      for (const share of shares) expect(Math.abs((share * count) / 100_000 - 1)).toBeLessThan(0.03)
    },
  )
})

describe('group IDs', () => {
  test('identify the cluster and the shard, also after recoveries', () => {
    const cluster = fc.stringMatching(/^[0-9a-f]{16}$/)
    const shards = fc.nat(SHARDS_MAX - 1)
    fc.assert(
      fc.property(cluster, shards, fc.nat(3), (clusterId, shard, recoveries) => {
        let id = groupIdOf(clusterId, shard)
        for (let count = 0; count < recoveries; count++) id = nextEpoch(id, 'a1b2c3d4')
        expect([clusterOfGroup(id), shardOfGroup(id)]).toEqual([clusterId, shard])
      }),
    )
  })

  test('shard 0 has the ID of an unsharded cluster', () => {
    expect(groupIdOf('c0ffee', 0)).toBe('c0ffee')
    expect(groupIdOf('c0ffee', 2)).toBe('c0ffee-2')
  })
})
