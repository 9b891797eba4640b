/** Real processes, sockets and files, through each way in. test/e2e has the rest. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { connect } from '../../src/client/client.ts'
import { TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { Load } from '../support/load.ts'
import { freePorts } from '../support/ports.ts'
import { runCli } from '../support/run-cli.ts'

let cluster: TestCluster

beforeAll(async () => {
  cluster = await TestCluster.start()
})

afterAll(() => cluster.stop())

test('kill -9 of the leader, then of every process, loses no acknowledged write', async () => {
  const load = new Load(cluster)
  const moreWrites = () => {
    const count = load.stored.size + 100
    return eventually('100 more acknowledged writes', () => load.stored.size >= count)
  }
  await moreWrites()
  await cluster.killServer(await cluster.leader())
  await moreWrites()
  await cluster.killAll()
  cluster.startBalancer()
  for (const server of cluster.servers) cluster.startServer(server)
  await cluster.ready()
  await moreWrites()
  await load.stop()
  for (const server of cluster.servers) await load.check(server)
})

test('the library, the commands and HTTP see the same item', async () => {
  const server = await cluster.leader()
  const hport = await freePorts(1)
  await cluster.killServer(server, 'SIGTERM')
  cluster.startServer(server, '--hport', String(hport))
  await cluster.ready()
  const run = async (name: 'store' | 'client', ...args: string[]) => {
    return (await runCli(name, [...args, '--lbport', cluster.lbcport])).stdout
  }

  const client = await connect(`127.0.0.1:${cluster.lbcport}`)
  await client.set('greeting', 'hello').finally(() => client.close())

  expect(await run('client', 'get', 'greeting')).toBe('greeting hello\n')
  expect(JSON.parse(await run('store', 'status', '--json')).members).toHaveLength(3)
  const reply = await eventually('HTTP', () => fetch(`http://127.0.0.1:${hport}/v1/keys/greeting`))
  expect(await reply.text()).toBe('hello')
  expect((await fetch(`http://127.0.0.1:${hport}/`)).status).toBe(200)
})
