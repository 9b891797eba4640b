/**
 * The steps are those of the proof in docs/internals/design/reads.md#leases-at-followers. `Scenario`
 * fails a test as soon as a holder lacks a committed entry. Server 1 leads, and 2 is the holder.
 */
import { describe, expect, test } from 'vitest'
import { Scenario } from '../../../support/server/raft/scenario.ts'

const LEASES = 'reads=lease'
const THREE = `1 2 3 ${LEASES}`
const FIVE = `1 2 3 4 5 ${LEASES}`
const GRANT_MS = 200
const PROMISE_MS = 600

function grant(cluster: Scenario, id: number): void {
  cluster.run(`asklease ${id}`, 'deliver')
  expect(cluster.holdsLease(id)).toBe(true)
}

function withHolder(config = THREE): Scenario {
  const cluster = Scenario.withLeader(config)
  grant(cluster, 2)
  return cluster
}

/** Lets the promise of server 3 end, so that the leader's vote alone would elect it. */
function outlastPromise(cluster: Scenario): void {
  cluster.run('cut 3')
  cluster.pass(PROMISE_MS)
  cluster.run('heal')
}

describe('step 1: the holder has the entries from before the grant', () => {
  test("a lease is not used until the log reaches the grant's commit index", () => {
    const cluster = Scenario.withLeader(THREE)
    cluster.run('propose 1 x', 'delay 1->2', 'deliver 1->3', 'deliver 3->1', 'drop 2')
    expect(cluster.raft(1).log.commitIndex).toBe(3)
    cluster.run('asklease 2', 'deliver 2->1 lease', 'deliver 1->2 leaseResp')
    expect(cluster.holdsLease(2)).toBe(false)
    cluster.run('release')
    expect(cluster.holdsLease(2)).toBe(true)
  })
})

describe('step 2: each commit waits for the receipt of the holder', () => {
  test('a snapshot that drops an entry after its receipt ends the lease', () => {
    const cluster = Scenario.withLeader(THREE)
    // Server 2 has entries 3 and 4 only in memory, and does not learn that entry 3 is committed.
    cluster.run('disk 2 slow', 'propose 1 x', 'propose 1 y', 'deliver 1->2')
    cluster.run('deliver 1->3 append 1', 'deliver 3->1')
    // The request is a receipt. A snapshot beyond the grant's index would count as a new configuration.
    expect(cluster.run('asklease 2', 'deliver 2->1', 'deliver 1->2 leaseResp')).toContain('index=4')
    expect(cluster.holdsLease(2)).toBe(true)
    expect(cluster.run('cut 2', 'snapshot 1 2')).toContain('2 installs 2/3')
    cluster.run('deliver')
    expect(cluster.raft(1).log.commitIndex).toBe(4)
    expect(cluster.holdsLease(2)).toBe(false)
  })

  test('a majority commits nothing before the receipt, which needs no disk', () => {
    const cluster = withHolder()
    cluster.run('disk 2 slow', 'propose 1 x', 'delay 1->2', 'deliver')
    expect(cluster.raft(1).log.commitIndex).toBe(2)
    cluster.run('release', 'deliver')
    expect(cluster.raft(1).log.commitIndex).toBe(3)
    expect(cluster.holdsLease(2)).toBe(true)
  })

  test('the holder that is furthest behind limits the commit', () => {
    const cluster = withHolder(FIVE)
    grant(cluster, 3)
    cluster.run('cut 2', 'propose 1 x', 'deliver', 'cut 3', 'propose 1 y', 'deliver')
    expect(cluster.raft(1).log.commitIndex).toBe(2)
  })

  test('a lease that is returned leaves the other grants open', () => {
    const cluster = withHolder()
    grant(cluster, 3)
    cluster.run('cut 2', 'returnlease 3')
    expect(cluster.write(1)).toBe(false)
  })

  test("a clone's receipt does not count for the holder", () => {
    const cluster = withHolder()
    cluster.run('cut 2', 'propose 1 x')
    cluster.raft(1).step({ type: 'receipt', from: '2', to: '1', term: 2, holder: 7, index: 3 })
    cluster.run('deliver')
    expect(cluster.raft(1).log.commitIndex).toBe(2)
  })

  test('a restarted server does not use a grant to its earlier process', () => {
    const cluster = Scenario.withLeader(THREE)
    cluster.run('asklease 2', 'deliver 2->1', 'delay 1->2 leaseResp', 'restart 2 2', 'lost 1 2')
    cluster.pass(GRANT_MS)
    cluster.run('cut 2', 'asklease 2', 'release')
    expect(cluster.write(1)).toBe(true)
  })

  test.each(['receipt', 'leaseReturn'])(
    'a restarted leader has forgotten its grants, so a late %s commits nothing',
    (type) => {
      const cluster = withHolder(`1 | 2 3 floor=1 ${LEASES}`)
      grant(cluster, 3)
      cluster.run('cut 2', 'propose 1 x', 'deliver 1->3', 'returnlease 3', `delay 3->1 ${type}`)
      cluster.run('restart 1 2', 'release')
      expect(cluster.raft(1).log.commitIndex).toBe(2)
    },
  )

  test('a new holder that is behind does not set the commit index back', () => {
    const cluster = Scenario.withLeader(THREE)
    cluster.run('asklease 2', 'delay 2->1 lease', 'cut 2')
    expect(cluster.write(1)).toBe(true)
    cluster.run('release', 'propose 1 y', 'deliver')
    expect(cluster.raft(1).log.commitIndex).toBe(3)
  })

  test('a lease that was returned is not used', () => {
    const cluster = withHolder()
    cluster.run('returnlease 2', 'deliver', 'cut 2')
    expect(cluster.write(1)).toBe(true)
  })

  test('the late return of a lease does not end the next grant', () => {
    const cluster = withHolder()
    cluster.run('returnlease 2', 'delay 2->1 leaseReturn')
    cluster.pass(GRANT_MS)
    grant(cluster, 2)
    cluster.run('release', 'cut 2')
    expect(cluster.write(1)).toBe(false)
  })

  test('a request that the leader refuses gives no lease', () => {
    const cluster = withHolder()
    // A holder that has delayed a commit gets no grant for a while.
    cluster.run('propose 1 x', 'delay 1->2', 'deliver')
    cluster.pass(GRANT_MS)
    cluster.run('release', 'deliver', 'asklease 2', 'deliver 2->1 lease', 'deliver', 'cut 2')
    expect(cluster.write(1)).toBe(true)
  })

  test('requests and receipts do not report the unmatched entries of an earlier leader', () => {
    const cluster = new Scenario(THREE)
    cluster.run('preload 2 2 2/2 noop, 2/3 "x"', 'inject 1->2 append term=3 prev=1/1 commit=1 []')
    const request = cluster.run('asklease 2')
    expect(request).toMatch(/lease .* index=1/)
    const holder = Number(/holder=(\d+)/.exec(request)?.[1])
    const fields = { from: '1', to: '2', term: 3, holder, id: 1, floorIndex: 1, ms: GRANT_MS }
    cluster.raft(2).step({ type: 'leaseResp', ...fields })
    expect(cluster.run('inject 1->2 append term=3 prev=2/2 commit=1 []')).toMatch(
      /receipt .* index=2/,
    )
  })
})

