/** Machines of a token cluster that shut down gracefully, in situations that the seeds do not draw. */
import { expect, test } from 'vitest'
import { LINEAGE_MAX } from '../../../src/server/members/lineage.ts'
import { voterIds } from '../../../src/server/raft/config.ts'
import { TIMINGS } from '../harness/clusters/processes.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { ScriptedSite } from './scripted-site.ts'

async function siteOf(count: number, votersMax = 5, evictAfterMs = 30_000): Promise<ScriptedSite> {
  const site = new ScriptedSite({ votersMax, evictAfterMs })
  await site.grow(3)
  while (site.machines.length < count) site.join()
  await site.until(() => site.has([Math.min(count, votersMax), count]))
  await site.cluster.pass(1_000)
  return site
}

/** @returns how long the slowest stop took. */
async function shutDown(site: ScriptedSite, going: readonly Machine[]): Promise<number> {
  const { world } = site.cluster
  const startMs = world.nowMs
  for (const machine of going) {
    machine.isOff = true
    machine.stopCleanly(0)
  }
  await site.until(() => going.every(({ server }) => !server))
  return world.nowMs - startMs
}

function votersOf({ leader, machines }: ScriptedSite): string {
  const ids = leader?.replica ? voterIds(leader.replica.machine.config) : []
  return machines.flatMap(({ address }) => (ids.includes(address.id) ? address.sip : [])).join(' ')
}

test.each([
  [4, 5, 'm2 m3 m4'],
  [5, 5, 'm3 m4 m5'],
  [6, 3, 'm4 m5 m6'],
  [6, 5, 'm4 m5 m6'],
  [9, 7, 'm7 m8 m9'],
])(
  'the last three of %i machines get the votes, with --max-voters %i',
  async (count, votersMax, voters) => {
    const site = await siteOf(count, votersMax)
    expect(await shutDown(site, site.machines.slice(0, -3))).toBeLessThan(1_500)
    expect(votersOf(site)).toBe(voters)
  },
)

test('a dead voter loses its vote first if the quorum depends on the stopping voter', async () => {
  const site = await siteOf(7, 7)
  for (const machine of site.machines.slice(4)) machine.retire()
  await site.cluster.pass(2_000)
  await shutDown(site, site.machines.slice(0, 1))
  await site.cluster.pass(3_000)
  expect(votersOf(site)).toMatch(/^m2 m3 m4/)
})

test('a stop outlasts the death of the leader', async () => {
  const site = await siteOf(6)
  const going = site.machines.slice(1, 3)
  site.leader?.losePower({ contents: 'lose', names: 'lose' }, 3_600_000)
  await shutDown(site, going)
  expect(votersOf(site)).toBe('m1 m4 m5 m6')
})

test('one of three machines stops at once, and the next machine takes its vote', async () => {
  const site = await siteOf(3)
  expect(await shutDown(site, site.machines.slice(2))).toBeLessThan(100)
  site.join()
  await site.cluster.pass(8_000)
  expect(votersOf(site)).toBe('m1 m2 m4')
})

test.each([1, 2])('leadership avoids follower %i, which is stopping', async (index) => {
  const site = await siteOf(3)
  const { server } = site.machines[index] as Machine
  if (server) server.drainOthers = () => new Promise(() => {})
  void server?.stop()
  await site.cluster.pass(100)
  await shutDown(site, site.machines.slice(0, 1))
  await site.until(() => site.leader !== undefined)
  expect(site.leader?.id).toBe(site.machines[3 - index]?.id)
})

test('a shutdown of all is quick, and a stop without a majority is bounded', async () => {
  const whole = await siteOf(5)
  expect(await shutDown(whole, whole.machines)).toBeLessThan(1_500)
  const broken = await siteOf(5)
  for (const machine of broken.machines.slice(1)) machine.retire()
  const { quorumTimeoutMs, electionTimeoutMs } = TIMINGS.slowed
  expect(await shutDown(broken, broken.machines.slice(0, 1))).toBeLessThan(
    quorumTimeoutMs + 5 * electionTimeoutMs,
  )
})

test('the configuration stays small over generations that are shut down or killed', async () => {
  const site = await siteOf(3, 5, 4_000)
  for (let generation = 0; generation < 20; generation++) {
    const oldest = site.machines[generation] as Machine
    const members = site.machines.slice(generation).map(({ address }) => address)
    site.join().token = oldest.token && { ...oldest.token, members }
    await site.until(() => site.has([4, 4]))
    if (generation % 2 === 0) oldest.retire()
    else await shutDown(site, [oldest])
    await site.until(() => site.has([3, 3]))
  }
  const { lost, stopped, lineage } = site.leader?.replica?.raft.config ?? {}
  expect([lost, stopped, lineage?.length]).toEqual([undefined, undefined, LINEAGE_MAX])
})
