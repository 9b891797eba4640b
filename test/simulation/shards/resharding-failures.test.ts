/** Regression scenarios for resharding: failures, recoveries and changes of the plan. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { recover } from '../../../src/server/offline/recover.ts'
import { recoverLost } from '../../../src/server/offline/recover-lost.ts'
import { ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { longTest } from '../../support/long.ts'
import { CLIENT_PORT, DATA, type ServerProcess } from '../harness/clusters/processes.ts'
import { clusterOf, Keys, leaderOf, reshard, untilFair } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { repliesWithin } from '../replies-within.ts'

const UPTIME_MS = 15_000
const NOBODY = { info: () => {}, warn: () => {}, error: () => {} }

/** Runs something every few milliseconds, until the function that it returns is called. */
function often(cluster: SmallCluster, ms: number, run: () => void): () => void {
  let isOver = false
  const again = () => {
    if (isOver) return
    run()
    cluster.world.after(ms, again)
  }
  again()
  return () => {
    isOver = true
  }
}

test('all servers stop during a migration, and those of the target shard return first', async () => {
  const cluster = await clusterOf(1, 6, UPTIME_MS)
  const keys = new Keys(cluster, 8_000)
  await keys.store()
  const takenIds = new Set<number>()
  for (let ms = 0; ms < 60_000 && takenIds.size < 3; ms++) {
    if (ms % 100 === 0) leaderOf(cluster, 0)?.server?.admin.reshard(2)
    await cluster.pass(1)
    const { taken = {} } = leaderOf(cluster, 1)?.replica?.machine.config.shard?.moves ?? {}
    for (const { id } of Object.values(taken)) takenIds.add(id)
  }
  await cluster.pass(2)
  for (const server of cluster.servers) server.kill(server.shard === 1 ? 100 : 8_000)
  await cluster.pass(40_000)
  expect(await keys.count()).toBe(8_000)
})

/** All servers of the first shard are lost, but for one. */
async function recoverFirst(
  cluster: SmallCluster,
  survivor: ServerProcess,
  waitMs = 90_000,
): Promise<void> {
  const others = cluster.servers.filter((server) => server !== survivor && server.shard === 0)
  for (const server of others) server.swapDisk(5_000)
  const recovering = recover(survivor.host.boot(), NOBODY, DATA, true)
  await cluster.pass(1_000)
  await recovering
  survivor.host.kill()
  survivor.startAfter(0)
  await cluster.pass(waitMs)
}

test('the first shard is recovered while the second one is down', async () => {
  const cluster = await clusterOf(1, 6, UPTIME_MS)
  const keys = new Keys(cluster, 8_000)
  await keys.store()
  expect(await reshard(cluster, 2)).toBe('done')
  await cluster.pass(10_000)
  const survivor = leaderOf(cluster, 0) as ServerProcess
  survivor.kill(1e8)
  for (const server of cluster.servers) if (server.shard === 1) server.kill(60_000)
  await recoverFirst(cluster, survivor)
  expect(await keys.count()).toBe(8_000)
})

test('the first shard is recovered from data that is older than the second one', async () => {
  const cluster = await clusterOf(1, 6, UPTIME_MS)
  const keys = new Keys(cluster, 4_000)
  await keys.store(3)
  const survivor = leaderOf(cluster, 0) as ServerProcess
  const copied = survivor.host.disk.copied(survivor.host.diskOptions, false)
  expect(await reshard(cluster, 2)).toBe('done')
  await cluster.pass(10_000)
  await keys.store(5)
  survivor.restoreCopy(copied, 1e8)
  await recoverFirst(cluster, survivor)
  const isOfSecond = (key: string) => shardOfKey(key, 2) === 1
  expect(await keys.count(isOfSecond, 5)).toBe(await keys.count(isOfSecond))
  expect(await keys.count()).toBe(4_000)
})

