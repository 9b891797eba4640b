import { describe, expect, test } from 'vitest'
import { describeSafety, shardLayoutOf } from '../../../../../bin/store/up/shard-plan.ts'

describe('a shard plan', () => {
  test.each([
    [{ servers: 3 }, { shards: 1, copies: 3 }],
    [
      { servers: 6, shards: 2 },
      { shards: 2, copies: 3 },
    ],
    [
      { servers: 7, shards: 2 },
      { shards: 2, copies: 3 },
    ],
    [
      { servers: 7, copies: 3 },
      { shards: 2, copies: 3 },
    ],
    [
      { servers: 4, copies: 4 },
      { shards: 1, copies: 4 },
    ],
    [
      { servers: 7, copies: 3, shards: 1 },
      { shards: 1, copies: 3 },
    ],
    [
      { servers: 4, copies: 1 },
      { shards: 4, copies: 1 },
    ],
    [
      { servers: 2, copies: 1, shards: 2 },
      { shards: 2, copies: 1 },
    ],
  ])('for %j is %j', (wanted, division) => {
    expect(shardLayoutOf(wanted)).toEqual(division)
  })

  test.each([
    [{ servers: 3, shards: 4 }, /^3 servers are too few: that needs 4/],
    [{ servers: 2, copies: 3 }, /^2 servers are too few: that needs 3/],
    [{ servers: 5, copies: 3, shards: 2 }, /^5 servers are too few: that needs 6/],
    [{ servers: 3, shards: 2 }, /^2 shards need 4 servers, two each; with --replicas 1 /],
    [{ servers: 17, copies: 1 }, /^that makes 17 shards, and a cluster has 16 at most$/],
  ])('for %j is refused', (wanted, why) => {
    expect(() => shardLayoutOf(wanted)).toThrow(why)
  })
})

test('the failures that each replication factor tolerates', () => {
  const texts = [1, 2, 3, 4, 5, 6].map((copies) => describeSafety({ shards: 2, copies }))
  expect(texts).toEqual([
    'each key is on one server, and there is no failover: when it fails, its keys can be used again only once it is back',
    'each key is on two servers: if one fails, no data is lost, but writes fail until it is back or replaced',
    'each key is on 3 servers: this tolerates one failure',
    'each key is on 4 servers: this tolerates one failure, the same as with 3',
    'each key is on 5 servers: this tolerates 2 failures',
    'each key is on 6 servers: this tolerates 2 failures, the same as with 5',
  ])
})
