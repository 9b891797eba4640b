import { expect, test } from 'vitest'
import { Users } from '../../../src/auth/users.ts'
import { type Client, connect, type Lock } from '../../../src/client/client.ts'
import { hashOf } from '../../../src/protocol/key-hash.ts'
import { bytesOf } from '../../../src/protocol/latin1.ts'
import { reshard } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { chosenSeeds, clientOf, started, within } from '../harness/clusters/with-library.ts'
import { faultsFor } from '../harness/faults/scenario-faults.ts'
import { ProgramIo } from '../harness/runs/library-run.ts'

const WRITE_STATS = ['cmd_set', 'incr_hits', 'incr_misses', 'delete_hits', 'delete_misses']

/** Starts to wait for a lock. @returns an object that gets the result. */
function waitFor(client: Client, name: string, options = {}) {
  const result: { lock?: Lock; code?: string } = {}
  client.lock(name, options).then(
    (lock) => Object.assign(result, { lock }),
    ({ code }) => Object.assign(result, { code }),
  )
  return result
}

function cutOff({ network }: SmallCluster, name: string): void {
  for (const other of ['s1', 's2', 's3'])
    network.cuts.add(`${name}>${other}`).add(`${other}>${name}`)
}

test('a lock renews itself, and a waiter sends nothing until it is released', async () => {
  const cluster = await started()
  const [a, b] = [await clientOf(cluster, 'a'), await clientOf(cluster, 'b')]
  const first = await within(cluster, 1_000, a.lock('l', { expiresInS: 2 }))
  const second = waitFor(b, 'l')
  await cluster.pass(100)
  const sets = async () => Number((await within(cluster, 1_000, a.stats())).get('cmd_set'))
  const before = await sets()
  await cluster.pass(10_000)
  expect((await sets()) - before).toBeLessThanOrEqual(21) // the renewals
  expect([first.signal.aborted, second]).toEqual([false, {}])
  expect(await within(cluster, 1_000, first.release())).toBe(true)
  await cluster.pass(100)
  expect(first.signal.reason).toMatchObject({ code: 'lockLost' })
  expect(second.lock?.token).toBeGreaterThan(first.token)
})

test('a holder that is cut off is told before its successor acquires, and releases nothing', async () => {
  const cluster = await started()
  const [a, b] = [await clientOf(cluster, 'a'), await clientOf(cluster, 'b')]
  const first = await within(cluster, 1_000, a.lock('l', { expiresInS: 2 }))
  const second = waitFor(b, 'l')
  await cluster.pass(1_000)
  cutOff(cluster, 'a')
  await cluster.world.runFor(2_000, () => first.signal.aborted)
  expect([first.signal.aborted, second]).toEqual([true, {}])
  await cluster.pass(3_000)
  expect(second.lock?.token).toBeGreaterThan(first.token)
  cluster.network.cuts.clear()
  await cluster.pass(5_000)
  expect(await within(cluster, 5_000, first.release())).toBe(false)
  await cluster.pass(20_000)
  expect(second.lock?.signal.aborted).toBe(false)
})

test('a holder learns of a delete long before its next renewal', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const lock = await within(cluster, 1_000, client.lock('l', { expiresInS: 600 }))
  await cluster.pass(1_000)
  await within(cluster, 1_000, client.flushAll())
  await cluster.pass(100)
  expect(lock.signal.reason.message).toBe(
    'lock l is no longer held: it has expired, or was deleted',
  )
})

test('a wait ends by timeout, signal or close, and close releases the locks', async () => {
  const cluster = await started()
  const other = await clientOf(cluster, 'o')
  const program = new ProgramIo(cluster.world, cluster, 'c')
  const client = await within(cluster, 5_000, connect('lb:5002', { io: program.io }))
  await within(cluster, 1_000, Promise.all([other.lock('busy'), client.lock('own')]))
  const abort = new AbortController()
  const waits = [{ timeoutMs: 300 }, { signal: abort.signal }, {}, { expiresInS: 0 }].map(
    (options) => waitFor(client, 'busy', options),
  )
  await cluster.pass(500)
  abort.abort()
  await cluster.pass(100)
  await within(cluster, 1_000, client.close())
  await cluster.pass(100)
  expect(waits.map(({ code }) => code)).toEqual(['conflict', 'aborted', 'closed', 'invalid'])
  expect(await within(cluster, 1_000, other.get('own'))).toBeNull()
  expect(program.openTimers.size).toBe(0)
  expect([...cluster.network.streams].filter(({ host }) => host.name === 'c')).toEqual([])
})

test.each([0, 0.001])('a timeout of %d ms allows one attempt', async (timeoutMs) => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const first = waitFor(client, 'l', { timeoutMs })
  await cluster.pass(500)
  const second = waitFor(client, 'l', { timeoutMs })
  await cluster.pass(500)
  expect([first.lock?.signal.aborted, second]).toEqual([false, { code: 'conflict' }])
})

