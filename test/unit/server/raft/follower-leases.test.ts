/**
 * The steps are those of the proof in docs/internals/design/reads.md#leases-at-followers. `Scenario`
 * fails a test as soon as a holder lacks a committed entry. Server 1 leads, and 2 is the holder.
 */
import { describe, expect, test } from 'vitest'
import { SINCE } from '../../../../src/protocol/cluster/versions.ts'
import { Scenario } from '../../../support/server/raft/scenario.ts'

const PROTOCOL = `protocol=${SINCE.followerLeases}`
const LEASES = `reads=lease ${PROTOCOL}`
const THREE = `1 2 3 ${LEASES}`
const FIVE = `1 2 3 4 5 ${LEASES}`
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
})

describe('step 4: no other leader commits during a grant', () => {
  test("a grant ends with the leader's own lease", () => {
    const cluster = Scenario.withLeader(FIVE)
    cluster.run('cut 1 2')
    cluster.pass(PROMISE_MS - 100)
    grant(cluster, 2)
    cluster.pass(100)
    cluster.run('elect 3')
    expect(cluster.write(3)).toBe(true)
  })

  test('a leader grants nothing until its own disk has the setting, which it needs after a restart', () => {
    const cluster = Scenario.withLeader(`1 2 3 ${PROTOCOL}`)
    cluster.run('disk 1 slow', `config 1 ${THREE}`, 'deliver')
    outlastPromise(cluster)
    expect(cluster.holdsLease(1)).toBe(true)
    cluster.run('asklease 2', 'deliver 2->1 lease', 'deliver')
    cluster.run('cut 2', 'restart 1 2', 'disk 1 fast', 'elect 3')
    expect(cluster.write(3)).toBe(true)
  })

  test('a new configuration ends the lease, even if the recall is lost', () => {
    const cluster = withHolder()
    cluster.run(`config 1 1 2 3 ${PROTOCOL}`, 'delay 1->2 leaseRecall', 'deliver')
    // The end of leases is committed, so the voters keep no promises.
    cluster.run('cut 2', 'restart 1 3', 'closed 3 1', 'elect 3')
    expect(cluster.write(3)).toBe(true)
  })
})
