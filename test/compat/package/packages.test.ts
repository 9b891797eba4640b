/** The .deb satisfies lintian, and the tarball works with nothing else on the machine. */
import { execFile, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { readPage } from '../../support/docs/pages.ts'
import { longDescribe } from '../../support/long.ts'
import { freePorts } from '../../support/ports.ts'
import { makeDirectory } from '../../support/processes.ts'
import { buildPackages, NODE_LICENSE } from './build.ts'

const SLOW = { timeout: 600_000 }
const execute = promisify(execFile)

longDescribe('the packages', () => {
  const directory = makeDirectory()
  const root = join(directory, 'un packed')
  const bin = join(directory, 'bin')
  let deb = ''

  beforeAll(async () => {
    const built = await buildPackages('gzip')
    deb = built.deb
    for (const path of [root, bin]) mkdirSync(path)
    await execute('tar', ['-xf', built.tarball, '-C', root, '--strip-components=1'])
    symlinkSync(join(root, 'bin', 'raftcached'), join(bin, 'raftcached'))
  }, SLOW.timeout)

  afterAll(() => rmSync(directory, { recursive: true }))

  test.skipIf(spawnSync('lintian', ['--version']).error)(
    'lintian finds no error',
    SLOW,
    async () => {
      const { stdout } = await execute('lintian', ['--fail-on', 'none', deb])
      expect(stdout.split('\n').filter((line) => line.startsWith('E:'))).toEqual([])
    },
  )

  test("the tutorial's server survives a crash with an empty environment", async () => {
    const [firstSteps = ''] = readPage('docs/tutorial.md').split('## 4. Clear the cache')
    const script = (firstSteps.match(/(?<=^\$ ).*/gm) ?? [])
      .filter((command) => !command.includes('| nc '))
      .join('\n')
      .replaceAll('11311', `${await freePorts(1)}`)
      .replaceAll('raftcached serve', 'raftcached serve --hport 0')
      .replaceAll('raftcached ', `${bin}/raftcached `)
    onTestFinished(() => void process.kill(Number(readFileSync(join(directory, 'pid'))), 'SIGKILL'))
    const { stdout } = await execute('/bin/sh', ['-ec', script], { cwd: directory, env: {} })
    expect(stdout).toMatch(/STORED\n.*\nalice\n?$/)
  })

  test('both have every file that their manual links to', async () => {
    await execute('dpkg-deb', ['--extract', deb, join(directory, 'deb')])
    for (const top of [root, join(directory, 'deb/usr/share/doc/raftcached')]) {
      const targets = readdirSync(top, { recursive: true, encoding: 'utf8' })
        .filter((page) => page.endsWith('.md') && !page.startsWith('node_modules'))
        .flatMap((page) => {
          const prose = readFileSync(join(top, page), 'utf8').replace(/```.*?```|`[^`\n]*`/gs, '')
          const links = prose.match(/(?<=\]\(|\b(?:src|srcset|href)=")(?![a-z]+:)[^)"#\s]+/g) ?? []
          return links.map((link) => join(top, dirname(page), link))
        })
      expect(targets).toContain(join(top, 'examples/deploy/alerts.yml'))
      expect(targets.filter((target) => !existsSync(target))).toEqual([])
    }
  })

  test('the licenses, the manual page and the completion are included', async () => {
    const licenses = readFileSync(join(root, 'THIRD-PARTY-LICENSES'), 'utf8')
    for (const name of ['Node.js', NODE_LICENSE, '@exodus/bytes', 'commander', 'pino'])
      expect(licenses).toContain(name)
    const page = readFileSync(join(root, 'share/man/man1/raftcached.1'), 'utf8')
    expect(page).toContain('.SS raftcached takeover')
    expect(page).not.toMatch(/\bstore (serve|config|passwd)/)
    const script = `source "$0"; COMP_WORDS=(raftcached ta) COMP_CWORD=1; _raftcached_complete; echo $COMPREPLY; complete`
    const { stdout } = await execute('bash', [
      '--norc',
      '-c',
      script,
      join(root, 'share/bash-completion/completions/raftcached'),
    ])
    expect(stdout).toBe('takeover\ncomplete -F _raftcached_complete raftcached\n')
  })
})
