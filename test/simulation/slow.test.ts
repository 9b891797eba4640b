/** Disks that take seconds for a sync, and links that take seconds for a value. */
import { describe, expect, test } from 'vitest'
import { ClientState, waiterOf } from '../../src/server/requests/writes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import type { Host } from './harness/environment/host.ts'

const VALUE_BYTES = 1024 * 1024

function started(): Promise<SmallCluster> {
  return new SmallCluster().ready(2_000)
}

function termOf(cluster: SmallCluster): number {
  return Math.max(...cluster.servers.map(({ replica }) => replica?.raft.term ?? 0))
}

function slowDisks(cluster: SmallCluster, ms: number): void {
  for (const host of cluster.hosts) host.syncDelayMs = [0.9 * ms, ms]
}

/** Gives the leader a set, and says later how it ended, and when. */
function set(cluster: SmallCluster, valueBytes: number): { kind: string; tookMs: number } {
  const { world, leader } = cluster
  const result = { kind: 'none', tookMs: Number.POSITIVE_INFINITY }
  const startMs = world.nowMs
  const done = ({ kind }: { kind: string }) => {
    result.kind = kind
    result.tookMs = world.nowMs - startMs
  }
  const command = `set k 0 0 ${valueBytes}\r\n${'v'.repeat(valueBytes)}\r\n`
  leader?.replica?.write(Buffer.from(command), waiterOf(new ClientState(), done))
  return result
}

describe('with slow syncs (ms)', () => {
  // Two votes, each on the disk twice, one after the other; a term that is heard first is two more.
  test.each([5, 80, 200, 500, 1_000, 2_000])(
    '%d: a new leader is elected within seven syncs',
    async (ms) => {
      const cluster = await started()
      slowDisks(cluster, ms)
      const startMs = cluster.world.nowMs
      cluster.leader?.kill(60_000)
      await cluster.world.runUntil(startMs + 60_000, () => cluster.leader !== null)
      expect(cluster.world.nowMs - startMs).toBeLessThan(200 + 7 * ms)
    },
  )

  test.each([600, 1_500, 5_000])('%d: the leader stays in office', async (ms) => {
    const cluster = await started()
    const term = termOf(cluster)
    slowDisks(cluster, ms)
    const sets = []
    for (let nth = 0; nth < 10; nth++) {
      sets.push(set(cluster, 1))
      await cluster.pass(1_300)
    }
    await cluster.pass(2 * ms)
    expect(termOf(cluster)).toBe(term)
    // Else clients hear that the time for their request is over.
    if (ms < 1_000) for (const { kind } of sets) expect(kind).toBe('applied')
  })
})

test('a server reports its cluster only once that is durable', async () => {
  const cluster = new SmallCluster((made) => slowDisks(made, 1_500))
  const { world, network } = cluster
  let first: Host | null = null
  network.onDatagram = (from, bytes) => {
    const text = Buffer.from(bytes).toString()
    if (text.includes('"register"') && /"cluster":"/.test(text)) first ??= from
    return false
  }
  await world.runUntil(60_000, () => first !== null)
  const host = first as Host | null
  host?.losePower({ contents: 'lose', names: 'lose' })
  const identity = await host?.disk.readFile('data/identity')
  expect(identity?.toString()).toMatch(/^raftcached 1 \w+ \w+ /)
})

describe('a value of 1 MiB over slow links (Mbit/s)', () => {
  test.each([100, 10, 1])(
    '%d: is sent once to each follower, and the leader stays in office',
    async (mbit) => {
      const cluster = await started()
      const term = termOf(cluster)
      const { network } = cluster
      for (const { name } of cluster.hosts) {
        network.thinTo.set(name, (mbit * 1_000) / 8)
        // What is behind it in the queue of the link waits.
        network.slowTo.set(name, Math.min(500, 2_000 / mbit))
      }
      network.deliveredBytes = 0
      const onceMs = (8 * VALUE_BYTES) / (mbit * 1_000)
      const large = set(cluster, VALUE_BYTES)
      await cluster.pass(2 * onceMs + 3_000)
      expect(termOf(cluster)).toBe(term)
      expect(large.kind).toBe(onceMs < 2_000 ? 'applied' : 'unknown')
      expect(network.deliveredBytes).toBeLessThan(2.1 * VALUE_BYTES)
      const small = set(cluster, 1)
      await cluster.pass(1_990)
      expect(small.kind).toBe('applied')
    },
  )
})
