/**
 * Each program of examples/, as it stands, and the programs and commands that the docs show of
 * use, with the ports and data of a real cluster. Where a line of such a program is
 * `console.log(…) // text`, it prints that.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { ServerProcess, TestCluster } from '../../support/cluster.ts'
import { HttpCluster } from '../../support/http/cluster.ts'
import { makeDirectory } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'
import { Script } from './script.ts'

const PHOTO = join(ROOT, 'test', 'testdata', 'images', 'photo.jpg')
const BIN = join(ROOT, 'dist', 'bin')
const hasNc = spawnSync('nc', ['-h']).error === undefined
const hasCurl = spawnSync('curl', ['-V']).error === undefined
const [README, CLIENT, OPERATING, HTTP] = [
  'README.md',
  'docs/CLIENT.md',
  'docs/OPERATING.md',
  'docs/HTTP.md',
].map((path) => readFileSync(join(ROOT, path), 'utf8')) as [string, string, string, string]

const PROGRAMS = blocksOf('js', README, CLIENT, OPERATING)
/** In their order: later ones use what earlier ones made. */
const COMMANDS = blocksOf(
  'sh',
  sectionOf(README, 'Use'),
  CLIENT,
  sectionOf(OPERATING, 'Backup'),
  sectionOf(OPERATING, 'Looking inside'),
).flatMap((block) =>
  block
    .trim()
    .split('\n')
    .map((line) => line.replace(/ +# .*/, ''))
    // Functions take the place of aliases, servers at work differ, and examples have tests above.
    .filter((line) => !/^(alias|diff|node examples\S+) /.test(`${line} `)),
)
/** Commands behind `$ `, and what each prints; an … stands for anything. */
const DIALOGUE = blocksOf('console', HTTP)
  .flatMap((block) => block.split(/^\$ /m).slice(1))
  .map((part) => /^(.*?)\n(.*)$/s.exec(part)?.slice(1) as [command: string, output: string])
/** These go on until they are ended. */
const ENDLESS = / --(watch|follow)$/

function blocksOf(language: string, ...texts: readonly string[]): string[] {
  const fenced = new RegExp(`^\`\`\`${language}\\n([\\s\\S]*?)^\`\`\`$`, 'gm')
  return texts.flatMap((text) => [...text.matchAll(fenced)].map(([, code = '']) => code))
}

function sectionOf(page: string, title: string): string {
  return page.split(`\n## ${title}\n`)[1]?.split('\n## ')[0] ?? ''
}

let served: HttpCluster
let cluster: TestCluster
const scripts: Script[] = []

beforeAll(async () => {
  served = await HttpCluster.start()
  cluster = served.cluster
})

afterEach(async () => {
  await Promise.all(scripts.splice(0).map((script) => script.stop()))
})

afterAll(() => cluster.stop())

/** Ended with the test. */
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

function withPorts(text: string): string {
  const [server] = cluster.servers as [ServerProcess]
  return text
    .replaceAll('7001', String(server.cport))
    .replaceAll('8001', String(served.portOf(server)))
    .replaceAll('5002', String(cluster.lbcport))
}

describe('examples', () => {
  test('lock: one at a time, and who slept past its expiry is refused', async () => {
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

  test('rate counter: exactly as many pass as may', async () => {
    expect(await startExample('rate-counter').end()).toBe(
      'of 50 requests at once 10 pass\nin the next window one passes: true\n',
    )
  })

  test('session store: a session outlives the web server, and a logout', async () => {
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
  test('there are commands and programs', () => {
    expect(COMMANDS.length).toBeGreaterThanOrEqual(20)
    expect(PROGRAMS.length).toBeGreaterThanOrEqual(3)
  })

  test('examples are named, and those named are there', () => {
    const named = [...CLIENT.matchAll(/^node examples\/(\S+)/gm)].map(([, name]) => name)
    const programs = readdirSync(join(ROOT, 'examples')).filter((name) => name.endsWith('.mjs'))
    expect(named.sort()).toEqual(programs.sort())
  })

  describe('programs print what they say', () => {
    test.each(PROGRAMS.map((code, at) => [at + 1, code]))('program %d', async (_, code) => {
      const said = [...code.matchAll(/console\.log\(.*\) \/\/ (.*)$/gm)].map(
        ([, text]) => `${text}\n`,
      )
      expect(said).not.toEqual([])
      const script = start(process.execPath, ['--input-type=module', '--eval', withPorts(code)])
      expect(await script.end()).toBe(said.join(''))
    })
  })

  describe('commands work', () => {
    // The commands of this checkout, in place of installed ones, or of those that npx would look for.
    const functions = ['store', 'client', 'raftcached']
      .map((name) => `${name}() { "$NODE" "$BIN/${name}.js" "$@"; }`)
      .concat('npx() { "$@"; }')
      .join('\n')
    let directory: string

    beforeAll(async () => {
      const [server] = cluster.servers
      if (!server) throw new Error('there is no server')
      directory = makeDirectory()
      mkdirSync(join(directory, 'data'))
      symlinkSync(server.directory, join(directory, 'data', `srv-${server.cport}`))
      copyFileSync(PHOTO, join(directory, 'photo.jpg'))
      // Stopped in order, it has a keystore file.
      await cluster.killServer(server, 'SIGTERM')
      served.startServer(server)
      await cluster.ready()
    })

    afterAll(() => rmSync(directory, { recursive: true }))

    for (const command of COMMANDS) {
      const isMissing =
        (command.includes('| nc ') && !hasNc) || (/^curl /.test(command) && !hasCurl)
      test.skipIf(isMissing)(command, async () => {
        const LBPORT = String(cluster.lbcport)
        const env = { ...process.env, NODE: process.execPath, BIN, RAFTCACHED_LBPORT: LBPORT }
        const script = start('sh', ['-c', `${functions}\n${withPorts(command)}`], env, directory)
        if (ENDLESS.test(command)) return void (await script.hear(/\S/))
        const output = await script.end()
        // What goes into a file, and the prompt, which nobody says anything to here.
        if (/ > |^[^|]*client$/.test(command)) return expect(output).toBe('')
        expect(output).not.toBe('')
        if (/ get /.test(command)) expect(output).toContain('hello')
      })
    }
  })

  test.skipIf(!hasCurl)('HTTP.md: what is said to curl, and what it prints', async () => {
    expect(DIALOGUE.length).toBeGreaterThanOrEqual(20)
    const directory = makeDirectory()
    /** Versions, as the page has them and as they are here. */
    const versions = new Map<string, string>()
    const here = (text: string) =>
      text.replace(/"(\d+)"/g, (tag, version) =>
        versions.has(version) ? `"${versions.get(version)}"` : tag,
      )
    try {
      for (const [command, expected] of DIALOGUE) {
        const script = `curl() { command curl -s "$@"; }\n${withPorts(here(command))}`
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
