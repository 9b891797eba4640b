/** What clients of one server see of two shards, in simulated time. */
import { expect, test } from 'vitest'
import type { ServerProcess, Settings } from '../../../simulation/harness/clusters/processes.ts'
import { keyOf, TwoShards } from '../../../simulation/harness/clusters/two-shards.ts'
import { repliesWithin } from '../../../simulation/replies-within.ts'

type Shard = [leader: ServerProcess, follower: ServerProcess, other: ServerProcess]

async function settled(settings?: Partial<Settings>, seed?: number): Promise<TwoShards> {
  const cluster = new TwoShards(settings, seed)
  await cluster.settle()
  return cluster
}

test.each([
  ['in its second part', 250, ''],
  ['among keys that were not strings yet', 100, 'o'.repeat(170)],
])('a long get asks the leader for keys of the local shard: %s', async (_, count, long) => {
  const cluster = await settled()
  const [leader, follower, other] = cluster.shard(0) as Shard
  const own = keyOf(0, 'own')
  expect(await cluster.ask(`set ${own} 0 0 3\r\nold\r\n`, leader)).toBe('STORED\r\n')
  await cluster.pass(1_000)
  cluster.cut([follower], [leader, other])
  expect(await cluster.ask(`set ${own} 0 0 3\r\nnew\r\n`, other)).toBe('STORED\r\n')
  const others = Array.from({ length: count }, (_, at) => keyOf(1, `${long}${at}-`))
  const replies = await repliesWithin(
    15_000,
    cluster,
    follower,
    `get ${others.join(' ')} ${own}\r\n`,
  )
  expect(replies).toMatch(/^SERVER_ERROR /)
})

test('an unconfirmed get of the local shard fails, even after a large value from another shard', async () => {
  const cluster = await settled()
  const [leader, follower, other] = cluster.shard(0) as Shard
  const [own, remote] = [keyOf(0, 'own'), keyOf(1, 'large')]
  const large = 'v'.repeat(300_000)
  await cluster.ask(`set ${remote} 0 0 ${large.length}\r\n${large}\r\n`, leader)
  expect(await cluster.ask(`set ${own} 0 0 3\r\nold\r\n`, leader)).toBe('STORED\r\n')
  await cluster.pass(1_000)
  cluster.cut([follower], [leader, other])
  expect(await cluster.ask(`set ${own} 0 0 3\r\nnew\r\n`, other)).toBe('STORED\r\n')
  const replies = await repliesWithin(15_000, cluster, follower, `get ${remote}\r\nget ${own}\r\n`)
  expect(replies.split(large)[1]).toMatch(/^\r\nEND\r\nSERVER_ERROR /)
})

/** A server of the first shard, in a cluster whose second shard has lost its majority. */
async function withoutMajority(dead: 'leader' | 'followers'): Promise<TwoShards> {
  const cluster = await settled()
  const [leader, follower, other] = cluster.shard(1) as ServerProcess[]
  for (const server of dead === 'leader' ? [leader, follower] : [follower, other]) server?.retire()
  await cluster.pass(5_000)
  return cluster
}

for (const dead of ['leader', 'followers'] as const) {
  test(`a shard that has lost its ${dead} and its majority is known to have no leader`, async () => {
    const cluster = await withoutMajority(dead)
    const [server] = cluster.shard(0) as [ServerProcess]
    const [own, lost] = [keyOf(0, 'own'), keyOf(1, 'lost')]
    const seen: (boolean | undefined)[] = []
    for (let at = 0; at < 20; at++) {
      await cluster.pass(130)
      seen.push(server.server?.gateway.isUnavailable(lost))
    }
    expect(seen).toEqual(seen.map(() => true))
    const replies = await repliesWithin(500, cluster, server, `get ${own}\r\nget ${lost}\r\n`)
    expect(replies).toBe('END\r\n')
  })
}