test('a flush_all that did not reach a shard does not remove what is written minutes later', async () => {
  const cluster = await clusterOf(2, 6, UPTIME_MS)
  for (const server of cluster.servers) if (server.shard === 1) server.kill(8_000)
  const replies = await repliesWithin(
    30_000,
    cluster,
    leaderOf(cluster, 0) as ServerProcess,
    'flush_all\r\n',
  )
  expect(replies).toMatch(/^SERVER_ERROR outcome unknown/)
  const keys = new Keys(cluster, 300)
  await keys.store()
  await cluster.pass(60_000)
  expect(await reshard(cluster, 1)).toBe('done')
  expect(await keys.count()).toBe(300)
})

test('a cancelled delayed flush_all does not return with a migration batch', async () => {
  const cluster = await clusterOf(2, 6, UPTIME_MS)
  const keys = new Keys(cluster, 300)
  await keys.store()
  const taker = leaderOf(cluster, 0) as ServerProcess
  expect(await cluster.ask('flush_all 20\r\n', taker)).toBe('OK\r\n')
  // A time that is over cancels it: first in this shard, while the other one has yet to hear of that.
  const ignored = waiterOf(new ClientState(), () => {})
  taker.replica?.write(Buffer.from('flush_all 2592001\r\n'), ignored)
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(25_000)
  expect(await keys.count()).toBe(300)
})

test('while a shard is bootstrapping, flush_all and local reads are answered', async () => {
  const cluster = await clusterOf(1, 6, UPTIME_MS)
  const talks = cluster.servers.map((server) => cluster.connect(server))
  const ask = () => {
    for (const talk of talks) talk.send('get-local a\r\nflush_all\r\n')
  }
  expect(await reshard(cluster, 2, 60, ask)).toBe('done')
  await cluster.pass(5_000)
  const lines = new Set(talks.flatMap(({ replies }) => replies.trim().split('\r\n')))
  expect([...lines].sort()).toEqual(['END', 'OK'])
})

/** The survivor's disk is copied between the two series of shard counts. */
async function recoverFromBefore(before: number[], after: number[]): Promise<void> {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 4)
  await cluster.settle()
  const keys = new Keys(cluster, 100)
  await keys.store(3)
  const reshardTo = async (counts: number[]) => {
    for (const count of counts) {
      expect(await reshard(cluster, count)).toBe('done')
      await untilFair(cluster, count)
    }
  }
  await reshardTo(before)
  const survivor = leaderOf(cluster, 0) as ServerProcess
  const copied = survivor.host.disk.copied(survivor.host.diskOptions, false)
  await reshardTo(after)
  await keys.store(5)
  survivor.restoreCopy(copied, 1e8)
  await recoverFirst(cluster, survivor, 12_000)
  expect(await keys.count((key) => shardOfKey(key, 2) === 0, 3)).toBeGreaterThan(0)
  const isOfSecond = (key: string) => shardOfKey(key, 2) === 1
  expect(await keys.count(isOfSecond, 5)).toBe(await keys.count(isOfSecond))
  expect(await keys.count()).toBe(100)
}

test('the first shard is recovered from data whose plan has one shard', () =>
  recoverFromBefore([2, 1], [2]))

longTest('the first shard is recovered from data whose plan names a replaced group', () =>
  recoverFromBefore([2], [1, 2]),
)

test.each(['heard of', 'named'])(
  'the bootstrap server of a shard is lost once that was %s',
  async (when) => {
    const cluster = await clusterOf(1, 7, UPTIME_MS)
    let founder: ServerProcess | undefined
    for (let ms = 0; ms < 20_000 && !founder; ms++) {
      if (ms % 100 === 0) leaderOf(cluster, 0)?.server?.admin.reshard(2)
      await cluster.pass(1)
      const { plan } = leaderOf(cluster, 0)?.replica?.machine.config.shard?.moves ?? {}
      const isNamed = typeof plan?.groups[1] === 'string'
      const isHeard = cluster.servers.some(({ server, shard }) => {
        return shard === 0 && server?.shards?.gossip.views[1]
      })
      const isDue = when === 'named' ? isNamed : isHeard
      if (isDue) founder = cluster.servers.find(({ replica, shard }) => replica && shard === 1)
    }
    founder?.retire()
    if ((await reshard(cluster, 2)) === 'done') return
    // The plan has its name: then one shard again, and two once more.
    expect(await reshard(cluster, 1)).toBe('done')
    expect(await reshard(cluster, 2)).toBe('done')
  },
)

