// Goal: what memcached and this store answer to the same requests is the same, byte for byte.
// Method: some hundred random sequences against both (`npm run check -- differential` runs more); and
// a memcached that is made to answer otherwise, so that it is known that a difference is found.
import { afterEach, describe, expect, test } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { Comparison, describeFinding } from './comparison.ts'
import type { Endpoint } from './conversation.ts'
import { differencesFrom, Excuses } from './differences.ts'
import { findMemcached, startReference } from './reference.ts'
import type { Protocol } from './sequence.ts'

const ends: (() => Promise<void>)[] = []

afterEach(async () => {
  for (const end of ends.splice(0)) await end()
})

const memcached = findMemcached()
const LONG_COUNT = process.env.LONG ? 10_000 : 0
const skipped = memcached === null ? ' (skipped: no memcached is installed)' : ''

async function start(...flags: string[]): Promise<{ endpoint: Endpoint; version: string }> {
  const reference = await startReference(memcached ?? '', flags)
  ends.push(reference.stop)
  return reference
}

/** What is found of so many sequences. */
async function differencesOf(
  subject: Endpoint,
  count: number,
  protocol: Protocol = 'text',
  isFollower = false,
): Promise<string[]> {
  const { endpoint, version } = await start()
  const found: string[] = []
  await new Comparison(endpoint, subject).run({
    firstSeed: 1,
    count,
    parallel: 8,
    protocol,
    isExcused: new Excuses(differencesFrom(version, isFollower)).isExcused,
    onFinding: (finding) => found.push(describeFinding(finding)),
  })
  return found
}

describe.skipIf(memcached === null)(
  `against memcached${skipped}`,
  { timeout: process.env.LONG ? 3_600_000 : 300_000 },
  () => {
    test('a leader and a follower reply as memcached does, in the text and binary protocols', async () => {
      const cluster = await TestCluster.start(3)
      ends.push(() => cluster.stop())
      const { place, cport } = await cluster.leader()
      const leader = { host: place.cip, port: cport, isMemcached: false }
      expect(await differencesOf(leader, LONG_COUNT || 150)).toEqual([])
      expect(await differencesOf(leader, LONG_COUNT || 75, 'binary')).toEqual([])
      const other = cluster.servers.find((server) => server.cport !== cport)
      const follower = { ...leader, port: other?.cport ?? 0 }
      expect(await differencesOf(follower, LONG_COUNT || 30, 'text', true)).toEqual([])
      expect(await differencesOf(follower, LONG_COUNT || 20, 'binary', true)).toEqual([])
    })

    test('a memcached without CAS uniques is detected, with the requests that show it', async () => {
      const { endpoint } = await start('-C')
      const [first] = await differencesOf(endpoint, 20)
      expect(first).toMatch(/> .*(?:gets|cas|[mg][gs]).*\n {2}memcached: .*\n {2}here: /)
      const [packet] = await differencesOf(endpoint, 20, 'binary')
      expect(packet).toMatch(/> binary: .*\n {2}memcached: .*cas=#1 .*\n {2}here: .*cas=0 /)
    })
  },
)