test('the remaining TTL of an item does not depend on how long the read took', async () => {
  const cluster = await settled({ requestTimeoutMs: 10_000 })
  const [reader] = cluster.shard(0) as [ServerProcess]
  const [leader, ...followers] = cluster.shard(1) as Shard
  const key = keyOf(1, 'short')
  expect(await cluster.ask(`set ${key} 0 100 1\r\nv\r\n`, reader)).toBe('STORED\r\n')
  // also the own shard's time passes
  expect(await cluster.ask(`set ${keyOf(0, 'own')} 0 100 1\r\nv\r\n`, reader)).toBe('STORED\r\n')
  const startMs = cluster.world.nowMs
  cluster.cut([leader], followers)
  cluster.cut([followers[0] as ServerProcess], [followers[1] as ServerProcess])
  await cluster.pass(100)
  const client = cluster.connect(reader)
  client.send(`mg ${key} t v\r\n`)
  await cluster.pass(5_000)
  cluster.network.cuts.clear()
  await cluster.world.runUntil(cluster.world.nowMs + 10_000, () => client.replies.endsWith('\r\n'))
  const leftS = Number(/^VA 1 t(\d+)/.exec(client.replies)?.[1])
  const passedS = (cluster.world.nowMs - startMs) / 1_000
  expect(passedS).toBeGreaterThan(1.5)
  expect(Math.abs(leftS - (100 - passedS))).toBeLessThanOrEqual(1.1)
})

