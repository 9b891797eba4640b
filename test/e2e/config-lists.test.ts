/** Changes of the eviction lists and modes, and how they combine with the options of a start. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { prepareStandalone } from '../support/fixtures.ts'
import { flush, keysOf, missingItems, storeItems } from '../support/items.ts'
import { longTest } from '../support/long.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import type { TestStandalone } from '../support/standalone.ts'

const MIB = 2 ** 20
const SESSIONS = keysOf('session:', 30)
const LOCKS = keysOf('session:lock.', 7)
const CARTS = keysOf('cart:', 1_200)
const PAGES = keysOf('page:', 50)
const ALL = [...SESSIONS, ...LOCKS, ...CARTS, ...PAGES]

/** The arguments of a command line for the server at this port. */
const at = (port: number, line: string) => [...line.split(' '), '--server', `127.0.0.1:${port}`]
const store = (port: number, line: string) => runCli('store', at(port, line))

/** @returns the printed list, and how many items became kept and evictable. */
async function change(port: number, edit: string): Promise<[string, number, number]> {
  const { stdout, stderr } = await store(port, `config ${edit}`)
  const [, kept, evictable] = /(\d+) items? became kept, and (\d+) became cache/.exec(stderr) ?? []
  return [stdout.trimEnd(), Number(kept), Number(evictable)]
}

/** Begins with `keep session:` and `evict all`, and ends with only the carts kept. */
async function expectCountedChanges(port: number): Promise<void> {
  await storeItems(port, ALL)
  for (const [edit, ...expected] of [
    ['except --add session:lock.', 'except: session:lock.', 0, 7],
    ['except --remove session:lock.', 'except: none', 7, 0],
    ['keep --add page: unused:', 'keep: session: page: unused:', 50, 0],
    ['keep --add page:', 'keep: session: page: unused:', 0, 0],
    ['keep --remove session:', 'keep: page: unused:', 0, 37],
    ['keep page: cart:', 'keep: page: cart:', 1_200, 0],
    ['keep --remove page:', 'keep: cart:', 0, 50],
  ] as const) {
    expect(await change(port, edit), edit).toEqual(expected)
    expect(await missingItems(port, ALL), edit).toEqual([])
  }
}

test.each(['--cache-mode', '--volatile-cache'])(
  'with %s, a change of a list counts its items, deletes none, and is durable',
  async (mode) => {
    const served = await prepareStandalone()
    await served.start('--keep', 'session:', mode)
    await expectCountedChanges(served.port)
    await served.kill()
    await served.start('--keep', 'session:', mode)
    expect(await missingItems(served.port, ALL)).toEqual([...SESSIONS, ...LOCKS, ...PAGES])
    expect(await change(served.port, 'keep none')).toEqual(['keep: none', 0, 1_200])
    expect(await missingItems(served.port, CARTS)).toEqual([])
  },
)

test('with two shards, the counts include every item once, and both shards get the lists', async () => {
  const place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }
  const servers = [place, place, place, place]
  const cluster = await TestCluster.launch({ balancer: place, servers, shards: 2 })
  onTestFinished(() => cluster.stop())
  await cluster.ready()
  const { cport } = cluster.servers[0] as ServerProcess
  for (const edit of ['keep session:', 'evict all', 'cache-mode on']) {
    await runCli('store', ['config', ...edit.split(' '), '--lbport', cluster.lbcport])
  }
  await expectCountedChanges(cport)
  await expect(store(cport, 'config keep page:')).rejects.toThrow('stop keeping 1200 items')
  await flush(cport)
  expect(await missingItems(cport, ALL)).toEqual([...SESSIONS, ...LOCKS, ...PAGES])
})

