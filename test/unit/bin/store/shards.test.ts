/** Output of `raftcached status` and `raftcached shards` for a sharded cluster. */
import { describe, expect, test } from 'vitest'
import { describePlan, shardListingOf } from '../../../../bin/store/shards/table.ts'
import type { Observation } from '../../../../src/admin/observation.ts'
import { overviewOf } from '../../../../src/admin/overview.ts'
import { whyNoneMayStop } from '../../../../src/admin/restart-check.ts'
import { PLAIN } from '../../../../src/admin/screen-text.ts'
import { drawScreen } from '../../../../src/admin/status-screen.ts'
import type {
  ClusterStatus,
  MemberStatus,
  ShardStatus,
} from '../../../../src/protocol/cluster/status.ts'
import { member, observation, status, withCondition } from '../../../support/bin/sightings.ts'

const VERBOSE = { ...PLAIN, isVerbose: true }
const idOf = (at: number) => `0000000${at}`

/** Servers 1 to 3 are shard 0 and have a long log; 4 to 6 are shard 1, where 4 leads. */
function ours(differs: Readonly<Record<number, Partial<MemberStatus>>> = {}): MemberStatus[] {
  const other = { cluster: 'c1-1', lastIndex: 10, commitIndex: 10, appliedIndex: 10, term: 2 }
  return [1, 2, 3, 4, 5, 6].map((at) => {
    const base = at < 4 ? {} : { ...other, role: at === 4 ? 'leader' : 'follower' }
    return member(at, { ...base, ...differs[at] } as Partial<MemberStatus>)
  })
}

function divided(
  members = ours(),
  shards: readonly Partial<ShardStatus>[] = [],
  differs: Partial<ClusterStatus> = {},
): ClusterStatus {
  const known = [0, 1].map((shard): ShardStatus => {
    const group = shard === 0 ? 'c1' : 'c1-1'
    const own = members.filter(({ cluster }) => cluster === group).map(({ id }) => id)
    return {
      shard,
      group,
      leader: idOf(1 + 3 * shard),
      whyNoLeader: null,
      membership: 'every server is a voter',
      members: own,
      ...shards[shard],
    }
  })
  return status({ members, shards: known, ...differs })
}

const seen = (given = divided(), differs: Partial<Observation> = {}) =>
  observation({ status: given, ...differs })

const why = 'none for 9 ms, cluster c1-1 waits'
const leaderless = { leader: null, whyNoLeader: why, membership: null }
const dead = { alive: false, lastHeardMsAgo: 5_000 }

