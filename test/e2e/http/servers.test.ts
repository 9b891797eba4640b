/** The HTTP ports of real servers, beside their ports for memcached clients. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { ServerProcess, TestCluster } from '../../support/cluster.ts'
import { HttpCluster } from '../../support/http/cluster.ts'
import { type Answer, ask, expectSoon, MIB } from '../../support/http/served.ts'
import { TextClient } from '../../support/text-client.ts'

const AUTHORIZATION = `Basic ${Buffer.from('anna:käse: 2 kg').toString('base64')}`
const REQUEST_TIMEOUT_MS = 10_000

let served: HttpCluster
let cluster: TestCluster
const portOf = (server: ServerProcess) => served.portOf(server)
const leaderFirst = () => served.leaderFirst()

beforeAll(async () => {
  served = await HttpCluster.start('--request-timeout', `${REQUEST_TIMEOUT_MS}`)
  cluster = served.cluster
})

afterAll(() => cluster?.stop())

test('a write at any server is seen at every other one, over both protocols', async () => {
  const servers = await leaderFirst()
  const path = '/v1/keys/a%20b%2Fc'
  for (const [at, server] of servers.entries()) {
    const body = `written ${at}`
    const put = await ask(portOf(server), 'PUT', path, {
      headers: { 'Raftcached-Flags': at },
      body,
    })
    expect(put.status).toBe(204)
    for (const other of servers) {
      const got = await ask(portOf(other), 'GET', path)
      expect([got.body, got.headers.etag]).toEqual([body, put.headers.etag])
      const client = await TextClient.connect(other.cport)
      const key = Buffer.from('a b/c').toString('base64')
      const line = await client?.request(`mg ${key} b f c s v\r\n`)
      expect(line).toBe(
        `VA ${body.length} f${at} c${put.headers.etag?.slice(1, -1)} s${body.length}`,
      )
      client?.close()
    }
  }
})

test('conditional requests see the same version at every server', async () => {
  const [leader, ...others] = await leaderFirst()
  const path = '/v1/keys/counter'
  let { etag = '' } = (await ask(portOf(leader), 'PUT', path, { body: '1' })).headers
  for (const server of [...others, leader]) {
    const headers = { 'If-Match': etag }
    const sum = await ask(portOf(server), 'POST', `${path}?incr=1`, { headers })
    expect(sum.status).toBe(200)
    expect((await ask(portOf(server), 'PUT', path, { headers, body: '0' })).status).toBe(412)
    const appended = await ask(portOf(server), 'POST', `${path}?append`, { body: '0' })
    const got = await ask(portOf(leader), 'GET', path)
    expect(got.headers.etag).toBe(appended.headers.etag)
    etag = got.headers.etag ?? ''
  }
})

test('large values are stored and returned', async () => {
  const [, follower, other] = await leaderFirst()
  const body = Buffer.alloc(MIB, 'abc\r\n')
  expect((await ask(portOf(follower), 'PUT', '/v1/keys/long', { body })).status).toBe(204)
  expect((await ask(portOf(other), 'GET', '/v1/keys/long')).body).toBe(body.toString('latin1'))
})

test('servers serve status, events, health and the OpenAPI document', async () => {
  const [leader, follower] = await leaderFirst()
  const at = async (path: string) => JSON.parse((await ask(portOf(follower), 'GET', path)).body)
  const status = await at('/v1/status')
  expect(JSON.stringify(status)).toContain(`${leader.cport}`)
  expect((await at('/v1/events')).events.length).toBeGreaterThan(0)
  expect((await at('/v1/openapi.json')).openapi).toMatch(/^3\.1/)
  for (const path of ['/readyz', '/readyz/quorum']) {
    expect((await ask(portOf(follower), 'GET', path)).body).toBe('ok\n')
  }
})

test('cross-origin requests are allowed only from the pages of other servers', async () => {
  const [leader, follower] = await leaderFirst()
  const from = async (port: number) => {
    const headers = { Origin: `http://127.0.0.1:${port}` }
    return (await ask(portOf(leader), 'GET', '/livez', { headers })).status
  }
  await expectSoon(() => from(portOf(follower))).toBe(200)
  expect(await from(follower.cport)).toBe(403)
})

test('--auth-file requires a login', async () => {
  const file = join(cluster.directory, 'users')
  writeFileSync(file, 'anna:käse: 2 kg\n', { mode: 0o600 })
  const [, , server] = await leaderFirst()
  await cluster.killServer(server, 'SIGTERM')
  served.startServer(server, '--auth-file', file)
  const path = '/v1/keys/k'
  await expectSoon(() => ask(portOf(server), 'GET', '/readyz').catch(() => null)).not.toBeNull()
  expect((await ask(portOf(server), 'PUT', path, { body: 'x' })).status).toBe(401)
  const headers = { Authorization: AUTHORIZATION }
  expect((await ask(portOf(server), 'PUT', path, { headers, body: 'x' })).status).toBe(204)
  await cluster.killServer(server, 'SIGTERM')
  served.startServer(server)
  await cluster.ready()
})

/** Writes one after the other until the server ends the connection. @returns what was no success. */
async function writeUntilTheEnd(port: number, name: string, count: { value: number }) {
  const agent = new http.Agent({ keepAlive: true, maxSockets: 1 })
  const failed: string[] = []
  for (;;) {
    const request = http.request({
      host: '127.0.0.1',
      port,
      method: 'PUT',
      path: `/v1/keys/${name}`,
      agent,
      headers: { 'Content-Length': 1 },
    })
    request.end('x')
    try {
      const [response] = (await once(request, 'response')) as [http.IncomingMessage]
      let body = ''
      for await (const chunk of response) body += chunk
      if (response.statusCode !== 204) failed.push(`${response.statusCode} ${body}`)
      count.value++
    } catch {
      agent.destroy()
      return failed
    }
  }
}

