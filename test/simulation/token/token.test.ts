/** Token clusters: scripted scenarios, and fixed seeds. */

import { expect, test } from 'vitest'
import {
  accessByKey,
  awaitSettled,
  describeTolerance,
  whyCannotLeave,
} from '../../../src/admin/machines.ts'
import { keyOf } from '../../../src/auth/cluster-keys.ts'
import type { MembershipRules } from '../../../src/server/members/membership.ts'
import { voterCount } from '../../../src/server/raft/config.ts'
import { whyIncomplete } from '../harness/checks/convergence.ts'
import { DATA } from '../harness/clusters/processes.ts'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { Host } from '../harness/environment/host.ts'
import { inPreset, nthSeed, simulate } from '../harness/plans/presets.ts'
import { waitUntil } from '../harness/runs/driver.ts'
import { ScriptedSite } from './scripted-site.ts'

async function grown(count: number, membership?: MembershipRules, settings = SETTINGS) {
  const site = new ScriptedSite(membership)
  site.settings = settings
  await site.start(count)
  const { cluster, machines } = site
  const [first, second] = machines as [Machine, Machine]
  await cluster.pass(2_800)
  if (count > 2 && !membership)
    await waitUntil(cluster.world, () => whyIncomplete(machines), { timeoutMs: 3_000 })
  await cluster.pass(100)
  expect(first.replica?.raft.config.members).toHaveLength(count)
  return { cluster, first, second, machines }
}

test('the first machine joins again after a lost disk, although its token names no other', async () => {
  const { cluster, first } = await grown(3)
  first.swapDisk(100)
  await cluster.pass(10_000)
  const raft = first.replica?.raft
  expect(raft && [raft.isVoter, voterCount(raft.config)]).toEqual([true, 3])
})

test.each(['are enough', 'include a dead one that is replaced late'])(
  'a join ends as a standby if the voters %s',
  async (state) => {
    const { cluster, machines } = await grown(4, { votersMax: 3, evictAfterMs: 600_000 })
    const hasThreeVoters = (): boolean =>
      machines.every(({ replica }) => replica && voterCount(replica.raft.config) === 3)
    await cluster.world.runFor(3_000, hasThreeVoters)
    const standby = machines.find(({ replica }) => !replica?.raft.isVoter)
    const follower = machines.find(
      (each) => each !== standby && each.replica?.raft.role === 'follower',
    )
    if (state !== 'are enough') follower?.kill(1e9)
    await cluster.pass(2_000)
    const operator = new Host(cluster.world, cluster.network, 'operator').boot()
    const access = accessByKey(
      operator,
      keyOf('key 1'),
      machines.map(({ address }) => address),
    )
    const settled = awaitSettled(access, standby?.id ?? '', () => {}).then(
      ({ members }) => members.map(({ voter }) => voter),
      String,
    )
    await cluster.pass(50_000)
    expect(await settled).toEqual([true, true, true, false])
  },
)

test.each([
  ['outlasts a long copy, although nobody writes', undefined, /^joined$/],
  ['gives up if the disk cannot hold the copy', 1_000_000, /copying.*given up/],
])('a join %s', async (_, availableBytes, expected) => {
  const site = new ScriptedSite()
  site.settings = { ...SETTINGS, timing: 'shipped', segmentBytes: 1_000_000 }
  await site.start(1)
  const { cluster, machines } = site
  const first = machines[0] as Machine
  for (let at = 0; at < 60; at++) await cluster.ask(set(`page${at}`, 'p'.repeat(100_000)), first)
  first.replica?.keystore.begin() // the joiner gets a snapshot
  await cluster.pass(2_000)
  site.prepare = ({ host }) => {
    if (availableBytes) host.disk.availableBytes = availableBytes
  }
  const joiner = site.join()
  cluster.network.thinTo.set(joiner.host.name, 80)
  const operator = new Host(cluster.world, cluster.network, 'operator').boot()
  const access = accessByKey(operator, keyOf('key 1'), [first.address])
  const startMs = cluster.world.nowMs
  let outcome: string | undefined
  const readId = async () => joiner.id ?? ''
  awaitSettled(access, readId, () => {})
    .then(() => 'joined', String)
    .then((text) => {
      outcome = text
    })
  await cluster.world.runFor(200_000, () => outcome !== undefined)
  expect(outcome).toMatch(expected)
  expect(cluster.world.nowMs - startMs).toBeGreaterThan(availableBytes ? 0 : 50_000)
})

test('while a voter has a full disk, no machine may fail, and no other voter may leave', async () => {
  const limits = { ...SETTINGS.limits, diskReserveBytes: null }
  const { cluster, first, second } = await grown(3, undefined, { ...SETTINGS, limits })
  const status = () => first.replica?.info.status() ?? expect.unreachable()
  second.host.disk.isTakenByOthers = true
  await cluster.pass(3_000)
  expect(describeTolerance(status())).toContain(
    'cannot survive a dead machine.\nNext: free space on m2',
  )
  // The follower cannot store this write, and so seems silent from now on.
  await cluster.ask(set('large', 'v'.repeat(100_000)), first)
  await cluster.pass(3_000)
  expect(whyCannotLeave(status(), first.address.id)).toMatch(/^m2 is out of disk space/)
  expect(whyCannotLeave(status(), second.address.id)).toBe(null)
  second.host.disk.isTakenByOthers = false
  await cluster.pass(15_000)
  expect(describeTolerance(status())).toContain('can survive 1 dead machine.')
})

test.each(['growth off', 'shard-count 2'])('%s is refused', async (request) => {
  const { cluster, first } = await grown(2)
  expect(await cluster.ask(`${request}\r\n`, first)).toMatch(/^refused a token cluster/)
})

test('recover saves the writes after the damage of a sole voter that has a learner', async () => {
  const { cluster, first } = await grown(2)
  for (const key of ['damaged', 'later', 'last']) await cluster.ask(set(key, 'v'), first)
  first.kill(100)
  const { disk } = first.host
  const path = disk.files().find((each) => disk.bytes(each).includes('damaged')) ?? DATA
  disk.flipBit(path, disk.bytes(path).indexOf('damaged'))
  await cluster.pass(1_000)
  expect(first.lastFailure).toContain('run raftcached recover')
  first.needsRecovery = true
  await cluster.pass(5_000)
  expect(await cluster.ask('get later\r\n', first, 'END\r\n')).toContain('VALUE later')
})

test('a mistaken recovery stops the recovered server, and not the cluster', async () => {
  const { cluster, first, second } = await grown(3)
  second.needsRecovery = true
  second.kill(100)
  await cluster.pass(5_000)
  expect(second.lastFailure).toContain('is serving the cluster')
  expect(await cluster.ask(set('k', 'v'), first)).toBe('STORED\r\n')
})

test('a recovered learner stops the old voter, although that has forgotten it', async () => {
  const { cluster, first, second } = await grown(2)
  second.needsRecovery = true
  second.stopCleanly(40_000)
  await cluster.pass(35_000)
  cluster.network.cuts.add('m1>m2').add('m2>m1')
  await cluster.pass(10_000)
  cluster.network.cuts.clear()
  await cluster.pass(5_000)
  expect(first.lastFailure).toContain('has been recovered at m2')
})

test.each(['token', 'holders'])('the first seed of the preset %s is clean', async (name) => {
  const result = await simulate(nthSeed(inPreset(name)))
  expect(result).toMatchObject({ violation: null, isUndecided: false })
})
