import { describe, expect, test } from 'vitest'
import { isComplete } from '../../../../../bin/store/up/cluster.ts'
import {
  describeMembers,
  describeStartup,
  examples,
  greeting,
} from '../../../../../bin/store/up/text.ts'
import type { UpOptions } from '../../../../../src/options/table.ts'
import type { ShardStatus } from '../../../../../src/protocol/cluster/status.ts'
import { member, status } from '../../../../support/bin/sightings.ts'

const options = (differs: Partial<UpOptions> = {}): UpOptions => ({
  servers: 4,
  data: '/data',
  cip: '127.0.0.1',
  cport: 7001,
  sport: 6001,
  lbcport: 5002,
  lbsport: 5001,
  maxConnections: 1,
  idleTimeout: 0,
  socketMode: 0,
  restart: true,
  ...differs,
})

const shard = (at: number, ...members: number[]): ShardStatus => ({
  shard: at,
  group: `c1-${at}`,
  leader: `0000000${members[0]}`,
  whyNoLeader: null,
  membership: null,
  members: members.map((id) => `0000000${id}`),
})
const members = [1, 2, 3, 4].map((at) => member(at))
const divided = status({ members, shards: [shard(0, 1, 3), shard(1, 2, 4)] })

test('the address of the web page is shown if there is one', () => {
  const first = (differs: Partial<UpOptions>, port: number | null) =>
    examples(options(differs), false, true, port).split('\n')[0]
  expect(first({ cip: '0.0.0.0' }, 8000)).toBe('Web page: http://127.0.0.1:8000/')
  expect(first({ tlsCert: 'cert' }, 8001)).toBe('Web page: https://127.0.0.1:8001/')
  expect(first({}, null)).toBe('Try:')
})

describe('the greeting', () => {
  const first = 'Starting 4 servers, with their data and logs in /data'

  test('shows the sharding and its fault tolerance if the user chose them', () => {
    expect(greeting(options())).toBe(first)
    const second = (differs: Partial<UpOptions>) => greeting(options(differs)).split('\n')[1]
    expect(second({ shards: 2 })).toMatch(
      /^2 shards, each with a part of the keys\. Each key is on two servers: /,
    )
    expect(second({ copies: 1 })).toMatch(/^4 shards, .* there is no failover: /)
    expect(second({ copies: 4 })).toMatch(
      /^Each key is on 4 servers: this tolerates one failure, the same as with 3\.$/,
    )
  })
})

test('shows the shard of each member only in a sharded cluster', () => {
  expect(describeMembers(divided)).toBe(`\
  srv-7001  10.0.0.1:7001  running, shard 0, leader
  srv-7002  10.0.0.1:7002  running, shard 1, leader
  srv-7003  10.0.0.1:7003  running, shard 0
  srv-7004  10.0.0.1:7004  running, shard 1
`)
  expect(describeMembers(status())).toBe(`\
  srv-7001  10.0.0.1:7001  running, leader
  srv-7002  10.0.0.1:7002  running
  srv-7003  10.0.0.1:7003  running
`)
  expect(describeStartup(true, divided, options())).toBe('4 of 4 servers are ready')
})

describe('a cluster is complete', () => {
  const withLearner = { ...divided, members: [...members.slice(0, 3), member(4, { voter: false })] }

  test('once each shard has all its voters, also if there are more shards than were wanted', () => {
    for (const wanted of [{ shards: 2 }, { shards: 1 }, { copies: 2 }, {}]) {
      expect(isComplete(divided, options(wanted))).toBe(true)
      expect(isComplete(withLearner, options(wanted))).toBe(false)
    }
    expect(isComplete({ ...divided, whyNoLeader: 'why' }, options())).toBe(false)
  })

  test('with three voters for four replicas, and one voter for one replica', () => {
    const four = status({ members: withLearner.members })
    expect(isComplete(four, options({ copies: 4 }))).toBe(true)
    expect(isComplete(four, options())).toBe(false)
    const single = { ...withLearner, isSingle: true }
    expect(isComplete(single, options({ copies: 1 }))).toBe(true)
  })
})
