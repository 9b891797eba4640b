/** A standalone server whose evictable items live in memory only. */
import { describe, expect, test } from 'vitest'
import { MIB } from '../../../src/protocol/bytes.ts'
import { configure, keys } from '../harness/clusters/cache-mode.ts'
import { startVolatile } from '../harness/clusters/volatile-server.ts'
import { within } from '../harness/clusters/with-library.ts'
import { set } from '../harness/clusters/with-proxy.ts'

const get = (key: string) => `mg ${key} v\r\n`
const lock = (key: string) => `ms ${key} 4 ME H T600\r\nheld\r\n`
const OVER = 'SERVER_ERROR session over'

async function withSession() {
  const run = await startVolatile()
  const session = (await run.ask('session\r\n')).split(' ')[1]
  await run.cluster.pass(50)
  const once = (number: number, command: string, after = 0) =>
    `once ${session} ${number} 0${after ? ` after ${after}` : ''}\r\n${command}`
  return { ...run, session, once }
}

describe('evictable items', () => {
  test.each(['stalled', 'full'])('need no disk, also while it is %s', async (how) => {
    const { cluster, server, scenario, library, ask, stall } = await startVolatile()
    await ask(set('session:1', 'alice'))
    await cluster.pass(6_000)
    if (how === 'stalled') stall()
    else server.host.disk.isTakenByOthers = true
    scenario.connect(server).send(set('session:2', 'x'.repeat(200_000)))
    await cluster.pass(3_000)
    const startMs = cluster.world.nowMs
    const changes = [
      set('k', '1'),
      set('k', '2'),
      'incr k 5\r\n',
      'append k 0 0 1\r\n0\r\n',
      'touch k 9\r\n',
    ]
    expect(await ask(...changes, get('k'))).toBe('STORED STORED 7 STORED TOUCHED VA 2 70')
    expect(
      await ask('delete k\r\n', set('k', '3'), 'flush_all\r\n', get('k'), get('session:1')),
    ).toBe('DELETED STORED OK EN VA 5 alice')
    expect(await scenario.connect().ask(set('proxied', 'v'))).toBe('STORED\r\n')
    const client = await library('program')
    await within(cluster, 100, client.set('k', 'v'))
    expect(cluster.world.nowMs - startMs).toBeLessThan(100)
  })

  test('write nothing while they are evicted and expire', async () => {
    const { cluster, server, ask } = await startVolatile()
    await ask(set('session:1', 'alice'), set('hot', 'v'))
    const { lastIndex } = server.replica?.raft.log ?? {}
    for (const key of keys('page:', 500)) {
      expect(await ask(`set ${key} 0 2 20000\r\n${'x'.repeat(20_000)}\r\n`, get('hot'))).toBe(
        'STORED VA 1 v',
      )
    }
    const stats = await ask('stats\r\n')
    expect(Number(/STAT bytes (\d+)/.exec(stats)?.[1])).toBeLessThanOrEqual(MIB)
    expect(Number(/STAT evictions (\d+)/.exec(stats)?.[1])).toBeGreaterThan(400)
    await cluster.pass(8_000)
    expect(await ask('stats\r\n')).toContain('STAT curr_items 2 ')
    expect(server.replica?.raft.log.lastIndex).toBe(lastIndex)
  })

  test('expire while the disk is stalled', async () => {
    const { cluster, ask, stall } = await startVolatile()
    stall()
    await cluster.pass(5_000)
    expect(
      await ask('set k 0 2 1\r\nv\r\n', set('later', 'v'), 'flush_all 4\r\n', 'mg k t\r\n'),
    ).toBe('STORED STORED OK HD t2')
    await cluster.pass(2_010)
    expect(await ask(get('k'), get('later'))).toBe('EN VA 1 v')
    await cluster.pass(2_000)
    expect(await ask(get('later'))).toBe('EN')
  })

  test('give their memory to kept items, and are refused once those have all of it', async () => {
    const { ask } = await startVolatile()
    const value = 'x'.repeat(100_000)
    await ask(...keys('page:', 9).map((key) => set(key, value)), set('k', 'old'))
    expect(await ask(...keys('session:', 10).map((key) => set(key, value)))).not.toContain('ERROR')
    expect(await ask(get('page:8'), set('k', value), get('k'))).toMatch(
      /^EN SERVER_ERROR out of memory.* EN$/,
    )
  })

  test('are listed, counted and watched together with the kept ones', async () => {
    const { cluster, library, ask } = await startVolatile()
    const all = [...keys('page:', 2_000), ...keys('session:', 1_000)]
    await ask(...all.map((key) => set(key, 'v')))
    const client = await library('program')
    const list = async () => {
      const listed: string[] = []
      for await (const key of client.keys()) listed.push(key)
      return listed
    }
    expect((await within(cluster, 5_000, list())).sort()).toEqual(all.sort())
    expect(await ask('stats\r\n')).toContain('STAT curr_items 3000 ')
    expect(await ask('stats usage\r\n')).toMatch(/page:.*session:/)
  })

  test('follow the earlier writes of their connection', async () => {
    const { cluster, server, scenario, ask, stall } = await startVolatile()
    const resume = stall()
    scenario.connect(server).send(set('session:1', 'v') + set('done', '1'))
    await cluster.pass(100)
    expect(await ask(get('done'))).toBe('EN')
    resume()
    await cluster.pass(100)
    expect(await ask(get('done'))).toBe('VA 1 1')
  })

  test('are flushed once by a delayed flush of all items that cannot be logged', async () => {
    const { cluster, ask, stall } = await startVolatile()
    await ask(set('old', 'v'), 'flush_all 1 all\r\n')
    stall()
    await cluster.pass(1_500)
    expect(await ask(get('old'), set('new', 'v'))).toBe('EN STORED')
    await cluster.pass(100)
    expect(await ask(get('new'))).toBe('VA 1 v')
  })

  test('are watched while a kept item waits for the disk to expire', async () => {
    const { cluster, library, ask, stall } = await startVolatile()
    await ask('set session:1 0 1 1\r\nv\r\n')
    const watch = (await library('program')).watch('k')
    await within(cluster, 1_000, watch.next())
    const next = watch.next()
    stall()
    await cluster.pass(12_000)
    await ask(set('k', 'v'))
    expect(String((await within(cluster, 1_000, next)).value.value)).toBe('v')
  })

  test('go with a flush of all items', async () => {
    const { ask } = await startVolatile()
    const requests = [set('k', 'v'), set('session:1', 'v'), 'flush_all 0 all\r\n']
    expect(await ask(...requests, get('k'), get('session:1'))).toBe('STORED STORED OK EN EN')
  })
})

