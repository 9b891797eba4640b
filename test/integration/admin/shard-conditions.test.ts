/** Conditions of a sharded cluster that only its servers can detect, in simulated time. */
import { expect, test } from 'vitest'
import type { ClusterStatus } from '../../../src/protocol/cluster/status.ts'
import type { ServerProcess } from '../../simulation/cluster.ts'
import { keyOf, TwoShards } from '../../simulation/two-shards.ts'

async function statusOf(cluster: TwoShards, server?: ServerProcess): Promise<ClusterStatus> {
  const reply = await cluster.ask('status\r\n', server, 'end\r\n')
  return JSON.parse(reply.split('\r\n')[0] ?? '')
}

test('servers report for how long another shard has been unreachable', async () => {
  const cluster = new TwoShards()
  await cluster.settle()
  const unreachableMs = async () =>
    (await statusOf(cluster, cluster.shard(0)[1])).shards?.[1]?.unreachableMs
  expect(await unreachableMs()).toBeUndefined()
  cluster.cut(cluster.shard(0), cluster.shard(1))
  await cluster.pass(10_000)
  expect(await unreachableMs()).toBeGreaterThan(3_000)
  cluster.network.cuts.clear()
  await cluster.pass(10_000)
  expect(await unreachableMs()).toBeUndefined()
})

test('a migration whose target shard is full is reported as stalled', async () => {
  const cluster = new TwoShards({ limits: { memoryBytes: 200_000, diskReserveBytes: 0 } })
  await cluster.settle()
  for (let at = 0; at < 30; at++) {
    const request = `set ${keyOf(at % 2, `key${at}`)} 0 0 10000\r\n${'x'.repeat(10_000)}\r\n`
    expect(await cluster.ask(request)).toBe('STORED\r\n')
  }
  const [leader] = cluster.shard(0)
  leader?.server?.gateway.divide(1)
  await cluster.pass(1_000)
  expect((await statusOf(cluster, leader)).stalledMs).toBeLessThan(1_500)
  await cluster.pass(75_000)
  expect((await statusOf(cluster, leader)).stalledMs).toBeGreaterThan(60_000)
  expect(await cluster.ask('flush_all\r\n')).toBe('OK\r\n')
  await cluster.pass(20_000)
  expect((await statusOf(cluster, leader)).stalledMs).toBeUndefined()
})
