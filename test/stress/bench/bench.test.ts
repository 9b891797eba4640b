/**
 * The bench from end to end, with measurements of a fraction of a second: that it runs, not
 * how fast anything is. Peers that are not installed here are left out, as the bench does.
 */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import type { Endpoint } from '../../../bench/load/job.ts'
import { canCreateNamespaces } from '../../../bench/namespace.ts'
import { canCreateWire } from '../../../bench/pages/wire.ts'
import type { RowResult } from '../../../bench/results.ts'
import { ask, findProgram } from '../../../bench/systems/programs.ts'
import { startRedis } from '../../../bench/systems/redis.ts'
import { startServe } from '../../../bench/systems/serve.ts'
import type { SubjectName } from '../../../bench/systems/system.ts'
import { MEMBER_NODE_FLAGS } from '../../../bin/store/up/cluster.ts'
import { longDescribe, longTest } from '../../support/long.ts'
import { commandPath } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'

const PROGRAMS: readonly (readonly [SubjectName, string])[] = [
  ['etcd', 'etcd'],
  ['redis', 'redis-server'],
  ['redis wait', 'redis-server'],
  ['memcached', 'memcached'],
]
const installed = PROGRAMS.filter(([, program]) => findProgram(program)).map(([name]) => name)
const missing = PROGRAMS.filter(([name]) => !installed.includes(name)).map(([name]) => name)
if (missing.length > 0) console.log(`not installed, and left out: ${missing.join(', ')}`)

const run = promisify(execFile)
const directory = mkdtempSync(join(tmpdir(), 'raftcached-test-'))
/** Whatever the bench makes for itself is below here, and gone at its end. */
const temporary = mkdtempSync(join(directory, 'tmp-'))

afterAll(() => rmSync(directory, { recursive: true, force: true }))

function bench(
  program:
    | 'commands'
    | 'failover'
    | 'growth'
    | 'main'
    | 'pages'
    | 'pair'
    | 'profile'
    | 'restarts'
    | 'shards',
  ...args: string[]
) {
  const path = join(ROOT, 'bench', `${program}.ts`)
  const env = { ...process.env, TMPDIR: temporary }
  return run(process.execPath, [path, ...args], { cwd: directory, env })
}

const SHORT = ['--rounds', '1', '--seconds', '0.7', '--warm-up', '0.2']

/** Rows that are tried, and who takes part. */
const EXPECTED: Readonly<Record<string, readonly SubjectName[]>> = {
  'read 50x16': ['raftcached', 'etcd', 'redis', 'memcached', 'bare'],
  ...(process.env.LONG
    ? {
        'mix 50 any': ['raftcached', 'leader', 'etcd'],
        'write 50 64KiB': ['raftcached', 'etcd', 'redis', 'redis wait', 'memcached'],
        'write 400 half': ['raftcached', 'bare'],
      }
    : { 'write 50x16 half': ['raftcached', 'bare'] }),
}

longTest(
  'measures this store and whatever is installed, and leaves nothing behind',
  async () => {
    const args = [
      '--rows',
      `^(${Object.keys(EXPECTED).join('|')})$`,
      '--json',
      'figures.json',
      '--svg',
      'figures.svg',
    ]
    const { stdout } = await bench('main', ...SHORT, ...args)
    const text = readFileSync(join(directory, 'figures.json'), 'utf8')
    const results = (JSON.parse(text) as { rows: RowResult[] }).rows
    const isHere = (name: SubjectName) => !missing.includes(name)
    const named = results.map(({ row, subjects }) => [
      row.name,
      subjects.map((each) => each.subject),
    ])
    expect(Object.fromEntries(named)).toEqual(
      Object.fromEntries(
        Object.entries(EXPECTED).map(([row, names]) => [row, names.filter(isHere)]),
      ),
    )
    for (const { row, subjects } of results) {
      for (const { subject, median } of subjects) {
        const what = `${row.name}, ${subject}`
        expect(median.rate, what).toBeGreaterThan(0)
        expect(median.p50Ms, what).toBeGreaterThan(0)
        expect(median.p999Ms, what).toBeGreaterThanOrEqual(median.p50Ms)
        expect(median.processes.every(({ residentBytes }) => residentBytes > 0)).toBe(true)
        const counts =
          !subject.startsWith('redis') && subject !== 'memcached' && row.kind !== 'read'
        if (counts) expect(median.syncsPerWrite, what).toBeGreaterThan(0)
      }
      expect(stdout).toContain(row.name)
    }
    expect(stdout).toMatch(/^write \S+ half +p99.9 in ms +\d/m)
    expect(readFileSync(join(directory, 'figures.svg'), 'utf8')).toContain('</svg>')
    expect(readdirSync(temporary)).toEqual([])
  },
  300_000,
)

