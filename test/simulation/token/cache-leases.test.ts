/** Under `reads cache-lease`, a member that hears from no other member answers cached hits, and nothing else. */
import { describe, expect, test } from 'vitest'
import type { Changed } from '../../../src/protocol/cluster/settings.ts'
import { startOptionsOf } from '../../../src/server/start.ts'
import { SETTINGS, SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { ScriptedSite } from './scripted-site.ts'

/** A reply that needs no message takes less. */
const PROMPT_MS = 10
const HIT = 'get page\r\n'
const BINARY_HIT = `\x80\0\0\x04${'\0'.repeat(7)}\x04${'\0'.repeat(12)}page`

async function repeat({ cluster }: ScriptedSite, step: () => Changed | undefined): Promise<void> {
  for (let count = 0; count < 100 && !step()?.isDone; count++) await cluster.pass(PROMPT_MS)
  expect(step()).toMatchObject({ isDone: true })
}

async function start(count = 3) {
  const site = new ScriptedSite()
  site.settings = { ...SETTINGS, timing: 'shipped' }
  await site.grow(count)
  const { cluster } = site
  const leader = site.leader as Machine
  const { admin } = leader.replica as NonNullable<Machine['replica']>
  const change = (step: () => Changed) => repeat(site, step)
  await change(() => admin.changeEviction({ evict: ['all'], keep: ['session'] }))
  await change(() => admin.changeSetting('cache-mode', 'on'))
  await change(() => admin.changeSetting('reads', 'cache-lease'))
  for (const request of [set('page', 'cached'), set('other', 'cached'), 'ms lock 1 H\r\nx\r\n'])
    expect(await cluster.ask(request, leader)).toMatch(/^(STORED|HD)/)

  /** Keeps a client busy with this request, as a member needs it to hold a lease. */
  const warmUp = async (member: Machine, request = HIT): Promise<void> => {
    const client = cluster.connect(member)
    for (let round = 0; round < 20; round++) {
      client.send(request)
      await cluster.pass(20)
    }
  }

  /** @returns the requests that the member answers while its messages are lost. */
  const answeredAlone = async (member: Machine, requests: readonly string[]): Promise<string[]> => {
    await warmUp(member)
    const others = site.machines.filter((each) => each !== member)
    const links = others.map(({ host }) => `${member.host.name}>${host.name}`)
    for (const link of links) cluster.network.cuts.add(link)
    const clients = requests.map((request) => {
      const client = cluster.connect(member)
      client.send(Buffer.from(request, 'latin1'))
      return client
    })
    await cluster.pass(PROMPT_MS)
    for (const link of links) cluster.network.cuts.delete(link)
    return requests.filter((_, at) => clients[at]?.replies !== '')
  }
  const members = { leader, follower: site.followers.at(-1) as Machine }
  return { site, cluster, admin, change, warmUp, answeredAlone, ...members }
}

const HITS = [HIT, 'gets page other\r\n', 'mg page v t\r\n', BINARY_HIT]
const OTHERS = [
  'get session\r\n',
  'get page session\r\n',
  'get absent\r\n',
  'get page absent\r\n',
  'get lock\r\n',
  'gat 0 page\r\n',
  'gats 0 page\r\n',
  'mg page T0\r\n',
  'mg page N30\r\n',
  'mg page R30\r\n',
  'me page\r\n',
  set('fill', 'x'),
  'add page 0 0 1\r\nx\r\n',
  'add mutex 0 0 1\r\nx\r\n',
  'delete absent\r\n',
]

describe.each(['leader', 'follower'] as const)('the %s', (role) => {
  test.each([3, 4, 5])('of %i members answers only cached hits by itself', async (count) => {
    const site = await start(count)
    expect(await site.answeredAlone(site[role], [...HITS, ...OTHERS])).toEqual(HITS)
  })

  test('confirms the kept key in a pipeline that begins with a hit', async () => {
    const { cluster, warmUp, site, [role]: member } = await start()
    await warmUp(member)
    for (const { host } of site.machines)
      cluster.network.cuts.add(`${member.host.name}>${host.name}`)
    const client = cluster.connect(member)
    client.send('mg page v\r\nmg session v\r\n')
    await cluster.pass(PROMPT_MS)
    expect(client.replies).toBe('VA 6\r\ncached\r\n')
  })

  test('stops answering a key by itself once that key is kept', async () => {
    const { admin, change, answeredAlone, [role]: member } = await start()
    await change(() => admin.changeEviction({ keep: ['session', 'page'] }))
    expect(await answeredAlone(member, [HIT])).toEqual([])
  })

  test.each(['cache mode', 'a kept entry'])('uses no lease without %s', async (missing) => {
    const { admin, change, answeredAlone, [role]: member } = await start()
    await change(() =>
      missing === 'cache mode'
        ? admin.changeSetting('cache-mode', 'off')
        : admin.changeEviction({ keep: [] }),
    )
    expect(await answeredAlone(member, HITS)).toEqual([])
  })
})

test('the second of two members answers cached hits by itself', async () => {
  const { answeredAlone, follower } = await start(2)
  expect(await answeredAlone(follower, [HIT, 'get session\r\n'])).toEqual([HIT])
})

test('a member whose clients use only kept keys delays no commit', async () => {
  const { warmUp, follower, leader, cluster } = await start()
  await warmUp(follower, `get session\r\n${set('session', 'kept')}`)
  follower.host.pause()
  await cluster.ask(set('session', 'new'), leader)
  expect(leader.replica?.raft.delayedCommitCount).toBe(0)
})

test('peers in cache mode found a cluster without leases', async () => {
  const { world, network } = new SmallCluster(() => {}, {}, 1, 1, 0, { balancerCount: 0 })
  const names = ['m1', 'm2', 'm3']
  const machines = names.map((name) => {
    const machine = new Machine(world, network, name, [], SETTINGS, () => {})
    machine.startOptions = startOptionsOf({ keep: ['session'], cacheMode: true })
    machine.peerList = { names, key: 'key 1' }
    machine.startAfter(0)
    return machine
  })
  await world.runFor(12_000)
  expect(machines.map(({ replica }) => replica?.raft.leaseScope)).toEqual(['none', 'none', 'none'])
})

test('shards refuse cache-lease', async () => {
  const cluster = await new SmallCluster(() => {}, {}, 1, 2, 6).ready(1_000)
  const changed = cluster.leaderOf(0)?.replica?.admin.changeSetting('reads', 'cache-lease')
  expect(changed).toMatchObject({ isRefused: true, why: expect.stringContaining('without shards') })
})

test('a member whose disk cannot hold the snapshot does not slow a failover', async () => {
  const site = new ScriptedSite()
  site.settings = { ...SETTINGS, timing: 'shipped', segmentBytes: 100_000 }
  await site.grow(3)
  const { cluster } = site
  const leader = site.leader as Machine
  for (let at = 0; at < 40; at++) await cluster.ask(set(`k${at % 20}`, 'x'.repeat(100_000)), leader)
  await cluster.pass(3_000)
  site.prepare = ({ host }) => {
    host.disk.availableBytes = 1_000_000
  }
  site.join()
  await cluster.pass(6_000)
  const client = cluster.connect(site.followers[0] as Machine)
  leader.host.pause()
  client.send('get session\r\n')
  await cluster.pass(300)
  expect(client.replies).toContain('kept')
})
