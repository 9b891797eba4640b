/** What the leases of followers gain and cost. The seeds of the preset `holders` check their safety. */
import { expect, test } from 'vitest'
import { holdsLease } from '../harness/checks/holders.ts'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { ScriptedSite } from './scripted-site.ts'

/** A write that waits for no holder takes less. */
const PROMPT_MS = 10
const GET = 'get session\r\n'

async function start(count = 3, prepare: ScriptedSite['prepare'] = () => {}) {
  const site = new ScriptedSite()
  site.settings = { ...SETTINGS, timing: 'shipped' }
  site.prepare = prepare
  await site.grow(count)
  const { cluster } = site
  const { world, network } = cluster
  const leader = site.leader as Machine
  const holder = site.followers[0] as Machine
  leader.replica?.admin.changeSetting('reads', 'lease')
  const [reader, writer] = [cluster.connect(holder), cluster.connect(leader)]
  const reading = { isOn: true }
  const read = (): void => {
    if (reading.isOn) reader.send(GET)
    world.after(20, read)
  }
  read()
  await cluster.pass(1_000)

  /** Writes at the leader for that long. @returns the times of the writes that were not prompt. */
  const delaysIn = async (ms: number): Promise<number[]> => {
    const times: number[] = []
    for (const endMs = world.nowMs + ms; world.nowMs < endMs; await cluster.pass(ms / 200)) {
      const startMs = world.nowMs
      const leaderId = leader.replica?.raft.leaderId
      writer.replies = ''
      writer.send(set('other', `${startMs}`))
      await site.until(() => writer.replies === 'STORED\r\n')
      // A leader that cannot reach a member transfers the leadership, which takes about `PROMPT_MS`.
      const transferMs = leader.replica?.raft.leaderId === leaderId ? 0 : PROMPT_MS
      times.push(world.nowMs - startMs - transferMs)
    }
    return times.filter((time) => time > PROMPT_MS)
  }
  const link = `${leader.host.name}>${holder.host.name}`
  return { site, cluster, network, leader, holder, link, reading, delaysIn }
}

type Leased = Awaited<ReturnType<typeof start>>

const BINARY_GET = `\x80\0\0\x07${'\0'.repeat(7)}\x07${'\0'.repeat(12)}session`

test.each([2, 3, 5])('one of %i members answers without hearing from the leader', async (count) => {
  const { cluster, network, holder, link } = await start(count)
  network.cuts.add(link)
  const requests = [GET, 'gets absent session\r\n', 'mg session v\r\n', BINARY_GET]
  const connections = requests.map((request) => {
    const connection = cluster.connect(holder)
    connection.send(Buffer.from(request, 'latin1'))
    return connection
  })
  await cluster.pass(PROMPT_MS)
  for (const { replies } of connections) expect(replies).toContain('kept')
})

test.each<[string, (leased: Leased) => unknown]>([
  ['dead', ({ holder }) => holder.retire()],
  ['paused', ({ holder }) => holder.host.pause()],
  ['cut off', ({ network, link }) => network.cuts.add(link)],
])('a holder that is %s delays writes once, by at most 200 ms', async (_, strike) => {
  const leased = await start()
  strike(leased)
  const delays = await leased.delaysIn(3_000)
  expect(delays).toHaveLength(1)
  expect(delays[0]).toBeLessThan(200 + PROMPT_MS)
  expect(leased.leader.replica?.raft.delayedCommitCount).toBeGreaterThan(0)
})

test.each<[string, (leased: Leased) => unknown]>([
  ['has a slow disk', ({ holder }) => Object.assign(holder.host, { syncDelayMs: [40, 40] })],
  ['has a hung disk', ({ holder }) => holder.host.stallDisk()],
  ['has a full disk', ({ holder }) => Object.assign(holder.host.disk, { isFull: true })],
  ['stops gracefully', ({ holder }) => holder.stopCleanly(60_000)],
  ['is removed', ({ leader, holder }) => leader.replica?.admin.remove(holder.id ?? '')],
])('a holder that %s delays no write', async (_, strike) => {
  const leased = await start(5)
  expect(holdsLease(leased.holder)).toBe(true)
  strike(leased)
  expect(await leased.delaysIn(2_000)).toEqual([])
})

test('an idle member holds no lease, and a distant member gets none', async () => {
  const { cluster, network, holder, link, reading, delaysIn } = await start()
  reading.isOn = false
  network.exactDelays.set(link, 15)
  network.slowTo.set(holder.host.name, 15)
  await cluster.pass(1_000)
  expect(holdsLease(holder)).toBe(false)
  reading.isOn = true
  expect(await delaysIn(2_000)).toEqual([])
  expect(holdsLease(holder)).toBe(false)
})

test('a distant voter gets a lease once every commit needs that voter', async () => {
  const { site, cluster, network, holder } = await start()
  network.slowTo.set(holder.host.name, 15)
  await cluster.pass(2_000)
  expect(holdsLease(holder)).toBe(false)
  site.followers[1]?.host.pause()
  await cluster.pass(2_000)
  expect(holdsLease(holder)).toBe(true)
})

test('a holder whose appends are always a little late loses its lease', async () => {
  const { network, link, delaysIn } = await start()
  network.exactDelays.set(link, 15)
  expect((await delaysIn(1_500)).length).toBeLessThan(10)
})

test("the leader's own stall does not cost a holder its lease", async () => {
  const { site, cluster, network, leader, holder, link } = await start()
  const { raft } = leader.replica ?? expect.unreachable()
  const { delayedCommitCount } = raft
  network.exactDelays.set(link, 8)
  cluster.connect(leader).send(set('other', 'v'))
  await site.until(() => raft.delayedCommitCount > delayedCommitCount)
  leader.host.pause()
  await cluster.pass(40)
  leader.host.resume()
  await cluster.pass(500)
  expect(holdsLease(holder)).toBe(true)
})

test('a holder that stalls again and again waits ever longer for its next lease', async () => {
  const { site, cluster, holder, delaysIn } = await start()
  const waitsS: number[] = []
  for (let count = 0; count < 3; count++) {
    const startMs = cluster.world.nowMs
    holder.host.pause()
    await delaysIn(300)
    holder.host.resume()
    await site.until(() => holdsLease(holder))
    waitsS.push(Math.round((cluster.world.nowMs - startMs) / 1_000))
  }
  expect(waitsS).toEqual([2, 4, 8])
})

test('a leadership transfer does not wait for the end of a lease that it can recall', async () => {
  const { site, cluster, leader } = await start()
  leader.stopCleanly(60_000)
  await site.until(() => leader.replica?.raft.isTransferringLeadership === true)
  await cluster.pass(40)
  expect(site.leader ?? leader).not.toBe(leader)
})