test('a leader that stops gracefully answers every request that it accepted', async () => {
  const [leader] = await leaderFirst()
  const count = { value: 0 }
  const writing = Array.from({ length: 20 }, (_, at) =>
    writeUntilTheEnd(portOf(leader), `w${at}`, count),
  )
  await expectSoon(() => count.value).toBeGreaterThan(100)
  await cluster.killServer(leader, 'SIGTERM')
  expect((await Promise.all(writing)).flat()).toEqual([])
  served.startServer(leader)
  await cluster.ready()
})

test('a follower keeps answering while the leader dies', async () => {
  const [leader, follower] = await leaderFirst()
  const counting: Promise<Answer>[] = []
  const path = '/v1/keys/sum'
  await ask(portOf(follower), 'PUT', path, { body: '0' })
  const killed = cluster.killServer(leader)
  for (let at = 0; at < 30; at++) {
    counting.push(ask(portOf(follower), 'POST', `${path}?incr=1`))
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  await killed
  const sums = (await Promise.all(counting)).map(({ status, body }) => `${status} ${body}`)
  expect(new Set(sums).size).toBe(30)
  expect(sums.every((sum) => sum.startsWith('200 '))).toBe(true)
  expect((await ask(portOf(follower), 'GET', path)).body.trim()).toBe('30')
  served.startServer(leader)
  await cluster.ready()
})

test('servers are known by their names without a load balancer, too', async () => {
  const [, named, other] = await leaderFirst()
  const restart = async (server: ServerProcess) => {
    await cluster.killServer(server, 'SIGTERM')
    served.startServer(server, ...(server === named ? ['--advertise-cip', 'db1.example'] : []))
  }
  await restart(named)
  await cluster.ready()
  await cluster.killBalancer()
  for (const server of [named, other]) {
    await restart(server)
    const headers = { Host: 'db1.example' }
    const status = () =>
      ask(portOf(server), 'GET', '/readyz', { headers }).then((got) => got.status)
    await expectSoon(() => status().catch(() => null)).toBe(200)
  }
  cluster.startBalancer()
  await cluster.ready()
})
