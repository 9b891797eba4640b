/**
 * Each client setting that we print or document makes its real client outlast a fault, and the client
 * fails without that one setting. compat/applications does the same for MediaWiki and SimpleSAMLphp.
 *
 * A program of settings/ stores an item, and prints `ready`. For each line of its input, it reads the
 * item, and repeats the line with `hit` or `failed`.
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { CLIENT_SETTINGS } from '../../../src/protocol/programs/client-settings.ts'
import { blocksOf, readPage } from '../../support/docs/pages.ts'
import { longDescribe } from '../../support/long.ts'
import { PYTHON } from '../../support/processes.ts'
import { TestStandalone } from '../../support/standalone.ts'
import { type Driver, startRoundcube } from '../keep/roundcube.ts'
import { Browser } from '../keep/web-site.ts'
import { Program } from './program.ts'
import { Interceptor } from './settings/interceptor.ts'

const GUIDE = 'docs/guides/connect-a-client.md'
/** Between the 5 s of several clients and our 6 s. */
const PAUSE_MS = 5_500
const ERROR_MS = 200

type Fault = (interceptor: Interceptor, client: Pick<Program, 'say'>) => Promise<void>

const pause: Fault = async (interceptor) => interceptor.pause(PAUSE_MS)

function errors(count: number): Fault {
  return async (interceptor, client) => {
    interceptor.isFailing = true
    for (let sent = 0; sent < count; sent++) {
      client.say('earlier')
      await delay(ERROR_MS)
    }
    interceptor.isFailing = false
  }
}

const [fewErrors, manyErrors] = [errors(2), errors(12)]

const closedPort: Fault = async (interceptor, client) => {
  interceptor.close()
  await fewErrors(interceptor, client)
  await interceptor.listen()
}

interface Client {
  readonly software: string
  readonly command: readonly [string, ...string[]]
  /** For a client that only the guide names. */
  readonly settings?: string | undefined
  /** The text of each setting, and a fault that needs the setting. */
  readonly needs: readonly (readonly [RegExp, Fault])[]
  /** A setting that no read needs, and that another file tests. */
  readonly forWrites?: RegExp
}

const PROGRAMS = {
  python: [PYTHON, '-I', '../settings/client.py'],
  ruby: ['ruby', '../settings/client.rb'],
  php: ['php', '../settings/client.php'],
  node: [process.execPath, '../settings/client.mjs'],
} as const

const PYLIBMC_NEEDS = [
  [/"_poll_timeout": \d+,/, pause],
  [/"retry_timeout": -?\d+/, closedPort],
] as const
const NODE_NEEDS = [
  [/idle: \w+,/, pause],
  [/retry: \w+,/, fewErrors],
  [/failures: \w+,/, manyErrors],
] as const