describe('step 3: the holder stops reading before the leader stops waiting', () => {
  test('the leader waits for the whole grant, even after it has recalled the lease', () => {
    const cluster = withHolder()
    cluster.run('cut 2', 'propose 1 x')
    cluster.pass(GRANT_MS - 10)
    expect(cluster.raft(1).log.commitIndex).toBe(2)
    cluster.pass(10)
    expect(cluster.raft(1).log.commitIndex).toBe(3)
  })

  test("the holder's clock may be 10% slow", () => {
    const cluster = withHolder()
    cluster.run('cut 2', `tick 2 ${0.9 * GRANT_MS}`, `tick 1 ${GRANT_MS}`)
    expect(cluster.write(1)).toBe(true)
  })

  test("the wall clock ends the lease if the holder's monotonic clock has stopped", () => {
    const cluster = withHolder()
    cluster.run('cut 2', 'wall 2 2000000', `tick 1 ${GRANT_MS}`)
    expect(cluster.write(1)).toBe(true)
  })

  test.each([0, 1, 2])(
    'a late grant counts from its own request, with %i newer requests',
    (count) => {
      const cluster = Scenario.withLeader(THREE)
      cluster.run('asklease 2', 'deliver 2->1', 'delay 1->2 leaseResp', 'cut 2')
      cluster.pass(GRANT_MS)
      for (let sent = 0; sent < count; sent++) cluster.run('tick all 50', 'asklease 2')
      cluster.run('release')
      expect(cluster.write(1)).toBe(true)
    },
  )

  test('a shorter renewal, which may be lost, does not shorten the wait', () => {
    const cluster = withHolder()
    cluster.pass(100)
    // A jump of the wall clock leaves 60 ms of the leader's own lease.
    cluster.run('wall 1 1001280', 'asklease 2', 'deliver 2->1', 'delay 1->2 leaseResp', 'cut 2')
    cluster.pass(70)
    expect(cluster.write(1)).toBe(false)
  })
})

