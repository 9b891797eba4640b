/** A pause costs no more than a death, and slow disks delay only writes. */
import { describe, expect, test } from 'vitest'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { BusySite, SYNC_MS } from './hiccups.ts'

/** The most that a silent death may cost, with syncs of 5 ms. */
const DEATH_MS = 280
/** Between 180 and 230 ms, the leader resumes in the middle of the election. */
const PAUSES_MS = [50, 120, ...Array.from({ length: 16 }, (_, at) => 165 + 4 * at), 400, 900]

describe.each([
  [3, 'cache-lease'],
  [3, 'quorum'],
  [5, 'cache-lease'],
])('%i members under reads %s', (count, reads) => {
  test('replace a dead leader quickly, again and again', async () => {
    const site = await BusySite.of(count, reads)
    for (let left = 8; left > 0; left--) expect(await site.loseLeader()).toBeLessThan(DEATH_MS)
  })

  test("lose no more by a leader's pauses, or in the next failover", async () => {
    const site = await BusySite.of(count, reads)
    const victim = site.leader as Machine
    for (const ms of PAUSES_MS) {
      await site.makeLeader(victim)
      expect(await site.pause(victim, ms), `a pause of ${ms} ms`).toBeLessThan(DEATH_MS)
    }
    expect(await site.loseLeader()).toBeLessThan(DEATH_MS)
  })

  test("lose no more by a follower's pauses, or in the next failover", async () => {
    const site = await BusySite.of(count, reads)
    const { term } = site
    const victim = site.followers[0] as Machine
    for (const ms of [50, 190, 230, 300, 600, 900, 1_500])
      expect(await site.pause(victim, ms), `a pause of ${ms} ms`).toBeLessThan(DEATH_MS)
    expect(site.term).toBe(term)
    expect(await site.loseLeader()).toBeLessThan(DEATH_MS)
  })
})

test('members that keep pausing in turn stop electing', async () => {
  const site = await BusySite.of(3, 'cache-lease')
  const { term } = site
  for (let left = 12; left > 0; left--) await site.pause(site.leader as Machine, 350)
  expect(site.term - term).toBeLessThanOrEqual(2)
  expect(site.backedOffCount).toBe(3)
})

test('a host that stalls all members causes no election', async () => {
  const site = await BusySite.of(3, 'cache-lease')
  const { term, cluster } = site
  for (let left = 12; left > 0; left--) {
    for (const { host } of site.machines) host.pause()
    await cluster.pass(350)
    for (const { host } of [...site.followers, site.leader as Machine]) {
      host.resume()
      await cluster.pass(2)
    }
    await cluster.pass(400)
  }
  expect(site.term).toBe(term)
})

test.each(['cache-lease', 'quorum'])('slow disks delay no read under %s', async (reads) => {
  const site = await BusySite.of(3, reads)
  const { term, cluster } = site
  const spikes = async () => {
    ;(site.leader as Machine).host.syncDelayMs = [1_300, 1_300]
    await cluster.pass(7_000)
    for (let left = 12; left > 0; left--) {
      for (const { host } of site.machines)
        host.syncDelayMs = cluster.world.chance(0.5) ? [300, 2_000] : SYNC_MS
      await cluster.pass(1_500)
    }
  }
  expect(await site.longestWait(spikes, undefined, ['read', 'hit'])).toBeLessThan(100)
  expect(site.term).toBe(term)
})

test('a leader whose disk hangs is replaced in the end', async () => {
  const site = await BusySite.of(3, 'quorum')
  const victim = site.leader as Machine
  victim.host.stallDisk()
  expect(await site.longestWait(() => site.cluster.pass(12_000), victim)).toBeLessThan(DEATH_MS)
  expect(site.leader).not.toBe(victim)
})