describe('an overview', () => {
  test('compares each server with the leader of its own shard', () => {
    const { members, shards, problems } = overviewOf(seen(divided(ours({ 6: { lastIndex: 7 } }))))
    expect(members.map(({ shard, lag }) => [shard, lag])).toEqual([
      ...[1, 2, 3].map(() => [0, 0]),
      ...[0, 0, 3].map((lag) => [1, lag]),
    ])
    expect(shards).toMatchObject([
      { shard: 0, ranges: [[0, 2 ** 31 - 1]], leader: idOf(1), voters: 3, mayFail: 1 },
      { shard: 1, ranges: [[2 ** 31, 2 ** 32 - 1]], leader: idOf(4), votersAlive: 3 },
    ])
    expect(problems).toEqual([])
  })

  test('names the shard without a leader, and never a group ID', () => {
    const members = ours({ 4: { ...dead, role: 'follower' }, 5: dead })
    const overview = overviewOf(seen(divided(members, [{}, leaderless])))
    expect(overview).toMatchObject({
      leader: idOf(1),
      whyNoLeader: 'shard 1: none for 9 ms, cluster c1 waits',
    })
    expect(overview.problems.map(({ kind, shard }) => [kind, shard])).toEqual([
      ['noLeader', 1],
      ['silent', 1],
      ['silent', 1],
    ])
    expect(overview.shards?.map(({ mayFail }) => mayFail)).toEqual([1, 0])
    expect(JSON.stringify(overview)).not.toContain('c1-1')
  })

  test('uses the newest log of a leaderless shard, not that of another shard', () => {
    const members = ours({ 4: dead, 5: dead, 6: { role: 'candidate' } })
    const given = divided(members, [{}, leaderless])
    const told = new Map([1, 6].map((at) => [idOf(at), given] as const))
    const { whyNoLeader } = overviewOf(seen(given, { told }))
    expect(whyNoLeader).toMatch(/^shard 1: 1 of 3 voters answer, a majority is 2: start 1 of /)
  })

  test('before bootstrap, no server has a shard, and the reason is cluster-wide', () => {
    const none = { group: null, leader: null, whyNoLeader: 'x', membership: null }
    const waiting = [member(1, { cluster: null, lastIndex: 0, voter: false, role: 'follower' })]
    const why = '3 servers have registered, a new cluster of 2 shards needs 4'
    const given = { cluster: null, leader: null, whyNoLeader: why }
    const overview = overviewOf(seen(divided(waiting, [none, none], given)))
    expect(overview.problems).toMatchObject([
      { kind: 'noLeader', code: 'noCluster', server: null, text: `no leader: ${why}` },
    ])
    expect(drawScreen(overview, VERBOSE)).toMatchInlineSnapshot(`
      "cluster (none yet): reads and writes fail

      ! no leader: 3 servers have registered, a new cluster of 2 shards needs 4. Start
        its servers with raftcached addsrv.

      servers      no server may fail now
                   10.0.0.1:7001  00000001  has not joined

      cluster (none yet): no leader: 3 servers have registered, a new cluster of 2
        shards needs 4

        server    role  clients        position  behind  heard
        00000001  new   10.0.0.1:7001         0       ?  0.1 s

      membership: every server is a voter
      reads: quorum
      load balancer: 10.0.0.9:5002
      "
    `)
    expect(describePlan(shardListingOf(seen(divided(waiting, [none, none], given))))).toBe(
      `cluster (none yet): ${why}\n`,
    )
  })

  test('with a chosen replication factor of 1, a single voter is not a problem', () => {
    const members = ours().filter(({ id }) => [idOf(1), idOf(4)].includes(id))
    expect(overviewOf(seen(divided(members))).problems).toHaveLength(2)
    const single = seen(divided(members, [], { isSingle: true }))
    expect(overviewOf(single)).toMatchObject({ problems: [], isSingle: true })
    expect(shardListingOf(single).shards.map(({ problem }) => problem)).toEqual([null, null])
  })
})

describe('a server may be stopped', () => {
  const told = (given: ClusterStatus) =>
    new Map(given.members.map(({ id }) => [id, given] as const))

  test('once every shard has all its voters', () => {
    const whole = divided()
    expect(whyNoneMayStop(seen(whole, { told: told(whole) }))).toBe(null)
    const coming = divided(
      ours({ 6: { voter: false, ...withCondition('catchingUp', 'learner, 8 entries behind') } }),
    )
    expect(whyNoneMayStop(seen(coming, { told: told(coming) }))).toBe(
      'shard 1: server 00000006 is about to become the third voter',
    )
    const lacking = divided(ours(), [{}, leaderless])
    expect(whyNoneMayStop(seen(lacking, { told: new Map() }))).toMatch(/^shard 1 has no leader: /)
  })

  test('not while one is behind the leader of its shard', () => {
    const late = divided(ours({ 4: { lastIndex: 5_000 }, 5: { lastIndex: 5_000 } }))
    expect(whyNoneMayStop(seen(late, { told: told(late) }))).toMatch(
      /^shard 1: server 00000006, .* is 4,990 entries behind the leader$/,
    )
  })
})

