/** The writes that a leader has accepted when it is deposed; see write/orphans.ts. */
import { expect, test } from 'vitest'
import { SERVE_REQUEST_TIMEOUT_MS } from '../../../src/options/defaults.ts'
import type { Settings } from '../harness/clusters/processes.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { bothWays } from '../harness/faults/actions/network.ts'
import { repliesWithin } from '../replies-within.ts'
import { ScriptedSite } from './scripted-site.ts'

const INCR = 'incr a 1\r\n'
const PROMPT_MS = 600

async function siteOfThree(settings: Partial<Settings> = {}) {
  const site = new ScriptedSite()
  site.settings = {
    ...site.settings,
    timing: 'shipped',
    requestTimeoutMs: SERVE_REQUEST_TIMEOUT_MS,
    ...settings,
  }
  await site.grow(3)
  const { cluster } = site
  const leader = site.leader as Machine
  const connection = cluster.connect(leader)
  await cluster.pass(10)
  return { site, cluster, leader, connection }
}

/** From now on, new writes wait in the forwarder. */
function beginTransfer({ replica }: Machine): void {
  expect(replica?.raft.transferLeadership()).toBe(true)
}

test('logged writes outlast a cut, and precede the writes that were waiting', async () => {
  const { site, cluster, leader, connection } = await siteOfThree()
  for (const link of bothWays([leader], site.machines)) cluster.network.cuts.add(link)
  connection.send(set('a', '1') + set('a', '5') + INCR)
  await cluster.pass(50)
  beginTransfer(leader)
  connection.send(INCR)
  await cluster.pass(2_950)
  cluster.network.cuts.clear()
  await cluster.pass(1_500)
  expect(connection.replies).toBe('STORED\r\nSTORED\r\n6\r\n7\r\n')
})

/** Ends the cut of `deposed` when the next leader has compacted the entries that `deposed` lacks. */
async function returnBySnapshot(site: ScriptedSite, deposed: Machine): Promise<void> {
  const { cluster } = site
  await site.until(() => site.leader !== undefined && site.leader !== deposed)
  const next = site.leader as Machine
  const filler = cluster.connect(next)
  for (let left = 60; left > 0; left--) {
    await cluster.pass(20)
    filler.send(set('filler', 'x'.repeat(1_000)))
  }
  const machineBefore = deposed.replica?.machine
  cluster.network.cuts.clear()
  await cluster.pass(1_500)
  expect(deposed.replica?.machine === machineBefore, 'no snapshot was installed').toBe(false)
}

test('logged writes outlast a cut that ends with a snapshot', async () => {
  const { site, cluster, leader, connection } = await siteOfThree({ segmentBytes: 1_000 })
  for (const link of bothWays([leader], site.machines)) cluster.network.cuts.add(link)
  connection.send(set('a', '1') + set('a', '5') + INCR)
  await returnBySnapshot(site, leader)
  expect(connection.replies).toBe('STORED\r\nSTORED\r\n6\r\n')
})

test('a write that the snapshot contains is not sent again', async () => {
  const { site, cluster, leader, connection } = await siteOfThree({ segmentBytes: 1_000 })
  connection.send(set('a', '1'))
  await cluster.pass(50)
  const { followers } = site
  for (const { host } of followers) host.syncDelayMs = [150, 150]
  connection.send(INCR)
  await cluster.pass(50)
  for (const link of bothWays([leader], site.machines)) cluster.network.cuts.add(link)
  for (const { host } of followers) host.syncDelayMs = host.usualSyncDelayMs
  connection.send(INCR)
  await returnBySnapshot(site, leader)
  expect(connection.replies).toMatch(/^STORED\r\nSERVER_ERROR outcome unknown: .*\r\n3\r\n$/)
})

test('a leader that gives way for its stalled disk answers its uncommitted writes', async () => {
  const { site, cluster, leader, connection } = await siteOfThree()
  const [slow] = site.followers as [Machine]
  slow.host.syncDelayMs = [150, 150]
  leader.host.stallDisk()
  connection.send(set('a', '1'))
  await cluster.pass(20)
  beginTransfer(leader)
  await site.until(() => leader.replica?.raft.role !== 'leader')
  slow.host.syncDelayMs = slow.host.usualSyncDelayMs
  await cluster.pass(10)
  expect(connection.replies).toBe('')
  connection.send(INCR)
  await cluster.pass(PROMPT_MS)
  expect(connection.replies).toBe('STORED\r\n2\r\n')
})

test('committed writes that a stalled disk keeps from being applied delay no others', async () => {
  const { site, cluster, leader, connection } = await siteOfThree()
  leader.host.stallDisk()
  connection.send(set('large', 'x'.repeat(800_000)).repeat(4))
  await site.until(() => site.leader !== undefined && site.leader !== leader)
  expect(connection.replies).toBe('STORED\r\n'.repeat(3))
  expect(await repliesWithin(PROMPT_MS, cluster, leader, set('a', '1'))).toBe('STORED\r\n')
})
