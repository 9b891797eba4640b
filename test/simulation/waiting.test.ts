/** A request waits only for what it depends on: reads, writes that change nothing, fills, idle disks. */

import { describe, expect, test } from 'vitest'
import { followerOf, keys, leaderOf, started } from './harness/clusters/cache-mode.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { clientOf, within } from './harness/clusters/with-library.ts'
import { Scenario, set, type TimedClient } from './harness/clusters/with-proxy.ts'

const SYNC_MS = 100
const FAST_MS = SYNC_MS / 4
const MISS = 'END\r\n'

function slowDown({ cluster }: Scenario): void {
  for (const host of cluster.hosts) host.syncDelayMs = [SYNC_MS, SYNC_MS]
}

/** @returns the function that ends the stall. */
function stall(servers: readonly ServerProcess[]): () => void {
  const releases = servers.map(({ host }) => host.disk.hold('datasync'))
  return () => {
    for (const release of releases) release()
  }
}

async function standalone(): Promise<Scenario> {
  const scenario = new Scenario(SmallCluster.standalone({ evicts: false, keep: [] }))
  await scenario.cluster.pass(2_000)
  return scenario
}

const onlyServer = ({ cluster }: Scenario) => cluster.servers[0] as ServerProcess
const lastIndexOf = (server: ServerProcess) => server.replica?.raft.log.lastIndex
const hit = (key: string, value: string) => `VALUE ${key} 0 ${value.length}\r\n${value}\r\nEND\r\n`

async function openSession(client: TimedClient): Promise<string | undefined> {
  return (await client.ask('session\r\n')).trimEnd().split(' ')[1]
}

describe('a read', () => {
  test.each(['leader', 'follower', 'proxy'])(
    'of an expired item waits for stalled disks, and other reads do not: at the %s',
    async (where) => {
      const scenario = await new Scenario().ready()
      const to = { leader: leaderOf(scenario), follower: followerOf(scenario) }[where]
      const client = scenario.connect(to)
      await client.ask(set('lasting', 'v'))
      await client.ask('set brief 0 1 1\r\nv\r\n')
      await scenario.cluster.pass(300)
      const resume = stall(scenario.cluster.servers)
      await scenario.cluster.pass(3_500)
      expect(await client.ask('get lasting\r\n', MISS)).toBe(hit('lasting', 'v'))
      expect(await client.ask('get absent\r\n')).toBe(MISS)
      expect(client.tookMs).toBeLessThan(FAST_MS)
      expect(await client.ask('get brief\r\n')).toMatch(/^SERVER_ERROR /)
      resume()
      await scenario.cluster.pass(2_000)
      expect(await client.ask('get brief\r\n')).toBe(MISS)
    },
  )

  test("does not wait for the leader's own sync", async () => {
    const scenario = await new Scenario().ready()
    const leader = leaderOf(scenario)
    const client = scenario.connect(leader)
    leader.host.syncDelayMs = [SYNC_MS, SYNC_MS]
    expect(await client.ask(set('k', 'v'))).toBe('STORED\r\n')
    expect(client.tookMs).toBeLessThan(SYNC_MS)
    expect(await client.ask('get k\r\n', MISS)).toBe(hit('k', 'v'))
    expect(client.tookMs).toBeLessThan(FAST_MS)
  })

  test("does not pass a flush that a follower has applied and the leader's disk lacks", async () => {
    const scenario = await new Scenario().ready()
    const leader = leaderOf(scenario)
    const client = scenario.connect(leader)
    await client.ask(set('k', 'v'))
    const resume = stall([leader])
    // Beyond 2 MiB, the leader applies no more entries before they are durable on its disk.
    for (const key of keys('large', 3)) await client.ask(set(key, 'x'.repeat(750_000)))
    scenario.connect(leader).send('flush_all\r\n')
    await scenario.cluster.pass(60)
    expect(await scenario.connect(followerOf(scenario)).ask('get-local k\r\n')).toBe(MISS)
    const writer = scenario.connect(leader)
    client.send('get k\r\n')
    writer.send('add k 0 0 1\r\nw\r\n')
    await scenario.cluster.pass(60)
    resume()
    expect(await client.reply(MISS)).toMatch(/^(END|VALUE k 0 1\r\nw)/)
    expect(await writer.reply()).toBe('STORED\r\n')
  })
})

