/** Writes at a follower, deferred writes, `noreply` writes, and the writes of a closed connection. */
import { describe, expect, test } from 'vitest'
import { ClientState, waiterOf } from '../../src/server/requests/writes.ts'
import { writeInTurn } from '../../src/server/service/client-store.ts'
import { CRASH_POLICIES, type CrashPolicy } from '../support/io/memory-disk.ts'
import { followerOf, keys, leaderOf, started } from './harness/clusters/cache-mode.ts'
import { startVolatile } from './harness/clusters/volatile-server.ts'
import { within } from './harness/clusters/with-library.ts'
import { set } from './harness/clusters/with-proxy.ts'

const SYNC_MS = 100
const FAST_MS = SYNC_MS / 4
const LAPSE_MS = 2_000
const END = 'END\r\n'
const STORED = 'STORED\r\n'

const get = (key: string) => `get ${key}\r\n`
const hit = (key: string, value: string) => `VALUE ${key} 0 ${value.length}\r\n${value}\r\n${END}`
const noreply = (request: string) => request.replace('\r\n', ' noreply\r\n')
const alternating = (count: number) =>
  keys('', count).flatMap((at) => [`session:${at}`, `page:${at}`])

/** A cluster in cache mode with slow disks, whose follower has opened its session. */
async function slowCluster() {
  const scenario = await started()
  const { cluster } = scenario
  const [leader, follower] = [leaderOf(scenario), followerOf(scenario)]
  const client = scenario.connect(follower)
  await client.ask(set('session:1', 'alice'))
  await cluster.pass(2_000)
  for (const host of cluster.hosts) host.syncDelayMs = [SYNC_MS, SYNC_MS]
  return { scenario, cluster, leader, follower, client }
}

/** A server with a volatile cache and a slow disk. `connect` reaches it directly or through the proxy. */
async function slowServer(where = 'server') {
  const run = await startVolatile(1, { requestTimeoutMs: 5_000 })
  const connect = () => run.scenario.connect(where === 'server' ? run.server : undefined)
  await connect().ask(set('session:old', 'v'))
  run.server.host.syncDelayMs = [SYNC_MS, SYNC_MS]
  const hitCount = async (names: readonly string[]) =>
    (await run.ask(get(names.join(' ')))).split('VALUE').length - 1
  return { ...run, connect, hitCount }
}

