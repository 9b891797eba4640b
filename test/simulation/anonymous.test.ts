/** Servers without users in a cluster whose other members require a login. */
import { expect, test } from 'vitest'
import type { ServerOptions } from '../../src/server/options.ts'
import { usersOf } from '../support/auth/users.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { repliesWithin } from './replies-within.ts'

const GUARDED = { users: usersOf('anna:secret') }
const LOGIN = 'set auth 0 0 11\r\nanna secret\r\n'
const ITEM = 'VALUE card 0 4\r\n1234\r\nEND\r\n'
const REFUSAL = /^SERVER_ERROR this server refuses clients: .*--allow-anonymous[^\n]*\n$/

type Three = [ServerProcess, ServerProcess, ServerProcess]

/** A cluster with the key `card`, and spare servers that have not started yet. */
async function start(options: Partial<ServerOptions>, shards = 1, spareCount = 0) {
  const prepare = ({ servers }: SmallCluster) => {
    for (const server of servers) server.overrides = options
  }
  const cluster = new SmallCluster(prepare, {}, 1, shards, 3 * shards + spareCount)
  const spares = cluster.servers.slice(3 * shards)
  for (const spare of spares) spare.startAfter(1e9)
  await cluster.settle()
  const login = options.users ? LOGIN : ''
  await say(cluster, cluster.servers[0] as ServerProcess, `${login}set card 0 0 4\r\n1234\r\n`)
  return { cluster, spares, three: cluster.servers.slice(0, 3) as Three }
}

function say(cluster: SmallCluster, server: ServerProcess, requests: string) {
  return repliesWithin(3_000, cluster, server, requests)
}

/** @returns what the server logs from then on as warnings and errors. */
function restart(server: ServerProcess, options: Partial<ServerOptions> = {}): string[] {
  const lines: string[] = []
  const log = (_: object, line: string) => void lines.push(line)
  server.overrides = { ...options, logger: { info() {}, warn: log, error: log } }
  if (server.host.isUp) server.kill(10)
  else server.startAfter(10)
  return lines
}

/** Sends requests every few milliseconds while a server starts. @returns all replies. */
async function probe(cluster: SmallCluster, server: ServerProcess): Promise<string> {
  const talks = []
  for (let ms = 0; ms < 1_500; ms += ms < 300 ? 5 : 100) {
    for (const request of [
      'get card',
      'get-local card',
      'delete card',
      'lru_crawler metadump all',
    ]) {
      talks.push(cluster.connect(server))
      talks.at(-1)?.send(`${request}\r\n`)
    }
    await cluster.pass(ms < 300 ? 5 : 100)
  }
  await cluster.pass(5_000)
  return talks.map(({ replies }) => replies).join('')
}

test.each([1, 2])('new servers without users reject clients, with %i shards', async (shards) => {
  const { cluster, spares, three } = await start(GUARDED, shards, 2)
  const logs = spares.map((spare) => restart(spare))
  expect(await probe(cluster, spares[0] as ServerProcess)).not.toMatch(/card|DELETED/)
  for (const spare of spares) expect(await say(cluster, spare, 'get card\r\n')).toMatch(REFUSAL)
  for (const log of logs) expect(log.filter((line) => /--auth-file/.test(line))).toHaveLength(1)
  expect(await say(cluster, three[0], `${LOGIN}get card\r\n`)).toBe(`STORED\r\n${ITEM}`)
})

test('a member that is restarted without its users rejects clients, even while it is alone', async () => {
  const { cluster, three } = await start(GUARDED)
  const [first, second, third] = three
  restart(first)
  expect(await probe(cluster, first)).not.toMatch(/card|DELETED/)
  restart(second) // the same mistake again
  expect(await probe(cluster, second)).not.toMatch(/card|DELETED/)
  for (const server of [second, third]) server.kill(1e9)
  restart(first)
  expect(await probe(cluster, first)).not.toMatch(/card|DELETED/)
  expect(await say(cluster, first, 'get card\r\n')).toMatch(REFUSAL)
})