describe('a restart', () => {
  test('finds no value from before the volatile cache', async () => {
    const { restart, ask, stall } = await startVolatile()
    await restart({ isVolatile: false })
    await ask(set('k', 'old'), set('session:1', 'alice'))
    await restart()
    stall()
    expect(await ask(get('k'), set('k', 'new'))).toBe('EN STORED')
    await restart({ isVolatile: false })
    expect(await ask(get('k'), get('session:1'))).toBe('EN VA 5 alice')
  })

  test('repeats no CAS unique', async () => {
    const { restart, ask } = await startVolatile()
    const uniques = new Set<string>()
    const ranges = new Set<number>()
    for (const isVolatile of [true, true, false, true]) {
      await restart({ isVolatile })
      const unique = await ask('ms k 1 c\r\nv\r\n')
      uniques.add(unique).add(await ask('ms session:1 1 c\r\nv\r\n'))
      ranges.add(Math.floor(Number(unique.slice('HD c'.length)) / 2 ** 36))
    }
    expect(ranges.size).toBe(4)
    expect(uniques.size).toBe(8)
  })

  test('from an earlier copy of the disk repeats no CAS unique', async () => {
    const { cluster, server, restart, ask } = await startVolatile()
    const copy = server.host.disk.copied(server.host.diskOptions, true)
    await restart()
    const first = await ask('ms k 1 c\r\nv\r\n')
    server.restoreCopy(copy, 10)
    await cluster.pass(2_000)
    const second = await ask('ms k 1 c\r\nv\r\n')
    expect(second).toMatch(/^HD c/)
    expect(second).not.toBe(first)
  })

  test('is seen by a watch', async () => {
    const { cluster, restart, library, ask } = await startVolatile()
    const client = await library('program')
    const seen: (string | null)[] = []
    const follow = async () => {
      for await (const item of client.watch('k')) seen.push(item && String(item.value))
    }
    void follow()
    await cluster.pass(100)
    await ask(set('k', 'v'))
    await cluster.pass(100)
    await restart()
    await cluster.pass(3_000)
    expect(seen).toEqual([null, 'v', null])
  })

  test('for growth leaves the members with the same items', async () => {
    const { cluster, server, ask } = await startVolatile()
    await ask(set('k', 'v'), set('session:1', 'alice'))
    await configure(cluster, 'growth on')
    for (const each of cluster.servers) {
      each.overrides = each === server ? { isOnlyAddress: true } : {}
      each.stopCleanly(10)
      await cluster.pass(1_500)
    }
    await cluster.settle()
    expect(cluster.servers.map(({ replica }) => replica?.machine.items.count)).toEqual([1, 1, 1])
    expect(await ask(get('k'), get('session:1'))).toBe('EN VA 5 alice')
  })
})