describe('a write that changes nothing', () => {
  const UNCHANGED = [
    ['delete absent\r\n', 'NOT_FOUND'],
    ['touch absent 10\r\n', 'NOT_FOUND'],
    ['incr absent 1\r\n', 'NOT_FOUND'],
    ['replace absent 0 0 1\r\nx\r\n', 'NOT_STORED'],
    ['append absent 0 0 1\r\nx\r\n', 'NOT_STORED'],
    ['cas absent 0 0 1 1\r\nx\r\n', 'NOT_FOUND'],
    ['gat 10 absent\r\n', 'END'],
    ['md absent\r\n', 'NF'],
    ['ma absent\r\n', 'NF'],
    ['add k 0 0 1\r\nx\r\n', 'NOT_STORED'],
    ['cas k 0 0 1 1\r\nx\r\n', 'EXISTS'],
    ['incr k 1\r\n', 'CLIENT_ERROR cannot increment or decrement non-numeric value'],
  ] as const

  test.each(['standalone server', 'leader', 'proxy'])('logs nothing at a %s', async (where) => {
    const isAlone = where === 'standalone server'
    const scenario = isAlone ? await standalone() : await new Scenario().ready()
    const leader = isAlone ? onlyServer(scenario) : leaderOf(scenario)
    const client = scenario.connect(where === 'proxy' ? undefined : leader)
    await client.ask(set('k', 'v'))
    slowDown(scenario)
    const lastIndex = lastIndexOf(leader)
    for (const [request, reply] of UNCHANGED) {
      expect([request, await client.ask(request)]).toEqual([request, `${reply}\r\n`])
      expect(client.tookMs).toBeLessThan(FAST_MS)
    }
    expect(lastIndexOf(leader)).toBe(lastIndex)
  })

  test('logs nothing for the library', async () => {
    const scenario = await new Scenario().ready()
    const { cluster } = scenario
    const client = await clientOf(cluster, 'program')
    await within(cluster, 5_000, client.set('k', 'v'))
    const lastIndex = lastIndexOf(leaderOf(scenario))
    expect(await within(cluster, 5_000, client.delete('absent'))).toBe(false)
    expect(await within(cluster, 5_000, client.add('k', 'w'))).toBe(false)
    expect(lastIndexOf(leaderOf(scenario))).toBe(lastIndex)
  })

  test('is not answered by a deposed leader', async () => {
    const scenario = await new Scenario().ready()
    const { cluster } = scenario
    const old = leaderOf(scenario)
    const client = scenario.connect(old)
    await client.ask('delete k\r\n')
    for (const { name } of cluster.hosts) cluster.network.cuts.add(`${name}>${old.host.name}`)
    old.host.suspend() // its clock stops too, so that it does not notice the election
    await cluster.pass(2_500)
    expect(await scenario.connect(otherThan(scenario, old)).ask(set('k', 'v'))).toBe('STORED\r\n')
    old.host.resume()
    expect(await client.ask('delete k\r\n')).toMatch(/^SERVER_ERROR /)
  })

  test("is not passed at a follower by another connection's later write of its key", async () => {
    const scenario = await new Scenario().ready()
    const { cluster } = scenario
    const follower = otherThan(scenario, leaderOf(scenario))
    const [first, second] = [scenario.connect(follower), scenario.connect(follower)]
    cluster.network.slowLinks.set(`${follower.host.name}>${leaderOf(scenario).host.name}`, 30)
    first.send('delete k noreply\r\n')
    await cluster.pass(10)
    expect(await second.ask(set('k', 'v'))).toBe('STORED\r\n')
    expect(await second.ask('get k\r\n', MISS)).toBe(hit('k', 'v'))
  })

  test('does not pass an unapplied write of its key', async () => {
    const scenario = await new Scenario().ready()
    slowDown(scenario)
    const client = scenario.connect(leaderOf(scenario))
    const writer = scenario.connect(leaderOf(scenario))
    writer.send(set('k', 'v'))
    await scenario.cluster.pass(10)
    expect(await client.ask('delete k\r\nget k\r\n', MISS)).toBe(`DELETED\r\n${MISS}`)
  })

  test.each(['leader', 'proxy'])('keeps its place in a pipeline at the %s', async (where) => {
    const scenario = await new Scenario().ready()
    const client = scenario.connect(where === 'proxy' ? undefined : leaderOf(scenario))
    const requests = `delete k\r\nincr n 1\r\n${set('k', 'v')}delete other\r\n${set('n', '1')}get k\r\n`
    expect(await client.ask(requests, MISS)).toBe(
      `NOT_FOUND\r\nNOT_FOUND\r\nSTORED\r\nNOT_FOUND\r\nSTORED\r\n${hit('k', 'v')}`,
    )
  })

  test.each([false, true])(
    'is recorded if it is numbered, so that a copy removes no newer value (fills may be provisional: %s)',
    async (acceptsFills) => {
      const scenario = await new Scenario().ready()
      const client = scenario.connect(leaderOf(scenario))
      const numbered = `once ${await openSession(client)} 1 0\r\ndelete k\r\n`
      if (acceptsFills) await client.ask('accept-provisional\r\n')
      expect(await client.ask(numbered)).toBe('NOT_FOUND\r\n')
      await client.ask(set('k', 'v'))
      expect(await client.ask(numbered)).toBe('NOT_FOUND\r\n')
      expect(await client.ask('get k\r\n', MISS)).toBe(hit('k', 'v'))
    },
  )

  test('gets the recorded result if it is a copy of an applied write', async () => {
    const scenario = await new Scenario().ready()
    const client = scenario.connect(leaderOf(scenario))
    const session = await openSession(client)
    await client.ask(`${set('k', 'v')}accept-provisional all\r\n`, 'OK\r\n')
    const numbered = (number: number) => client.ask(`once ${session} ${number} 0\r\ndelete k\r\n`)
    expect([await numbered(1), await numbered(1)]).toEqual(['DELETED\r\n', 'DELETED\r\n'])
    expect(await numbered(2)).toBe('PROVISIONAL NOT_FOUND\r\n')
  })
})

