/** The library's idempotent writes across failovers, outages and upgrades. */
import { expect, test } from 'vitest'
import type { StoreError } from '../../../src/client/client.ts'
import { usersOf } from '../../support/auth/users.ts'
import { longTest } from '../../support/long.ts'
import { clientOf, started, within } from '../harness/clusters/with-library.ts'

longTest('clients that stored much at once and exited do not block other writers', async () => {
  const cluster = await started({ requestTimeoutMs: 10_000 })
  for (let nth = 0; nth < 20; nth++) {
    const client = await clientOf(cluster, `bulk${nth}`, { timeoutMs: 30_000 })
    const sets = Array.from({ length: 10_000 }, (_, at) => client.set(`k${at}`, 'v'))
    await within(cluster, 30_000, Promise.all(sets))
    await within(cluster, 1_000, client.close())
  }
  const client = await clientOf(cluster, 'other')
  await within(cluster, 6_000, client.set('k', 'v'))
})

test('incr of a non-numeric value reports that, although the leader dies', async () => {
  const codes = new Set<string>()
  for (let seed = 1; seed <= 20; seed++) {
    const cluster = await started({}, seed)
    const client = await clientOf(cluster, 'c', { timeoutMs: 30_000 })
    await within(cluster, 5_000, client.set('k', 'text'))
    const call = client.incr('k').then(
      () => 'none',
      ({ code, definite }: StoreError) => `${code} ${definite}`,
    )
    await cluster.pass(cluster.world.between(0.1, 5))
    cluster.leader?.kill(1_000)
    codes.add(await within(cluster, 30_000, call))
  }
  expect([...codes]).toEqual(['notNumber true'])
})

test('a write with a long timeout waits until there is a majority again', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c', { timeoutMs: 300_000 })
  await within(cluster, 5_000, client.set('k', '0'))
  const [one, two] = cluster.servers
  one?.kill(70_000)
  two?.kill(70_000)
  const sum = within(cluster, 300_000, client.incr('k'))
  expect(await sum).toBe(1n)
})

test('after an upgrade writes are sent again when a server dies', async () => {
  const cluster = await started({ oldRatio: 1 })
  const client = await clientOf(cluster, 'c', { timeoutMs: 30_000 })
  await within(cluster, 5_000, client.set('k', '0'))
  for (const server of cluster.servers) {
    server.upgrade()
    await cluster.pass(5_000)
  }
  await cluster.pass(5_000)
  await within(cluster, 5_000, client.set('k', '0'))
  for (const { host } of cluster.servers) host.syncDelayMs = [40, 50]
  const sum = client.incr('k')
  await cluster.pass(20)
  cluster.leader?.kill(1_000)
  expect(await within(cluster, 30_000, sum)).toBe(1n)
})

test.each([
  ['has not arrived', 0],
  ['is in the log', 20],
])('a write that %s when the servers restart with users is applied once', async (_, delayMs) => {
  const cluster = await started()
  const login = { user: 'shop', password: 'secret' }
  const client = await clientOf(cluster, 'c', { timeoutMs: 30_000, login })
  await within(cluster, 5_000, client.set('sessions/k', '0'))
  for (const { host } of cluster.servers) host.syncDelayMs = [40, 50]
  const sum = client.incr('sessions/k')
  await cluster.pass(delayMs)
  for (const server of cluster.servers) {
    server.overrides = { users: usersOf('users 2', 'shop write sessions/* secret') }
    server.kill(100)
  }
  expect(await within(cluster, 30_000, sum)).toBe(1n)
  expect(await within(cluster, 5_000, client.incr('sessions/k'))).toBe(2n)
})
