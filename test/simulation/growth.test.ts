/** A standalone server grows into a cluster while a client writes. LONG=1 draws more seeds. */
import { expect, test } from 'vitest'
import { STANDALONE_TIMING } from '../../src/server/standalone.ts'
import { CRASH_POLICIES } from '../support/io/memory-disk.ts'
import { Operator } from './harness/checks/diagnosis.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { repliesWithin } from './replies-within.ts'

const SEEDS = Array.from({ length: process.env.LONG ? 400 : 16 }, (_, at) => at + 1)
/** Long enough for the second server to receive a snapshot and become a voter. */
const JOIN_MS = 2_500

/** A standalone server, a load balancer, and two more servers that have not been started. */
async function startStandalone(seed = 1) {
  const prepare = ({ servers: [first, ...others] }: SmallCluster) => {
    const standalone = { evicts: false }
    if (first) first.overrides = { standalone, balancers: [], timing: STANDALONE_TIMING }
    for (const other of others) other.overrides = { balancers: [] }
  }
  const cluster = new SmallCluster(prepare, { segmentBytes: 1_000, snapshotChunkBytes: 200 }, seed)
  const [first, second, third] = cluster.servers as [ServerProcess, ServerProcess, ServerProcess]
  const until = async (condition: () => boolean) => {
    await cluster.world.runFor(30_000, condition)
    if (!condition()) throw new Error(`timed out waiting for ${condition}`)
  }
  const join = (server: ServerProcess) => {
    server.overrides = server === first ? { isOnlyAddress: true } : {}
    server.kill(10)
  }
  const allowGrowth = async () => {
    while (!(await cluster.ask('growth on\r\n', first, 'end\r\n')).startsWith('done')) {
      await cluster.pass(50)
    }
  }
  const isRegistered = () =>
    first.replica?.raft.role === 'leader' && !!first.server?.balancers.length
  await until(() => first.replica?.raft.role === 'leader')
  return { cluster, first, second, third, until, join, allowGrowth, isRegistered }
}

const voterCount = (server: ServerProcess) => {
  return server.replica?.raft.config.members.filter(({ voter }) => voter).length ?? 0
}

test('a growing server accepts writes alone, until the entry that promotes the second voter', async () => {
  const { cluster, first, second, until, join, allowGrowth, isRegistered } = await startStandalone()
  await allowGrowth()
  join(first)
  await cluster.pass(200) // far less than an election timeout
  expect(await repliesWithin(100, cluster, first, 'set k 0 0 1\r\nv\r\n')).toBe('STORED\r\n')
  await until(isRegistered)
  await cluster.pass(2_000)
  const operator = new Operator(cluster.world, cluster.network, cluster.balancers)
  expect((await operator.problems()).map(({ code }) => code)).toEqual(['notReplicated'])

  join(second)
  await until(() => {
    const { growth } = first.replica?.raft.config ?? {}
    expect(growth === 'on').toBe(voterCount(first) === 1)
    return voterCount(first) === 2
  })
  await cluster.pass(1_000)
  expect(await cluster.ask('growth on\r\n', first, 'end\r\n')).toContain('only a standalone server')
  second.retire()
  expect(await cluster.ask('set k 0 0 1\r\nw\r\n', first)).toMatch(/^SERVER_ERROR/)
})

test('without the request, the only voter refuses writes and cannot be asked later', async () => {
  const { cluster, first, until, join, isRegistered } = await startStandalone()
  join(first)
  await until(isRegistered)
  expect(await cluster.ask('growth on\r\n', first, 'end\r\n')).toContain('only a standalone server')
  expect(await cluster.ask('set k 0 0 1\r\nv\r\n', first)).toMatch(/^SERVER_ERROR not stored/)
})

test.each(SEEDS)(
  'crashes at every step of the growth lose no acknowledged write, seed %d',
  async (seed) => {
    const { cluster, first, second, third, until, join, allowGrowth, isRegistered } =
      await startStandalone(seed)
    const { world } = cluster
    const acknowledged: string[] = []
    let count = 0
    let isWriting = true
    const write = () => {
      const key = `k${count++}`
      const talk = cluster.connect(first)
      talk.send(`set ${key} 0 0 1\r\nv\r\nquit\r\n`)
      world.after(3_000, () => talk.replies === 'STORED\r\n' && acknowledged.push(key))
      if (isWriting) world.after(world.between(5, 120), write)
    }
    const crash = (...processes: (ServerProcess | typeof cluster.balancer)[]) => {
      for (const each of processes.filter(({ host }) => host.isUp)) {
        if (world.chance(0.3)) each.kill(world.between(10, 500))
        else if (world.chance(0.7))
          each.losePower(world.pick(CRASH_POLICIES), world.between(10, 500))
      }
    }
    /** Crashes at a random moment, or exactly when the step is taken. */
    const crashAround = async (isTaken: () => boolean, ...processes: Parameters<typeof crash>) => {
      if (world.chance(0.5)) await until(isTaken)
      await cluster.pass(world.chance(0.5) ? world.between(0, 5) : world.between(0, JOIN_MS))
      crash(...processes)
      await until(isTaken)
    }
    const memberCount = () => cluster.leader?.replica?.raft.config.members.length ?? 0
    const voters = () => (cluster.leader ? voterCount(cluster.leader) : 0)

    write()
    await cluster.pass(1_000)
    cluster.connect(first).send('growth on\r\n')
    await cluster.pass(world.between(0, 10))
    crash(first)
    await until(() => first.replica?.raft.role === 'leader')
    await allowGrowth()
    join(first)
    await crashAround(isRegistered, first, cluster.balancer)
    await cluster.pass(2_000)
    join(second)
    await crashAround(() => memberCount() >= 2, first, second, cluster.balancer)
    await crashAround(() => voters() >= 2, first, second, cluster.balancer)
    join(third)
    await crashAround(() => voters() === 3, first, second, third, cluster.balancer)
    await cluster.pass(3_000)
    isWriting = false
    await cluster.pass(3_500)
    await cluster.settle()

    // Now the data survives the first server's disk too.
    first.retire()
    await until(() => cluster.leader !== null)
    const reply = await cluster.ask(`get ${acknowledged.join(' ')}\r\n`, second, 'END\r\n')
    expect(acknowledged.length).toBeGreaterThan(30)
    expect(acknowledged.filter((key) => !reply.includes(`VALUE ${key} `))).toEqual([])
    expect(cluster.leader?.replica?.raft.config.growth).toBeUndefined()
  },
)
