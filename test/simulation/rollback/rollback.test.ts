/** Servers that are restored from images of different ages. */

import { expect, test } from 'vitest'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { inPreset } from '../harness/plans/presets.ts'
import { cleanResult } from '../harness/runs/clean-results.ts'

async function write(cluster: SmallCluster, value: string, count: number) {
  for (let at = 0; at < count; at++) await cluster.ask(`set k${at} 0 0 3\r\n${value}\r\n`)
}

/** The first two servers continue from their images. The third has a later term, which they use again. */
async function diverged(segmentBytes: number, newCount: number) {
  const cluster = new SmallCluster(() => {}, { segmentBytes })
  const [first, second, third] = cluster.servers as [ServerProcess, ServerProcess, ServerProcess]
  await cluster.settle()
  await cluster.pass(1_000)
  const images = [first, second].map(
    (server) => [server, server.host.disk.image(server.host.diskOptions)] as const,
  )
  cluster.leader?.kill(100)
  await cluster.pass(5_000)
  await write(cluster, 'old', 30)
  await cluster.pass(1_000)
  const term = third.replica?.raft.term
  third.kill(1_000_000)
  third.onFailure = () => third.retire()
  for (const [server, image] of images) server.restoreCopy(image, 0)
  await write(cluster, 'new', newCount)
  await cluster.pass(1_000)
  expect(first.replica?.raft.term).toBe(term)
  return { cluster, first, second, third }
}

test.each([
  ['ahead of the leader', 1_000_000, 2],
  ['behind the leader', 1_000_000, 60],
  ["behind the leader's snapshot", 1_000, 200],
])(
  'a server that differs and is %s serves nothing, exits, and keeps its data',
  async (_, segmentBytes, count) => {
    const { cluster, first, third } = await diverged(segmentBytes, count)
    third.startAfter(0)
    const endMs = cluster.world.nowMs + 20_000
    while (third.lastFailure === '' && cluster.world.nowMs < endMs)
      expect(await cluster.ask('get k0\r\n', third)).not.toContain('VALUE')
    expect(third.lastFailure).toContain('history differs')
    const { disk } = third.host
    const contents = disk
      .files()
      .map((path) => disk.bytes(path))
      .join()
    expect([contents.includes('\nold\r'), contents.includes('\nnew\r')]).toEqual([true, false])
    expect(first.server?.reports.status().conditions).toContainEqual({
      code: 'historyDiffers',
      text: expect.stringContaining(`${third.id}`),
    })
    expect(await cluster.ask('get k0\r\n')).toContain('new')
  },
)

test('without a majority nobody exits or leads, until the missing voter decides', async () => {
  const { cluster, second, third } = await diverged(1_000_000, 2)
  second.kill(30_000)
  third.startAfter(0)
  await cluster.pass(25_000)
  expect([cluster.leader, third.lastFailure]).toEqual([null, ''])
  await cluster.pass(25_000)
  expect(third.lastFailure).toContain('history differs')
  expect(await cluster.ask('get k0\r\n')).toContain('new')
})

test.each([1, 2, 3])('all serving members agree after random restores: run %d', async (nth) => {
  await cleanResult(inPreset('rollback'), nth)
})