test('a value that takes seconds on a slow link is read', async () => {
  const cluster = await settled({ requestTimeoutMs: 10_000 })
  const [reader] = cluster.shard(0) as [ServerProcess]
  const [leader] = cluster.shard(1) as [ServerProcess]
  const key = keyOf(1, 'large')
  const value = 'x'.repeat(1_000_000)
  expect(await cluster.ask(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`, leader)).toBe(
    'STORED\r\n',
  )
  cluster.network.thinTo.set(reader.host.name, 500)
  const replies = await repliesWithin(8_000, cluster, reader, `get ${key}\r\n`)
  expect(replies.slice(0, 20)).toMatch(/^VALUE /)
})
test('a long reply does not wait for requests behind it', async () => {
  const cluster = await settled()
  const [leader, follower, other] = cluster.shard(0) as Shard
  const keys = [1, 2, 3, 4, 5].map((at) => keyOf(1, `long${at}`))
  const value = 'x'.repeat(600_000)
  for (const key of keys) {
    const set = `set ${key} 0 0 ${value.length}\r\n${value}\r\n`
    expect(await cluster.ask(set, leader)).toBe('STORED\r\n')
  }
  cluster.cut([follower], [leader, other])
  await cluster.pass(2_500)
  const replies = await repliesWithin(
    1_500,
    cluster,
    follower,
    `get ${keys.join(' ')}\r\nget ${keyOf(0, 'own')}\r\n`,
  )
  expect(replies.length).toBeGreaterThan(5 * value.length)
})

test('streams to servers of another shard are not replaced while they are healthy', async () => {
  const cluster = await settled()
  const { network } = cluster
  const clients = cluster.servers.map((server) => cluster.connect(server))
  const names = cluster.servers.map(({ host }) => host.name)
  const streams = new Set<object>()
  for (let at = 0; at < 200; at++) {
    for (const client of clients) client.send(`set ${keyOf(at % 2, `k${at}-`)} 0 0 1\r\nv\r\n`)
    await cluster.pass(100)
    for (const stream of network.streams) {
      if (names.includes(stream.host.name) && names.includes(stream.remote.host))
        streams.add(stream)
    }
  }
  for (const { replies } of clients) expect(replies).toBe('STORED\r\n'.repeat(200))
  // One to each of the five others, and both ends of each.
  expect(streams.size).toBeLessThanOrEqual(2 * 6 * 5)
})

/** The second shard has no room for another value like those that it has. */
async function withoutRoom(): Promise<{ cluster: TwoShards; set: string }> {
  const cluster = await settled({
    requestTimeoutMs: 20_000,
    limits: { memoryBytes: 1_000_000, diskReserveBytes: 0 },
  })
  const [reader] = cluster.shard(0) as [ServerProcess]
  const value = 'x'.repeat(300_000)
  const setOf = (name: string) => {
    return `set ${keyOf(1, name)} 0 0 ${value.length}\r\n${value}\r\n`
  }
  for (const name of ['a', 'b', 'c']) await cluster.ask(setOf(name), reader)
  return { cluster, set: setOf('d') }
}

test('a retried write gets the out-of-space error', async () => {
  const { cluster, set } = await withoutRoom()
  const [reader] = cluster.shard(0) as [ServerProcess]
  const [leader] = cluster.shard(1) as [ServerProcess]
  const client = cluster.connect(reader)
  cluster.network.cuts.add(`${leader.host.name}>${reader.host.name}`)
  client.send(set)
  await cluster.pass(4_500) // by then it was sent again
  cluster.network.cuts.clear()
  await cluster.pass(6_000)
  expect(client.replies).toMatch(/^SERVER_ERROR (out of memory|not stored)/)
})

test('outcomes of writes refused for lack of space are discarded while other writes continue', async () => {
  const { cluster, set } = await withoutRoom()
  const [reader] = cluster.shard(0) as [ServerProcess]
  const [leader] = cluster.shard(1) as [ServerProcess]
  const client = cluster.connect(reader)
  client.send(set)
  for (let at = 0; at < 60; at++) {
    client.send(`delete ${keyOf(1, 'none')}\r\n`)
    await cluster.pass(300)
  }
  expect(client.replies).toMatch(
    /^SERVER_ERROR out of memory storing object\r\n(NOT_FOUND\r\n){60}$/,
  )
  const kept = [...(leader.replica?.machine.sessions.encoded() ?? [])].map(([, text]) => {
    return JSON.parse(text).outcomes.length
  })
  expect(Math.max(...kept)).toBeLessThan(5)
})

test('the result of one get is not reused for a later get', async () => {
  const cluster = await settled()
  const [reader] = cluster.shard(0) as [ServerProcess]
  const [leader] = cluster.shard(1) as [ServerProcess]
  reader.server?.admin.run({ kind: 'setting', name: 'reads', word: 'lease' })
  const key = keyOf(1, 'k')
  expect(await cluster.ask(`set ${key} 0 0 3\r\nold\r\n`, leader)).toBe('STORED\r\n')
  await cluster.pass(2_000)
  expect(reader.server?.gateway.canReadNow()).toBe(true)
  expect(await cluster.ask(`get ${key}\r\n`, reader)).toMatch(/old/)
  const client = cluster.connect(reader)
  cluster.network.cuts.add(`${leader.host.name}>${reader.host.name}`)
  client.send(`get ${key}\r\n`)
  await cluster.pass(30)
  expect(await cluster.ask(`set ${key} 0 0 3\r\nnew\r\n`, leader)).toBe('STORED\r\n')
  client.send(`stats settings\r\nget ${key}\r\n`)
  await cluster.pass(30)
  cluster.network.cuts.clear()
  await cluster.pass(700)
  expect(client.replies).toMatch(/^VALUE k\+* 0 3\r\nold\r\nEND\r\nSTAT /)
  expect(client.replies).toMatch(/END\r\nVALUE k\+* 0 3\r\nnew\r\nEND\r\n$/)
})

/** Each of a shard's three servers is stopped at least once. */
const STOP_COUNT = process.env.LONG ? 8 : 4

test('reads continue while the servers of another shard are stopped in turn', async () => {
  const cluster = await settled({ requestTimeoutMs: 10_000 })
  const [reader] = cluster.shard(0) as [ServerProcess]
  const client = cluster.connect(reader)
  let count = 0
  for (let round = 0; round < STOP_COUNT; round++) {
    cluster.shard(1)[0]?.stopCleanly(1_000)
    for (let at = 0; at < 4_000; at++) {
      if (at % 2 === 0) client.send(`get ${keyOf(1, `k${count++ % 10}-`)}\r\n`)
      await cluster.pass(1)
    }
  }
  await cluster.pass(5_000)
  expect(client.replies.replaceAll('END\r\n', '')).toBe('')
})

test('every kind of request for another shard while its servers are stopped', async () => {
  const cluster = await settled({ requestTimeoutMs: 10_000 })
  const [reader] = cluster.shard(0) as [ServerProcess]
  const client = cluster.connect(reader)
  const [n, g, v] = [keyOf(1, 'n'), keyOf(1, 'g'), keyOf(1, 'v')]
  client.send(`set ${n} 0 0 1\r\n0\r\nset ${g} 0 100 1\r\ng\r\nset ${v} 0 0 1\r\nv\r\n`)
  await cluster.pass(1_000)
  expect(client.replies).toBe('STORED\r\n'.repeat(3))
  client.replies = ''
  let count = 0
  let expected = ''
  for (let round = 0; round < STOP_COUNT; round++) {
    cluster.shard(1)[0]?.stopCleanly(1_000)
    for (let at = 0; at < 150; at++) {
      count++
      client.send(
        `incr ${n} 1\r\nget ${n}\r\ngat ${200 + count} ${g}\r\nmg ${v} s v T${500 + count}\r\nma ${keyOf(1, 'm')} N0 v\r\n`,
      )
      const { length } = String(count)
      expected += `${count}\r\nVALUE ${n} 0 ${length}\r\n${count}\r\nEND\r\nVALUE ${g} 0 1\r\ng\r\nEND\r\nVA 1 s1\r\nv\r\nVA ${String(count - 1).length}\r\n${count - 1}\r\n`
      await cluster.pass(20)
    }
  }
  await cluster.pass(8_000)
  const got = client.replies.split('\r\n')
  const wanted = expected.split('\r\n')
  const at = got.findIndex((line, i) => line !== wanted[i])
  expect([at, got.slice(Math.max(0, at - 6), at + 6)]).toEqual([-1, expect.anything()])
  expect(got.length).toBe(wanted.length)
})

test('requests for another shard resume as soon as it has a new leader', async () => {
  for (const seed of [1, 2, 3]) {
    const cluster = await settled({ requestTimeoutMs: 10_000 }, seed)
    const [reader] = cluster.shard(0) as [ServerProcess]
    const [leader] = cluster.shard(1) as [ServerProcess]
    const key = keyOf(1, 'k')
    const clients = [cluster.connect(reader), cluster.connect(reader)]
    const areAnswered = () => clients.every(({ replies }) => /(END|STORED)\r\n$/.test(replies))
    const ask = async () => {
      for (const client of clients) client.replies = ''
      clients[0]?.send(`get ${key}\r\n`)
      clients[1]?.send(`set ${key} 0 0 1\r\nv\r\n`)
      await cluster.world.runUntil(cluster.world.nowMs + 20_000, areAnswered)
    }
    await ask()
    leader.losePower({ contents: 'lose', names: 'lose' }, 60_000)
    const startMs = cluster.world.nowMs
    await ask()
    // An election takes up to 1.5 s.
    expect(cluster.world.nowMs - startMs).toBeLessThan(1_700)
  }
})

test('a key listing continues while the servers of another shard are stopped', async () => {
  const cluster = await settled({ requestTimeoutMs: 10_000 })
  const [reader] = cluster.shard(0) as [ServerProcess]
  for (const name of ['a', 'b', 'c'])
    await cluster.ask(`set ${keyOf(1, name)} 0 0 1\r\nv\r\n`, reader)
  const told: string[] = []
  for (let round = 0; round < 4; round++) {
    cluster.shard(1)[0]?.stopCleanly(1_000)
    for (let at = 0; at < 1_500; at++) {
      reader.server?.gateway.shards?.lists.after(
        { after: null, looksMax: 100, isLocal: false },
        (result) => {
          told.push(typeof result === 'string' ? result : String(result.items.length))
        },
      )
      await cluster.pass(2)
    }
    await cluster.pass(1_000)
  }
  await cluster.pass(12_000)
  expect([...new Set(told)]).toEqual(['3'])
  expect(told.length).toBe(4 * 1_500)
})
