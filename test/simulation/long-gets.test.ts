/** A get line of any length is answered in parts, as one reply. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../src/protocol/cluster/shard-map.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { Scenario, set } from './harness/clusters/with-proxy.ts'

const keyAt = (at: number) => `${at}`.padStart(240, 'k')
/** More than two parts. */
const KEYS = Array.from({ length: 40_000 }, (_, at) => keyAt(at))
const STORED = [0, 17_000, 17_500, 25_000, 39_999].map(keyAt)
const VALUES = STORED.map((key) => `VALUE ${key} 0 3\r\nEND\r\n`).join('')

async function started(shards: number): Promise<Scenario> {
  const scenario = await new Scenario(new SmallCluster(() => {}, {}, 1, shards)).ready()
  for (const key of STORED) await scenario.cluster.ask(set(key, 'END'))
  return scenario
}

test('at a leader, a follower and a proxy, between other requests', async () => {
  const scenario = await started(1)
  const request = `${set('k', 'v')}get ${KEYS.join(' ')}\r\nget absent\r\nmn\r\n`
  for (const to of [...scenario.cluster.servers, undefined]) {
    const reply = await scenario.connect(to).ask(request, 'MN\r\n')
    expect(reply).toBe(`STORED\r\n${VALUES}END\r\nEND\r\nMN\r\n`)
  }
})

test.each([5, 20_000, 39_998])('an invalid key at position %d ends the reply', async (at) => {
  const scenario = await started(1)
  const request = `get ${KEYS.with(at, 'x'.repeat(300)).join(' ')}\r\nmn\r\n`
  for (const to of [scenario.cluster.servers[0], undefined]) {
    const reply = await scenario.connect(to).ask(request, 'MN\r\n')
    const rest = reply.replace(/VALUE \w+ 0 3\r\nEND\r\n/g, '')
    expect(rest).toBe('CLIENT_ERROR bad command line format\r\nMN\r\n')
  }
})

test('a part that fails gives one error, and the connection stays usable', async () => {
  const scenario = await started(2)
  const { cluster } = scenario
  for (const server of cluster.shards[1] ?? []) server.kill(1e8)
  const keys = KEYS.toSorted((a, b) => shardOfKey(b, 2) - shardOfKey(a, 2))
  for (const to of [cluster.shards[0]?.[0], undefined]) {
    const reply = await scenario.connect(to).ask(`get ${keys.join(' ')}\r\nmn\r\n`, 'MN\r\n')
    expect(reply).toMatch(/^SERVER_ERROR [^\n]*\nMN\r\n$/)
  }
})