longTest('reads of a connection never go back while its server changes shards', async () => {
  const cluster = new SmallCluster(() => {}, { snapshotChunkBytes: 20_000 }, 1, 3, 9)
  await cluster.pass(15_000)
  await new Keys(cluster, 2_000).store(1_000)
  const counters = ['count0', 'count1', 'count2']
  const sets = counters.map((key) => `set ${key} 0 0 1\r\n0\r\n`).join('')
  await cluster.ask(sets, undefined, 'STORED\r\n'.repeat(3))
  const wrong: string[] = []
  const stops = cluster.servers.flatMap((server) => {
    return counters.map((key) => {
      const talk = cluster.connect(server)
      let [seen, rest] = [0, '']
      return often(cluster, 5, () => {
        const replies = (rest + talk.replies).split('END\r\n')
        talk.replies = ''
        rest = replies.pop() ?? ''
        for (const reply of replies) {
          const count = Number(reply.split('\r\n')[1] ?? Number.NaN)
          if (!(count >= seen)) wrong.push(`${server.host.name}: ${key} is ${reply} after ${seen}`)
          seen = count
        }
        talk.send(`get ${key}\r\n`)
      })
    })
  })
  const writer = cluster.connect(leaderOf(cluster, 0) as ServerProcess)
  const increments = counters.map((key) => `incr ${key} 1\r\n`).join('')
  stops.push(often(cluster, 4, () => writer.send(increments)))
  expect(await reshard(cluster, 2)).toBe('done')
  await cluster.pass(3_000)
  for (const stop of stops) stop()
  expect(wrong).toEqual([])
})

longTest('two shards merge into one with a slow migration, and clients see no error', async () => {
  const cluster = new SmallCluster(() => {}, { snapshotChunkBytes: 1_000 }, 1, 2, 6)
  await cluster.pass(15_000)
  await new Keys(cluster, 2_000).store(2_000)
  const talks = cluster.servers.map((server) => cluster.connect(server))
  let turn = 0
  const stop = often(cluster, 50, () => {
    const key = `key${turn++ % 2_000}`
    for (const talk of talks) talk.send(`get ${key}\r\ntouch ${key} 0\r\n`)
  })
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(10_000)
  stop()
  const lines = talks.flatMap(({ replies }) => replies.split('\r\n'))
  const others = lines.filter((line) => !/^(VALUE |v+$|END$|TOUCHED$|$)/.test(line))
  expect([...new Set(others)]).toEqual([])
})

test('the first plan is lost when only the load balancer has received it', async () => {
  const cluster = await clusterOf(2, 6, UPTIME_MS)
  const { servers, network } = cluster
  const survivor = leaderOf(cluster, 0) as ServerProcess
  const { host } = survivor
  const olderDisk = host.disk.copied(host.diskOptions, false)
  for (const from of servers.filter(({ shard }) => shard === 0)) {
    for (const to of servers.filter(({ shard }) => shard === 1)) {
      network.cuts.add(`${from.host.name}>${to.host.name}`)
    }
  }
  survivor.server?.admin.reshard(3)
  await cluster.pass(400)
  survivor.kill(1e8)
  host.disk = olderDisk
  cluster.world.after(500, () => network.cuts.clear())
  await recoverFirst(cluster, survivor)
  expect(servers.map(({ shard }) => shard).sort()).toEqual([0, 0, 0, 1, 1, 1])
  expect(await reshard(cluster, 3)).toBe('done')
})