describe('at a follower', () => {
  test('misses and their fills wait for no sync', async () => {
    const { client } = await slowCluster()
    for (const key of keys('page:', 5)) {
      expect(await client.ask(get(key))).toBe(END)
      expect(client.tookMs).toBeLessThan(FAST_MS)
      expect(await client.ask(set(key, 'v'))).toBe(STORED)
      expect(client.tookMs).toBeLessThan(FAST_MS)
    }
  })

  test('a fill is read at every server once it is acknowledged', async () => {
    const { scenario, cluster, client } = await slowCluster()
    await client.ask(set('page', 'v'))
    const readers = cluster.servers.map((server) => scenario.connect(server))
    for (const reader of readers) reader.send(get('page'))
    for (const reader of readers) expect(await reader.reply(END)).toBe(hit('page', 'v'))
  })

  test('a fill that is lost with its leader is not resent, and causes no error', async () => {
    const { cluster, leader, client } = await slowCluster()
    expect(await client.ask(set('page', 'v'))).toBe(STORED)
    leader.losePower(CRASH_POLICIES[0] as CrashPolicy, 60_000)
    for (const host of cluster.hosts) host.syncDelayMs = [1, 1]
    expect(await client.ask('append session:1 0 0 1\r\n!\r\n')).toBe(STORED)
    expect(await client.ask(get('page session:1'), END)).toBe(hit('session:1', 'alice!'))
  })

  test('a read waits for no fill of another key', async () => {
    const { scenario, leader, client } = await slowCluster()
    await scenario.connect(leader).ask(set('page', 'v'))
    expect(await client.ask(get('session:1'), END)).toBe(hit('session:1', 'alice'))
    expect(client.tookMs).toBeLessThan(FAST_MS)
  })

  test.each([
    ['a read', get('page'), hit('page', 'v')],
    ['a read behind a fill', set('other', 'v') + get('page'), STORED + hit('page', 'v')],
    ['a read before a fill', get('page') + set('other', 'v'), hit('page', 'v') + STORED],
    [
      'a read behind an unchanged write',
      `md absent\r\n${get('page')}`,
      `NF\r\n${hit('page', 'v')}`,
    ],
    ['a long read', get(`${keys('absent', 2_000).join(' ')} page`), hit('page', 'v')],
    ['a gat', 'gat 100 page\r\n', hit('page', 'v')],
    ['a delete', 'delete page\r\n', 'DELETED\r\n'],
    ['an add', 'add page 0 0 1\r\nw\r\n', 'NOT_STORED\r\n'],
  ])("%s sees the leader's pending fill", async (_, request, reply) => {
    const { scenario, leader, client } = await slowCluster()
    await scenario.connect(leader).ask(set('page', 'v'))
    expect(await client.ask(`${request}mn\r\n`, 'MN\r\n')).toBe(`${reply}MN\r\n`)
  })

  test('a write that changes nothing is not logged', async () => {
    const { leader, client } = await slowCluster()
    const lastIndex = leader.replica?.raft.log.lastIndex
    expect(await client.ask('delete absent\r\n')).toBe('NOT_FOUND\r\n')
    expect(client.tookMs).toBeLessThan(FAST_MS)
    expect(await client.ask('add session:1 0 0 1\r\nx\r\n')).toBe('NOT_STORED\r\n')
    expect(leader.replica?.raft.log.lastIndex).toBe(lastIndex)
  })

  test("a delete follows another connection's set that is in flight", async () => {
    const { scenario, cluster, follower, client } = await slowCluster()
    scenario.connect(follower).send(noreply(set('session:2', 'bob')))
    await cluster.pass(10)
    expect(await client.ask('delete session:2\r\n')).toBe('DELETED\r\n')
  })

  test('a read sees a noreply write', async () => {
    const { scenario, cluster, follower, client } = await slowCluster()
    scenario.connect(follower).send(noreply(set('session:1', 'bob')))
    await cluster.pass(10)
    expect(await client.ask(get('session:1'), END)).toBe(hit('session:1', 'bob'))
  })
})

test.each([
  ['a set', set('session:2', 'bob')],
  ['a meta set', 'ms session:2 3\r\nbob\r\n'],
])('%s stays behind a noreply delete while the leader changes', async (_, request) => {
  const { scenario, cluster, leader } = await slowCluster()
  for (const host of cluster.hosts) host.syncDelayMs = [1, 1]
  const [deleter, writer] = [scenario.connect(leader), scenario.connect(leader)]
  await Promise.all([deleter.ask('mn\r\n'), writer.ask('mn\r\n')])
  // The followers receive the set, but the leader gets no confirmation for the delete.
  for (const { host } of cluster.servers)
    cluster.network.cuts.add(`${host.name}>${leader.host.name}`)
  deleter.send('delete session:2 noreply\r\n')
  await cluster.pass(5)
  writer.send(request)
  await cluster.pass(20)
  for (const { host } of cluster.servers)
    cluster.network.cuts.add(`${leader.host.name}>${host.name}`)
  await cluster.world.runFor(4_000, () => cluster.leader !== null && cluster.leader !== leader)
  await cluster.pass(100)
  cluster.network.cuts.clear()
  expect(await writer.reply()).toMatch(/^(STORED|HD)/)
  await cluster.pass(1_000)
  expect(await writer.ask(get('session:2'), END)).toBe(hit('session:2', 'bob'))
})

test.each([
  ['replace', 'replace page 0 0 3\r\nnew\r\n', STORED + hit('page', 'new')],
  ['delete', 'delete page\r\n', `DELETED\r\n${END}`],
])(
  "a read sees its connection's %s that shares an entry with a fill",
  async (_, write, replies) => {
    const { scenario, cluster, leader } = await slowCluster()
    const client = scenario.connect(leader)
    expect(await client.ask(set('page', 'old') + write)).toBe(STORED)
    await cluster.pass(20)
    expect(await client.ask(get('page'), END)).toBe(replies)
  },
)

