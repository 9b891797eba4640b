/** Real programs with their stock keys move from memcached with the settings that the dry run proposes. */
import { execFile, spawnSync } from 'node:child_process'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { stopAfterTest } from '../../support/fixtures.ts'
import { withClient } from '../../support/items.ts'
import { runCli } from '../../support/run-cli.ts'
import { TestTokenCluster } from '../../support/token-cluster.ts'
import { startRealMemcached } from '../copy/servers.ts'

const SITES = [
  ['php', 'laravel.php'],
  [process.execPath, 'express.mjs'],
  ['perl', 'lemonldap.pl'],
] as const
const USERS = ['alice', 'bob']
/** It starts the three programs some forty times. */
const SLOW = { timeout: 300_000 }
const MEMORY_MIB = 8
const PACKAGES = ['memcached', 'php-laravel-framework', 'liblemonldap-ng-common-perl']

/** @returns the output of each site. */
function atAll(port: number, action: string, args: readonly string[] = []): Promise<string[]> {
  return Promise.all(
    SITES.map(async ([program, file], at) => {
      const argv = [join(import.meta.dirname, 'sites', file), `${port}`, action, args[at] ?? '-']
      return (await promisify(execFile)(program, argv)).stdout
    }),
  )
}

async function proposedFlags(address: string): Promise<string[]> {
  const args = ['import', '--from-memcached', address, '--dry-run', '--json']
  const { command } = JSON.parse((await runCli('client', args)).stdout)
  return command
    .replaceAll("'", '')
    .replace(/.* -m \d+ | --data .*/g, '')
    .split(' ')
}

describe.skipIf(spawnSync('dpkg', ['-s', ...PACKAGES]).status !== 0)(
  'sites with stock keys',
  () => {
    test('get no entry while they have only a cache', async () => {
      const memcached = await startRealMemcached()
      await atAll(memcached.port, 'fill')
      expect((await proposedFlags(memcached.address)).join()).not.toContain('--keep')
    })

    test('keep their idle users, and lose their caches', SLOW, async () => {
      const memcached = await startRealMemcached()
      await atAll(memcached.port, 'fill')
      const cookies: string[][] = []
      for (const user of USERS)
        cookies.push(await atAll(memcached.port, 'login', [user, user, user]))
      const flags = await proposedFlags(memcached.address)
      expect(flags.join(' ')).toBe(
        '--keep-id laravel_cache:{alnum:40} {base64url:32} {hex:64} --cache-mode --volatile-cache --when-full evict',
      )

      const cluster = stopAfterTest(new TestTokenCluster(['-m', `${MEMORY_MIB}`]))
      const first = await cluster.addServer()
      await cluster.startAlone(flags)
      const copy = [
        'import',
        '--from-memcached',
        memcached.address,
        '--server',
        `127.0.0.1:${first.cport}`,
      ]
      await runCli('client', [...copy, '--state', join(dirname(first.directory), 'copy.state')])
      const expectUsers = async (port: number) => {
        for (const [at, user] of USERS.entries())
          expect(await atAll(port, 'user', cookies[at])).toEqual([user, user, user])
      }
      const expectOnlyCacheLost = async (port: number, event: () => Promise<unknown>) => {
        await atAll(port, 'fill')
        expect(await atAll(port, 'cached')).toEqual(['3', '3', '3'])
        await event()
        expect(await atAll(port, 'cached')).toEqual(['0', '0', '0'])
        await expectUsers(port)
      }
      const send = (port: number, requests: string) =>
        withClient(port, (client) => client.request(requests))
      const fillMemory = async (port: number) => {
        const page = 'p'.repeat(4_000)
        const sets = Array.from({ length: MEMORY_MIB * 500 }, (_, at) => {
          return `set filler:${at} 0 0 ${page.length} noreply\r\n${page}\r\n`
        })
        await send(port, `${sets.join('')}mn\r\n`)
        await expectUsers(port)
      }

      for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
        await expectOnlyCacheLost(first.cport, async () => {
          await cluster.killServer(first, signal)
          await cluster.startAlone(flags)
        })
      }
      await expectOnlyCacheLost(first.cport, () => send(first.cport, 'flush_all\r\n'))
      await fillMemory(first.cport)

      await cluster.addServer()
      const { cport } = await cluster.addServer()
      await cluster.grow()
      await expectOnlyCacheLost(cport, () => send(cport, 'flush_all\r\n'))
      await fillMemory(cport)
    })
  },
)
