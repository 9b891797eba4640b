/**
 * Flushes in cache mode, through a proxy. The programs in frameworks/ repeatedly cache pages, create
 * a session, clear the cache and read the pages again:
 *
 *     program: clearing
 *     test:    stop
 *     program: 12 clears, 0 old pages, 0 sessions lost
 */
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../src/client/client.ts'
import { TestCluster } from '../../support/cluster.ts'
import { longTest } from '../../support/long.ts'
import { kill } from '../../support/processes.ts'
import { startProxy } from '../../support/proxy.ts'
import { runCli } from '../../support/run-cli.ts'
import { TextClient } from '../../support/text-client.ts'
import { blocksOf } from '../examples/pages.ts'
import { PYTHON } from './libraries.ts'
import { Program } from './program.ts'

const GUIDE = 'docs/guides/connect-a-client.md'

async function start(serverCount: number) {
  const cluster = await TestCluster.start(serverCount, '--memory-limit', '512m')
  onTestFinished(() => cluster.stop())
  const store = (...args: string[]) => runCli('store', [...args, '--lbport', cluster.lbcport])
  await store('config', 'keep', ':1:django.contrib.sessions.cache', '_session_id:')
  await store('config', 'evict', 'all')
  await store('config', 'cache-mode', 'on')
  const proxy = await startProxy(cluster)
  onTestFinished(() => kill(proxy.process))
  const library = await connect(`127.0.0.1:${cluster.lbcport}`)
  onTestFinished(() => library.close())
  return { cluster, store, port: proxy.port, library }
}

async function fill(port: number, prefix: string, count: number): Promise<void> {
  const client = (await TextClient.connect(port)) as TextClient
  for (let first = 0; first < count; first += 2_000) {
    const sets = Array.from(
      { length: 2_000 },
      (_, at) => `set ${prefix}${first + at} 0 0 1\r\nv\r\n`,
    )
    expect(await client.request(sets.join(''))).toBe('STORED')
    for (let at = 1; at < sets.length; at++) await client.line()
  }
  client.close()
}

test('Django and ActiveSupport clear their cache during a reshard', {
  timeout: 180_000,
}, async () => {
  const { store, port, library } = await start(4)
  const lock = await library.lock('job')
  await fill(port, '_session_id:idle', 10_000)
  const run = (interpreter: string, name: string, settings = '') => {
    const path = join(import.meta.dirname, 'frameworks', name)
    const own = settings.replaceAll('127.0.0.1:11211', `127.0.0.1:${port}`)
    const program = new Program('env', [`SETTINGS=${own}`, interpreter, path])
    onTestFinished(() => program.stop())
    return program
  }
  const programs = [
    run(PYTHON, 'clear.py', blocksOf('python', GUIDE)[0]),
    run('ruby', 'clear.rb', blocksOf('ruby', GUIDE)[0]?.split('\n')[0]),
  ]
  for (const program of programs) await program.hear(/^clearing$/m)
  await store('shards', '2')
  for (const program of programs) program.say('stop')
  for (const program of programs) {
    const line = await program.hear(/^\d+ clears.*$/m)
    expect(line).toMatch(/, 0 old pages, 0 sessions lost$/)
    expect(Number.parseInt(line, 10)).toBeGreaterThan(2)
  }
  expect(await library.get('job')).not.toBeNull()
  expect(lock.signal.aborted).toBe(false)
  await lock.release()
  const { prefixes } = JSON.parse((await store('usage', '--json')).stdout)
  const kept = prefixes.find(({ prefix }: { prefix: string }) => prefix === '_session_id:')
  expect(kept.items).toBeGreaterThan(10_000)
})

longTest(
  'clearing a million items causes no election',
  { timeout: 300_000 },
  async ({ annotate }) => {
    const { cluster, store, port, library } = await start(3)
    const leadership = async () => {
      const { leader, members } = JSON.parse((await store('status', '--json')).stdout)
      const terms = members.map(({ term }: { term: number }) => term)
      expect(Math.min(...terms)).toBeGreaterThan(0)
      return { leader, terms }
    }
    await fill((await cluster.leader()).cport, 'page:', 1_000_000)
    await library.set('_session_id:1', 'v')
    const before = await leadership()
    const client = (await TextClient.connect(port)) as TextClient
    const startMs = performance.now()
    const reply = await client.request('flush_all\r\n')
    const isFlushed = async () => (await library.stats()).get('curr_items') === '1'
    expect(reply).toBe('OK')
    await annotate(`flushed in ${Math.round(performance.now() - startMs)} ms`)
    expect(await isFlushed()).toBe(true)
    expect(await leadership()).toEqual(before)
  },
)
