/** What a failover costs through the proxy and the library. All times are simulated. */
import { expect, test } from 'vitest'
import { usersOf } from '../../support/auth/users.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'
import { Scenario, set } from '../harness/clusters/with-proxy.ts'

const EXTRA_MS_MAX = 100
const FAILURES: Record<string, (leader: ServerProcess) => void> = {
  hangs: ({ host }) => host.pause(),
  dies: (leader) => leader.retire(),
}

/** @returns how long the other servers take to commit a write. */
async function ownFailoverMs({ cluster, connect }: Scenario, failed: ServerProcess, login = '') {
  const startMs = cluster.world.nowMs
  const follower = connect(cluster.servers.find((server) => server !== failed))
  if (login !== '') await follower.ask(login)
  while ((await follower.ask(set('direct', 'v'))) !== 'STORED\r\n') await cluster.pass(1)
  return cluster.world.nowMs - startMs
}

test.each(Object.entries(FAILURES))(
  'a leader that %s costs at most 100 ms more than at a follower',
  async (_, fail) => {
    const scenario = await new Scenario().ready()
    const { cluster, connect } = scenario
    const [reader, writer, monitor] = [connect(), connect(), connect()]
    const library = await clientOf(cluster, 'program')
    await writer.ask(set('n', '0') + set('k', 'v'), 'STORED\r\nSTORED\r\n')
    await reader.ask('mg k v\r\n', 'v\r\n')
    await within(cluster, 1_000, library.set('m', '0'))

    const leader = cluster.leader as ServerProcess
    const startMs = cluster.world.nowMs
    writer.send('incr n 1\r\n'.repeat(3))
    fail(leader)
    reader.send('mg k v\r\n')
    monitor.send('stats\r\n')
    const call = library.incr('m').then((count) => [count, cluster.world.nowMs - startMs])
    const limitMs = (await ownFailoverMs(scenario, leader)) + EXTRA_MS_MAX
    expect(await writer.reply('3\r\n')).toBe('1\r\n2\r\n3\r\n')
    expect(await reader.reply('v\r\n')).toBe('VA 1\r\nv\r\n')
    const [count, libraryMs] = await within(cluster, 5_000, call)
    expect(count).toBe(1n)
    expect(await monitor.reply('END\r\n')).toContain('STAT pid')
    for (const tookMs of [writer.tookMs, reader.tookMs, monitor.tookMs, libraryMs]) {
      expect(tookMs).toBeLessThan(limitMs)
    }
  },
)

test.each(Object.entries(FAILURES))(
  'many logins are verified at every voter before the leader %s',
  async (_, fail) => {
    const names = Array.from({ length: 30 }, (_, at) => `user${at}`)
    const checked = new Map<ServerProcess, Set<string>>()
    const withUsers = ({ servers }: SmallCluster) => {
      for (const server of servers) {
        const users = usersOf('users 2', ...names.map((name) => `${name} write * secret`))
        const check = users.check.bind(users)
        checked.set(server, new Set())
        users.check = (credentials, wasValid) => {
          checked.get(server)?.add(credentials.user)
          return check(credentials, wasValid)
        }
        server.overrides = { users }
      }
    }
    const scenario = await new Scenario(new SmallCluster(withUsers)).ready()
    const { cluster, connect } = scenario
    await cluster.pass(5_000) // until the proxy has learned of all voters
    const clients = names.map((name) => ({ name, client: connect() }))
    for (const { name, client } of clients) {
      expect(await client.ask(set('auth', `${name} secret`))).toBe('STORED\r\n')
      await client.ask(set(name, '0'))
    }
    await cluster.pass(2_000)
    expect([...checked.values()].map(({ size }) => size)).toEqual([30, 30, 30])

    const leader = cluster.leader as ServerProcess
    fail(leader)
    for (const { name, client } of clients) client.send(`incr ${name} 1\r\n`)
    const ownMs = await ownFailoverMs(scenario, leader, set('auth', 'user0 secret'))
    for (const { client } of clients) {
      expect(await client.reply()).toBe('1\r\n')
      expect(client.tookMs).toBeLessThan(ownMs + EXTRA_MS_MAX)
    }
  },
)
