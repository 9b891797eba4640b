/** Scenarios of `client.watch`. The simulator's random runs have watchers too; see watchers.ts. */
import { expect, test } from 'vitest'
import { type Account, Users } from '../../../src/auth/users.ts'
import type { Client, StoreError, WatchEvent, WatchedItem } from '../../../src/client/client.ts'
import { connect } from '../../../src/client/client.ts'
import { longTest } from '../../support/long.ts'
import { Keys, reshard } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, started, within } from '../harness/clusters/with-library.ts'
import { ProgramIo } from '../harness/runs/library-run.ts'

/** Reads a watch in the background. @returns a function that takes the lines so far. */
function read(watch: AsyncIterable<WatchEvent | WatchedItem | null>): () => string[] {
  const lines: string[] = []
  const lineOf = (each: WatchEvent | WatchedItem | null) => {
    if (each === null || 'value' in each) return String(each?.value ?? null)
    if (each.type === 'put') return `put ${each.key} ${each.item.value.subarray(0, 10)}`
    return each.type === 'delete' ? `delete ${each.key}` : each.type
  }
  const run = async () => {
    for await (const each of watch) lines.push(lineOf(each))
  }
  run().then(
    () => lines.push('end'),
    ({ code }: StoreError) => lines.push(`throws ${code}`),
  )
  return () => lines.splice(0)
}

function cut({ network }: SmallCluster, name: string, others: readonly string[]): void {
  for (const other of others) network.cuts.add(`${name}>${other}`).add(`${other}>${name}`)
}

function watchCount({ servers }: SmallCluster): number {
  return servers.reduce((sum, { server }) => sum + (server?.gateway.watches.count ?? 0), 0)
}

test('a key reports writes, deletes, expiry and flushes, but no failed write', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const key = read(client.watch('kä%y'))
  const prefix = read(client.watch({ prefix: 'k' }))
  const after = async (call: Promise<unknown> | null, ms = 100) => {
    if (call) await within(cluster, 5_000, call)
    await cluster.pass(ms)
    return key()
  }
  expect(await after(null)).toEqual(['null'])
  expect(await after(client.set('kä%y', '1'))).toEqual(['1'])
  expect(await after(client.add('kä%y', 'no'))).toEqual([])
  expect(await after(client.set('other', 'no'))).toEqual([])
  expect(await after(client.incr('kä%y'))).toEqual(['2'])
  expect(await after(client.touch('kä%y', 3), 2_800)).toEqual(['2'])
  expect(await after(null, 2_200)).toEqual(['null'])
  expect(await after(client.set('kä%y', '3'))).toEqual(['3'])
  expect(await after(client.delete('kä%y'))).toEqual(['null'])
  expect(await after(client.set('kä%y', '4'))).toEqual(['4'])
  expect(await after(client.flushAll())).toEqual(['null'])
  expect(await after(client.set('kä%y', '5'))).toEqual(['5'])
  expect(await after(client.flushAll({ delayS: 2 }), 1_800)).toEqual([])
  expect(await after(null, 2_200)).toEqual(['null'])
  expect(await after(client.close())).toEqual(['end'])
  const values = ['1', '2', '2', null, '3', null, '4', null, '5', null]
  const changes = values.map((value) => (value ? `put kä%y ${value}` : 'delete kä%y'))
  expect(prefix()).toEqual(['synced', ...changes, 'end'])
})

test('a watch ends by break, signal or close, and leaves no timer or connection', async () => {
  const cluster = await started()
  const program = new ProgramIo(cluster.world, cluster, 'c')
  const client = await within(cluster, 5_000, connect('lb:5002', { io: program.io }))
  const abort = new AbortController()
  const returned = client.watch('a')
  const all = [returned, client.watch('b', { signal: abort.signal }), client.watch('c')].map(read)
  await cluster.pass(100)
  void returned.return?.()
  abort.abort()
  await cluster.pass(100)
  expect(all.map((take) => take())).toEqual([['null', 'end'], ['null', 'end'], ['null']])
  expect(watchCount(cluster)).toBe(1)
  await expect(client.watch('a b').next()).rejects.toMatchObject({ code: 'invalid' })
  await expect(client.watch({} as never).next()).rejects.toMatchObject({ code: 'invalid' })
  await within(cluster, 100, client.close())
  await cluster.pass(100)
  expect([watchCount(cluster), program.openTimers.size]).toEqual([0, 0])
  expect([...cluster.network.streams].filter(({ host }) => host.name === 'c')).toEqual([])
  await expect(client.watch('a').next()).rejects.toMatchObject({ code: 'closed' })
})

test('a watch that is cut off says so, and then reports only the differences', async () => {
  const cluster = await started()
  const [writer, client] = [await clientOf(cluster, 'w'), await clientOf(cluster, 'c')]
  await within(cluster, 5_000, Promise.all(['k1', 'k2', 'k3'].map((key) => writer.set(key, 'old'))))
  const told: string[] = []
  const prefix = read(client.watch({ prefix: 'k' }))
  const throwing = read(client.watch('k1'))
  const handled = read(
    client.watch('k1', { onStale: () => told.push('stale'), onSynced: () => told.push('synced') }),
  )
  await cluster.pass(1_500)
  expect(prefix().sort()).toEqual(['put k1 old', 'put k2 old', 'put k3 old', 'synced'])
  cut(cluster, 'c', ['s1', 's2', 's3'])
  await within(cluster, 5_000, Promise.all([writer.delete('k1'), writer.set('k2', 'new')]))
  await cluster.pass(5_100)
  expect([prefix(), throwing()]).toEqual([['stale'], ['old', 'throws unreachable']])
  cluster.network.cuts.clear()
  await cluster.pass(5_000)
  expect(prefix()).toEqual(['put k2 new', 'delete k1', 'synced'])
  expect([handled(), told]).toEqual([
    ['old', 'null'],
    ['synced', 'stale', 'synced'],
  ])
})

