/** Requests that arrive while a cluster is forming wait for it, within their timeout. */
import { expect, test } from 'vitest'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const SEEDS = [1, 2]

/** Sends pipelined appends to every server, from before the cluster forms until after. */
async function appendWhileForming(cluster: SmallCluster, count: number): Promise<string[]> {
  const { servers, world } = cluster
  await world.runUntil(5_000, () => servers.some(({ group }) => group !== null))
  const talks = servers.map((server) => cluster.connect(server))
  for (const [at, talk] of talks.entries()) talk.send(`set k${at} 0 0 0\r\n\r\n`)
  for (let number = 0; number < count; number++) {
    for (const [at, talk] of talks.entries()) talk.send(`append k${at} 0 0 1\r\n${number % 10}\r\n`)
    await cluster.pass(10)
  }
  for (const [at, talk] of talks.entries()) talk.send(`get k${at}\r\n`)
  const isAnswered = () => talks.every(({ replies }) => replies.endsWith('END\r\n'))
  await world.runFor(6_000, isAnswered)
  return talks.map(({ replies }) => replies)
}

test.each(SEEDS)('every server stores its first writes, in order (seed %i)', async (seed) => {
  const cluster = new SmallCluster(() => {}, { requestTimeoutMs: 5_000 }, seed)
  const value = '0123456789'.repeat(30)
  const expected = cluster.servers.map(
    (_, at) => `${'STORED\r\n'.repeat(301)}VALUE k${at} 0 300\r\n${value}\r\nEND\r\n`,
  )
  expect(await appendWhileForming(cluster, 300)).toEqual(expected)
})
