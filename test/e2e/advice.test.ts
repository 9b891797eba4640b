/**
 * The commands that `raftcached status` recommends work. Each test provokes a problem, takes the command
 * from the status, and adds only what the advice leaves to the operator, such as addresses and paths.
 * test/unit/advice.test.ts parses the commands and flags of all messages.
 */
import { cpSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { LOOPBACK, type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { startStandalone, stopAfterTest } from '../support/fixtures.ts'
import { flush, keysOf, missingItems, storeItems, tryItems, withClient } from '../support/items.ts'
import { longTest } from '../support/long.ts'
import { Operator, quote } from '../support/operator.ts'
import { freePorts } from '../support/ports.ts'
import { kill } from '../support/processes.ts'
import { runCli } from '../support/run-cli.ts'
import type { TestStandalone } from '../support/standalone.ts'

const DJANGO = ':1:django.contrib.sessions.cache'
const SESSIONS = keysOf(DJANGO, 50)
/** A backup is overdue, and a migration stalled, only after this long. */
const MINUTE_MS = 60_000
/** A load balancer gives advice only after this long without a leader. */
const LEADERLESS_MS = 10_000

type Three = [ServerProcess, ServerProcess, ServerProcess]

/** The body of a test that has to run these commands. */
function following(commands: readonly string[], body: (operator: Operator) => Promise<void>) {
  return async () => {
    const operator = new Operator()
    await body(operator)
    // A server may name the program by its path.
    const run = operator.history.map((line) =>
      line
        .replace(/^node .*?raftcached\.js'?/, 'raftcached')
        .split(' ', 2)
        .join(' '),
    )
    for (const command of commands) expect(run).toContain(command)
  }
}

/** Starts `raftcached serve`, and stores the sessions. */
async function serve(operator: Operator, ...flags: string[]): Promise<TestStandalone> {
  const served = await startStandalone(...flags)
  await storeItems(served.port, SESSIONS)
  operator.at = ['--server', served.address]
  return served
}

function operate(operator: Operator, cluster: TestCluster): TestCluster {
  stopAfterTest(cluster)
  operator.at = ['--lb', `127.0.0.1:${cluster.lbcport}`]
  return cluster
}

/** Starts a cluster, and stores the sessions. */
async function launch(
  operator: Operator,
  count: number,
  shards: number,
  ...flags: string[]
): Promise<TestCluster> {
  const servers = Array.from({ length: count }, () => LOOPBACK)
  const cluster = operate(
    operator,
    await TestCluster.launch({ balancer: LOOPBACK, servers, shards }, ...flags),
  )
  await cluster.ready()
  await storeItems((await cluster.leader()).cport, SESSIONS)
  return cluster
}

async function serversOf(operator: Operator, cluster: TestCluster, shard: number): Promise<Three> {
  const members = (await operator.status()).members.filter((member) => member.shard === shard)
  return cluster.servers.filter(({ cport }) =>
    members.some((each) => each.cport === cport),
  ) as Three
}

async function destroy(cluster: TestCluster, servers: readonly ServerProcess[]): Promise<void> {
  await Promise.all(servers.map((server) => cluster.killServer(server)))
  for (const { directory } of servers) rmSync(directory, { recursive: true })
}

/** The sessions are there, and another user can log in. */
async function expectSessions(port: number, sessions = SESSIONS): Promise<void> {
  expect(await missingItems(port, sessions)).toEqual([])
  await storeItems(port, keysOf(DJANGO, 1, SESSIONS.length), 1_000)
}

/** Adds sessions that nobody returns to, with values of this share of `-m`, while the users are active. */
async function crawl(served: TestStandalone, share: number, first: number): Promise<string[]> {
  const count = Math.round((share * Number((await served.stats()).limit_maxbytes)) / 10 / 8_000)
  const replies = new Set<string>()
  for (let round = 0; round < 10; round++) {
    expect(await missingItems(served.port, SESSIONS)).toEqual([])
    const keys = keysOf(DJANGO, count, first + round * count)
    for (const reply of await tryItems(served.port, keys, 8_000)) replies.add(reply)
  }
  return [...replies]
}

// ---------------------------------------------------------------- sessions and memory

test(
  'sessionsVolatile is advisory, and after its commands the sessions survive a crash',
  following(['raftcached config'], async (operator) => {
    // This takes all three edits of the lists, and a prefix that needs both quotes and `--`.
    const flags = ['--volatile-cache', '--keep', 'cart:', 'memc.', '--except', 'memc.sess.']
    const served = await serve(operator, ...flags)
    const others = ['cart:', 'memc.sess.key.', `-bob's$site${DJANGO}`].flatMap((prefix) =>
      keysOf(prefix, 5),
    )
    const evictable = [...keysOf('memc.sess.key.lock.', 1), ...keysOf('page:', 1)]
    await storeItems(served.port, [...others, ...evictable])
    expect((await operator.find('sessionsVolatile')).commands).toHaveLength(3)
    expect(await operator.exitStatuses()).toEqual([0, 0])

    await operator.followScreen()
    expect(await operator.status()).toMatchObject({ problems: [], differences: [] })
    await served.kill()
    await served.start(...flags)
    await expectSessions(served.port, [...SESSIONS, ...others])
    expect(await missingItems(served.port, evictable)).toEqual(evictable)
    expect(await operator.status()).toMatchObject({ problems: [], differences: [] })
  }),
)

test(
  'a mistyped prefix: raftcached usage shows the right one, and the command protects its sessions',
  following(['raftcached usage'], async (operator) => {
    const served = await serve(operator, '-m', '2', '--cache-mode', '--keep', 'django:')
    // The server corrects the mistake by itself, unless the operator undoes that.
    await eventually('the prefix is kept', () => served.log.includes(`${DJANGO} are now kept`))
    await runCli('store', ['config', 'keep', '--remove', DJANGO, ...operator.at])
    await eventually('the count', async () => (await operator.status()).problems.length > 0)
    expect(await operator.status()).toMatchObject({
      problems: [{ code: 'sessionsNotKept' }],
      differences: [{ text: expect.stringContaining('Django sessions can be evicted') }],
    })
    expect(await operator.exitStatuses()).toEqual([0, 0])
    await operator.followScreen()

    await storeItems(served.port, keysOf('page:', 500), 8_000)
    const { differences } = await operator.status()
    expect(differences).toMatchObject([{ text: expect.stringContaining('django: matches no key') }])
    const usage = quote(differences[0]?.text ?? '', /raftcached .*$/)
    expect(await operator.run(usage, ...operator.at)).toContain(DJANGO)
    await flush(served.port)
    await expectSessions(served.port)
  }),
)

longTest(
  'memoryLow: after its command, no write is refused',
  following([], async (operator) => {
    const served = await serve(operator, '-m', '24', '--keep', DJANGO)
    expect(await crawl(served, 0.9, 10_000)).toEqual(['STORED'])
    await operator.find('memoryLow')
    await operator.followScreen()
    await operator.awaitHealth('keptNearLimit')
    expect(await crawl(served, 0.2, 20_000)).toEqual(['STORED'])
    await expectSessions(served.port)
  }),
)

test(
  'memoryFull: after its command, writes succeed and active users stay logged in',
  following(['raftcached config'], async (operator) => {
    const served = await serve(operator, '-m', '4', '--keep', DJANGO, '--volatile-cache')
    expect(await crawl(served, 1.1, 10_000)).toContainEqual(
      expect.stringContaining('out of memory'),
    )
    await operator.find('memoryFull')
    expect(await operator.exitStatuses()).toEqual([1, 0])
    await operator.followScreen()
    expect(await crawl(served, 2, 20_000)).toEqual(['STORED'])
    await operator.awaitHealth('keptEvicted')
    await expectSessions(served.port)
  }),
)

for (const [code, share] of [
  ['keptNearLimit', 0.78],
  ['keptEvicted', 2],
] as const) {
  test(
    `${code} is advisory, and a higher -m clears it`,
    following([], async (operator) => {
      const flags = ['--keep', DJANGO, '--cache-mode', '--when-full', 'evict']
      const served = await serve(operator, '-m', '4', ...flags)
      expect(await crawl(served, share, 10_000)).toEqual(['STORED'])
      const { advice } = await operator.find(code)
      expect(await operator.screen()).toMatch(/^! warning: /m)
      expect(await operator.exitStatuses()).toEqual([0, 0])

      const { curr_items } = await served.stats()
      await served.kill('SIGTERM')
      await served.start(quote(advice, /(?<=raise )-m/), '8', ...flags)
      expect((await operator.status()).problems).toEqual([])
      expect(await served.stats()).toMatchObject({ curr_items })
      await expectSessions(served.port)
    }),
  )
}

for (const mode of ['--cache-mode', '--volatile-cache']) {
  test(
    `cacheStarved with ${mode} appears once the pages do not fit, and a higher -m clears it`,
    following([], async (operator) => {
      const flags = ['--keep', DJANGO, mode, '--when-full', 'evict']
      const served = await serve(operator, '-m', '4', ...flags)
      const pages = keysOf('page:', 200)
      const codes = async () => (await operator.status()).problems.map(({ code }) => code)
      await crawl(served, 2, 10_000)
      await storeItems(served.port, pages.slice(0, 10), 8_000)
      expect(await codes()).toEqual(['keptEvicted'])
      await storeItems(served.port, pages, 8_000)
      const { text, advice } = await operator.find('cacheStarved')
      expect(text).toMatch(/leave the cache [45]\d\dK of 4.0M/)
      expect(await operator.exitStatuses()).toEqual([0, 0])

      await served.kill('SIGTERM')
      await served.start(quote(advice, /(?<=raise )-m/), '8', ...flags)
      await storeItems(served.port, pages, 8_000)
      expect(await missingItems(served.port, pages)).toEqual([])
      expect(await codes()).toEqual([])
    }),
  )
}

// ---------------------------------------------------------------- one server

test(
  'filesLost: a backup and a restore save the sessions',
  following(['raftcached backup', 'raftcached restore', 'raftcached serve'], async (operator) => {
    const flags = ['--keep', DJANGO, '--volatile-cache']
    const served = await serve(operator, ...flags)
    rmSync(served.data, { recursive: true })
    const { text, advice } = await operator.find('filesLost')
    const [backup = '', restore = '', restart = ''] = advice.match(/\braftcached \w+/g) ?? []
    expect(text.match(/\braftcached \w+/g)).toEqual([backup, restore])
    const [file, data] = [join(served.directory, 'backup'), join(served.directory, 'new')]
    await operator.run(backup, file, ...operator.at)
    await operator.run(restore, file, '--data', data)
    await served.kill('SIGTERM')
    operator.start(restart, '-p', served.port, ...flags, quote(advice, /--data/), data)
    await operator.awaitHealth()
    await expectSessions(served.port)
  }),
)

longTest(
  'notReplicated: the server grows into a cluster',
  following(['raftcached addlb', 'raftcached serve', 'raftcached status'], async (operator) => {
    const cluster = operate(operator, await TestCluster.prepare(2))
    const served = await serve(operator, '--keep', DJANGO)
    await runCli('store', ['config', 'growth', 'on', ...operator.at])
    const { advice } = await operator.find('notReplicated')
    const { lbcport, lbsport, directory } = cluster
    operator.start(
      quote(advice, /raftcached addlb/),
      '--cport',
      lbcport,
      '--sport',
      lbsport,
      '--data',
      join(directory, 'lb'),
    )
    await served.kill('SIGTERM')
    const [, ...previous] = served.args('--keep', DJANGO, '--sport', `${served.port + 2}`)
    operator.start(
      quote(advice, /raftcached serve/),
      ...previous,
      quote(advice, /--join/),
      `127.0.0.1:${lbsport}`,
    )
    // Servers that register before it would bootstrap an empty cluster.
    const status = quote(advice, /raftcached status --lb/)
    await eventually('it leads', async () =>
      new RegExp(`${served.address} .*, leader`).test(
        await operator.run(status, `127.0.0.1:${lbcport}`),
      ),
    )
    for (const server of cluster.servers) cluster.startServer(server)
    await eventually(
      'three voters',
      async () => (await cluster.status()).members.filter(({ voter }) => voter).length === 3,
    )
    await operator.awaitHealth()
    for (const { cport } of cluster.servers) await expectSessions(cport)
  }),
)

longTest(
  'backupOverdue: the schedule is resumed, or retired',
  following(['raftcached backup'], async (operator) => {
    const follow = async (each: Operator, isRetired: boolean) => {
      const served = await serve(each, '--keep', DJANGO)
      const where = ['--to', join(served.directory, 'backups'), ...each.at]
      const schedule = new Operator().start('raftcached backup --every 1s', ...where)
      await eventually('a backup', async () => (await each.status()).backup?.everyMs)
      await kill(schedule)
      await delay(MINUTE_MS)
      const { advice } = await each.find('backupOverdue')
      if (isRetired)
        await each.run(
          quote(advice, /raftcached backup(?=.* without --every)/),
          join(served.directory, 'last'),
          ...each.at,
        )
      else each.start(quote(advice, /raftcached backup --every/), '1s', ...where)
      await each.awaitHealth()
      expect((await each.status()).backup?.everyMs).toBe(isRetired ? undefined : 1_000)
      await expectSessions(served.port)
    }
    await Promise.all([follow(operator, false), follow(new Operator(), true)])
  }),
  2 * MINUTE_MS,
)

// ---------------------------------------------------------------- clusters

longTest(
  'noCluster: its servers are started',
  following(['raftcached addsrv'], async (operator) => {
    const cluster = operate(operator, await TestCluster.prepare(2))
    cluster.startBalancer()
    const command = quote((await operator.find('noCluster')).advice, /raftcached [^.]+/)
    for (const { cport, sport, directory } of cluster.servers) {
      operator.start(
        command,
        '--cport',
        cport,
        '--sport',
        sport,
        '--data',
        directory,
        '--lbport',
        cluster.lbsport,
      )
    }
    await cluster.ready()
    await operator.awaitHealth('twoVoters')
    for (const { cport } of cluster.servers) await storeItems(cport, SESSIONS)
  }),
)

longTest(
  'serverLost: the removal is confirmed',
  following(['raftcached remove'], async (operator) => {
    const cluster = await launch(operator, 4, 1, '--evict-after', '5000')
    const leader = await cluster.leader()
    await cluster.killServer(cluster.servers.find((server) => server !== leader) as ServerProcess)
    const { text, advice, server } = await operator.find('serverLost')
    const command = quote(text, /raftcached [^"]+/)
    expect(command).toBe(quote(advice, /raftcached [^.]+/).replace('ID', `${server}`))
    await operator.run(command, ...operator.at)
    await operator.awaitHealth()
    await expectSessions(leader.cport)
  }),
)

longTest(
  'unusedData: raftcached up is restarted with the ports of the data',
  following(['raftcached up'], async (operator) => {
    const { directory, lbcport, lbsport } = operate(operator, await TestCluster.prepare(0))
    const port = await freePorts(6)
    const flags = [
      '--data',
      directory,
      '--lbcport',
      lbcport,
      '--lbsport',
      lbsport,
      '--sport',
      port + 4,
    ]
    const up = (cport: number) =>
      new Operator().start('raftcached up --servers 2', '--cport', cport, ...flags)
    const first = up(port)
    await eventually('the sessions are stored', () => storeItems(port, SESSIONS).then(() => true))
    await kill(first, 'SIGTERM')
    const mistaken = up(port + 2)
    const { text, advice } = await operator.find('unusedData')
    await kill(mistaken, 'SIGTERM')

    const ports = quote(text, /(?<=include port ).*/).split(', ')
    operator.start(
      quote(advice, /raftcached \w+/),
      quote(advice, /--cport/),
      ports[0] ?? '',
      quote(advice, /--servers/),
      ports.length,
      ...flags,
    )
    await operator.awaitHealth('twoVoters')
    await expectSessions(port)
  }),
)

longTest(
  'dataMissing: the commands tell which server has the data',
  following(['raftcached status', 'raftcached log'], async (operator) => {
    const cluster = await launch(operator, 2, 1)
    const [first, second] = cluster.servers as Three
    await cluster.killAll()
    const empty = await cluster.addServer()
    cluster.startBalancer()
    cluster.startServer(empty)
    const { text } = await operator.find('dataMissing', /raftcached log/)
    const status = quote(text, /raftcached [^"]+(?= HOST:PORT")/)
    expect(await operator.run(status, `127.0.0.1:${empty.cport}`)).toContain('cluster (none yet)')
    expect(await operator.run(quote(text, /raftcached [^"]+(?= DIR")/), first.directory)).toContain(
      SESSIONS.at(-1),
    )
    for (const server of [first, second]) cluster.startServer(server)
    await cluster.ready()
    await operator.awaitHealth()
    await expectSessions(empty.cport)
  }),
)

for (const [code, words] of [
  ['noQuorum', /^no leader: .*a majority is 2/],
  ['noLeader', /start the servers that are missing/],
] as const) {
  longTest(
    `${code}: the example of the help recovers the cluster`,
    following(['raftcached status', 'raftcached recover'], async (operator) => {
      const cluster = await launch(operator, 3, 1)
      const survivor = await cluster.leader()
      const lost = cluster.servers.filter((server) => server !== survivor)
      await destroy(cluster, lost)
      if (code === 'noLeader') {
        // A restarted load balancer does not know the voters, and the server tells only its users.
        const users = join(cluster.directory, 'users')
        writeFileSync(users, 'anna:secret\n', { mode: 0o600 })
        await cluster.killAll()
        cluster.startServer(survivor, '--auth-file', users)
        cluster.startBalancer()
        await delay(LEADERLESS_MS)
      }
      await operator.find(code, words)
      const text = (await operator.status()).whyNoLeader ?? ''
      expect(await operator.run(quote(text, /raftcached [^"]+/), ...operator.at)).toContain(
        'no leader',
      )
      const help = await operator.run(quote(text, /raftcached recover [^"]+/))
      await cluster.killServer(survivor, 'SIGTERM')
      const example = quote(help, /raftcached recover --data .*/).replace(/ --data \S+/, '')
      await operator.run(example, '--data', survivor.directory, ...operator.at)
      // The survivor gives up its users again.
      cluster.startServer(survivor, ...(code === 'noLeader' ? ['--allow-anonymous'] : []))
      for (const server of lost) cluster.startServer(server)
      await cluster.ready()
      await operator.awaitHealth()
      await expectSessions(survivor.cport)
    }),
  )
}

longTest(
  'serverStarting: a moved directory is confirmed',
  following(['raftcached moved'], async (operator) => {
    const cluster = await launch(operator, 3, 1)
    const [original, absent] = cluster.servers as Three
    await Promise.all([original, absent].map((server) => cluster.killServer(server)))
    const moved = await cluster.addServer()
    cpSync(original.directory, moved.directory, { recursive: true })
    cluster.startServer(moved)
    const { text } = await operator.find('serverStarting', / moved /)
    await cluster.killServer(moved, 'SIGTERM')
    await operator.run(quote(text, /(?<=, run ).*(?= and start it again)/))
    cluster.startServer(moved)
    await operator.awaitHealth('serverUnreachable')
    await expectSessions(moved.cport)
  }),
)

// ---------------------------------------------------------------- shards

longTest(
  'dataMissing of a shard: it is given up, and the other shard keeps its sessions',
  following(['raftcached recover'], async (operator) => {
    const cluster = await launch(operator, 4, 2)
    const lost = await serversOf(operator, cluster, 1)
    const { members, leader } = await operator.status()
    const itemCount = members.find(({ id }) => id === leader)?.items ?? 0
    await destroy(cluster, lost)
    await cluster.killBalancer()
    cluster.startBalancer()
    const { text } = await operator.find('dataMissing', /raftcached recover/)
    const command = [
      quote(text, /raftcached [^"]+/),
      '--data',
      lost[0].directory,
      ...operator.at,
    ] as const
    // The first run only says what would be lost.
    const preview = await operator.run(...command).catch(({ stderr }) => stderr)
    await operator.run(...command, quote(preview, /--force/))
    for (const server of lost) cluster.startServer(server)
    await cluster.ready()
    await operator.awaitHealth('twoVoters')
    expect(await missingItems(lost[0].cport, SESSIONS)).toHaveLength(SESSIONS.length - itemCount)
    await storeItems(lost[0].cport, SESSIONS)
  }),
)

longTest(
  'shardNotReady and migrationStalled: raftcached shards says what the migration waits for',
  following(['raftcached shards'], async (operator) => {
    const cluster = await launch(operator, 4, 1)
    const leader = await cluster.leader()
    const absent = cluster.servers.find((server) => server !== leader) as ServerProcess
    await cluster.killServer(absent)
    // The leader counts that server for 3 s more, which the start of a command might take.
    const reply = await withClient(leader.cport, (client) => client.request('shard-count 2 0\r\n'))
    expect(reply).toContain('the resharding plan is being committed')
    for (const code of ['shardNotReady', 'migrationStalled'] as const) {
      if (code === 'migrationStalled') await delay(MINUTE_MS)
      const { advice } = await operator.find(code)
      expect(await operator.run(quote(advice, /raftcached \w+/), ...operator.at)).toContain(
        'waiting for servers',
      )
    }
    cluster.startServer(absent)
    await operator.awaitHealth('twoVoters')
    await expectSessions(leader.cport)
  }),
  3 * MINUTE_MS,
)

test(
  'a single server without its identity file: a backup is restored',
  following(['raftcached restore'], async (operator) => {
    const served = await serve(operator, '--keep', DJANGO)
    const backup = join(served.directory, 'backup.keystore')
    await operator.run('raftcached backup', backup, ...operator.at)
    await served.kill('SIGTERM')
    rmSync(join(served.data, 'identity'))
    await expect(served.start('--keep', DJANGO)).rejects.toThrow(`move ${served.data} away`)
    renameSync(served.data, `${served.data}.damaged`)
    const command = quote(served.log, /raftcached restore FILE --data \S+/)
    await operator.run(command.replace('FILE', backup))
    await served.start('--keep', DJANGO)
    await expectSessions(served.port)
    await storeItems(served.port, SESSIONS)
  }),
)