test('counts the log syncs of `raftcached serve`', async () => {
  const system = await startServe(64)
  onTestFinished(() => system.stop())
  const before = await system.syncCount()
  await ask(await system.leader(), 'set k 0 0 1\r\nx\r\n', /STORED\r\n$/)
  expect(await system.syncCount()).toBeGreaterThan(before ?? Number.POSITIVE_INFINITY)
})

longTest(
  'measures another build, which gets the same flags for Node',
  async () => {
    const other = join(directory, 'other', 'dist', 'bin')
    mkdirSync(other, { recursive: true })
    const program = [
      "require('node:fs').appendFileSync(__dirname + '/started', process.execArgv.join(' ') + '\\n')",
      `import(${JSON.stringify(commandPath('store'))})`,
    ]
    writeFileSync(join(other, 'store.js'), program.join('\n'))
    const args = ['--rows', '^write 50$', '--against', '', '--against-build', 'other']
    const { stdout } = await bench('main', ...SHORT, ...args)
    const started = readFileSync(join(other, 'started'), 'utf8')
    expect(started).toBe(`${MEMBER_NODE_FLAGS.join(' ')}\n`.repeat(4))
    expect(stdout).toMatch(/^ +build +[\d,]+ +\d+\.\d\d x .* \d+\.\d\d +\d+\.\d\d x /m)
    expect(stdout).toMatch(/^write 50 +CPU time \/ build +\d/m)
  },
  120_000,
)

longTest(
  'profiles the leader and a follower',
  async () => {
    const { stdout } = await bench(
      'profile',
      '--seconds',
      '0.3',
      '--warm-up',
      '0.2',
      '--out',
      'out',
    )
    expect(readdirSync(join(directory, 'out')).sort()).toEqual([
      'follower.cpuprofile',
      'leader.cpuprofile',
    ])
    expect(stdout).toMatch(/%\s+\d+ ms {2}/)
    expect(readdirSync(temporary)).toEqual([])
  },
  120_000,
)

test.skipIf(missing.includes('redis'))("measures the lag of Redis's replicas", async () => {
  const system = await startRedis('redis')
  onTestFinished(() => system.stop())
  const replica = system.endpoints()[1] as Endpoint
  await ask(replica, 'CLIENT PAUSE 2000 WRITE\r\n', /OK\r\n/)
  await ask(await system.leader(), `SET k ${'v'.repeat(10_000)}\r\n`, /OK\r\n/)
  expect(await system.catchUp?.()).toBeGreaterThan(10_000)
  expect(await ask(replica, 'EXISTS k\r\n', /\r\n/)).toBe(':1\r\n')
})