test('releasing a lost lock after close opens no connection', async () => {
  const cluster = await started()
  const program = new ProgramIo(cluster.world, cluster, 'c')
  const client = await within(cluster, 5_000, connect('lb:5002', { io: program.io }))
  const lock = await within(cluster, 1_000, client.lock('l'))
  await within(cluster, 1_000, client.delete('l'))
  await cluster.pass(500)
  await within(cluster, 1_000, client.close())
  expect(await within(cluster, 10_000, lock.release())).toBe(false)
  expect(program.openTimers.size).toBe(0)
  expect([...cluster.network.streams].filter(({ host }) => host.name === 'c')).toEqual([])
})

test('a lock is renewed while the memory is full', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const lock = await within(cluster, 1_000, client.lock('l', { expiresInS: 2 }))
  await within(cluster, 1_000, client.set('big', 'v'.repeat(30_000)))
  for (const { server } of cluster.servers) server?.admin.setMemoryLimit(20_000)
  await cluster.pass(5_000)
  const refused = within(cluster, 10_000, client.set('more', 'v'))
  await expect(refused).rejects.toMatchObject({ code: 'noRoom' })
  expect(lock.signal.aborted).toBe(false)
})

test('a held lock is not evicted, also after a restart and a migration', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 2)
  await cluster.settle()
  const client = await clientOf(cluster, 'c')
  const names = Array.from({ length: 8 }, (_, at) => `lock${at}`)
  const taking = names.map((name) => client.lock(name, { expiresInS: 3_600 }))
  const locks = await within(cluster, 5_000, Promise.all(taking))
  await within(
    cluster,
    5_000,
    Promise.all(names.map((name) => client.set(`plain-${name}`, 'v'.repeat(1_000)))),
  )
  expect(await reshard(cluster, 1)).toBe('done')
  for (const server of cluster.servers) server.stopCleanly(100)
  await cluster.pass(8_000)
  cluster.leader?.replica?.admin.changeEviction({ evict: ['l', 'p'] })
  for (const { server } of cluster.servers) server?.admin.setMemoryLimit(20_000)
  await cluster.pass(500)
  for (let at = 0; at < 100; at++)
    await within(cluster, 5_000, client.set(`p${at}`, 'v'.repeat(1_000)))
  const found = await within(cluster, 1_000, client.get(names.flatMap((n) => [n, `plain-${n}`])))
  expect([...found.keys()]).toEqual(names)
  expect(locks.filter(({ signal }) => signal.aborted)).toEqual([])
})

/** Each client waits for the lock, holds it briefly and releases it. @returns the number of writes. */
async function takeTurns(
  cluster: SmallCluster,
  clients: readonly Client[],
  name = 'l',
): Promise<number> {
  const writeCount = async () => {
    const stats = await within(cluster, 5_000, (clients[0] as Client).stats())
    return WRITE_STATS.reduce((sum, name) => sum + Number(stats.get(name)), 0)
  }
  const before = await writeCount()
  let holderCount = 0
  const takeTurn = async (client: Client) => {
    const lock = await client.lock(name)
    expect(++holderCount).toBe(1)
    await new Promise<void>((resolve) => cluster.world.after(14, resolve))
    holderCount--
    expect(await lock.release()).toBe(true)
  }
  await within(cluster, 100 * clients.length, Promise.all(clients.map(takeTurn)))
  return (await writeCount()) - before
}

async function clientsOf(cluster: SmallCluster, count: number, options = {}): Promise<Client[]> {
  const clients: Client[] = []
  for (let at = 0; at < count; at++) clients.push(await clientOf(cluster, `c${at}`, options))
  return clients
}

test.each([
  [1, 100],
  [40, 1],
  [8, 8],
])('%i clients with %i waiters each need a few writes per waiter', async (count, waiterCount) => {
  const cluster = await started()
  const clients = await clientsOf(cluster, count)
  const waiters = clients.flatMap((client) => Array.from({ length: waiterCount }, () => client))
  expect(await takeTurns(cluster, waiters)).toBeLessThanOrEqual(6 * waiters.length)
})

test('the waiters of a user with a prefix queue below it, after one denial per client', async () => {
  const prefix = bytesOf('café:')
  const users = new Users([{ name: 'ann', prefix, secret: 'pw', right: 'write', isHashed: false }])
  const cluster = new SmallCluster(({ servers }) => {
    for (const server of servers) server.overrides = { users }
  })
  await cluster.settle()
  const clients = await clientsOf(cluster, 20, { login: { user: 'ann', password: 'pw' } })
  const waiters = [...clients, ...clients]
  expect(await takeTurns(cluster, waiters, 'café:l')).toBeLessThanOrEqual(6 * waiters.length)
  const denials = cluster.servers.map(({ server }) => server?.gateway.stats.deniedCount ?? 0)
  expect(denials.reduce((sum, count) => sum + count)).toBeLessThanOrEqual(clients.length)
})