describe('step 4: no other leader commits during a grant', () => {
  test("a grant ends with the leader's own lease", () => {
    const cluster = Scenario.withLeader(FIVE)
    cluster.run('cut 1 2')
    cluster.pass(PROMISE_MS - 150)
    grant(cluster, 2)
    cluster.pass(150)
    cluster.run('elect 3')
    expect(cluster.write(3)).toBe(true)
  })

  test('a leader grants nothing until its own disk has the setting, which it needs after a restart', () => {
    const cluster = Scenario.withLeader('1 2 3')
    cluster.run('disk 1 slow', `config 1 ${THREE}`, 'deliver')
    outlastPromise(cluster)
    expect(cluster.holdsLease(1)).toBe(true)
    cluster.run('asklease 2', 'deliver 2->1 lease', 'deliver')
    cluster.run('cut 2', 'restart 1 2', 'disk 1 fast', 'elect 3')
    expect(cluster.write(3)).toBe(true)
  })

  test('a new configuration ends the lease, even if the recall is lost', () => {
    const cluster = withHolder()
    cluster.run('config 1 1 2 3', 'delay 1->2 leaseRecall', 'deliver')
    // The end of leases is committed, so the voters keep no promises.
    cluster.run('cut 2', 'restart 1 3', 'closed 3 1', 'elect 3')
    expect(cluster.write(3)).toBe(true)
  })

  test('a leader that steps down withholds its vote until its last grant ends', () => {
    const cluster = Scenario.withLeader(`1 2 3 | 4 ${LEASES}`)
    outlastPromise(cluster)
    cluster.run('cut 3')
    grant(cluster, 2)
    grant(cluster, 4)
    cluster.pass(GRANT_MS / 2)
    grant(cluster, 2)
    cluster.run('stepdown 1', 'heal', 'cut 2')
    cluster.pass(GRANT_MS / 2)
    cluster.run('elect 3')
    expect(cluster.write(3)).toBe(false)
    cluster.pass(GRANT_MS / 2)
    cluster.run('elect 3')
    expect(cluster.write(3)).toBe(true)
  })

  test('a leadership transfer waits for the grants to end', () => {
    const cluster = withHolder()
    cluster.run('cut 2', 'handover 1 3', 'deliver')
    expect(cluster.raft(3).role).toBe('follower')
    cluster.pass(GRANT_MS)
    expect(cluster.write(3)).toBe(true)
  })

  test('a leader grants nothing during a leadership transfer', () => {
    const cluster = Scenario.withLeader(THREE)
    cluster.run('handover 1 3', 'delay 1->3 timeoutNow', 'asklease 2', 'deliver')
    cluster.run('cut 2', 'release', 'deliver')
    expect(cluster.write(3)).toBe(true)
  })

  test('voters keep their promises until the end of leases is committed', () => {
    const cluster = withHolder(FIVE)
    cluster.run('cut 2', 'config 1 1 2 3 4 5', 'deliver')
    cluster.run('stop 1', 'closed 3 1', 'closed 4 1', 'closed 5 1', 'elect 3')
    expect(cluster.write(3)).toBe(false)
    cluster.pass(PROMISE_MS)
    expect(cluster.write(3)).toBe(true)
  })

  test('voters keep their promises when the leader reports the loss of its quorum', () => {
    const cluster = withHolder(FIVE)
    for (const id of [3, 4, 5]) cluster.run(`inject 1->${id} quorumLost term=2 silent=1000`)
    cluster.run('cut 1 2', 'elect 3')
    expect(cluster.write(3)).toBe(false)
  })

  // In the next two tests the holder's clocks stand still, which the proof does not allow for.
  test('a holder that follows a new leader does not use its old lease', () => {
    const cluster = withHolder()
    cluster.run('cut 2', 'handover 1 3', 'heal', `tick 1 ${GRANT_MS}`, 'deliver', 'cut 2')
    expect(cluster.raft(2).leaderId).toBe('3')
    expect(cluster.write(3)).toBe(true)
  })

  test('a holder that campaigns does not use its lease', () => {
    const cluster = withHolder()
    cluster.run('cut 2', 'handover 1 2', 'heal', `tick 1 ${GRANT_MS}`, 'deliver 1->2')
    expect(cluster.raft(2).role).toBe('candidate')
    expect(cluster.holdsLease(2)).toBe(false)
  })
})

describe('where followers have no leases', () => {
  test.each([
    ['quorum reads', '1 2 3', {}],
    ['shards', THREE, { shard: { index: 0, count: 2 } }],
  ])('a cluster with %s grants nothing', (_, config, change) => {
    const cluster = Scenario.withLeader(config)
    const leader = cluster.raft(1)
    leader.proposeConfig({ ...leader.config, ...change })
    cluster.pass(100)
    expect(cluster.raft(2).hasFollowerLeases).toBe(false)
    expect(cluster.run('asklease 2', 'deliver 2->1 lease')).not.toContain('leaseResp')
  })

  test('a follower requests no lease until its configuration is committed', () => {
    const cluster = Scenario.withLeader('1 2 3')
    cluster.run(`config 1 ${THREE}`, 'deliver 1->2')
    expect(cluster.run('asklease 2')).toBe('no request')
    cluster.pass(100)
    grant(cluster, 2)
  })

  test('a leader requests no lease from itself', () => {
    expect(Scenario.withLeader(THREE).run('asklease 1')).toBe('no request')
  })
})