test('a leader that rejects all clients transfers leadership', async () => {
  const { cluster, three } = await start(GUARDED)
  restart(three[0])
  await cluster.pass(2_000)
  for (let tries = 0; tries < 20 && cluster.leader !== three[0]; tries++) {
    if (tries % 2 === 0) three[0].replica?.admin.campaign()
    cluster.leader?.kill(200)
    await cluster.pass(1_000)
  }
  expect(cluster.leader === three[0]).toBe(true)
  await cluster.pass(7_000)
  expect(three.indexOf(cluster.leader as ServerProcess)).toBeGreaterThan(0)
})

test('users are introduced by a rolling restart', async () => {
  const { cluster, three } = await start({})
  const [first, second, third] = three
  restart(first, GUARDED)
  await cluster.pass(2_000)
  const log = restart(third) // it crashes in the middle of the change
  await cluster.pass(2_000)
  restart(second, GUARDED)
  await cluster.pass(3_000)
  expect(await say(cluster, third, 'get card\r\n')).toBe(ITEM)
  expect(log.filter((line) => line.includes('allows anonymous access to all keys'))).toHaveLength(1)
  restart(third)
  await cluster.pass(2_000)
  expect(await say(cluster, third, 'get card\r\n')).toMatch(REFUSAL)
})

test('users are removed by one server that allows anonymous clients', async () => {
  const { cluster, three } = await start(GUARDED)
  restart(three[0])
  await cluster.pass(3_000)
  restart(three[1], { allowAnonymous: true })
  await cluster.pass(3_000)
  for (const server of three.slice(0, 2)) {
    expect(await say(cluster, server, 'get card\r\n')).toBe(ITEM)
  }
})

test('while the login is being turned off, the warning says how to continue', async () => {
  const { cluster, three } = await start(GUARDED)
  const logs = []
  for (const server of three) {
    logs.push(restart(server, { allowAnonymous: server === three[0] }))
    await cluster.pass(3_000)
  }
  const warning = expect.stringContaining('to turn the login off, restart that server without')
  const ofLogins = logs.map((log) => log.filter((line) => line.includes('--auth-file')))
  expect(ofLogins).toEqual([[warning], [warning], []])
})

test('a cluster that is restarted as a whole without users serves only once a member allows that', async () => {
  const { cluster, three } = await start(GUARDED)
  three[2].kill(1e9)
  for (const server of three.slice(0, 2)) restart(server)
  expect(await probe(cluster, three[0])).not.toMatch(/card|DELETED/)
  expect(await say(cluster, three[0], 'get card\r\n')).toMatch(REFUSAL)
  restart(three[1], { allowAnonymous: true })
  await cluster.pass(4_000)
  expect(await say(cluster, three[0], 'get card\r\n')).toBe(ITEM)
})

test('servers without users replace the last member with users, and go on refusing clients', async () => {
  const { cluster, three } = await start(GUARDED)
  for (const server of three.slice(0, 2)) {
    restart(server)
    await cluster.pass(3_000)
  }
  three[2].overrides = {}
  three[2].swapDisk(10)
  await cluster.pass(40_000)
  const voters = cluster.leader?.replica?.raft.config.members.filter(({ voter }) => voter)
  expect(voters?.map(({ id }) => id).sort()).toEqual(three.map(({ id }) => id).sort())
  expect(await say(cluster, three[0], 'get card\r\n')).toMatch(REFUSAL)
  restart(three[0], { allowAnonymous: true })
  await cluster.pass(4_000)
  for (const server of three) expect(await say(cluster, server, 'get card\r\n')).toBe(ITEM)
})

test('a new server without users refuses clients even if every member has lost its users', async () => {
  const { cluster, spares, three } = await start(GUARDED, 1, 1)
  const spare = spares[0] as ServerProcess
  for (const server of three) restart(server)
  await cluster.pass(4_000)
  restart(spare)
  expect(await probe(cluster, spare)).not.toMatch(/card|DELETED/)
  expect(await say(cluster, spare, 'get card\r\n')).toMatch(REFUSAL)
  expect(await say(cluster, three[0], 'get card\r\n')).toMatch(REFUSAL)
  restart(three[0], { allowAnonymous: true })
  await cluster.pass(4_000)
  expect(await say(cluster, spare, 'get card\r\n')).toBe(ITEM)
})
