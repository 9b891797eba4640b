/** Writes that take longer than a second each time, in a cluster where nobody dies. */
import { describe, expect, test } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, started, within } from '../harness/clusters/with-library.ts'

async function connected(): Promise<{ cluster: SmallCluster; client: Client }> {
  const cluster = await started({ requestTimeoutMs: 10_000 })
  const client = await clientOf(cluster, 'c', { timeoutMs: 30_000 })
  await within(cluster, 5_000, client.set('n', '0'))
  return { cluster, client }
}

describe('with slow syncs (ms)', () => {
  test.each([300, 700, 1_000, 1_500, 2_500])('%d: incr is answered', async (ms) => {
    const { cluster, client } = await connected()
    for (const { host } of cluster.servers) host.syncDelayMs = [0.95 * ms, ms]
    const sum = await within(cluster, 31_000, client.incr('n'))
    expect(sum).toBe(1n)
  })
})

describe('with slow links (kB/s)', () => {
  test.each([4_000, 1_000, 500, 250])('%d: a value of 1 MB is stored', async (rate) => {
    const { cluster, client } = await connected()
    for (const { host } of cluster.servers) cluster.network.thinTo.set(host.name, rate)
    await within(cluster, 31_000, client.set('k', Buffer.alloc(1_000_000, 'x')))
  })
})
