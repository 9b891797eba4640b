/** `raftcached client import --from-memcached` and `raftcached client export --to-memcached`, against a real memcached. */

import { existsSync, rmSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { escapeKey } from '../../../src/protocol/escaped-key.ts'
import { chosenSeeds } from '../../simulation/harness/clusters/with-library.ts'
import { sectionOf } from '../../support/docs/sections.ts'
import { startStandalone } from '../../support/fixtures.ts'
import { freePorts } from '../../support/ports.ts'
import { seededRandom } from '../../support/random.ts'
import { runCli } from '../../support/run-cli.ts'
import {
  binaryClient,
  prepare,
  startCopy,
  startInterceptor,
  startRealMemcached,
} from './servers.ts'

test('it copies the kept keys with their flags and lifetimes, and refuses a second attempt', async () => {
  const { store, copy, old, fresh } = await prepare()
  const inAYear = Math.floor(Date.now() / 1000) + 31_536_000
  await Promise.all([
    old.set('s:a', '1', 600, 7),
    old.set('s:b', '2', inAYear),
    old.set('s:c\nd e', '3'),
    old.set('page', '4'),
  ])
  expect(await copy().ended).toMatchObject({ code: 0, last: { sourceKeys: 3, targetKeys: 3 } })
  const text = await store.connect()
  expect(await text.request('mg s:a f t\r\n')).toMatch(/^HD f7 t(59\d|600)$/)
  expect(await text.request('mg s:b t\r\n')).toMatch(/^HD t3153(599|600)\d$/)
  text.close()
  expect([await fresh.get('s:c\nd e'), await fresh.get('page')]).toEqual(['3', null])
  expect(existsSync(join(store.directory, 'memcached-import.state'))).toBe(false)

  await Promise.all([old.delete('s:a'), fresh.set('s:b', 'rehearsed'), fresh.set('other', 'stays')])
  expect(await copy().ended).toMatchObject({ code: 3, last: { error: 'conflict' } })
  expect((await copy('--replace').ended).code).toBe(0)
  expect(await Promise.all(['s:a', 's:b', 'other'].map(fresh.get))).toEqual([null, '2', 'stays'])
  expect((await copy('--prefix', 'page').ended).last).toMatchObject({ sourceKeys: 1 })
})

test('it extends an expiry, and passes on neither a shorter one nor the expiry itself', async () => {
  const { store, copy, old, fresh } = await prepare()
  await Promise.all([
    old.set('s:longer', 'v', 100),
    old.set('s:touched', 'v', 100),
    old.set('s:brief', 'v', 6),
  ])
  const following = copy('--follow')
  await following.caughtUp()
  await Promise.all([fresh.touch('s:touched', 900), fresh.touch('s:brief', 900)])
  await Promise.all([old.touch('s:longer', 900), old.set('s:touched', 'w', 100)])
  await sleep(6_500)
  expect((await following.stop()).code).toBe(0)
  const text = await store.connect()
  for (const key of ['s:longer', 's:touched', 's:brief']) {
    expect(await text.request(`mg ${key} t\r\n`)).toMatch(/^HD t[89]\d\d$/)
  }
  text.close()
  expect(await fresh.get('s:touched')).toBe('w')
})

test.each(['restart', 'flush'])(
  'it stops after a %s of memcached, and deletes nothing',
  async (how) => {
    const { memcached, copy, old, fresh } = await prepare()
    await old.set('s:a', '1')
    const following = copy('--follow')
    await following.caughtUp()
    if (how === 'flush') await old.flush()
    else await memcached.stop().then(() => startRealMemcached([], memcached.port))
    expect((await following.ended).last?.message).toContain('was restarted, flushed or replaced')
    expect((await copy('--follow', '--replace').ended).last?.message).toContain('has no keys')
    expect(await fresh.get('s:a')).toBe('1')
  },
)

test('it outlasts a restart of the store, and continues after its last pass only if asked', async () => {
  const { store, copy, old } = await prepare()
  await old.set('s:a', '1')
  const following = copy('--follow')
  await following.caughtUp()
  await store.kill()
  await old.set('s:a', '2')
  await store.start()
  expect((await following.stop()).code).toBe(0)
  await old.set('s:b', '3')
  expect((await copy('--follow').ended).last?.message).toContain('--resume')
  expect((await copy('--resume').ended).code).toBe(0)
  expect(await Promise.all(['s:a', 's:b'].map(binaryClient(store.port).get))).toEqual(['2', '3'])
})

test('of several servers, the item that was accessed last counts, also once it is deleted', async () => {
  const { store, memcached, old, fresh } = await prepare()
  const other = await startRealMemcached()
  const current = binaryClient(other.port)
  await old.set('s:a', 'stale')
  await sleep(3_100)
  await current.set('s:a', 'current')
  const following = startCopy(
    store,
    'import',
    '--follow',
    '--from-memcached',
    memcached.address,
    other.address,
  )
  await following.caughtUp()
  expect(await fresh.get('s:a')).toBe('current')
  await current.delete('s:a')
  await following.caughtUp()
  expect((await following.stop()).code).toBe(0)
  expect(await fresh.get('s:a')).toBeNull()
})

test('--replace removes nothing for the store itself, an empty source, or a repeated command', async () => {
  const { store, copy, old, fresh } = await prepare()
  await fresh.set('s:a', 'stays')
  const itself = startCopy(store, 'export', '--to-memcached', store.address, '--replace')
  expect((await itself.ended).last?.message).toContain('is raftcached')
  expect((await copy('--replace').ended).last?.message).toContain('has no keys')
  expect(await fresh.get('s:a')).toBe('stays')
  await old.set('s:b', '1')
  for (const signal of ['SIGHUP', 'SIGINT'] as const) {
    const following = copy('--replace', '--follow')
    await following.caughtUp()
    await fresh.set(`s:${signal}`, 'login')
    await following.stop(signal)
  }
  expect((await copy('--replace', '--follow').ended).last?.message).toContain('--resume')
  expect(await Promise.all(['s:SIGHUP', 's:SIGINT'].map(fresh.get))).toEqual(['login', 'login'])
})

test('the copy of the Kubernetes guide deletes no session if it is repeated in a new pod', async () => {
  const { store, copy, old, fresh } = await prepare()
  const section = sectionOf('deployments/kubernetes', 'Move from memcached')
  const flags = /--from-memcached \S+ (.*--follow.*)/.exec(section)?.[1]?.split(' ') ?? []
  await old.set('s:old', '1')
  const following = copy(...flags)
  await following.caughtUp()
  await fresh.set('s:new', 'login')
  expect((await following.stop()).code).toBe(0)
  rmSync(join(store.directory, 'memcached-import.state'))
  const repeated = copy(...flags)
  await expect(repeated.caughtUp()).rejects.toThrow('already has 2 keys')
  expect(await fresh.get('s:new')).toBe('login')
})

const KNOWN_SESSION = `memc.sess.key.${'a1'.repeat(13)}`

test('it copies well-known sessions that keep omits', async () => {
  const { copy, old, fresh } = await prepare()
  await old.set(KNOWN_SESSION, 'v')
  expect((await copy().ended).code).toBe(0)
  expect(await fresh.get(KNOWN_SESSION)).toBe('v')
})

test('it warns of sessions that --prefix omits, and passes on a shorter lifetime', async () => {
  const { store, copy, old } = await prepare()
  await Promise.all([old.set(KNOWN_SESSION, 'v'), old.set('s:a', 'v')])
  const following = copy('--follow', '--prefix', 's:')
  await following.caughtUp()
  await old.touch('s:a', 50)
  expect((await following.stop()).stderr).toContain('memc.sess.key. are NOT copied')
  const text = await store.connect()
  expect(await text.request('mg s:a t\r\n')).toMatch(/^HD t[345]\d$/)
  text.close()
})

test('a target that evicts copies makes the copy fail', async () => {
  const { memcached, store, fresh } = await prepare(['-m', '2'])
  for (let at = 0; at < 500; at++) await fresh.set(`s:${at}`, 'x'.repeat(10_000))
  const { code, last } = await startCopy(store, 'export', '--to-memcached', memcached.address).ended
  expect([code, last?.message]).toEqual([4, expect.stringContaining('the copy is incomplete')])
})

test('a logout is passed on after the reply to its copy was lost', async () => {
  const { memcached, store, old, fresh } = await prepare()
  await Promise.all([fresh.set('s:a', '1'), fresh.set('s:b', '1')])
  const interceptor = await startInterceptor(memcached.port, /^HD c/, async () => {
    await Promise.all([fresh.delete('s:a'), fresh.set('s:b', '2')])
    return null
  })
  expect((await startCopy(store, 'export', '--to-memcached', interceptor.address).ended).code).toBe(
    0,
  )
  expect([interceptor.isDue, await old.get('s:a'), await old.get('s:b')]).toEqual([
    false,
    null,
    '2',
  ])
})

test('a server that fails on large batches gets smaller ones', async () => {
  const { memcached, store, old } = await prepare()
  await Promise.all(Array.from({ length: 600 }, (_, at) => old.set(`s:${at}`, 'v')))
  const port = await freePorts(1)
  const interceptor = net.createServer((client) => {
    const server = net.connect(memcached.port, '127.0.0.1').on('error', () => {})
    server.pipe(client.on('error', () => {}))
    client.on('data', (chunk) => {
      if (`${chunk}`.split('\n').length > 200) client.destroy()
      else server.write(chunk)
    })
  })
  interceptor.listen(port, '127.0.0.1')
  onTestFinished(() => void interceptor.close())
  const { ended } = startCopy(store, 'import', '--from-memcached', `127.0.0.1:${port}`)
  expect(await ended).toMatchObject({ code: 0, last: { targetKeys: 600 } })
})

test('an item that the store refuses makes the copy fail', async () => {
  const { copy, old, fresh } = await prepare(['-I', '4m'])
  await Promise.all([old.set('s:large', 'x'.repeat(2_000_000)), old.set('s:small', 'v')])
  const { code, last } = await copy().ended
  expect([code, await fresh.get('s:small')]).toEqual([4, 'v'])
  expect(last?.message).toMatch(/incomplete.*s:large.*too large/)
})

test.each([
  [['-C'], 'no CAS uniques'],
  [['-X'], 'does not list its keys'],
  [['-o', 'no_lru_crawler'], 'does not list its keys'],
  [['-Y'], 'requires a login'],
])('a memcached with %j is refused', async (flags, message) => {
  const store = await startStandalone('--keep', 's:')
  const users = join(store.directory, 'users')
  writeFileSync(users, 'anna:secret\n')
  const { address } = await startRealMemcached(flags[0] === '-Y' ? ['-Y', users] : flags)
  const { code, last } = await startCopy(store, 'import', '--from-memcached', address).ended
  expect(code).not.toBe(0)
  expect(last?.message).toContain(message)
})

test.each([
  ['a busy crawler', /^key=.*END\r\n$/s, 'BUSY currently processing crawler request\r\n', 0],
  ['a listing that is cut short', /END\r\n(?<=key=.*)/s, null, 0],
  ['the reply to another request', / O0\b/, ' O1', 4],
  ['an old version', /version 1\.\d+\.\d+/, 'version 1.6.9', 4],
])('%s is retried or reported', async (_, pattern, replacement, code) => {
  const { memcached, store, old, fresh } = await prepare()
  await old.set('s:a', '1')
  const interceptor = await startInterceptor(
    memcached.port,
    pattern,
    async (text) => replacement && text.replace(pattern, replacement),
  )
  const ended = await startCopy(store, 'import', '--from-memcached', interceptor.address).ended
  expect([interceptor.isDue, ended.code, await fresh.get('s:a')]).toEqual([
    false,
    code,
    code === 0 ? '1' : null,
  ])
})

test('a dry run needs no store, and prints the command that fits', async () => {
  const { port, address } = await startRealMemcached(['-m', '128'])
  const old = binaryClient(port)
  for (let at = 0; at < 20; at++) {
    await old.set(`memc.sess.key.${'a1'.repeat(12)}${at + 10}`, 'v')
    await old.set(`views:page:${at}`, 'v')
  }
  const { stdout } = await runCli('client', ['import', '--from-memcached', address, '--dry-run'])
  expect(stdout).toMatch(/ 20 .* memc\.sess\.key\. {2}\(sessions of PHP/)
  expect(stdout).toMatch(/ 20 .* views:page:\n/)
  expect(stdout).toContain(
    `raftcached serve -p ${port} -l 127.0.0.1 -m 128 --keep memc.sess.key. --except memc.sess.key.lock. --cache-mode --volatile-cache`,
  )
})

const DIRECTIONS = chosenSeeds(2).flatMap((seed) =>
  ['import', 'export'].map((verb) => [verb, seed] as const),
)

test.each(DIRECTIONS)(
  '%s of any keys, while both sides change and the copy is killed: seed %d',
  async (verb, seed) => {
    const { memcached, store, old, fresh } = await prepare()
    const [source, target] = verb === 'import' ? [old, fresh] : [fresh, old]
    const random = seededRandom(seed)
    const below = (count: number) => Math.floor(random() * count)
    const bytes = (count: number) =>
      String.fromCharCode(...Array.from({ length: count }, () => below(256)))
    // The store has no keys above 186 bytes with a space or a line feed.
    const longKey = () => `s:${bytes(185 + below(64)).replace(/[ \n]/g, '\0')}`
    const keys = [
      ...new Set(
        Array.from({ length: 400 }, () => (below(8) === 0 ? longKey() : `s:${bytes(below(40))}`)),
      ),
    ]
    const expected = new Map<string, string | null>()
    const moved = new Set<string>()
    const change = async (side: typeof old, key: string) => {
      const value = below(4) === 0 ? null : bytes(below(300))
      await (value === null ? side.delete(key) : side.set(key, value, below(2) * 1_000))
      if (side === target || !moved.has(key)) expected.set(key, value)
    }
    for (const key of keys) await change(source, key)
    const start = () =>
      startCopy(
        store,
        verb,
        `--${verb === 'import' ? 'from' : 'to'}-memcached`,
        memcached.address,
        '--follow',
      )
    let following = start()
    for (let round = 0; round < 6; round++) {
      await following.caughtUp()
      for (const key of keys.filter((each) => expected.get(each) !== null && below(10) === 0)) {
        moved.add(key)
        await change(target, key)
      }
      if (round % 3 === 1) {
        await following.stop('SIGKILL')
        following = start()
      }
      for (const key of keys) if (below(3) === 0) await change(source, key)
    }
    expect((await following.stop()).code).toBe(0)
    const found = await Promise.all(keys.map(target.get))
    expect(keys.filter((key, at) => found[at] !== expected.get(key)).map(escapeKey)).toEqual([])
  },
)

test('cached pages that look like sessions fail neither an import nor an export', async () => {
  const memcached = await startRealMemcached(['-m', '4'])
  const store = await startStandalone('--keep', 's:', '--cache-mode')
  const [old, fresh] = [binaryClient(memcached.port), binaryClient(store.port)]
  const pages = Array.from({ length: 400 }, (_, at) => `page:${`${at}`.padStart(32, 'a')}`)
  await Promise.all([
    old.set('s:a', '1'),
    ...pages.map((key) => fresh.set(key, 'x'.repeat(20_000))),
  ])
  expect((await startCopy(store, 'import', '--from-memcached', memcached.address).ended).code).toBe(
    0,
  )
  const back = startCopy(store, 'export', '--to-memcached', memcached.address, '--replace')
  expect(await back.ended).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('may be sessions'),
  })
  expect(await old.get('s:a')).toBe('1')
})
