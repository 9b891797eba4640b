/**
 * Runs the programs in examples/ and the code blocks of the manual against real clusters.
 * CONTRIBUTING.md describes how a block states its expected output.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { ServerProcess, TestCluster } from '../../support/cluster.ts'
import { HttpCluster } from '../../support/http/cluster.ts'
import { commandPath, kill, makeDirectory } from '../../support/processes.ts'
import { type ProxyProcess, startProxy } from '../../support/proxy.ts'
import { ROOT } from '../../support/root.ts'
import { PYTHON } from '../clients/libraries.ts'
import { blocksOf, commandsOf, type Ports, readPage, withPorts } from './pages.ts'
import { Script } from './script.ts'
import { Shell } from './shell.ts'

const PHOTO = join(ROOT, 'test', 'testdata', 'images', 'photo.jpg')
const guide = (name: string): string => `docs/guides/${name}`
const PAGES = [
  'README.md',
  'docs/tutorial.md',
  ...readdirSync(join(ROOT, 'docs', 'guides')).map(guide),
]
/** Each sequence of pages starts its own cluster. All other pages share one. */
const SEQUENCES = [
  ['docs/tutorial.md', guide('reshard.md')],
  [guide('enable-tls.md')],
  [guide('manage-users.md')],
]
const PROGRAMS = PAGES.flatMap((page) => blocksOf('js', page).map((code) => [page, code]))
/** Commands after `$ `, each with its output; an … matches anything. */
const DIALOGUE = blocksOf('console', 'docs/reference/http.md')
  .flatMap((block) => block.split(/^\$ /m).slice(1))
  .map((part) => /^(.*?)\n(.*)$/s.exec(part)?.slice(1) as [command: string, output: string])

/** For each framework: a command that fails if it is missing, and a program that uses its block. */
const FRAMEWORKS = [
  {
    language: 'python',
    command: [PYTHON, '-c'],
    probe: 'import django, pymemcache',
    program: (block: string) => `${block}
from django.conf import settings
settings.configure(CACHES=CACHES, SESSION_ENGINE=SESSION_ENGINE, SECRET_KEY="test")
from importlib import import_module
Session = import_module(SESSION_ENGINE).SessionStore
session = Session()
session["framework"] = "python"
session.save()
print(Session(session.session_key)["framework"], end="")`,
  },
  {
    language: 'ruby',
    command: ['ruby', '-e'],
    probe: 'require "logger"; require "active_support"; require "dalli"',
    program: (block: string) => `require "logger"; require "active_support/all"
config = ActiveSupport::OrderedOptions.new
def config.session_store(*) = nil
${block}
cache = ActiveSupport::Cache.lookup_store(*config.cache_store)
cache.write("framework", "ruby")
print cache.read("framework")`,
  },
  {
    language: 'php',
    command: ['php', '-r'],
    probe: 'new Memcached();',
    program: (block: string) =>
      `${block} $cache->set('framework', 'php'); echo $cache->get('framework');`,
  },
] as const

const succeeds = (program: string, ...args: string[]): boolean =>
  spawnSync(program, args).status === 0

let served: HttpCluster
let cluster: TestCluster
let ports: Ports
let proxy: ProxyProcess | undefined
const scripts: Script[] = []

beforeAll(async () => {
  served = await HttpCluster.start()
  cluster = served.cluster
  proxy = await startProxy(cluster)
  ports = {
    balancer: cluster.lbcport,
    clients: cluster.servers.map((server) => server.cport),
    http: cluster.servers.map((server) => served.portOf(server)),
  }
})

afterEach(async () => {
  await Promise.all(scripts.splice(0).map((script) => script.stop()))
})

afterAll(async () => {
  await kill(proxy?.process ?? null)
  await cluster.stop()
})

const withAllPorts = (code: string) => withPorts(code, ports).replaceAll('11211', `${proxy?.port}`)

/** The process is stopped when the test ends. */
function start(
  command: string,
  args: readonly string[],
  env = process.env,
  directory = ROOT,
): Script {
  const script = new Script(command, args, env, directory)
  scripts.push(script)
  return script
}

function startExample(name: string, ...args: string[]): Script {
  const path = `examples/${name}.mjs`
  return start(process.execPath, [path, `127.0.0.1:${cluster.lbcport}`, ...args])
}

/** Defines a test for each shell command of the pages. Later commands depend on earlier ones. */
function testCommands(pages: readonly string[], openShell: () => Promise<Shell>): void {
  const commands = pages.flatMap((page) => commandsOf('sh', page))
  const isRunnable = commands.every(({ line }) => {
    const [tool] = /\b(nc|curl|openssl)(?= )/.exec(line) ?? []
    return tool === undefined || succeeds('sh', '-c', `command -v ${tool}`)
  })
  describe.skipIf(!isRunnable)(`the commands of ${pages[0]} and following pages`, () => {
    let shell: Shell
    beforeAll(async () => {
      shell = await openShell()
    })
    afterAll(() => shell.close())

    for (const { line, prints } of commands) {
      test(line, () => expect(shell.run(line)).resolves.toContain(prints))
    }
  })
}

