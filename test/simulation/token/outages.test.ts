/** How long calls wait in outages. Random seeds check the plain cuts; see deployment/cuts.ts. */
import { expect, test } from 'vitest'
import { REQUEST_TIMEOUT_MS } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { SYN_RETRY_MS } from '../harness/environment/network.ts'
import { bothWays } from '../harness/faults/actions/network.ts'
import { repliesWithin } from '../replies-within.ts'
import { ScriptedSite } from './scripted-site.ts'

const AT_ONCE_MS = 50
const STALL_MS = 6_000
const GET = 'get absent\r\n'
const NO_LEADER = /^SERVER_ERROR not stored: .*\r\nSERVER_ERROR .*\r\n$/
const STALLED = /^SERVER_ERROR not stored: the log has stalled/

async function siteOf(count: number) {
  const site = new ScriptedSite()
  site.settings = { ...site.settings, timing: 'shipped' }
  await site.grow(count)
  const [follower] = site.followers as [Machine]
  return { site, cluster: site.cluster, leader: site.leader as Machine, follower }
}

function cutOff({ cluster, machines }: ScriptedSite, machine: Machine): void {
  for (const link of bothWays([machine], machines)) cluster.network.cuts.add(link)
}

function stall({ host, world }: Machine): void {
  host.syncDelayMs = [STALL_MS, STALL_MS]
  world.after(STALL_MS / 2, () => {
    host.syncDelayMs = host.usualSyncDelayMs
  })
}

test('a member that restarts in an outage fails calls at once when its port opens', async () => {
  const { site, cluster, follower } = await siteOf(3)
  cutOff(site, follower)
  follower.kill(0)
  await cluster.pass(4_800)
  expect(await repliesWithin(AT_ONCE_MS, cluster, follower, set('a', '1') + GET)).toMatch(NO_LEADER)
  cluster.network.cuts.clear()
  await cluster.pass(200)
  expect(await repliesWithin(300, cluster, follower, 'get a\r\n')).toBe('END\r\n')
})

test.each([4, 5])(
  'a follower that is cut off with the leader of %i counts from the cut',
  async (count) => {
    const { site, cluster, leader, follower } = await siteOf(count)
    const others = site.followers.filter((machine) => machine !== follower)
    for (const link of bothWays([leader, follower], others)) cluster.network.cuts.add(link)
    expect(await repliesWithin(REQUEST_TIMEOUT_MS - 200, cluster, follower, GET)).toBe('')
    await cluster.pass(200)
    expect(await repliesWithin(AT_ONCE_MS, cluster, follower, set('a', '1') + GET)).toMatch(
      NO_LEADER,
    )
    cluster.network.cuts.clear()
    await site.until(() => follower.replica?.raft.leaderId !== null)
    expect(await repliesWithin(400, cluster, follower, 'get a\r\n')).toBe('END\r\n')
  },
)

test('a server that has not joined lets calls wait for one timeout in all', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 1)
  const [server] = cluster.servers as [Machine]
  await cluster.pass(100)
  expect(await repliesWithin(REQUEST_TIMEOUT_MS - 10, cluster, server, GET)).toBe('')
  expect(await repliesWithin(AT_ONCE_MS, cluster, server, set('a', '1') + GET)).toMatch(NO_LEADER)
})

test('one server with a stalled disk refuses kept writes at once, and serves the rest', async () => {
  const site = new ScriptedSite()
  const { cluster } = site
  const server = site.join()
  server.startOptions = { evicts: true, keep: ['kept'], isCacheMode: true, isVolatile: true }
  await cluster.pass(1_000)
  await cluster.ask(set('kept', '1'), server)
  stall(server)
  const first = await repliesWithin(REQUEST_TIMEOUT_MS + 50, cluster, server, set('kept2', '1'))
  expect(first).toMatch(/outcome unknown/)
  expect(await repliesWithin(AT_ONCE_MS, cluster, server, set('kept', '2'))).toMatch(STALLED)
  const others = `${set('page', '1')}mg kept v\r\n`
  expect(await repliesWithin(AT_ONCE_MS, cluster, server, others)).toBe('STORED\r\nVA 1\r\n1\r\n')
  await cluster.pass(STALL_MS)
  expect(await repliesWithin(AT_ONCE_MS, cluster, server, 'incr kept 5\r\n')).toBe('6\r\n')
})

test.each([2, 3])('%i machines whose disks all stall refuse writes at once', async (count) => {
  const { site, cluster, leader, follower } = await siteOf(count)
  await cluster.ask(set('a', '1'), follower)
  for (const machine of site.machines) stall(machine)
  await repliesWithin(REQUEST_TIMEOUT_MS + 200, cluster, follower, set('b', '1'))
  for (const machine of [leader, follower]) {
    const reply = await repliesWithin(AT_ONCE_MS, cluster, machine, set('a', '2'))
    expect(reply).toMatch(/^SERVER_ERROR not stored/)
  }
  await cluster.pass(2 * STALL_MS)
  expect(await repliesWithin(AT_ONCE_MS, cluster, follower, 'incr a 5\r\n')).toBe('6\r\n')
})

test('the stalled disk of one follower is no outage', async () => {
  const { cluster, follower } = await siteOf(3)
  stall(follower)
  for (const waitMs of [REQUEST_TIMEOUT_MS + 500, AT_ONCE_MS])
    expect(await repliesWithin(waitMs, cluster, follower, set('a', '1'))).toBe('STORED\r\n')
})

test.each([
  ['leader', 'pause', 0],
  ['leader', 'suspend', 0],
  ['follower', 'pause', 0],
  ['follower', 'pause', 1_250],
] as const)('a %s does not count a %s, after a cut of %i ms', async (role, how, cutMs) => {
  const { site, cluster, [role]: machine } = await siteOf(3)
  const connection = cluster.connect(machine)
  await cluster.pass(10)
  cutOff(site, machine)
  await cluster.pass(cutMs)
  machine.host[how]()
  await cluster.pass(3 * REQUEST_TIMEOUT_MS)
  machine.host.resume()
  connection.send(set('a', '1') + GET)
  await cluster.pass(AT_ONCE_MS)
  cluster.network.cuts.clear()
  await cluster.pass(REQUEST_TIMEOUT_MS)
  expect(connection.replies).toBe('STORED\r\nEND\r\n')
})

test('no call after a cut waits for TCP to repeat a SYN', async () => {
  const { site, cluster, follower } = await siteOf(3)
  cluster.network.connectRetryMs = SYN_RETRY_MS
  for (let cutMs = 4_000; cutMs < 5_500; cutMs += 300) {
    cutOff(site, follower)
    await cluster.pass(cutMs)
    cluster.network.cuts.clear()
    await cluster.pass(150)
    const replies = await repliesWithin(400, cluster, follower, set('a', '1') + GET)
    expect(replies, `after ${cutMs} ms`).toBe('STORED\r\nEND\r\n')
  }
})
