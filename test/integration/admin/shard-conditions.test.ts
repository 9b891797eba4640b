/** Problems of a sharded cluster that only its servers can detect, in simulated time. */
import { expect, test } from 'vitest'
import { diagnose } from '../../../src/admin/diagnosis.ts'
import { diagnoseSelf } from '../../../src/admin/monitor.ts'
import type { ClusterStatus } from '../../../src/protocol/cluster/status.ts'
import { keyOf, TwoShards } from '../../simulation/harness/clusters/two-shards.ts'
import { observation } from '../../support/bin/sightings.ts'

/** The codes of the problems that the servers' statuses reveal. */
async function problemsOf(cluster: TwoShards): Promise<string[]> {
  const told = new Map<string, ClusterStatus>()
  for (const server of [...cluster.shard(0), ...cluster.shard(1)]) {
    const [line = ''] = (await cluster.ask('status\r\n', server, 'end\r\n')).split('\r\n')
    told.set(server.replica?.raft.id ?? '', JSON.parse(line))
  }
  const [status] = [...told.values()] as [ClusterStatus]
  const answering = new Set(told.keys())
  return diagnose(observation({ status, told, answering, balancers: [] })).map(({ code }) => code)
}

test('shards that cannot reach each other', async () => {
  const cluster = new TwoShards()
  await cluster.settle()
  expect(await problemsOf(cluster)).toEqual([])
  cluster.cut(cluster.shard(0), cluster.shard(1))
  await cluster.pass(8_000)
  expect(await problemsOf(cluster)).toEqual(['shardUnreachable', 'shardUnreachable'])
  // By itself, a server cannot tell this from a shard that has no leader.
  const reports = cluster.shard(0)[1]?.server?.reports
  expect(reports && diagnoseSelf(reports)).toMatchObject([{ code: 'noLeader', shard: 1 }])
  cluster.network.cuts.clear()
  await cluster.pass(10_000)
  expect(await problemsOf(cluster)).toEqual([])
})

test('a migration to a shard that is full', async () => {
  const cluster = new TwoShards({ limits: { memoryBytes: 200_000, diskReserveBytes: 0 } })
  await cluster.settle()
  for (let at = 0; at < 30; at++) {
    const request = `set ${keyOf(at % 2, `key${at}`)} 0 0 10000\r\n${'x'.repeat(10_000)}\r\n`
    expect(await cluster.ask(request)).toBe('STORED\r\n')
  }
  // The plan fits when it is made.
  const first = cluster.shard(0)[0]?.server?.admin
  first?.setMemoryLimit(Number.POSITIVE_INFINITY)
  first?.reshard(1)
  first?.setMemoryLimit(200_000)
  await cluster.pass(50_000)
  expect(await problemsOf(cluster)).not.toContain('migrationStalled')
  await cluster.pass(25_000)
  expect(await problemsOf(cluster)).toContain('migrationStalled')
  const reports = cluster.shard(0)[0]?.server?.reports
  expect(reports && diagnoseSelf(reports).map(({ code }) => code)).toContain('migrationStalled')
  expect(await cluster.ask('flush_all\r\n')).toBe('OK\r\n')
  await cluster.pass(20_000)
  expect(await problemsOf(cluster)).toEqual([])
})