describe('a change of keep', () => {
  test('makes items durable with their flags, expiry and CAS unique', async () => {
    const { cluster, ask, restart } = await startVolatile()
    await ask('set k 7 1000 1\r\nv\r\n', ...keys('k', 2_500).map((key) => set(key, 'v')))
    const before = await ask('mg k f c v\r\n')
    await configure(cluster, 'eviction add keep k')
    expect(await configure(cluster, 'eviction changes')).toBe('done 2501 0')
    await restart()
    expect(await ask('mg k f c v\r\n')).toBe(before)
    expect(await ask('mg k t\r\n')).toMatch(/^HD t(99\d|1000)$/)
    expect(await ask('stats\r\n')).toContain('curr_items 2501 ')
  })

  test('serves and lists an item in transit, and applies a delete after it', async () => {
    const { cluster, scenario, server, ask, stall } = await startVolatile()
    await ask(set('k', 'v'))
    const resume = stall()
    await ask('eviction add keep k\r\n')
    const talk = scenario.connect(server)
    talk.send('delete k\r\n')
    await cluster.pass(100)
    expect(await ask(get('k'), 'lru_crawler metadump all\r\n')).toMatch(/^VA 1 v .*key=k /)
    resume()
    await cluster.pass(100)
    expect([talk.text, await ask(get('k'))]).toEqual(['DELETED\r\n', 'EN'])
  })

  test('does not carry an item past a flush of all items', async () => {
    const { cluster, ask, stall, library } = await startVolatile()
    const client = await library('a')
    await within(cluster, 1_000, client.set('k', 'v'))
    const resume = stall()
    const flushed = client.flushAll({ all: true })
    await cluster.pass(100)
    await ask('eviction add keep k\r\n')
    await cluster.pass(100)
    resume()
    await within(cluster, 1_000, flushed)
    await configure(cluster, 'eviction add keep k')
    expect(await ask(get('k'))).toBe('EN')
  })

  test.each(['flush_all', 'flush_all 2', 'a restart'])(
    'leaves evictable items until %s',
    async (end) => {
      const { cluster, ask, restart } = await startVolatile()
      await ask(set('session:1', 'v'), set('page', 'v'))
      await configure(cluster, 'eviction remove keep session:')
      expect(await configure(cluster, 'eviction changes')).toBe('done 0 1')
      await cluster.pass(30_000)
      expect(await ask(get('session:1'), get('page'))).toBe('VA 1 v VA 1 v')
      await (end === 'a restart' ? restart() : ask(`${end}\r\n`))
      await cluster.pass(3_000)
      expect(await ask(get('session:1'), get('page'))).toBe('EN EN')
    },
  )

  test('by a mistyped flag can be corrected', async () => {
    const { ask, restart } = await startVolatile()
    await restart({ isVolatile: false })
    await ask(set('session:1', 'v'), set('page', 'v'))
    await restart({ keep: ['sesion:'] })
    expect(await ask(get('session:1'), get('page'))).toBe('VA 1 v EN')
    await restart()
    expect(await ask('flush_all\r\n', get('session:1'))).toBe('OK VA 1 v')
  })

  test('by a flag loses no session of the former flag', async () => {
    const { ask, restart } = await startVolatile()
    await ask(set('session:1', 'v'))
    for (const _ of ['first', 'second']) await restart({ keep: ['cart:'] })
    expect(await ask(get('session:1'))).toBe('VA 1 v')
  })

  test('brings back no item that has become evictable', async () => {
    const { cluster, restart, ask } = await startVolatile()
    await ask(set('session:1', 'old'))
    await configure(cluster, 'eviction keep none')
    await ask(set('session:1', 'new'))
    await restart({ isVolatile: false })
    expect(await ask(get('session:1'))).not.toContain('old')
  })

  test('cannot turn eviction off', async () => {
    const { cluster } = await startVolatile()
    expect(await configure(cluster, 'eviction evict none')).toContain('refused a volatile cache')
  })

  test('can make exceptions', async () => {
    const { cluster, restart, ask } = await startVolatile()
    await configure(cluster, 'eviction except session:lock:')
    await ask(set('session:1', 'v'), set('session:lock:1', 'v'))
    await restart()
    expect(await ask(get('session:1'), get('session:lock:1'))).toBe('VA 1 v EN')
    expect(await ask('stats settings\r\n')).toContain('except_prefixes session:lock:')
  })
})