function otherThan({ cluster }: Scenario, server: ServerProcess): ServerProcess {
  return cluster.servers.find((each) => each !== server) as ServerProcess
}

describe('fills', () => {
  test('share their entries, and are read meanwhile', async () => {
    const scenario = await started()
    const leader = leaderOf(scenario)
    const client = scenario.connect(leader)
    const lastIndex = lastIndexOf(leader) ?? 0
    const startMs = scenario.cluster.world.nowMs
    for (const key of keys('page', 100)) {
      expect(await client.ask(set(key, 'v'))).toBe('STORED\r\n')
      expect(await client.ask(`get ${key}\r\n`, MISS)).toBe(hit(key, 'v'))
    }
    const holdCount = (scenario.cluster.world.nowMs - startMs) / 10
    expect((lastIndexOf(leader) ?? 0) - lastIndex).toBeLessThan(Math.min(50, 3 * holdCount))
  })

  test('are not read before they are applied if their sender may resend them', async () => {
    const scenario = await started()
    const connect = () => scenario.connect(leaderOf(scenario))
    const [filler, reader] = [connect(), connect()]
    const session = await openSession(filler)
    await filler.ask('accept-provisional\r\n')
    await scenario.cluster.pass(100)
    slowDown(scenario)
    expect(await filler.ask(`once ${session} 1 0\r\n${set('k', 'v')}`)).toBe(
      'PROVISIONAL STORED\r\n',
    )
    expect(await reader.ask('get other\r\n')).toBe(MISS)
    expect(reader.tookMs).toBeLessThan(FAST_MS)
    expect(await reader.ask('get k\r\n', MISS)).toBe(hit('k', 'v'))
    expect(reader.tookMs).toBeGreaterThan(SYNC_MS / 2)
  })

  test('are read as they will be applied', async () => {
    const scenario = await started()
    const client = scenario.connect(leaderOf(scenario))
    await client.ask(set('k', 'old') + set('k', 'new'), 'STORED\r\nSTORED\r\n')
    expect(await client.ask('get k\r\n', MISS)).toBe(hit('k', 'new'))
    await client.ask('set expired 0 -1 1\r\nx\r\n')
    expect(await client.ask('get-local expired\r\n', MISS)).toBe(MISS)
    await client.ask(set('read', 'v'))
    await client.ask('get read\r\n', MISS)
    await scenario.cluster.pass(100)
    expect(await client.ask('mg read h\r\n')).toBe('HD h1\r\n')
  })

  test('do not overtake an earlier write of their connection', async () => {
    const scenario = await started()
    const [writer, reader] = [1, 2].map(() => scenario.connect(leaderOf(scenario))) as [
      TimedClient,
      TimedClient,
    ]
    await writer.ask(set('session:1', 'old'))
    slowDown(scenario)
    writer.send(`delete session:1\r\n${set('done', '1')}`)
    await scenario.cluster.pass(20)
    expect(await reader.ask('get done session:1\r\n', MISS)).toBe(hit('session:1', 'old'))
  })

  test('can be read while a long batch of entries is applied', async () => {
    const scenario = await started(1, 3, { segmentBytes: 64_000_000 })
    const connect = () => scenario.connect(leaderOf(scenario))
    const pass = (ms: number) => scenario.cluster.pass(ms)
    const [reader, filler, writers] = [connect(), connect(), keys('session:w', 80).map(connect)]
    await reader.ask(set('session:0', 'v'))
    await pass(50)
    slowDown(scenario)
    connect().send(set('session:1', 'v'))
    await pass(3)
    reader.send(set('session:2', 'v'))
    await pass(15)
    await filler.ask(set('k', 'v'))
    reader.send('get k\r\n')
    await pass(12)
    for (const [at, writer] of writers.entries()) {
      writer.send(set(`session:w${at}`, 'x'.repeat(35_000)))
      await pass(0.7)
    }
    expect(await reader.reply(MISS)).toBe(`STORED\r\n${hit('k', 'v')}`)
  })

  test("through the proxy do not wait for other clients' syncs", async () => {
    const scenario = await started()
    slowDown(scenario)
    const writers = keys('session:', 4).map((key) => ({ key, client: scenario.connect() }))
    const filler = scenario.connect()
    for (let round = 0; round < 10; round++) {
      for (const { key, client } of writers) client.send(set(key, 'v'))
      await scenario.cluster.pass(5)
      expect(await filler.ask(set(`page${round}`, 'v'))).toBe('STORED\r\n')
      // Each of the first rounds opens one more link.
      if (round >= 5) expect(filler.tookMs).toBeLessThan(FAST_MS)
      for (const { client } of writers) expect(await client.reply()).toBe('STORED\r\n')
    }
  })
})