longDescribe('the tables of the manual', () => {
  test.skipIf(!canCreateWire())(
    'whole pages cross a network with a delay',
    async () => {
      const { stdout } = await bench(
        'pages',
        '--rounds',
        '1',
        '--warm-up',
        '0',
        '--round-trips',
        '2',
      )
      expect(stdout.match(/^\| (Django|Rails|PHP), [^|]+(\| \d[^|]+){9}\|$/gm)).toHaveLength(15)
      expect(stdout.match(/^\| MediaWiki, /gm)).toHaveLength(9)
      expect(stdout.match(/pages with hits had leased reads/g)).toHaveLength(4)
      // At every system without leases, each of the 20 gets takes a round trip.
      const [, cells = ''] = /^\| PHP, cached fragments \|(.*)\|$/m.exec(stdout) ?? []
      for (const cell of cells.split('|').filter((_, at) => at < 5))
        expect(Number.parseFloat(cell)).toBeGreaterThan(40)
      expect(readdirSync(temporary)).toEqual([])
    },
    180_000,
  )

  test.skipIf(!canCreateNamespaces())(
    'a leader is killed and cut off',
    async () => {
      const args = ['--systems', 'default', '--faults', 'kill,cut', '--trials', '1']
      const { stdout } = await bench('failover', ...args, '--round-trip-ms', '2')
      // Each fault begins at least one term.
      const row = /^\| default \| (kill|cut) (\| \d+ ){5}\| [1-9]\d* \| \d \|$/gm
      expect(stdout.match(row)).toHaveLength(2)
      expect(stdout).toMatch(/^None of [1-9]\d* acknowledged kept keys was lost/m)
      expect(readdirSync(temporary)).toEqual([])
    },
    120_000,
  )

  test.skipIf(missing.includes('memcached'))(
    'a command is timed in each table',
    async () => {
      const args = ['--rows', '^incr$|get, 100 bytes', '--turns', '1', '--turn-ms', '100']
      const { stdout } = await bench('commands', ...args)
      expect(stdout.match(/^\| incr (\| [\d.]+ \| [\d.]+ \([\d.]+\) ){2}\|$/gm)).toHaveLength(4)
      expect(stdout.match(/^\| .*: get, 100 bytes \| [\d.]+ \| [\d.]+ \(/gm)).toHaveLength(7)
      expect(readdirSync(temporary)).toEqual([])
    },
    180_000,
  )

  test.skipIf(missing.includes('memcached'))(
    'full caches of two sizes are measured',
    async () => {
      const { stdout } = await bench('growth', '--single', '20', '--member', '20', '--seconds', '1')
      expect(stdout).toMatch(/^\| Flush, ms (\| [\d.,]+ ){6}\|$/m)
      expect(stdout).toMatch(/^\| All members start, s (\| +){4}(\| [\d.,]+ ){2}\|$/m)
      expect(readdirSync(temporary)).toEqual([])
    },
    180_000,
  )

  test.skipIf(missing.includes('redis'))(
    'full servers restart',
    async () => {
      const { stdout } = await bench('restarts', '--sizes', '8', '--rounds', '1')
      expect(stdout.match(/^\| 8 MiB \| [^|]+(\| \d+\.\d ){3}\|$/gm)).toHaveLength(3)
      expect(readdirSync(temporary)).toEqual([])
    },
    120_000,
  )
})

longTest(
  'compares two builds in turns, and leaves nothing behind',
  async () => {
    const short = ['--starts', '2', '--seconds', '0.3', '--warm-up', '0.2']
    const { stdout } = await bench('pair', ROOT, '--rows', '^write 50$', ...short)
    expect(stdout).toMatch(/^\| write 50 \| \d+\.\d{3} \| \d+\.\d{3} \|$/m)
    expect(readdirSync(temporary)).toEqual([])
  },
  120_000,
)

test('rejects unknown rows, systems and builds', async () => {
  await expect(bench('pair', ROOT, '--rows', 'nonsense')).rejects.toThrow('no row matches')
  await expect(bench('main', '--rows', 'nonsense')).rejects.toThrow('no row matches')
  await expect(bench('main', '--against', 'etcd,mysql')).rejects.toThrow('mysql is not')
  await expect(bench('main', '--against-build', 'x')).rejects.toThrow('store.js does not exist')
  await expect(bench('profile', '--row', 'nonsense')).rejects.toThrow("no row 'nonsense'")
})

longTest(
  'measures seven servers with one, three and five replicas, and the keys of each',
  async () => {
    const { stdout } = await bench('shards', '--ops', '400', '--svg', 'pictures')
    const rows = [...stdout.matchAll(/^k = (\d) +\d+ +(.*)$/gm)].map(([, copies, keys = '']) => {
      const counts = keys.split(/ +/).map(Number)
      return [Number(copies), counts.length, counts.reduce((sum, count) => sum + count, 0)]
    })
    expect(rows.map(([copies, servers]) => [copies, servers])).toEqual([
      [1, 7],
      [3, 7],
      [5, 7],
    ])
    // Servers that stand by have the keys as well.
    expect([rows[0]?.[2], rows[2]?.[2]]).toEqual([200, 7 * 200])
    for (const name of ['copies-rate.svg', 'copies-keys.svg']) {
      expect(readFileSync(join(directory, 'pictures', name), 'utf8')).toContain('</svg>')
    }
    expect(readdirSync(temporary)).toEqual([])
  },
  120_000,
)