test('the screen has a shard column and one line per shard', () => {
  const given = divided(ours({ 5: dead }), [{}, { membership: '00000005 does not answer' }])
  expect(drawScreen(overviewOf(seen(given)), VERBOSE)).toMatchInlineSnapshot(`
    "cluster of 6 servers in 2 shards: needs attention

    ! server 00000005, 10.0.0.1:7005, does not answer: last heard 5.0 s ago. Start
      00000005 at 10.0.0.1:7005 again; if it is running, check the log and the
      network.

    shard 0      1 server may fail now
                 a majority is 2 (voters: 3, responding: 3)
                 10.0.0.1:7001  00000001  up, leader
                 10.0.0.1:7002  00000002  up
                 10.0.0.1:7003  00000003  up
    shard 1      no server may fail now
                 a majority is 2 (voters: 3, responding: 2)
                 10.0.0.1:7004  00000004  up, leader
                 10.0.0.1:7005  00000005  does not answer
                 10.0.0.1:7006  00000006  up

    cluster c1: 2 shards, each has a leader

      shard  server    role      clients        position  behind  heard
          0  00000001  leader    10.0.0.1:7001      1000       0  0.1 s
          0  00000002  follower  10.0.0.1:7002      1000       0  0.1 s
          0  00000003  follower  10.0.0.1:7003      1000       0  0.1 s
          1  00000004  leader    10.0.0.1:7004        10       0  0.1 s
          1  00000005  dead      10.0.0.1:7005        10       0  5.0 s
          1  00000006  follower  10.0.0.1:7006        10       0  0.1 s

    shard 0: 3 voters, 1 may fail; every server is a voter
    shard 1: 3 voters, of which 2 answer, none may fail; 00000005 does not answer
    reads: quorum
    load balancer: 10.0.0.9:5002
    "
  `)
  const lacking = overviewOf(seen(divided(ours(), [{}, leaderless])))
  const fallen = divided(ours({ 5: dead, 6: dead }), [{}, leaderless])
  expect(drawScreen(overviewOf(seen(fallen)), VERBOSE)).toContain(
    '\nshard 1: 3 voters, of which 1 answers, too few for a majority',
  )
  expect(drawScreen(lacking)).toMatch(
    /^cluster of \d servers in 2 shards: in shard 1, reads and writes of its keys fail\n\n! shard 1 has no leader: /,
  )
})

describe('raftcached shards', () => {
  test('shows ranges, members with their zones, and the shard for the next server', () => {
    const zones = { 1: { zone: 'a' }, 2: { zone: 'b' }, 3: { zone: 'c' }, 4: { zone: 'a' } }
    const members = ours(zones).filter(({ id }) => id !== idOf(6))
    const plan = shardListingOf(seen(divided(members)))
    expect(plan).toMatchObject({ next: 1, nextInZones: { '10.0.0.1': 0 } })
    expect(describePlan(plan)).toBe(`\
cluster c1: 2 shards
the next new server joins shard 1; one in zone 10.0.0.1 joins shard 0

shard 0: hashes 00000000 to 7fffffff (50.0 %), server 00000001 leads
  00000001  leader    10.0.0.1:7001  zone a
  00000002  follower  10.0.0.1:7002  zone b
  00000003  follower  10.0.0.1:7003  zone c
  3 voters, 1 may fail; every server is a voter

shard 1: hashes 80000000 to ffffffff (50.0 %), server 00000004 leads
! too few servers: the shard needs three to tolerate a failure
  00000004  leader    10.0.0.1:7004  zone a
  00000005  follower  10.0.0.1:7005  zone 10.0.0.1
  2 voters, none may fail; every server is a voter
`)
  })

  test('a single shard owns all keys', () => {
    const plan = shardListingOf(observation())
    expect(plan.shards).toHaveLength(1)
    expect(describePlan(plan)).toMatch(
      /^cluster c1: one shard, which has all keys\n\nshard 0: hashes 00000000 to ffffffff \(100\.0 %\), server 00000001 leads\n/,
    )
  })
})