test('a watch leaves a server that is cut off from the other servers', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const key = read(client.watch('k'))
  await cluster.pass(100)
  const { leader, servers } = cluster
  const others = servers.filter((server) => server !== leader)
  cut(cluster, leader?.host.name ?? '', ['lb', ...others.map(({ host }) => host.name)])
  await cluster.ask('set k 0 0 3\r\nnew\r\n', others[0])
  await cluster.pass(3_000)
  expect(key()).toEqual(['null', 'new'])
})

test('a consumer that reads nothing holds up no other, and then gets the latest state', async () => {
  const cluster = await started({ segmentBytes: 100_000_000 })
  const client = await clientOf(cluster, 'c')
  const slow = client.watch({ prefix: 'k' })
  expect((await within(cluster, 1_000, slow.next())).value).toEqual({ type: 'synced' })
  const quick = read(client.watch({ prefix: 'k' }))
  const keys = Array.from({ length: 40 }, (_, at) => `k${at}`)
  for (const value of ['old', 'new']) {
    for (const key of keys) await within(cluster, 1_000, client.set(key, value.padEnd(30_000)))
  }
  await within(cluster, 1_000, client.delete('k0'))
  await cluster.pass(100)
  expect(quick()).toHaveLength(2 * keys.length + 2)
  const take = read(slow)
  await cluster.pass(500)
  const lines = take().map((line) => line.trim())
  expect(lines.length).toBeLessThan(1.5 * keys.length)
  const last = new Map(lines.map((line) => [line.split(' ')[1], line]))
  expect([...last.values()].sort()).toEqual(
    ['delete k0', ...keys.slice(1).map((key) => `put ${key} new`)].sort(),
  )
})

test('permissions apply at the start of a watch, and when they change', async () => {
  const account = (name: string, prefix: string, secret = 'secret'): Account => {
    return { name, prefix, secret, right: 'write', isHashed: false }
  }
  const users = new Users([account('ann', 'a'), account('bob', '')])
  const cluster = new SmallCluster(({ servers }) => {
    for (const server of servers) server.overrides = { users }
  })
  await cluster.settle()
  const login = (user: string): Promise<Client> =>
    clientOf(cluster, user, { login: { user, password: 'secret' } })
  const [ann, bob] = [await login('ann'), await login('bob')]
  const watches = ['b', { prefix: '' }, 'a1', { prefix: 'a' }, 'a2'] as const
  const all = watches.map((what) => read(ann.watch(what as string)))
  const take = async () => {
    await cluster.pass(2_500)
    return all.map((each) => each().join())
  }
  expect(await take()).toEqual(['throws denied', 'throws denied', 'null', 'synced', 'null'])
  users.replace([account('ann', 'a2'), account('bob', '')])
  await within(cluster, 1_000, Promise.all([bob.set('a1', 'v'), bob.set('a2', 'v')]))
  expect(await take()).toEqual(['', '', 'throws denied', 'throws denied', 'v'])
  users.replace([account('ann', 'a2', 'changed'), account('bob', '')])
  await within(cluster, 1_000, bob.set('a2', 'hidden'))
  expect((await take()).at(-1)).toBe('throws denied')
})

test('an evicted item is reported as deleted', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const prefix = read(client.watch({ prefix: 'k' }))
  cluster.leader?.replica?.admin.changeEviction({ evict: ['k'] })
  for (const { server } of cluster.servers) server?.admin.setMemoryLimit(20_000)
  await cluster.pass(500)
  const keys = Array.from({ length: 40 }, (_, at) => `k${at}`)
  for (const key of keys) await within(cluster, 5_000, client.set(key, 'v'.repeat(1_000)))
  await cluster.pass(500)
  const found = await within(cluster, 1_000, client.get(keys))
  const deletes = keys.filter((key) => !found.has(key)).map((key) => `delete ${key}`)
  expect(deletes.length).toBeGreaterThan(10)
  expect(
    prefix()
      .filter((line) => line.startsWith('delete'))
      .sort(),
  ).toEqual(deletes.sort())
})

test('resharding is not a change', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 2)
  await cluster.settle()
  await new Keys(cluster, 200).store()
  const client = await clientOf(cluster, 'c')
  const prefix = read(client.watch({ prefix: 'key' }))
  const keys = Array.from({ length: 10 }, (_, at) => read(client.watch(`key${at}`)))
  await cluster.pass(1_000)
  expect(prefix()).toHaveLength(201)
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(3_000)
  expect(prefix()).toEqual([])
  await within(cluster, 5_000, client.flushAll())
  await cluster.pass(100)
  expect(prefix().filter((line) => line.startsWith('delete'))).toHaveLength(200)
  expect(keys.map((take) => take())).toEqual(keys.map(() => ['vvv', 'null']))
})

longTest('10,000 watches share one connection, and survive a failover', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const all = Array.from({ length: 10_000 }, (_, at) => read(client.watch(`k${at}`)))
  await cluster.pass(1_000)
  expect([...cluster.network.streams].filter(({ host }) => host.name === 'c')).toHaveLength(1)
  cluster.leader?.kill(10_000)
  await within(cluster, 5_000, client.set('k7', 'v'))
  await cluster.pass(2_000)
  expect(all.flatMap((take) => take().slice(1))).toEqual(['v'])
  expect(watchCount(cluster)).toBe(10_000)
})