test('a stopping follower completes the writes of a connection that was reset', async () => {
  const { scenario, cluster, leader, follower, client } = await slowCluster()
  const other = cluster.servers.find((each) => each !== leader && each !== follower)
  if (!other) throw new Error('the cluster has only one follower')
  // Its first write waits for its session to open.
  const deleter = scenario.connect(other)
  deleter.send('delete session:1\r\n')
  await cluster.pass(10)
  deleter.stream.destroy()
  await cluster.pass(10)
  other.stopCleanly(10)
  await cluster.pass(3_000)
  expect(await client.ask(get('session:1'), END)).toBe(END)
})

describe.each(['server', 'proxy'])('at the %s', (where) => {
  test('sessions share their syncs although pages lie between them', async () => {
    const { connect, hitCount } = await slowServer(where)
    const [client, names] = [connect(), alternating(50)]
    const replies = STORED.repeat(names.length)
    expect(await client.ask(names.map((key) => set(key, 'v')).join(''), replies)).toBe(replies)
    expect(client.tookMs).toBeLessThan(5 * SYNC_MS)
    expect(await hitCount(names)).toBe(names.length)
  })

  test('reads between deferred writes see their own positions', async () => {
    const { connect } = await slowServer(where)
    const steps = keys('', 5).flatMap((value) =>
      ['session:1', 'page'].map((key) => ({ key, value })),
    )
    const requests = steps.map(({ key, value }) => set(key, value) + get(key)).join('')
    const replies = steps.map(({ key, value }) => STORED + hit(key, value)).join('')
    expect(await connect().ask(requests, replies)).toBe(replies)
  })

  test.each([
    ['set', noreply(set('session:1', 'v')), 'session:1', hit('session:1', 'v')],
    ['quiet meta set', 'ms session:1 1 q\r\nv\r\n', 'session:1', hit('session:1', 'v')],
    ['delete', 'delete session:old noreply\r\n', 'session:old', END],
    ['deferred set', set('session:1', 'v') + noreply(set('page', 'v')), 'page', hit('page', 'v')],
  ])('a read sees an unanswered %s, whose client is gone', async (_, request, key, reply) => {
    const { cluster, connect } = await slowServer(where)
    const writer = connect()
    writer.send(request)
    await cluster.pass(10)
    writer.stream.destroy()
    expect(await connect().ask(get(key), END)).toBe(reply)
  })

  test('a read sees a noreply write behind a large page, while uploads stall', async () => {
    const { cluster, connect } = await slowServer(where)
    for (const key of keys('upload:', 5)) connect().send(`set ${key} 0 0 1000000\r\nv`)
    await cluster.pass(10)
    const writes = [set('session:page', 'v'.repeat(70_000)), set('session:1', 'v')]
    connect().send(writes.map(noreply).join(''))
    await cluster.pass(10)
    expect(await connect().ask(get('session:1'), END)).toBe(hit('session:1', 'v'))
  })

  test('only a confirmed read of its key waits for a noreply write, and for 2 s', async () => {
    const { cluster, connect, stall } = await slowServer(where)
    const reader = connect()
    const resume = stall()
    connect().send(noreply(set('session:1', 'v')))
    await cluster.pass(10)
    for (const request of [get('session:2'), 'get-local session:1\r\n']) {
      expect(await reader.ask(request)).toBe(END)
      expect(reader.tookMs).toBeLessThan(FAST_MS)
    }
    expect(await reader.ask(get('session:1'))).toBe(END)
    expect(Math.abs(reader.tookMs - LAPSE_MS)).toBeLessThan(SYNC_MS)
    expect(await reader.ask(get('session:1'))).toBe(END)
    expect(reader.tookMs).toBeLessThan(FAST_MS)
    resume()
    await cluster.pass(3 * SYNC_MS)
    expect(await reader.ask(get('session:1'), END)).toBe(hit('session:1', 'v'))
  })

  test('a read of 500 other keys does not wait for a noreply write', async () => {
    const { cluster, connect } = await slowServer(where)
    const reader = connect()
    connect().send(noreply(set('session:1', 'v')))
    await cluster.pass(10)
    const others = keys('page:', 500).join(' ')
    expect(await reader.ask(get(others))).toBe(END)
    expect(reader.tookMs).toBeLessThan(FAST_MS)
    expect(await reader.ask(get(`${others} session:1`), END)).toBe(hit('session:1', 'v'))
  })

  test.each([
    ['nothing', ''],
    ['statistics', 'stats\r\n'],
    ['a flush', 'flush_all\r\n'],
    ['a read that waits', get('session:other')],
    ['too many writes', 'incr session:none 1\r\n'.repeat(1_100)],
  ])('the deletes of a closed connection take effect behind %s', async (_, obstacle) => {
    const { cluster, scenario, connect, ask, hitCount } = await slowServer(where)
    const [other, names] = [connect(), alternating(5)]
    await ask(...names.map((key) => set(key, 'v')))
    const connections = async () =>
      where === 'proxy'
        ? scenario.process.proxy?.connectionCount
        : /curr_connections \d+/.exec(await other.ask('stats\r\n', END))?.[0]
    const before = await connections()
    other.send(noreply(set('session:other', 'v')))
    await cluster.pass(10)
    cluster.network.splitRatio = 0 // a reset discards the part that the server has not read
    const client = connect()
    const deletes = names.map((key) => `delete ${key}\r\n`).join('')
    client.send(`${set('session:new', 'v')}${obstacle}${deletes}set incomplete 0 0 5\r\nv`)
    await cluster.pass(20)
    client.stream.destroy()
    await cluster.pass(3_000)
    expect(await connections()).toBe(before)
    expect(await hitCount([...names, 'incomplete'])).toBe(0)
  })

  test('a shutdown completes 400 pipelined writes of sessions and pages', async () => {
    const { cluster, scenario, server, connect, hitCount } = await slowServer(where)
    const client = connect()
    client.send(
      alternating(200)
        .map((key) => set(key, 'v'))
        .join(''),
    )
    await cluster.pass(10)
    if (where === 'server') server.stopCleanly(10)
    else void scenario.process.proxy?.stop()
    expect(await client.reply(null)).toBe(STORED.repeat(400))
    expect(client.tookMs).toBeLessThan(2_000)
    client.stream.destroy()
    await cluster.pass(5_000)
    expect(await hitCount(keys('session:', 200))).toBe(200)
  })
})