describe('a lock', () => {
  test('under an evictable key is durable, unless an item has refused it', async () => {
    const { restart, ask } = await startVolatile()
    expect(await ask(set('taken', 'v'), lock('taken'), lock('k'), 'flush_all\r\n')).toBe(
      'STORED NS HD OK',
    )
    await restart()
    expect(await ask(get('taken'), get('k'), lock('k'))).toBe('EN VA 4 held NS')
  })

  test('does not return after it was replaced', async () => {
    const { restart, ask } = await startVolatile()
    expect(await ask(lock('k'), set('k', 'v'), get('k'))).toBe('HD STORED VA 1 v')
    expect(await ask(lock('j'), set('j', 'v'), 'flush_all\r\n', get('j'))).toBe('HD STORED OK EN')
    await restart({ isVolatile: false })
    expect(await ask(get('k'), get('j'))).toBe('EN EN')
  })

  test('leaves its key to the cache once it is deleted', async () => {
    const { ask, stall } = await startVolatile()
    await ask(lock('k'), set('k', 'v'), 'delete k\r\n')
    stall()
    expect(await ask(set('k', 'w'))).toBe('STORED')
  })

  test('does not uncover the item that it has replaced', async () => {
    const { ask } = await startVolatile()
    const requests = [set('k', 'old'), 'ms k 4 H T600\r\nheld\r\n', 'delete k\r\n', get('k')]
    expect(await ask(...requests)).toBe('STORED HD DELETED EN')
  })
})

