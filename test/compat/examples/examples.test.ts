/**
 * Runs the programs in examples/ and the code blocks of the manual against real clusters.
 * CONTRIBUTING.md describes how a block states its expected output.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { TestCluster } from '../../support/cluster.ts'
import {
  blocksOf,
  commandsOf,
  type Ports,
  printedBy,
  readPage,
  withPorts,
} from '../../support/docs/pages.ts'
import { PAGES } from '../../support/docs/transcripts.ts'
import { HttpCluster } from '../../support/http/cluster.ts'
import { commandPath, kill, makeDirectory, PYTHON } from '../../support/processes.ts'
import { type ProxyProcess, startProxy } from '../../support/proxy.ts'
import { ROOT } from '../../support/root.ts'
import { Script } from './script.ts'

const guide = (name: string): string => `docs/guides/${name}`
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
})

describe('docs', () => {
  test('the pages have programs', () => {
    expect(PROGRAMS.length).toBeGreaterThanOrEqual(4)
  })

  test('the library reference lists exactly the programs in examples/', () => {
    const page = readPage('docs/reference/library.md')
    const named = [...page.matchAll(/`node examples\/(\S+)`/g)].map(([, name]) => name)
    const programs = readdirSync(join(ROOT, 'examples')).filter((name) => name.endsWith('.mjs'))
    expect(named.sort()).toEqual(programs.sort())
  })

  test.each(PROGRAMS)('a program of %s prints what its comments say', async (_, code) => {
    expect(printedBy(code)).not.toBe('')
    const script = start(process.execPath, ['--input-type=module', '--eval', withAllPorts(code)])
    expect(await script.end()).toBe(printedBy(code))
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
      ...commandsOf('sh manual', page),
      ...blocksOf('console manual', page).flatMap((block) => block.match(/^\$ .*/gm) ?? []),
      ...[...readPage(page).matchAll(/`(raftcached [^`\n]+)`/g)].map(([, span = '']) => span),
    ])
    const help = new Map<string, string>()
    for (const line of lines) {
      const [, name, rest = ''] =
        /(?:^|(?:sudo|npx|exec \S+|--|[$|&;]) )raftcached ((?:client )?[a-z][a-z-]*)([^|&]*)/.exec(
          line.trim(),
        ) ?? []
      if (name === undefined) continue
      if (!help.has(name)) {
        help.set(
          name,
          await start(process.execPath, [
            commandPath('raftcached'),
            ...name.split(' '),
            '--help',
          ]).end(),
        )
      }
      expect(help.get(name), line).toMatch(new RegExp(`^Usage: raftcached (\\S+\\|)?${name}\\b`))
      for (const flag of rest.match(/--[a-z-]+/g) ?? []) {
        expect(help.get(name), line).toMatch(new RegExp(`${flag}(?![a-z-])`))
      }
    }
    expect(help.size).toBeGreaterThanOrEqual(10)
  })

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
        const parts = here(expected).trim().split('…').map(RegExp.escape)
        expect(`$ ${command}\n${output}`).toMatch(
          new RegExp(`^${RegExp.escape(`$ ${command}\n`)}${parts.join('.*')}$`, 's'),
        )
      }
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})
