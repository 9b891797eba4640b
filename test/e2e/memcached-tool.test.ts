/**
 * memcached's own tool against a real cluster: every mode ends, and shows what is there. What
 * `dump` prints is stored again elsewhere, as its users do.
 */
import { execFile, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { TestCluster } from '../support/cluster.ts'
import { TextClient } from '../support/text-client.ts'

const run = promisify(execFile)
/** Where Debian has it. */
const TOOL = '/usr/share/memcached/scripts/memcached-tool'
const isInstalled = existsSync(TOOL) && spawnSync('perl', ['-c', TOOL]).status === 0
const KEY_COUNT = 300

let cluster: TestCluster
let client: TextClient

describe.skipIf(!isInstalled)('memcached-tool', { timeout: 60_000 }, () => {
  beforeAll(async () => {
    cluster = await TestCluster.start(3)
    client = await TextClient.open(cluster.servers[0]?.cport ?? 0)
    const sets = Array.from({ length: KEY_COUNT }, (_, at) => {
      const value = `value ${at}`
      return `set key:${at} 0 0 ${value.length}\r\n${value}\r\n`
    })
    await expectStored(client, `${sets.join('')}set lives 7 1000 2\r\nok\r\n`)
  }, 60_000)

  afterAll(() => {
    client?.close()
    return cluster?.stop()
  })

  test('display works', async () => {
    const lines = (await tool('display')).trimEnd().split('\n')
    expect(lines).toHaveLength(2)
    expect(lines[1]).toMatch(/^ +1 +\d+B +0s +1 +301 +yes +0 +0 +0$/)
  })

  test('stats and settings work', async () => {
    expect(await tool('stats')).toMatch(/^ +curr_items +301$/m)
    expect(await tool('settings')).toMatch(/^ +cas_enabled +yes$/m)
    expect(await tool('sizes')).toMatch(/^ +sizes_status +disabled$/m)
  })

  test('keys lists the keys', async () => {
    const lines = (await tool('keys')).trimEnd().split('\n')
    expect(lines).toHaveLength(KEY_COUNT + 1)
    expect(lines.filter((line) => line.startsWith('key=key%3A17 exp=-1 la='))).toHaveLength(1)
  })

  test('dump writes items that another server accepts', async () => {
    const dump = await tool('dump')
    expect(dump.match(/^add /gm)).toHaveLength(KEY_COUNT + 1)
    expect(dump).toContain('add key:17 0 0 8\r\nvalue 17\r\n')
    expect(dump).toMatch(/^add lives 7 \d{10} 2\r\nok\r$/m)
    expect(await client.request('flush_all\r\n')).toBe('OK')
    const other = await TextClient.open(cluster.servers[1]?.cport ?? 0)
    await expectStored(other, dump)
    expect(await client.get(['key:299', 'lives'])).toEqual(
      new Map(Object.entries({ 'key:299': 'value 299', lives: 'ok' })),
    )
    other.close()
  })
})

/** @param writes One for each key. */
async function expectStored(to: TextClient, writes: string): Promise<void> {
  expect(await to.request(writes)).toBe('STORED')
  for (let left = KEY_COUNT; left > 0; left--) expect(await to.line()).toBe('STORED')
}

async function tool(mode: string): Promise<string> {
  const port = cluster.servers[0]?.cport
  const options = { timeout: 30_000, maxBuffer: 2 ** 24 }
  return (await run('perl', [TOOL, `127.0.0.1:${port}`, mode], options)).stdout
}