describe('a numbered write', () => {
  test('is applied once', async () => {
    const { ask, once } = await withSession()
    const incr = once(1, 'incr k 1\r\n')
    expect(await ask(set('k', '0'), incr, incr, 'delete k\r\n', lock('k'), incr)).toBe(
      'STORED 1 1 DELETED HD 1',
    )
  })

  test.each([
    ['the flag', {}],
    ['no flag', { isVolatile: false }],
    ['the key kept', { keep: ['k'] }],
  ])('brings back no replaced value after a start with %s', async (_, settings) => {
    const { restart, ask, once } = await withSession()
    await ask(once(1, set('k', 'old')), set('k', 'new'))
    await restart(settings)
    expect(await ask(once(1, set('k', 'old')), get('k'))).toBe(`${OVER} EN`)
  })

  test('of a kept key is applied once across a restart', async () => {
    const { restart, ask, once } = await withSession()
    const incr = (number: number) => once(number, 'incr session:n 1\r\n')
    await ask(set('session:n', '0'), incr(1))
    await restart()
    expect(await ask(incr(1), incr(2), once(3, lock('k')))).toBe('1 2 HD')
  })

  test('that was refused a lock does not take it after a restart', async () => {
    const { restart, ask, once } = await withSession()
    expect(await ask(set('k', 'v'), once(1, lock('k')))).toBe('STORED NS')
    await restart()
    expect(await ask(once(1, lock('k')), get('k'))).toBe('NS EN')
  })

  test('keeps its place behind a kept write that times out', async () => {
    const { cluster, scenario, server, ask, once, stall } = await withSession()
    const client = scenario.connect(server)
    const resume = stall()
    const first = once(1, set('session:1', 'v')) + once(2, set('page', 'old'), 1)
    client.send(first)
    await cluster.pass(1_000)
    client.send(once(3, set('session:2', 'v'), 2) + once(4, set('page', 'new'), 3))
    expect(await client.reply()).toContain('outcome unknown')
    expect(await ask(get('page'))).toBe('EN')
    resume()
    await client.reply('STORED\r\nSTORED\r\n')
    expect(await ask(first, get('page'))).toBe('STORED STORED VA 3 new')
  })

  test.each([1_500, 2_500, 3_500, 4_500])(
    'of a proxy brings back no deleted value after the disk has stalled for %i ms',
    async (stallMs) => {
      const { cluster, scenario, ask, stall } = await startVolatile()
      const client = scenario.connect()
      await client.ask(set('session:0', 'v'))
      const resume = stall()
      client.send(set('session:1', 'v') + set('page', 'old'))
      await cluster.pass(1_000)
      client.send(`${set('session:2', 'v')}delete page\r\nmn\r\n`)
      await cluster.pass(stallMs - 1_000)
      resume()
      const replies = await client.reply('MN\r\n')
      expect(await ask(get('page'))).toBe('EN')
      expect(replies).toBe(`${'STORED\r\n'.repeat(3)}DELETED\r\nMN\r\n`)
    },
  )

  test('keeps its place if its predecessor is acknowledged while it is deferred', async () => {
    const { cluster, scenario, server, ask, session, once, stall } = await withSession()
    const client = scenario.connect(server)
    const resume = stall()
    client.send(once(1, set('a', 'v')) + once(2, set('session:other', 'v')))
    client.send(`${once(3, set('b', 'v'), 1)}${once(4, set('session:1', 'v'), 3)}mn\r\n`)
    await cluster.pass(100)
    await ask(`once ${session} 5 1\r\n${set('c', 'v')}`)
    resume()
    expect(await client.reply('MN\r\n')).toBe(`${'STORED\r\n'.repeat(4)}MN\r\n`)
  })

  test('is not overtaken if a restart has ended its session in the cache', async () => {
    const { restart, ask, once } = await withSession()
    await restart()
    const chain = [
      once(1, set('session:1', 'v')),
      once(2, set('page', 'v'), 1),
      once(3, set('session:2', 'v'), 2),
    ]
    expect(await ask(...chain)).toContain(`STORED ${OVER}`)
    expect(await ask(get('session:2'))).toBe('EN')
  })

  test('is dropped, and frees its key, if the write that timed out is not applied', async () => {
    const { cluster, ask, once, stall } = await withSession()
    const resume = stall()
    await ask(once(2, set('session:1', 'v'), 1), once(3, set('page', 'v'), 2))
    resume()
    await cluster.pass(100)
    expect(await ask(get('session:1'), get('page'), lock('page'))).toBe('EN EN HD')
  })

  test('may follow one of the other kind', async () => {
    const { restart, ask, once } = await withSession()
    const chain = [
      once(1, set('a', 'v')),
      once(2, set('session:1', 'v'), 1),
      once(3, set('b', 'v'), 2),
    ]
    expect(await ask(...chain)).toBe('STORED STORED STORED')
    expect(await ask(once(5, set('c', 'v'), 4))).toContain('the write before it was not applied')
    await restart()
    expect(await ask(get('session:1'))).toBe('VA 1 v')
  })
})
