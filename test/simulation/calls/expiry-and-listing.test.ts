/** The library's calls for listing, expiry, conditional deletes, counters and async updates. */
import { expect, test } from 'vitest'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, started, within } from '../harness/clusters/with-library.ts'

async function all(keys: AsyncIterable<string>): Promise<string[]> {
  const found: string[] = []
  for await (const key of keys) found.push(key)
  return found.sort()
}

test('ttl, getAndTouch, conditional delete, initial counts and async updates', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c', { timeoutMs: 1_000 })
  const run = async () => {
    expect([await client.ttl('k'), await client.getAndTouch('k', 5)]).toEqual([null, null])
    await client.set('k', 'v')
    expect(await client.ttl('k')).toBe(Number.POSITIVE_INFINITY)
    expect(String(await client.getAndTouch('k', 100))).toBe('v')
    expect(await client.ttl('k')).toBe(100)

    const { casUnique = 0n } = (await client.gets('k')) ?? {}
    expect(await client.delete('k', { casUnique: casUnique + 1n })).toBe(false)
    await expect(client.delete('k', { casUnique: 1 as never })).rejects.toThrow('must be a bigint')
    expect(await client.delete('k', { casUnique })).toBe(true)
    expect(await client.delete('k', { casUnique })).toBe(false)

    expect(await client.incr('n', 2, { initial: 10, expiresInS: 60 })).toBe(10n)
    expect(await client.incr('n', 2, { initial: 10, expiresInS: 600 })).toBe(12n)
    expect(await client.decr('n', 5, { initial: 0 })).toBe(7n)
    expect(await client.ttl('n')).toBe(60)
    await client.set('text', 'abc')
    const counting = client.incr('text', 1, { initial: 0 })
    await expect(counting).rejects.toMatchObject({ code: 'notNumber' })

    // The callback takes longer than the timeout.
    const slow = async (value: Buffer | null) => {
      await new Promise<void>((resolve) => cluster.world.after(2_000, resolve))
      return `${value}d`
    }
    expect(String(await client.update('text', slow))).toBe('abcd')
    await expect(client.update('text', () => Promise.reject(new Error('no')))).rejects.toThrow('no')
    await client[Symbol.asyncDispose]()
    await expect(client.ttl('n')).rejects.toMatchObject({ code: 'closed' })
  }
  await within(cluster, 10_000, run())
})

test('keys lists a prefix in all shards, and fails while a shard is down', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 2)
  await cluster.settle()
  const client = await clientOf(cluster, 'c')
  const keys = Array.from({ length: 50 }, (_, at) => `kä${at}`).sort()
  await within(cluster, 5_000, Promise.all([...keys, 'other'].map((key) => client.set(key, 'v'))))
  expect(await within(cluster, 5_000, all(client.keys({ prefix: 'kä' })))).toEqual(keys)
  expect(await within(cluster, 5_000, all(client.keys()))).toHaveLength(51)
  const aborted = all(client.keys({ signal: AbortSignal.abort() }))
  await expect(aborted).rejects.toMatchObject({ code: 'aborted' })
  for (const server of cluster.shards[1] ?? []) server.kill(60_000)
  const failing = within(cluster, 12_000, all(client.keys()))
  await expect(failing).rejects.toMatchObject({ definite: true })
})