const CLIENTS: readonly Client[] = [
  {
    software: 'Django',
    command: PROGRAMS.python,
    needs: [
      [/"retry_timeout": \d+,/, fewErrors],
      [/"retry_attempts": \w+,/, manyErrors],
    ],
  },
  {
    software: 'Rails',
    command: PROGRAMS.ruby,
    needs: [
      [/socket_timeout: \d+,/, pause],
      [/down_retry_delay: \d+/, manyErrors],
    ],
  },
  { software: 'Flask-Session', command: PROGRAMS.python, needs: PYLIBMC_NEEDS },
  { software: 'Celery', command: PROGRAMS.python, needs: PYLIBMC_NEEDS },
  { software: 'Laravel', command: PROGRAMS.php, needs: [[/\\Memcached::\w+ => \d+/, pause]] },
  { software: 'Symfony', command: PROGRAMS.php, needs: [[/\?poll_timeout=\d+/, pause]] },
  {
    software: 'PHP',
    command: PROGRAMS.php,
    settings: blocksOf('php', GUIDE)[0],
    needs: [[/\$cache->setOption\(.*/, pause]],
  },
  { software: 'express-session', command: PROGRAMS.node, needs: NODE_NEEDS },
  { software: 'rate-limiter-flexible', command: PROGRAMS.node, needs: NODE_NEEDS },
  {
    software: 'memjs',
    command: PROGRAMS.node,
    settings: /memjs\.Client\.create.*\{(.*)\}/.exec(blocksOf('js', GUIDE).join(''))?.[1],
    needs: [[/timeout: \d+,/, pause]],
    forWrites: /retries: 1/, // memjs-deadline.test.ts
  },
]

/** Roundcube is a whole site, and each of its drivers needs another setting. */
const ROUNDCUBE_NEEDS = [
  ['memcache', /.*'memcache_timeout'.*/, pause],
  ['memcached', /.*'memcache_pconnect'.*/, closedPort],
] as const

function settingsOf({ software, settings }: Pick<Client, 'software' | 'settings'>): string {
  const printed = CLIENT_SETTINGS.find((each) => each.software === software)
  return settings ?? printed?.lines.join('\n') ?? ''
}

async function outputOf(command: string, ...args: string[]): Promise<string> {
  const cwd = join(import.meta.dirname, 'settings')
  return (await promisify(execFile)(command, args, { cwd })).stdout.trim()
}

test('every program with printed settings is tested', () => {
  const tested = [
    ...CLIENTS.map(({ software }) => software),
    'MediaWiki',
    'Roundcube',
    'SimpleSAMLphp',
  ]
  expect(CLIENT_SETTINGS.filter(({ software }) => !tested.includes(software))).toEqual([])
})

test.each(CLIENTS)('every setting of $software is tested', (client) => {
  const rest = client.needs.reduce(
    (text, [setting]) => text.replace(setting, ''),
    settingsOf(client).replace(client.forWrites ?? '', ''),
  )
  expect(rest.replace(/127\.0\.0\.1|11211/g, '')).not.toMatch(/\d/)
})

test('every setting of Roundcube is tested', () => {
  const lines = settingsOf({ software: 'Roundcube' }).split('\n')
  expect(lines.filter((line) => !ROUNDCUBE_NEEDS.some(([, need]) => need.test(line)))).toEqual([])
})

longDescribe('in the real client', defineTests)

function defineTests(): void {
  let server: TestStandalone

  beforeAll(async () => {
    server = await TestStandalone.prepare()
    await server.start()
  })

  afterAll(() => server.stop())

  async function readAfter(fault: Fault, client: Client, settings: string): Promise<string> {
    const interceptor = new Interceptor(server.port)
    const [command, ...args] = client.command
    const port = await interceptor.listen()
    const program = new Program(command, [...args, client.software, `${port}`, settings])
    try {
      await program.hear(/^ready$/m)
      await fault(interceptor, program)
      program.say('last')
      return await program.hear(/(?<=^last )\w+\n/m).then((outcome) => outcome.trim())
    } finally {
      await program.stop()
      interceptor.close()
    }
  }

  for (const client of CLIENTS) {
    const settings = settingsOf(client)
    for (const [setting, fault] of client.needs) {
      test(`${client.software} needs ${setting.exec(settings)?.[0]}`, async () => {
        const variants = [settings, settings.replace(setting, '')]
        const outcomes = await Promise.all(variants.map((each) => readAfter(fault, client, each)))
        expect(outcomes).toEqual(['hit', 'failed'])
      })
    }
  }

  async function browseAfter(fault: Fault, driver: Driver, settings: string): Promise<string> {
    const interceptor = new Interceptor(server.port)
    try {
      const site = await startRoundcube(driver, await interceptor.listen(), settings)
      const browser = new Browser(site.server)
      await site.logIn(browser, 'alice')
      expect(await site.userOf(browser)).toBe('alice')
      const earlier: Promise<string>[] = []
      await fault(interceptor, { say: () => void earlier.push(site.userOf(browser)) })
      await Promise.all(earlier)
      return (await site.userOf(browser)) === 'alice' ? 'hit' : 'failed'
    } finally {
      interceptor.close()
    }
  }

  for (const [driver, setting, fault] of ROUNDCUBE_NEEDS) {
    test(`Roundcube with the driver ${driver} needs ${/memcache_\w+/.exec(setting.source)}`, async () => {
      const settings = settingsOf({ software: 'Roundcube' })
      const variants = [settings, settings.replace(setting, '')]
      const outcomes = await Promise.all(variants.map((each) => browseAfter(fault, driver, each)))
      expect(outcomes).toEqual(['hit', 'failed'])
    })
  }

  test('Django needs both timeouts to give up on a dead machine', async () => {
    const [, settings = ''] = /`("timeout".*?)`/.exec(readPage(GUIDE)) ?? []
    const variants = [settings, ...settings.split(', ')]
    const outcomes = variants.map((each) => outputOf(PYTHON, '-I', 'dead-machine.py', each))
    expect(await Promise.all(outcomes)).toEqual([
      'reply: gave up, connection: gave up',
      'reply: gave up, connection: blocked',
      'reply: blocked, connection: gave up',
    ])
  })

  async function countSessionCopies(...phpFlags: string[]): Promise<number> {
    const interceptors = [new Interceptor(server.port), new Interceptor(server.port)]
    const ports = await Promise.all(interceptors.map((interceptor) => interceptor.listen()))
    const savePath = ports.map((port) => `tcp://127.0.0.1:${port}`).join()
    try {
      await outputOf('php', ...phpFlags, 'memcache-session.php', savePath)
      return interceptors.filter(({ received }) => received.includes('alice')).length
    } finally {
      for (const interceptor of interceptors) interceptor.close()
    }
  }

  test("PHP's extension memcache needs its setting to write a session only once", async () => {
    const setting = blocksOf('ini', GUIDE)[1]?.replace(/\s/g, '')
    expect([await countSessionCopies(`-d${setting}`), await countSessionCopies()]).toEqual([1, 2])
  })
}
