/**
 * The rules of docs/internals/design/replication.md#suspecting-the-leader. Server 1 leads at first.
 * `Scenario` fails a test as soon as the holder of a lease lacks a committed entry.
 */
import { describe, expect, test } from 'vitest'
import { Scenario } from '../../../support/server/raft/scenario.ts'

const QUORUM = '1 2 3'
const CACHE_LEASE = '1 2 3 reads=cache-lease'
const LEASE = '1 2 3 reads=lease'
const SUSPECT_MS = 180
/** The end of the random delay that follows. */
const QUICK_MS = 230
const PATIENT_MS = 600

/** The servers have run for long enough that a pause counts. */
function settled(config: string): Scenario {
  const cluster = Scenario.withLeader(config)
  cluster.pass(5_000)
  return cluster
}

function leadersOf(cluster: Scenario): number[] {
  const ids = cluster.run('status').match(/^\d(?= leader)/gm) ?? []
  return ids.map(Number)
}

/** @returns the time until one of these servers leads. */
function electionMs(cluster: Scenario, candidates = [2, 3, 4, 5]): number {
  for (let ms = 0; ms < 2_000; ms += 10) {
    if (leadersOf(cluster).some((id) => candidates.includes(id))) return ms
    cluster.pass(10)
  }
  return Number.POSITIVE_INFINITY
}

/** Server 1 stays the leader, and all servers have seen two members pause. */
function starve(cluster: Scenario): void {
  cluster.run('sleep 1 300', 'tick 2 300', 'tick 3 300', 'tick 1 0', 'deliver')
  cluster.pass(50)
}

const hasBackedOff = (cluster: Scenario, id: number): boolean => cluster.raft(id).backOffMs > 0

describe('a silent leader', () => {
  test.each([QUORUM, CACHE_LEASE, '1 2 3 4 5', '1 2 3 4 5 reads=cache-lease'])(
    'is replaced after the short promise in %s',
    (config) => {
      const cluster = settled(config)
      cluster.run('cut 1')
      const ms = electionMs(cluster)
      expect(ms).toBeGreaterThanOrEqual(SUSPECT_MS)
      expect(ms).toBeLessThanOrEqual(QUICK_MS)
    },
  )

  test('is replaced only after the long promise under long leases', () => {
    const cluster = settled(LEASE)
    cluster.run('cut 1')
    expect(electionMs(cluster)).toBeGreaterThanOrEqual(PATIENT_MS)
  })

  test('gets the long promise until the end of the long leases is committed', () => {
    const cluster = settled(LEASE)
    cluster.run(`config 1 ${CACHE_LEASE}`, 'deliver 1->2', 'deliver 1->3')
    cluster.run('tick 1 50', 'deliver 1->2', 'deliver 1->3', 'cut 1')
    expect(electionMs(cluster)).toBeGreaterThanOrEqual(PATIENT_MS)
  })

  test('loses its lease for cached hits before the short promise ends', () => {
    const cluster = settled(CACHE_LEASE)
    cluster.run('asklease 2', 'deliver', 'cut 1')
    cluster.pass(100)
    expect([cluster.holdsLease(1), cluster.holdsLease(2)]).toEqual([true, true])
    cluster.pass(70)
    expect([cluster.holdsLease(1), cluster.holdsLease(2)]).toEqual([false, false])
  })

  test('is replaced at once by the longer log, whose first request was too early', () => {
    const cluster = settled(QUORUM)
    cluster.run('propose 1 x', 'deliver 1->2', 'cut 1', 'tick 2 200', 'deliver')
    expect(cluster.raft(2).role).toBe('preCandidate')
    cluster.run('tick 3 230', 'deliver')
    expect(cluster.raft(2).role).toBe('leader')
  })
})

test('a late pre-vote does not make a voter campaign against its candidate', () => {
  const cluster = settled('1 2 3 4 5')
  cluster.run('propose 1 x', 'deliver 1->2', 'deliver 1->3', 'deliver 1->4', 'cut 1')
  cluster.run('sleep 3 180', 'sleep 4 180', 'tick 2 200', 'deliver 2->3', 'deliver 2->4')
  cluster.run('deliver 3->2', 'deliver 4->2', 'drop 2->5', 'deliver 2->3')
  expect(cluster.raft(2).role).toBe('candidate')
  cluster.run('tick 5 230', 'deliver 5->3')
  expect(cluster.raft(3).role).toBe('follower')
})