test('--add and --remove edit evict too, and a mistaken use changes nothing', async () => {
  const served = await prepareStandalone()
  const { port } = served
  await served.start('--keep', 'session:', '--evict', 'page:')
  await storeItems(port, ALL)
  expect(await change(port, 'evict --add cart:')).toEqual(['evict: page: cart:', 0, 1_200])
  expect(await change(port, 'evict --remove page:')).toEqual(['evict: cart:', 50, 0])

  const before = await served.stats('settings')
  for (const [edit, code, message] of [
    ['keep --remove cart:', 0, 'warning: keep does not list cart:'],
    ['keep --add', 1, '--add and --remove need a list and prefixes'],
    ['when-full --add evict', 1, '--add and --remove need a list and prefixes'],
    ['keep --add --remove session:', 1, 'cannot be used with'],
  ] as const) {
    const ended = await tryCli('store', at(port, `config ${edit}`))
    expect(ended, edit).toMatchObject({ code, stderr: expect.stringContaining(message) })
  }
  expect(await served.stats('settings')).toEqual(before)
})

test('a new list is refused if it omits an entry that keeps items', async () => {
  const served = await prepareStandalone()
  const { port } = served
  await served.start('--keep', 'session:', 'unused:', '--keep-id', 'page:{hex:32}')
  await storeItems(port, ALL)
  const before = await served.stats('settings')
  for (const [edit, loss, removal] of [
    ['keep cart:', '37 items', 'keep --remove session: unused:'],
    ['keep session:lock. unused:', '30 items', 'keep --remove session:'],
    ['keep-id {hex:16}', '50 items', "keep-id --remove 'page:{hex:32}'"],
  ] as const) {
    const { code, stderr } = await tryCli('store', at(port, `config ${edit}`))
    expect(code, edit).toBe(1)
    for (const text of [`stop keeping ${loss}`, '--add', removal]) expect(stderr).toContain(text)
  }
  expect(await served.stats('settings')).toEqual(before)

  expect(await change(port, 'keep sess')).toEqual(['keep: sess page:{hex:32}', 0, 0])
  await store(port, 'config keep-id none')
  await store(port, 'config keep all')
  expect(await change(port, 'keep cart:')).toEqual(['keep: cart:', 0, 87])
})

async function expectNoRoomForCarts(served: TestStandalone): Promise<void> {
  const before = await served.stats('settings')
  expect(await tryCli('store', at(served.port, 'config keep --add cart:'))).toMatchObject({
    code: 1,
    stdout: '',
    stderr: expect.stringMatching(/the disk has no room .* the settings are unchanged/),
  })
  expect(await served.stats('settings')).toEqual(before)
}

test('a disk that is within its reserve refuses to keep more items, and nothing changes', async () => {
  const served = await prepareStandalone()
  const flags = ['--keep', 'session:', '--volatile-cache']
  await served.start(...flags)
  await storeItems(served.port, SESSIONS)
  await served.kill()
  const { blocks, bsize } = statfsSync(served.data)
  await served.start(...flags, '--disk-reserve', `${blocks * bsize}`)
  await storeItems(served.port, CARTS)
  await expectNoRoomForCarts(served)
  expect(await missingItems(served.port, [...SESSIONS, ...CARTS])).toEqual([])
  await served.kill()
  await served.start(...flags)
  expect(await missingItems(served.port, [...SESSIONS, ...CARTS])).toEqual(CARTS)
})

longTest(
  'a change whose items do not fit on a small disk is refused until space is freed',
  async ({ skip }) => {
    const served = await prepareStandalone()
    const { port, data } = served
    mkdirSync(data)
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=128m', 'tmpfs', data], { stdio: 'ignore' })
    } catch {
      skip('mounting a small disk needs root')
    }
    onTestFinished(async () => {
      await served.kill()
      execFileSync('umount', [data])
    })
    const flags = ['--keep', 'session:', '--volatile-cache', '--disk-reserve', '8m']
    await served.start(...flags)
    await storeItems(port, SESSIONS)
    await storeItems(port, CARTS, 16_000)
    const freeBytes = async () => Number((await served.stats()).disk_free)
    const ballast = join(data, 'ballast')
    const { bavail, bsize } = statfsSync(data)
    writeFileSync(ballast, Buffer.alloc(bavail * bsize - 20 * MIB))
    await eventually('the server sees the ballast', async () => (await freeBytes()) < 32 * MIB)

    await expectNoRoomForCarts(served)
    await storeItems(port, LOCKS)
    expect(await missingItems(port, ALL)).toEqual(PAGES)

    rmSync(ballast)
    await eventually('the server sees the free space', async () => (await freeBytes()) > 64 * MIB)
    expect(await change(port, 'keep --add cart:')).toEqual(['keep: session: cart:', 1_200, 0])
    await served.kill()
    await served.start(...flags)
    expect(await missingItems(port, ALL)).toEqual(PAGES)
  },
)

