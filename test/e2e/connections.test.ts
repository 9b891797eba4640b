/** What a server grants its clients: how many, how long, and whether they may end it. */
import net from 'node:net'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { admitted, TextClient } from '../support/text-client.ts'

const CONNECTIONS_MAX = 3
const VERSION = /^VERSION /

let cluster: TestCluster
let bounded: ServerProcess
let impatient: ServerProcess
let obedient: ServerProcess

beforeAll(async () => {
  cluster = await TestCluster.prepare(3)
  const [first, second, third] = cluster.servers
  if (!first || !second || !third) throw new Error('three servers expected')
  bounded = first
  impatient = second
  obedient = third
  cluster.startBalancer()
  cluster.startServer(bounded, '--max-connections', `${CONNECTIONS_MAX}`)
  cluster.startServer(impatient, '--idle-timeout', '1')
  cluster.startServer(obedient, '--enable-shutdown')
  await cluster.ready()
}, 60_000)

afterAll(() => cluster?.stop())

async function setting(client: TextClient, name: string): Promise<string | undefined> {
  let found: string | undefined
  let line = await client.request('stats settings\r\n')
  for (; line.startsWith('STAT '); line = await client.line()) {
    const [, key, value] = line.split(' ')
    if (key === name) found = value
  }
  expect(line).toBe('END')
  return found
}

test('a client beyond --max-connections gets an error and is closed; a disconnect frees a slot', async () => {
  const clients: TextClient[] = []
  while (clients.length < CONNECTIONS_MAX) clients.push(await admitted(bounded.cport))
  expect(await setting(clients[0] as TextClient, 'maxconns')).toBe(`${CONNECTIONS_MAX}`)
  for (let time = 0; time < 3; time++) {
    const refused = await TextClient.connect(bounded.cport)
    expect(await refused?.line()).toBe('ERROR Too many open connections')
    await eventually('its end', () => refused?.isClosed)
  }
  for (const client of clients) expect(await client.request('version\r\n')).toMatch(VERSION)
  clients.pop()?.close()
  clients.push(await admitted(bounded.cport))
  for (const client of clients) client.close()
})

test('far beyond --max-connections, every client still gets the error', async () => {
  const clients: TextClient[] = []
  while (clients.length < CONNECTIONS_MAX) clients.push(await admitted(bounded.cport))
  // They do not close their halves.
  const to = { port: bounded.cport, host: '127.0.0.1', allowHalfOpen: true }
  const sockets = Array.from({ length: 200 }, () => net.connect(to))
  const ends = sockets.map((socket) => {
    return new Promise<string>((resolve) => {
      let text = ''
      socket.on('data', (chunk) => {
        text += chunk
      })
      socket.on('error', () => {})
      socket.on('end', () => resolve(text))
      socket.on('close', () => resolve(text))
    })
  })
  const replies = new Set(await Promise.all(ends))
  for (const socket of sockets) socket.destroy()
  expect([...replies]).toEqual(['ERROR Too many open connections\r\n'])
  for (const client of clients) client.close()
})

test('--idle-timeout closes an idle connection, and not early', async () => {
  const client = await admitted(impatient.cport)
  expect(await setting(client, 'idle_timeout')).toBe('1')
  const beforeMs = performance.now()
  expect(await client.request('version\r\n')).toMatch(VERSION)
  await eventually('its end', () => client.isClosed)
  expect(performance.now() - beforeMs).toBeGreaterThan(1_000)
})

test('shutdown is refused unless enabled; then it is graceful, and the other servers continue', async () => {
  for (const server of [bounded, impatient]) {
    const client = await admitted(server.cport)
    expect(await setting(client, 'shutdown_command')).toBe('no')
    expect(await client.request('shutdown\r\n')).toBe('SERVER_ERROR: shutdown not enabled')
    expect(await client.set('k', 'still here')).toBe('STORED')
    client.close()
  }
  const client = await admitted(obedient.cport)
  expect(await setting(client, 'shutdown_command')).toBe('yes')
  expect(await client.request('shutdown now\r\n')).toBe('CLIENT_ERROR invalid shutdown mode')
  const { process: child } = obedient
  expect(await client.request('set k 0 0 4\r\nlast\r\nshutdown\r\n')).toBe('STORED')
  expect(await client.line()).toBe('CLOSED')
  await eventually('its end', () => child?.exitCode === 0)
  const other = await admitted(bounded.cport)
  expect(await eventually('a reader', () => other.get(['k']).catch(() => null))).toEqual(
    new Map([['k', 'last']]),
  )
  expect(await other.set('k', 'without it')).toBe('STORED')
  other.close()
})
