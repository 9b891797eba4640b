/** What a cluster remembers about its backups and where it shows that, in simulated time. */
import { expect, test } from 'vitest'
import { diagnoseSelf } from '../../../src/admin/monitor.ts'
import type { Observation } from '../../../src/admin/observation.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { drawScreen } from '../../../src/admin/status-screen.ts'
import { verdictOf } from '../../../src/http/dashboard/verdict.ts'
import { type BackupStatus, withResult } from '../../../src/protocol/cluster/backup-record.ts'
import type { ClusterStatus } from '../../../src/protocol/cluster/status.ts'
import { TwoShards } from '../../simulation/harness/clusters/two-shards.ts'
import { observation, status } from '../../support/bin/sightings.ts'

/** What `raftcached status --server` sees through a server of shard 1. */
function observe(cluster: TwoShards): Observation {
  const statuses = [...cluster.shard(1), ...cluster.shard(0)].flatMap(
    ({ server }) => server?.reports.status() ?? [],
  )
  const told = new Map(statuses.map((each) => [each.server ?? '', each]))
  const asked = statuses[0] as ClusterStatus
  return observation({ status: asked, told, answering: new Set(told.keys()), balancers: [] })
}

test('the age and a failure are shown, and survive a change of leader', async () => {
  const cluster = new TwoShards()
  await cluster.settle()
  const ask = (words: string, shard = 0): Promise<string> =>
    cluster.ask(`record-backup ${words}\r\n`, cluster.leaderOf(shard) ?? undefined, 'end\r\n')
  const record = async (words: string): Promise<void> => {
    const atMs = (await ask('')).split(/\s/)[1]
    expect(await ask(`${atMs} ${words}`)).toMatch(/^waiting not committed/)
    await cluster.pass(500)
    expect(await ask(`${atMs} ${words}`)).toBe(`done ${atMs}\r\nend\r\n`)
  }
  const shown = () => overviewOf(observe(cluster))
  const codes = () => shown().problems.map(({ code }) => code)
  expect(shown()).not.toHaveProperty('backup')
  expect(drawScreen(shown())).not.toContain('backup')
  expect(await ask('1 0', 1)).toContain('only shard 0')
  expect(await ask('999999999999999 0')).toContain('in the future')

  await record('1000 the disk is "full"')
  expect(shown().backup).toEqual({ failure: 'the disk is "full"' })
  expect(drawScreen(shown())).toMatch(
    /! the last backup failed: the disk.*last backup +none recorded/s,
  )
  await record('1000')
  expect(codes()).toEqual([])

  const leader = cluster.leaderOf(0)
  void leader?.replica?.admin.transferLeadership()
  await cluster.pass(2_000)
  expect(cluster.leaderOf(0)).not.toBe(leader)
  expect(Math.floor((shown().backup?.ageMs ?? 0) / 2_000)).toBe(1)
  expect(verdictOf(observe(cluster)).details).toEqual([
    expect.stringMatching(/^last good backup: [23]\.\d s ago$/),
  ])
  expect(codes()).toEqual([])
})

test('a schedule is overdue after two intervals and a minute', () => {
  const codesAt = (backup: BackupStatus): string[] => {
    const own = status({ server: '00000002', backup })
    const statsReply = (): string => 'STAT pid 1\r\nEND\r\n'
    return diagnoseSelf({ status: () => own, statsReply }).map(({ code }) => code)
  }
  expect(codesAt({ ageMs: 62_000, everyMs: 1_000 })).toEqual([])
  expect(codesAt({ ageMs: 62_001, everyMs: 1_000 })).toEqual(['backupOverdue'])
  expect(codesAt({ ageMs: 1e9 })).toEqual([])
})

test('a late or repeated result changes nothing, unless the recorded time is impossible', () => {
  const good = { atMs: 50, everyMs: 0 }
  const failed = { atMs: 60, why: 'full' }
  const result = (atMs: number, failure = '') => ({ atMs, everyMs: 0, failure })
  for (const old of [result(40), result(50), result(40, 'x'), result(60, 'full')]) {
    expect(withResult({ good, failed }, old, 100)).toBeNull()
  }
  expect(withResult({ good }, result(60, 'full'), 100)).toEqual({ good, failed })
  expect(withResult({ good }, result(10), 20)).toEqual({ good: { atMs: 10, everyMs: 0 } })
})