test.each([
  ['stays', false],
  ['closes', false],
  ['closes', true],
])(
  'a stopping proxy sends the noreply writes of a client that %s (restart: %s)',
  async (how, isRestarted) => {
    const { cluster, scenario, server, connect, hitCount } = await slowServer('proxy')
    const [client, names] = [connect(), alternating(200)]
    await client.ask(set('session:first', 'v'))
    if (isRestarted) server.stopCleanly(10)
    await cluster.pass(8_000)
    client.send(names.map((key) => noreply(set(key, 'v'))).join(''))
    if (how === 'closes') client.stream.end()
    await cluster.pass(10)
    void scenario.process.proxy?.stop()
    await cluster.pass(8_000)
    expect(await hitCount(names)).toBe(names.length)
  },
)

test("the library's sessions share their syncs although pages lie between them", async () => {
  const { cluster, library, hitCount } = await slowServer()
  const [client, names] = [await library('program'), alternating(50)]
  await within(cluster, 5 * SYNC_MS, Promise.all(names.map((key) => client.set(key, 'v'))))
  expect(await hitCount(names)).toBe(names.length)
})

describe.each([SYNC_MS, LAPSE_MS + 1_000])('with syncs of %i ms', (syncMs) => {
  test.each(['delete page', 'flush_all'])('%s removes a deferred noreply set', async (request) => {
    const { cluster, server, connect, hitCount } = await slowServer()
    server.host.syncDelayMs = [syncMs, syncMs]
    connect().send(noreply(set('session:1', 'v')) + noreply(set('page', 'old')))
    await cluster.pass(10)
    await connect().ask(`${request}\r\n`)
    await cluster.pass(3 * syncMs)
    expect(await hitCount(['page'])).toBe(0)
  })
})

test('a delete over HTTP removes a deferred noreply set', async () => {
  const { cluster, server, connect, hitCount } = await slowServer()
  connect().send(noreply(set('session:1', 'v')) + noreply(set('page', 'old')))
  await cluster.pass(10)
  const outcome = new Promise((done) => {
    const waiter = waiterOf(new ClientState(), done)
    if (server.server) writeInTurn(server.server.gateway, Buffer.from('delete page\r\n'), waiter)
  })
  expect(await within(cluster, 3 * SYNC_MS, outcome)).toMatchObject({ reply: 'DELETED' })
  expect(await hitCount(['page'])).toBe(0)
})