test.each([
  ['-M', [], ['never evicted']],
  ['--keep session:', ['cache-mode: on'], ['never evicted', 'cache mode']],
  ['--keep session: --no-cache-mode', [], ['never evicted', 'on disk']],
  [
    '--cache-mode --when-full evict',
    ['cache-mode: on', 'when-full: evict'],
    ['evicted only as a last resort', 'cache mode'],
  ],
  ['--volatile-cache', ['volatile-cache: on'], ['never evicted', 'volatile cache']],
])('config and status show the modes of %s', async (flags, inConfig, inStatus) => {
  const served = await prepareStandalone()
  await served.start(...flags.split(' '))
  const modes =
    /^(cache-mode|when-full|volatile-cache): [\w ]+|(?<=^ +)(never evicted|evicted only|on disk|cache mode|volatile cache)[\w ]*/gm
  const shownBy = async (line: string) => (await store(served.port, line)).stdout.match(modes) ?? []
  expect(await Promise.all(['config', 'status'].map(shownBy))).toEqual([inConfig, inStatus])
})

// ---------------------------------------------------------------- the options of a start

type Options = Readonly<Record<string, string | true>>

const OPTIONS: Options = {
  'max-item-size': '2m',
  keep: 'session:',
  except: 'session:lock.',
  evict: 'page:',
  'cache-mode': true,
  'when-full': 'evict',
}

const FROM_OPTIONS = {
  item_size_max: `${2 * MIB}`,
  keep_prefixes: 'session:',
  except_prefixes: 'session:lock.',
  evict_prefixes: 'page:',
  cache_mode: 'on',
  when_full: 'evict',
}

function flagsOf(options: Options): string[][] {
  return Object.entries(options).map(([name, value]) => [
    `--${name}`,
    ...(value === true ? [] : [value]),
  ])
}

const STARTS: Record<string, (served: TestStandalone, options: Options) => Promise<void>> = {
  flags: (served, options) => served.start(...flagsOf(options).flat()),
  variables: (served, options) => {
    for (const [name, value] of Object.entries(options)) {
      served.env[`RAFTCACHED_${name.replaceAll('-', '_').toUpperCase()}`] = `${value}`
    }
    return served.start()
  },
  'a --config file': (served, options) => {
    const path = join(served.directory, 'memcached.conf')
    writeFileSync(
      path,
      flagsOf(options)
        .map((words) => `${words.join(' ')}\n`)
        .join(''),
    )
    return served.start('--config', path)
  },
}

test.each(Object.entries(STARTS))(
  'unchanged options from %s undo no raftcached config, and a changed one applies',
  async (_, start) => {
    const served = await prepareStandalone()
    const options = { ...OPTIONS, 'volatile-cache': true } as const
    await start(served, options)
    expect(await served.stats('settings')).toMatchObject(FROM_OPTIONS)
    const edits = [
      'item-size 1m',
      'keep --add cart:',
      'except cart:lock.',
      'evict all',
      'cache-mode off',
      'when-full refuse',
    ]
    for (const edit of edits) await store(served.port, `config ${edit}`)
    const configured = await served.stats('settings')
    for (const [name, value] of Object.entries(FROM_OPTIONS))
      expect(configured[name], name).not.toBe(value)
    await storeItems(served.port, ALL)

    // After a crash the settings come from the log, and after a graceful stop from the snapshot.
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      await served.kill(signal)
      await start(served, options)
      expect(await served.stats('settings')).toEqual(configured)
      expect(await missingItems(served.port, ALL)).toEqual(PAGES)
      // The lists `keep` and `evict` still cover their options.
      expect(served.log.match(/the options differ from the stored setting/g)).toHaveLength(
        edits.length - 2,
      )
    }

    await served.kill()
    await start(served, { ...options, keep: 'sess' })
    expect(await served.stats('settings')).toEqual({ ...configured, keep_prefixes: 'sess,cart:' })
    expect(await missingItems(served.port, ALL)).toEqual(PAGES)
  },
)