test('the first shard is lost with its plan, and recovered with the shard count of that plan', async () => {
  const cluster = await clusterOf(2, 6, UPTIME_MS)
  const own = cluster.servers.filter(({ shard }) => shard === 0)
  const survivor = leaderOf(cluster, 0) as ServerProcess
  const lost = { group: survivor.group ?? '', count: 3, isSingle: false }
  for (const from of own) {
    for (const to of cluster.servers.filter(({ shard }) => shard === 1)) {
      cluster.network.cuts.add(`${from.host.name}>${to.host.name}`)
    }
  }
  survivor.server?.admin.reshard(3)
  await cluster.pass(400)
  for (const server of own) server.swapDisk(server === survivor ? 1e8 : 2_000)
  const address = { cip: '127.0.0.1', cport: CLIENT_PORT, sip: '127.0.0.1', sport: 1 }
  const recovering = recoverLost(survivor.host.boot(), lost, { directory: DATA, address })
  await cluster.pass(1_000)
  await recovering
  cluster.network.cuts.clear()
  survivor.kill(0)
  await cluster.pass(20_000)
  await untilFair(cluster, 2)
  expect(await reshard(cluster, 3)).toBe('done')
})

test('a retiring shard lends a server to a shard that was recovered with only one', async () => {
  const cluster = await clusterOf(2, 6, UPTIME_MS)
  await new Keys(cluster, 8_000).store()
  const survivor = leaderOf(cluster, 0) as ServerProcess
  survivor.server?.admin.reshard(1)
  await cluster.pass(30)
  for (const server of cluster.servers) if (server.shard === 0) server.kill(1e8)
  const recovering = recover(survivor.host.boot(), NOBODY, DATA, true)
  await cluster.pass(1_000)
  await recovering
  survivor.host.kill()
  survivor.startAfter(0)
  await cluster.pass(10_000)
  expect(await reshard(cluster, 1)).toBe('done')
})

test('the first shard numbers no flush_all before it knows the numbers that the others have used', async () => {
  const cluster = await clusterOf(2, 6, UPTIME_MS)
  const survivor = leaderOf(cluster, 0) as ServerProcess
  survivor.kill(1e8)
  for (const server of cluster.servers) if (server.shard === 1) server.kill(100_000)
  await recoverFirst(cluster, survivor)
  expect(leaderOf(cluster, 0)?.replica?.raft.config.shard?.moves?.isUnsure).toBe(true)
  const replies = await repliesWithin(3_000, cluster, survivor, 'flush_all\r\n')
  expect(replies).toMatch(/^SERVER_ERROR not stored: shard 0 was recovered/)
  await cluster.pass(15_000)
  expect(await cluster.ask('flush_all\r\n', survivor)).toBe('OK\r\n')
})

test('the first shard is recovered when only a retired shard has logged its retirement', async () => {
  const cluster = await clusterOf(3, 9, UPTIME_MS)
  const { world, servers } = cluster
  const survivor = leaderOf(cluster, 0) as ServerProcess
  const ending = leaderOf(cluster, 2) as ServerProcess
  const untilLogged = (server: ServerProcess) =>
    world.runFor(30_000, () => {
      return server.replica?.raft.config.shard?.moves?.plan?.ended.length === 1
    })
  survivor.server?.admin.reshard(2)
  await untilLogged(survivor)
  const { host } = survivor
  const olderDisk = host.disk.copied(host.diskOptions, false) // the entry is not written yet
  for (const server of servers) if (server.shard === 1) server.kill(1_500)
  await untilLogged(ending)
  survivor.kill(1e8)
  host.disk = olderDisk
  await recoverFirst(cluster, survivor, 10_000)
  expect(await reshard(cluster, 2, 20)).toBe('done')
})