test('a lock is handed over, and a wait times out, while the shard of the queue is down', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 2)
  await cluster.settle()
  const [holder, waiter] = [await clientOf(cluster, 'a'), await clientOf(cluster, 'b')]
  const names = Array.from({ length: 24 }, (_, at) => `lock${at}`).filter((name) => {
    return cluster.leaderOf(0)?.replica?.hasHash(hashOf(name))
  })
  const held = await within(cluster, 5_000, Promise.all(names.map((name) => holder.lock(name))))
  for (const { host } of cluster.shards[1] ?? []) host.pause()
  const brief = names.map((name) => waitFor(waiter, name, { timeoutMs: 500 }))
  const patient = names.map((name) => waitFor(waiter, name))
  await cluster.pass(1_000)
  expect(brief.map(({ code }) => code)).toEqual(names.map(() => 'conflict'))
  await within(cluster, 1_000, Promise.all(held.map((lock) => lock.release())))
  await cluster.pass(1_500)
  expect(patient.filter(({ lock }) => !lock)).toEqual([])
})

test.each(['deleted', 'overwritten'])('waiters recover when their queue is %s', async (how) => {
  const cluster = await started()
  const other = await clientOf(cluster, 'o')
  const clients = await clientsOf(cluster, 40)
  const disturb = async () => {
    await new Promise<void>((resolve) => cluster.world.after(200, resolve))
    let count = 0
    for await (const key of other.keys({ prefix: 'raftcached:queue:' })) {
      await (how === 'deleted' ? other.delete(key) : other.set(key, '1'))
      count++
    }
    return count
  }
  const disturbing = disturb()
  expect(await takeTurns(cluster, clients)).toBeLessThanOrEqual(10 * clients.length)
  expect(await disturbing).toBe(2)
})

test('waiters are served in order, and those that left or died are skipped', async () => {
  const cluster = await started()
  const clients = await clientsOf(cluster, 5)
  const waits: ReturnType<typeof waitFor>[] = []
  for (const [at, client] of clients.entries()) {
    waits.push(waitFor(client, 'l', at === 1 ? { timeoutMs: 300 } : {}))
    await cluster.pass(200)
  }
  cutOff(cluster, 'c2')
  void waits[0]?.lock?.release()
  await cluster.pass(300)
  const outcomes = waits.slice(1).map(({ lock, code }) => code ?? Boolean(lock))
  expect(outcomes).toEqual(['conflict', false, true, false])
})

test('a wait does not time out on a free lock', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const first = await within(cluster, 1_000, client.lock('l'))
  for (let count = 0; count < 20; count++) {
    waitFor(client, 'l', { timeoutMs: 100 })
    await cluster.pass(150)
  }
  const last = waitFor(client, 'l', { timeoutMs: 300 })
  await cluster.pass(100)
  await within(cluster, 100, first.release())
  await cluster.pass(300)
  expect(last.lock?.signal.aborted).toBe(false)
})

test('an outage fails all waiters of a client at once', async () => {
  const cluster = await started()
  const client = await clientOf(cluster, 'c')
  const [, ...waits] = Array.from({ length: 10 }, () => waitFor(client, 'l'))
  await cluster.pass(500)
  cutOff(cluster, 'c')
  await cluster.pass(10_000)
  expect(waits.filter(({ code }) => code === undefined)).toEqual([])
})

test.each(chosenSeeds(1))(
  'holders never overlap under faults, and tokens rise: seed %d',
  async (seed) => {
    const cluster = await started({}, seed)
    const { world } = cluster
    const names = ['a', 'b', 'c', 'd']
    const held: Lock[] = []
    const wrong: string[] = []
    let isStopped = false
    const run = async (client: Client) => {
      while (!isStopped) {
        const lock = await client.lock('l', { expiresInS: 2 }).catch(() => null)
        const last = held.at(-1)
        if (lock && last && !last.signal.aborted) wrong.push(`${last.token} is still held`)
        if (lock && last && lock.token <= last.token)
          wrong.push(`${lock.token} after ${last.token}`)
        if (lock) held.push(lock)
        await new Promise<void>((resolve) => world.after(world.pick([1, 20, 20, 2_500]), resolve))
        await lock?.release().catch(() => {})
      }
    }
    const programs: Promise<void>[] = []
    for (const name of names) programs.push(run(await clientOf(cluster, name)))
    const faults = faultsFor(cluster, names)
    for (let count = 0; count < 12; count++) {
      await cluster.pass(world.between(1_000, 3_000))
      faults.stop()
      faults.injectAny([
        'kill leader',
        'clean stop',
        'pause',
        'pause leader',
        'cut link',
        'client streams break',
      ])
    }
    faults.stop()
    isStopped = true
    await within(cluster, 30_000, Promise.all(programs))
    expect(wrong).toEqual([])
    expect(held.length).toBeGreaterThan(10)
  },
)
