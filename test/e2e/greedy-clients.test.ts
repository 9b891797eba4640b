/**
 * Greedy clients at the leader: other clients are still served, no election takes place, and memory
 * stays within the clients' limit. The long tests add more kinds of greedy clients.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { rssOf } from '../../bench/measure.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { HAS_LONG_TESTS } from '../support/long.ts'
import { TextClient } from '../support/text-client.ts'

const MIB = 1024 * 1024
const CLIENT_MEMORY = 64 * MIB
/** What the garbage of requests may take besides, and what Node takes for connections. */
const MORE_BYTES = 192 * MIB
const LOOK_MS = process.env.LONG ? 5_000 : 1_500

const VALUE_COUNT = process.env.LONG ? 1_000 : 200

/** How many there are of each kind. */
const KINDS: readonly (readonly [kind: string, count: number])[] = HAS_LONG_TESTS
  ? [
      ['long gets', 50],
      ['unread gets', 100],
      ['unread local gets', 100],
      ['unread gats', 100],
      ['unread meta gets', 100],
      ['unread backups', 4],
      ['sets that stop', 800],
      ['lines that do not end', 800],
      ['lists of connections', 4_000],
    ]
  : [
      ['unread meta gets', 50],
      ['sets that stop', 200],
    ]

let cluster: TestCluster
let leader: ServerProcess
let greedy: ChildProcess | null = null

beforeAll(async () => {
  cluster = await TestCluster.start(3, '--client-memory', `${CLIENT_MEMORY}`)
  leader = await cluster.leader()
  const client = await TextClient.open(leader.cport)
  const value = 'x'.repeat(60 * 1024)
  for (let at = 0; at < VALUE_COUNT; at++) expect(await client.set(`v${at}`, value)).toBe('STORED')
  client.close()
}, 60_000)

afterEach(() => greedy?.kill('SIGKILL'))
afterAll(() => cluster?.stop())

test.each(KINDS)(
  'other clients are served and memory is bounded despite %s, %i of them',
  { timeout: 60_000 },
  async (kind, count) => {
    const before = { bytes: rssOf(leader), ...(await cluster.status()) }
    const logStart = cluster.log.length
    const client = await TextClient.open(leader.cport)
    let endMs = Number.POSITIVE_INFINITY
    const script = join(import.meta.dirname, '../support/greedy-clients.mjs')
    greedy = spawn(process.execPath, [script, `${leader.cport}`, kind, `${count}`])
    greedy.stdout?.once('data', () => {
      endMs = performance.now() + LOOK_MS
    })
    let mostBytes = 0
    while (performance.now() < endMs) {
      expect(await client.set('k', 'v')).toBe('STORED')
      expect(await client.get(['k'])).toEqual(new Map([['k', 'v']]))
      mostBytes = Math.max(mostBytes, rssOf(leader))
      await delay(10)
    }
    expect(mostBytes - before.bytes).toBeLessThan(CLIENT_MEMORY + MORE_BYTES)
    expect((await cluster.status()).leader, cluster.log.slice(logStart)).toBe(before.leader)
    client.close()
  },
)