test('the pipelined writes of a client of the proxy share their syncs', async () => {
  const scenario = await new Scenario().ready()
  const client = scenario.connect()
  await client.ask(set('k', 'v'))
  slowDown(scenario)
  const sets = keys('k', 20).map((key) => set(key, 'v'))
  await client.ask(sets.join(''), 'STORED\r\n'.repeat(sets.length))
  expect(client.tookMs).toBeLessThan(2.5 * SYNC_MS)
})

test.each([1_300, 1_500])(
  'a snapshot waits for the log of a leader that is deposed after %d ms',
  async (cutMs) => {
    const scenario = await new Scenario().ready()
    const { cluster } = scenario
    const leader = leaderOf(scenario)
    const [client, backup] = [scenario.connect(leader), scenario.connect(leader)]
    await client.ask(set('k', 'v'))
    await cluster.pass(500)
    leader.host.syncDelayMs = [1_500, 1_500]
    await client.ask(set('a', 'v'))
    await cluster.pass(20)
    await client.ask(set('b', 'v'))
    backup.send('backup\r\n')
    await cluster.pass(20)
    for (const { name } of cluster.hosts) {
      cluster.network.cuts.add(`${name}>${leader.host.name}`).add(`${leader.host.name}>${name}`)
    }
    client.send(set('c', 'v'))
    await cluster.pass(cutMs)
    cluster.network.cuts.clear()
    expect(await backup.reply('END\r\n')).toMatch(/^BACKUP /)
  },
)

describe('while nothing is due', () => {
  test('nothing is logged, and lifetimes count down at every server', async () => {
    const scenario = await new Scenario().ready()
    const { cluster } = scenario
    await cluster.ask('set k 0 60 1\r\nv\r\n', leaderOf(scenario))
    const lastIndex = lastIndexOf(leaderOf(scenario))
    await cluster.pass(30_200)
    for (const server of cluster.servers) {
      expect(await scenario.connect(server).ask('mg k t\r\n')).toBe('HD t30\r\n')
    }
    expect(lastIndexOf(leaderOf(scenario))).toBe(lastIndex)
  })

  test.each(['the leader', 'all servers'])('a crash of %s changes no lifetime', async (which) => {
    const scenario = await new Scenario().ready()
    const { cluster } = scenario
    await cluster.ask('set k 0 60 1\r\nv\r\n')
    await cluster.pass(30_000)
    const crashed = which === 'the leader' ? [leaderOf(scenario)] : cluster.servers
    for (const server of crashed) server.losePower({ contents: 'lose', names: 'lose' }, 2_000)
    await cluster.pass(27_000)
    expect(await cluster.ask('mg k t\r\n')).toMatch(/^HD t[234]\r\n/)
    await cluster.pass(5_000)
    expect(await cluster.ask('get k\r\n')).toBe(MISS)
  })
})
