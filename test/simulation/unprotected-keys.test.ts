/** Sessions that `keep` does not cover: status, the page and the log say so until it does. */
import { expect, test } from 'vitest'
import { observe } from '../../src/admin/observe.ts'
import { overviewOf } from '../../src/admin/overview.ts'
import { verdictOf } from '../../src/http/dashboard/verdict.ts'
import { shardOfKey } from '../../src/protocol/cluster/shard-map.ts'
import { unprotectedIn } from '../../src/server/keystore/merged-items.ts'
import { digestsUnder, programOf, sessionsOf } from '../support/session-samples.ts'
import { configure, followerOf, keys, started, store } from './harness/clusters/cache-mode.ts'
import { CLIENT_PORT } from './harness/clusters/processes.ts'
import type { SmallCluster } from './harness/clusters/small-cluster.ts'
import { startVolatile } from './harness/clusters/volatile-server.ts'
import { within } from './harness/clusters/with-library.ts'
import { set } from './harness/clusters/with-proxy.ts'
import { Host } from './harness/environment/host.ts'

const ID = 'k3v9x0q2m7c1z8b4n6t5r0w2y9u1e7as'
const DJANGO = ':1:django.contrib.sessions.cache'

/** What an operator sees of the cluster. */
function watch(cluster: SmallCluster) {
  const log: string[] = []
  cluster.world.onTrace = (line) => {
    if (line.includes('can be evicted')) log.push(line)
  }
  const io = new Host(cluster.world, cluster.network, 'operator').boot()
  const asked = [{ host: 's1', port: CLIENT_PORT }]
  const look = async () => {
    const observing = observe({ asked, whom: 'server', io, servers: io }, new Map())
    const observation = await within(cluster, 5_000, observing)
    return { ...overviewOf(observation), page: verdictOf(observation).details }
  }
  return { log, look }
}

test('reports the keys of all shards in one list, logs them once, and stops when they are kept', async () => {
  const scenario = await started(2)
  const { cluster } = scenario
  const { log, look } = watch(cluster)
  await store(scenario, keys('page:', 2_000))
  expect((await look()).differences).toEqual([])

  const inShard = (shard: number, prefix: string) =>
    keys(prefix, 10).find((key) => shardOfKey(key, 2) === shard) as string
  await store(scenario, [inShard(0, DJANGO + ID.slice(1)), inShard(1, 'rlflx:10.0.0.')])
  await cluster.pass(1_000) // a fill is acknowledged before it is applied
  const command = `raftcached config keep --add ${DJANGO} rlflx:`
  const { problems, differences, page } = await look()
  expect(problems).toMatchObject([{ code: 'sessionsNotKept', commands: [command] }])
  expect(differences.map(({ commands }) => commands?.[0])).toEqual([command])
  expect(page).toContain(command)

  await cluster.pass(11_000)
  expect(log).toHaveLength(cluster.servers.length)
  expect(log.join()).toContain(`\`raftcached config keep --add ${DJANGO}\``)
  await cluster.pass(30_000)
  expect(log).toHaveLength(cluster.servers.length)
  expect(JSON.stringify([log, page])).not.toContain(ID.slice(1))

  await configure(cluster, `eviction keep session: ${DJANGO} rlflx:`)
  await cluster.pass(6_000)
  expect((await look()).differences).toEqual([])
  expect(log.filter((line) => line.includes('no longer'))).toHaveLength(cluster.servers.length)
})

test('a cluster reports the sessions that only their values reveal, and every member knows them', async () => {
  const scenario = await started(1)
  const { cluster } = scenario
  const { look } = watch(cluster)
  const pages = digestsUnder('', 16, 20).map((key) => [key, 'p'.repeat(100)] as const)
  const sessions = Object.entries(sessionsOf(programOf('{hex:32}'), 140))
  const connection = scenario.connect(followerOf(scenario))
  for (const [key, value] of [...pages, ...sessions])
    expect(await connection.ask(set(key, value), 'STORED\r\n')).toBe('STORED\r\n')
  const warning = {
    code: 'sessionsNotKept',
    commands: ["raftcached config keep-id --add '{hex:32}'"],
  }
  await cluster.pass(1_000)
  expect((await look()).problems).toMatchObject([warning])
  for (const { replica } of cluster.servers)
    expect(replica && unprotectedIn(replica.state).found).toMatchObject([{ form: '{hex:32}' }])

  await configure(cluster, 'eviction keep-id {hex:32}')
  await cluster.pass(1_000)
  expect((await look()).problems).toEqual([])
})

test('reports sessions in a volatile cache, also after a flush, until a restart keeps them', async () => {
  const { cluster, ask, restart } = await startVolatile()
  const { log, look } = watch(cluster)
  expect(await ask(set(DJANGO + ID, 'alice'), 'flush_all\r\n')).toBe('STORED OK')
  await cluster.pass(11_000)
  expect((await look()).problems).toMatchObject([
    {
      code: 'sessionsVolatile',
      text: expect.stringContaining('the next restart removes them'),
      commands: [`raftcached config keep --add ${DJANGO}`],
    },
  ])
  expect(log).toHaveLength(1)

  await restart({ keep: ['session:', DJANGO] })
  expect(await ask(set(DJANGO + ID, 'alice'))).toBe('STORED')
  await cluster.pass(11_000)
  expect((await look()).differences).toEqual([])
  expect(log).toHaveLength(1)
})

test('keeps the logout index of a kept session, and reports it once the operator removes it', async () => {
  const { cluster, ask, restart } = await startVolatile()
  const lists = { keep: ['session:', '.session.'] }
  await restart(lists)
  expect(await ask(set(`.session.${'5d'.repeat(16)}`, 'alice'))).toBe('STORED')
  await restart(lists)
  await cluster.pass(1_000)
  expect(cluster.leader?.replica?.raft.config.eviction?.keep).toContain('.saml.LogoutStore.')
  await configure(cluster, 'eviction remove keep .saml.LogoutStore.')
  await cluster.pass(1_000)
  const { differences, page } = await watch(cluster).look()
  expect(differences[0]?.text).toContain('a logout can leave the user logged in')
  expect(page.at(-1)).toMatch(/^raftcached config keep .*--add \.saml\.LogoutStore\./)
})