test.each([
  ['-M', 'all', 'on'],
  ['-m64', 'none', 'off'],
])('an unchanged %s does not undo raftcached config evict %s', async (flag, list, evictions) => {
  const served = await prepareStandalone()
  await served.start(flag)
  await store(served.port, `config evict ${list}`)
  await served.kill()
  await served.start(flag)
  expect(await served.stats('settings')).toMatchObject({ evictions })
})

test('servers that bootstrap a cluster give it their options, and later starts change nothing', async () => {
  const cluster = await TestCluster.prepare(0)
  onTestFinished(() => cluster.stop())
  cluster.startBalancer()
  const servers = [await prepareStandalone(), await prepareStandalone()]
  const [{ port }] = servers as [TestStandalone]
  const start = (served: TestStandalone, options = OPTIONS) => {
    const peer = ['--join', `127.0.0.1:${cluster.lbsport}`, '--sport', `${served.port + 2}`]
    return served.start(...peer, ...flagsOf(options).flat())
  }
  const expectEverywhere = async (settings: Record<string, string>) => {
    for (const served of servers) {
      await eventually('a write', () => storeItems(served.port, LOCKS).then(() => true))
      expect(await missingItems(served.port, LOCKS)).toEqual([])
      // While a server catches up, another executes its requests, but not `stats`.
      await expect.poll(() => served.stats('settings'), { timeout: 10_000 }).toMatchObject(settings)
    }
  }
  await Promise.all(servers.map((served) => start(served)))
  await expectEverywhere(FROM_OPTIONS)
  await storeItems(port, ALL)
  await store(port, 'config keep --add cart:')
  await store(port, 'config when-full refuse')

  await Promise.all(servers.map((served) => served.kill()))
  await Promise.all(servers.map((served) => start(served)))
  const newcomer = await prepareStandalone()
  servers.push(newcomer)
  await start(newcomer, { keep: 'other:', 'max-item-size': '4m' })
  await expectEverywhere({ ...FROM_OPTIONS, keep_prefixes: 'session:,cart:', when_full: 'refuse' })
  await flush(port)
  expect(await missingItems(port, ALL)).toEqual(PAGES)
})

test('the word of a setting may have capital letters', async () => {
  const served = await prepareStandalone()
  await served.start('--keep', 'session:', '--when-full', 'evict')
  for (const change of ['when-full REFUSE', 'reads Lease', 'cache-mode ON', 'growth OFF'])
    await store(served.port, `config ${change}`)
  expect(await served.stats('settings')).toMatchObject({
    when_full: 'refuse',
    read_mode: 'lease',
    cache_mode: 'on',
    growth: 'off',
  })
  for (const change of ['cache-mode off', 'keep none']) await store(served.port, `config ${change}`)
  for (const [change, printed] of [
    ['evict None', 'none'],
    ['evict --add ALL', 'ALL'],
    ['evict --remove ALL', 'none'],
    ['evict ALL', 'all'],
  ])
    expect((await store(served.port, `config ${change}`)).stdout).toBe(`evict: ${printed}\n`)
})

test('with --timeout, printing the settings waits for a server that cannot tell them yet', async () => {
  const served = await prepareStandalone()
  const once = await tryCli('store', at(served.port, 'config keep'))
  expect(once).toMatchObject({ code: 1, stderr: expect.not.stringContaining('(given up)') })
  const brief = await tryCli('store', at(served.port, 'config keep --timeout 500'))
  expect(brief).toMatchObject({ code: 1, stderr: expect.stringContaining('(given up)') })
  const patient = store(served.port, 'config keep --timeout 30000')
  await served.start('--keep', 'session:')
  expect((await patient).stdout).toBe('keep: session:\n')
})
