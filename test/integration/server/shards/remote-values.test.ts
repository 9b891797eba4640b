/** How often the values of other shards cross the network, in simulated time. */

import { beforeAll, expect, test } from 'vitest'
import type { ServerProcess } from '../../../simulation/harness/clusters/processes.ts'
import { SmallCluster } from '../../../simulation/harness/clusters/small-cluster.ts'
import { unlessHung } from '../../../support/runner/hang-guard.ts'

const VALUE_BYTES = 300_000
const KEYS = Array.from({ length: 36 }, (_, at) => `key${at}`)
const cluster = new SmallCluster(() => {}, {}, 1, 3)

function valueFor(key: string): string {
  return key.padEnd(VALUE_BYTES, '.')
}

function replyTo(keys: readonly string[]): string {
  const values = keys.map((key) => `VALUE ${key} 0 ${VALUE_BYTES}\r\n${valueFor(key)}\r\n`)
  return `${values.join('')}END\r\n`
}

/** Sends the gets in one write, and returns the traffic between servers until all are answered. */
async function trafficOf(gets: readonly (readonly string[])[]): Promise<number> {
  const { network, world } = cluster
  const expected = gets.map(replyTo).join('')
  const client = cluster.connect(cluster.servers[0] as ServerProcess)
  const before = network.deliveredBytes
  client.send(gets.map((keys) => `get ${keys.join(' ')}\r\n`).join(''))
  await world.runUntil(world.nowMs + 10_000, () => client.replies.length >= expected.length)
  expect(client.replies === expected).toBe(true)
  return network.deliveredBytes - before - expected.length
}

let singleBytes = 0

beforeAll(
  () =>
    unlessHung(async () => {
      await cluster.settle()
      await cluster.pass(3_000)
      for (const key of KEYS) {
        const set = `set ${key} 0 0 ${VALUE_BYTES}\r\n${valueFor(key)}\r\n`
        expect(await cluster.ask(set)).toBe('STORED\r\n')
      }
      await cluster.pass(1_000)
      // Reads that arrive later cannot use what was fetched before them.
      cluster.network.splitRatio = 0
      for (const key of KEYS) singleBytes += await trafficOf([[key]])
    }),
  0,
)

test.each([
  ['one get', KEYS.length],
  ['pipelined gets of one key', 1],
  ['pipelined gets of two keys', 2],
])('%s fetches each remote value about once', async (_, keyCount) => {
  const gets = Array.from({ length: KEYS.length / keyCount }, (_, at) =>
    KEYS.slice(at * keyCount, (at + 1) * keyCount),
  )
  expect((await trafficOf(gets)) / singleBytes).toBeLessThan(1.3)
})