describe('examples', () => {
  test('lock: excludes others, and fences a holder whose lock expired', async () => {
    expect(await startExample('lock').end()).toBe(
      [
        '20 deposits, balance 20',
        'the next one writes: true',
        'the sleeper writes: false',
        'the sleeper still held it: false',
        'the next one still held it: true',
        '',
      ].join('\n'),
    )
  })

  test('rate counter: admits exactly the limit', async () => {
    expect(await startExample('rate-counter').end()).toBe(
      'of 50 requests at once 10 pass\nin the next window one passes: true\n',
    )
  })

  test('session store: a session survives a restart, and a logout ends it', async () => {
    let cookie = ''
    const ask = async (url: string, path = '', method = 'GET') => {
      const response = await fetch(url + path, { method, headers: { cookie } })
      cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
      return response.text()
    }
    const serve = async () => {
      const script = startExample('session-store', '--port', '0')
      const [, url = ''] = await script.hear(/^(http:\S+)\n/)
      return { script, url }
    }
    const first = await serve()
    expect(await ask(first.url)).toBe('visits: 1\n')
    expect(await ask(first.url)).toBe('visits: 2\n')
    await first.script.stop('SIGTERM')
    expect(await first.script.end()).toBe(`${first.url}\n`)

    const second = await serve()
    expect(await ask(second.url)).toBe('visits: 3\n')
    const stale = cookie
    expect(await ask(second.url, 'logout', 'POST')).toBe('bye\n')
    cookie = stale
    expect(await ask(second.url)).toBe('visits: 1\n')
  })
})

describe('docs', () => {
  test('the pages have commands, programs and expected output', () => {
    const commands = PAGES.flatMap((page) => commandsOf('sh', page))
    expect(commands.length).toBeGreaterThanOrEqual(50)
    expect(commands.filter(({ prints }) => prints !== '').length).toBeGreaterThanOrEqual(25)
    expect(PROGRAMS.length).toBeGreaterThanOrEqual(4)
  })

  test('the library guide lists exactly the programs in examples/', () => {
    const page = readPage(guide('use-the-library.md'))
    const named = [...page.matchAll(/`node examples\/(\S+)`/g)].map(([, name]) => name)
    const programs = readdirSync(join(ROOT, 'examples')).filter((name) => name.endsWith('.mjs'))
    expect(named.sort()).toEqual(programs.sort())
  })

  test.each(PROGRAMS)('a program of %s prints what its comments say', async (_, code) => {
    const lines = [...code.matchAll(/console\.log\(.*\) \/\/ (.*)$/gm)].map(
      ([, text]) => `${text}\n`,
    )
    expect(lines).not.toEqual([])
    const script = start(process.execPath, ['--input-type=module', '--eval', withAllPorts(code)])
    expect(await script.end()).toBe(lines.join(''))
  })

  for (const { language, command, probe, program } of FRAMEWORKS) {
    const [interpreter, flag] = command
    test.skipIf(!succeeds(interpreter, flag, probe))(
      `the ${language} configuration works`,
      async () => {
        const [block = ''] = blocksOf(language, guide('connect-a-client.md'))
        const script = start(interpreter, [flag, program(withAllPorts(block))])
        expect(await script.end()).toBe(language)
      },
    )
  }

  test('the subcommands and flags in manual blocks and in the text exist', async () => {
    const lines = PAGES.flatMap((page) => [
      ...commandsOf('sh manual', page).map(({ line }) => line),
      ...[...readPage(page).matchAll(/`(store [^`\n]+)`/g)].map(([, span = '']) => span),
    ])
    const help = new Map<string, string>()
    for (const line of lines) {
      const [, name, rest = ''] = /\bstore ([a-z][a-z-]*)([^|&]*)/.exec(line) ?? []
      if (name === undefined) continue
      if (!help.has(name)) {
        help.set(name, await start(process.execPath, [commandPath('store'), name, '--help']).end())
      }
      expect(help.get(name), line).toMatch(new RegExp(`^Usage: store (\\S+\\|)?${name}\\b`))
      for (const flag of rest.match(/--[a-z-]+/g) ?? []) {
        expect(help.get(name), line).toMatch(new RegExp(`${flag}(?![a-z-])`))
      }
    }
    expect(help.size).toBeGreaterThanOrEqual(10)
  })

  testCommands(
    PAGES.filter((page) => !SEQUENCES.flat().includes(page)),
    async () => {
      const [server] = cluster.servers as [ServerProcess]
      const shell = new Shell(ports)
      mkdirSync(join(shell.directory, 'data'))
      symlinkSync(server.directory, join(shell.directory, 'data', `srv-${server.cport}`))
      copyFileSync(PHOTO, join(shell.directory, 'photo.jpg'))
      // A graceful stop writes the snapshot that `store keystore` reads.
      await cluster.killServer(server, 'SIGTERM')
      served.startServer(server)
      await cluster.ready()
      return shell
    },
  )

  for (const pages of SEQUENCES) testCommands(pages, () => Shell.withFreePorts())

  test.skipIf(!succeeds('curl', '-V'))('the HTTP reference shows what curl prints', async () => {
    expect(DIALOGUE.length).toBeGreaterThanOrEqual(20)
    const directory = makeDirectory()
    /** Maps the ETags in the page to those of this cluster. */
    const versions = new Map<string, string>()
    const here = (text: string) =>
      text.replace(/"(\d+)"/g, (tag, version) =>
        versions.has(version) ? `"${versions.get(version)}"` : tag,
      )
    try {
      for (const [command, expected] of DIALOGUE) {
        const script = `curl() { command curl -s "$@"; }\n${withPorts(here(command), ports)}`
        const output = (await start('sh', ['-c', script], process.env, directory).end()).trim()
        const [, version] = /^ETag: "(\d+)"$/m.exec(expected) ?? []
        const [, actual] = /^ETag: "(\d+)"$/m.exec(output) ?? []
        if (version !== undefined && actual !== undefined) versions.set(version, actual)
        const parts = here(expected).trim().split('…').map(escaped)
        expect(`$ ${command}\n${output}`).toMatch(
          new RegExp(`^${escaped(`$ ${command}\n`)}${parts.join('.*')}$`, 's'),
        )
      }
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})

function escaped(text: string): string {
  return text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
}