describe('the back-off', () => {
  test('follows the pauses of two members, and lasts for a minute', () => {
    const cluster = settled(QUORUM)
    starve(cluster)
    expect([2, 3].map((id) => hasBackedOff(cluster, id))).toEqual([true, true])
    cluster.run('cut 1')
    cluster.pass(PATIENT_MS - 100)
    cluster.run('heal')
    cluster.pass(59_000)
    expect([cluster.raft(1).term, hasBackedOff(cluster, 2)]).toEqual([2, true])
    cluster.pass(1_200)
    cluster.run('cut 1')
    expect(electionMs(cluster)).toBeLessThanOrEqual(QUICK_MS)
  })

  function electNeedlessly(cluster: Scenario): void {
    const [leader] = leadersOf(cluster)
    cluster.run(`cut ${leader}`)
    cluster.pass(300)
    cluster.run('heal', `tick ${leader} 50`, 'deliver')
    expect(leadersOf(cluster)).not.toContain(leader)
    cluster.pass(100)
  }

  test('follows the second needless election, at every server', () => {
    const cluster = settled(QUORUM)
    electNeedlessly(cluster)
    electNeedlessly(cluster)
    expect([1, 2, 3].map((id) => hasBackedOff(cluster, id))).toEqual([true, true, true])
  })

  test.each<[string, (cluster: Scenario) => unknown]>([
    ['one needless election', electNeedlessly],
    [
      'the pauses of one follower',
      (cluster) => [200, 300, 900].map((ms) => pauseFollower(cluster, ms)),
    ],
    ['a long cut', (cluster) => [cluster.run('cut 1'), cluster.pass(1_400), cluster.run('heal')]],
    ['a long cut of a follower', (cluster) => cutFollower(cluster, 1_400)],
    ['a crash', (cluster) => [cluster.run('stop 1'), cluster.pass(300), cluster.run('start 1')]],
    ['a transfer', (cluster) => cluster.run('handover 1', 'deliver')],
    ["a restart's first pause", (cluster) => restartAndPause(cluster)],
  ])('does not follow %s', (_, strike) => {
    const cluster = settled(QUORUM)
    strike(cluster)
    cluster.pass(1_000)
    expect(leadersOf(cluster)).toHaveLength(1)
    expect([1, 2, 3].filter((id) => hasBackedOff(cluster, id))).toEqual([])
  })

  function restartAndPause(cluster: Scenario): void {
    cluster.run('restart 3', 'propose 1 x')
    cluster.pass(200)
    cutFollower(cluster, 300)
  }

  function pauseFollower(cluster: Scenario, ms: number): void {
    for (let left = ms; left > 0; left -= 50)
      cluster.run('tick 1 50', 'tick 2 50', 'deliver 1->2', 'deliver 2->1')
    cluster.run(`tick 3 ${ms}`, 'deliver')
    cluster.pass(100)
  }

  function cutFollower(cluster: Scenario, ms: number): void {
    cluster.run('cut 3')
    cluster.pass(ms)
    cluster.run('heal')
  }

  test.each([
    [QUORUM, 50],
    [CACHE_LEASE, QUICK_MS],
  ])('does not delay the election after a closed connection in %s', (config, ms) => {
    const cluster = settled(config)
    starve(cluster)
    expect(hasBackedOff(cluster, 2)).toBe(true)
    cluster.run('cut 1', 'closed 2 1', 'closed 3 1')
    expect(electionMs(cluster)).toBeLessThanOrEqual(ms)
  })

  test('applies again once the leader is heard after a closed connection', () => {
    const cluster = settled(CACHE_LEASE)
    starve(cluster)
    cluster.run('closed 2 1', 'closed 3 1')
    cluster.pass(100)
    cluster.run('cut 1')
    expect(electionMs(cluster)).toBeGreaterThan(PATIENT_MS - 50)
  })
})

test('a closed connection does not end the promise behind a lease for cached hits', () => {
  const cluster = settled(CACHE_LEASE)
  cluster.run('cut 1', 'closed 2 1', 'closed 3 1')
  expect(electionMs(cluster)).toBeGreaterThanOrEqual(SUSPECT_MS)
})

test('a leader whose late heartbeat spoils an election campaigns soon', () => {
  const cluster = settled(QUORUM)
  cluster.run('tick 3 180', 'tick 2 200', 'drop 2->1', 'deliver 2->3', 'deliver 3->2')
  expect(cluster.raft(2).role).toBe('candidate')
  cluster.run('delay 2->3', 'drop 2->1', 'tick 1 200', 'deliver 1->3', 'release', 'deliver')
  expect(electionMs(cluster, [1, 2, 3])).toBeLessThanOrEqual(10)
})

test('a promise to the leader does not bind a voter against that leader itself', () => {
  const cluster = settled(CACHE_LEASE)
  expect(cluster.run('inject 3->2 preVote term=4 last=2/2')).toContain('refused')
  expect(cluster.run('inject 1->2 preVote term=4 last=2/2')).not.toContain('refused')
})

test("that promise binds a voter against a copy of the leader, which is still in the leader's term", () => {
  const cluster = settled(LEASE)
  expect(cluster.run('inject 1->2 preVote term=3 last=2/2')).toContain('refused')
  cluster.run('inject 1->2 vote term=3 last=2/2')
  expect(cluster.raft(2).term).toBe(2)
})

test('a split vote is repeated at once', () => {
  const cluster = settled(QUORUM)
  cluster.run('cut 1', 'tick 2 220', 'tick 3 220', 'drop 2->3', 'drop 3->2')
  cluster.run('inject 3->2 preVoteResp term=3 granted', 'inject 2->3 preVoteResp term=3 granted')
  cluster.run('deliver')
  expect([2, 3].map((id) => cluster.raft(id).role)).toEqual(['candidate', 'candidate'])
  expect(electionMs(cluster)).toBeLessThanOrEqual(20)
})

describe('during a snapshot transfer', () => {
  function sendingSnapshot(): Scenario {
    const cluster = settled('1 2 3 | 4')
    cluster.run('cut 4', 'propose 1 x', 'deliver', 'compact 1 3', 'heal', 'lost 1 4')
    cluster.pass(150)
    expect(cluster.raft(1).progressOf('4')?.state).toBe('snapshot')
    cluster.raft(1).snapshotProgressed('4', 1_000)
    cluster.pass(100)
    return cluster
  }

  test('the followers wait for the long timeout', () => {
    const cluster = sendingSnapshot()
    cluster.run('cut 1')
    expect(electionMs(cluster)).toBeGreaterThan(PATIENT_MS - 50)
  })

  test('they are quick again if the receiver keeps starting again', () => {
    const cluster = sendingSnapshot()
    for (let round = 0; round < 11; round++) {
      cluster.raft(1).snapshotProgressed('4', round % 2 === 0 ? 0 : 1_000)
      cluster.pass(100)
    }
    cluster.run('cut 1')
    expect(electionMs(cluster)).toBeLessThanOrEqual(QUICK_MS)
  })
})

describe('on a long link', () => {
  /** Every heartbeat is answered after `roundTripMs`, and then server 2 asks for a lease. */
  function isGranted(config: string, roundTripMs: number): boolean {
    const cluster = settled(config)
    for (let round = 0; round < 10; round++) {
      cluster.run(`tick all ${round === 0 ? 50 : Math.max(0, 50 - roundTripMs)}`)
      cluster.run(`sleep 1 ${roundTripMs}`, 'deliver 1->2', 'deliver 1->3')
      cluster.run('deliver 2->1', 'deliver 3->1')
    }
    return cluster.run('asklease 2', 'deliver 2->1 lease').includes('leaseResp')
  }

  test('a follower gets no lease that would end before its renewal', () => {
    expect([20, 60].map((ms) => isGranted(CACHE_LEASE, ms))).toEqual([true, false])
  })

  test('reads lease keeps its grants', () => {
    expect(isGranted(LEASE, 100)).toBe(true)
  })
})

test('a lease for cached hits confirms no read index', () => {
  const cluster = settled(CACHE_LEASE)
  expect(cluster.holdsLease(1)).toBe(true)
  expect(cluster.run('read 1 7')).not.toContain('may serve')
  expect(cluster.run('deliver')).toContain('1 may serve read 7')
})
