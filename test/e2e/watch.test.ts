/** Watches over HTTP and from the command line, with real processes. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { HttpCluster } from '../support/http/cluster.ts'
import { whyUndescribed } from '../support/http/described.ts'
import { ask, Wire } from '../support/http/served.ts'
import { longTest } from '../support/long.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath } from '../support/processes.ts'

let cluster: HttpCluster
let port: number

beforeAll(async () => {
  cluster = await HttpCluster.start()
  const leader = await cluster.cluster.leader()
  port = cluster.portOf(cluster.cluster.servers.find((server) => server !== leader) ?? leader)
})

afterAll(() => cluster.cluster.stop())

const put = (key: string, body: string | Buffer) => ask(port, 'PUT', `/v1/keys/${key}`, { body })

async function poll(key: string, waitS: number | string, tag?: string) {
  const path = `/v1/keys/${key}?wait=${waitS}`
  const answer = await ask(port, 'GET', path, tag ? { headers: { 'If-None-Match': tag } } : {})
  expect(whyUndescribed('GET', path, answer)).toBeNull()
  return answer
}

/** Collects the text of a stream. */
function collect(stream: NodeJS.ReadableStream) {
  let text = ''
  stream.setEncoding('utf8').on('data', (chunk) => {
    text += chunk
  })
  /** Waits until the text contains `part`. @returns all of it. */
  return (part: string) => eventually(part, () => text.includes(part)).then(() => text)
}

test('a long poll waits for a key to be created, changed or deleted', async () => {
  const during = async (waiting: ReturnType<typeof poll>, change: () => Promise<unknown>) => {
    expect(await Promise.race([waiting, delay(200, 'waiting')])).toBe('waiting')
    await change()
    return waiting
  }
  const created = await during(poll('flag', 60), () => put('flag', 'one'))
  expect([created.status, created.body]).toEqual([200, 'one'])
  const changed = await during(poll('flag', 60, created.headers.etag), () => put('flag', 'two'))
  expect([changed.status, changed.body]).toEqual([200, 'two'])
  expect((await poll('flag', 60, created.headers.etag)).body).toBe('two')
  const { etag } = changed.headers
  const late = await Promise.all([poll('flag', 1, etag), poll('none', 1), poll('flag', 301)])
  expect(late.map(({ status }) => status)).toEqual([304, 404, 400])
  const deleted = await during(poll('flag', 60, etag), () => ask(port, 'DELETE', '/v1/keys/flag'))
  expect(deleted.status).toBe(404)
})

test.each([
  ['alone', 0],
  ['before pipelined requests', 100],
])('a long poll %s ends when its client closes the connection', async (_, laterCount) => {
  const wire = await Wire.connect(port)
  wire.ask('GET', '/v1/keys/abandoned?wait=300')
  for (let count = 0; count < laterCount; count++) wire.ask('GET', '/v1/keys/abandoned?wait=300')
  wire.end()
  await eventually('the end of the connection', () => wire.isEnded)
  wire.destroy()
  expect(wire.statuses).toEqual(Array(1 + laterCount).fill(404))
})

test('server-sent events and raftcached client watch follow their keys through a failover', async () => {
  const { etag } = (await put('p/a%20b', Buffer.from([0xff]))).headers
  const request = http.get({ host: '127.0.0.1', port, path: '/v1/watch?prefix=p/' })
  const [response] = (await once(request, 'response')) as [http.IncomingMessage]
  const children = [['p/k'], ['--prefix', 'p/k', '--json']].map((args) => {
    const lb = ['--lb', `127.0.0.1:${cluster.cluster.lbcport}`]
    return spawn(process.execPath, [commandPath('client'), 'watch', ...args, ...lb])
  })
  try {
    const events = collect(response)
    const [lines, json] = children.map(({ stdout }) => collect(stdout))
    expect(response.headers['content-type']).toBe('text/event-stream')
    const item = { key: 'p/a b', path: '/v1/keys/p/a%20b', base64: '/w==', flags: 0, etag }
    expect((await events('synced')).replaceAll('\n:\n', '').trim().split(/\n+/)).toEqual([
      'event: reset',
      'data: {}',
      'event: put',
      `data: ${JSON.stringify({ ...item, expiresAtMs: null })}`,
      'event: synced',
      'data: {}',
    ])
    await Promise.all([lines?.('delete p/k\n'), json?.('{"type":"synced"}\n')])
    await put('p/k', 'two\nlines')
    await lines?.('put p/k two\\nlines\n')
    await json?.('{"type":"put","key":"p/k","value":"two\\nlines","flags":0,"casUnique":"')
    await events('"value":"two\\nlines"')

    const leader = await cluster.cluster.leader()
    leader.process?.kill('SIGKILL')
    await eventually('the delete', async () => {
      return [204, 404].includes((await ask(port, 'DELETE', '/v1/keys/p/k')).status)
    })
    const text = await events('event: delete\ndata: {"key":"p/k","path":"/v1/keys/p/k"}\n\n')
    expect(text.match(/event: put/g)).toHaveLength(2)
    await Promise.all([lines?.('\ndelete p/k\n'), json?.('{"type":"delete","key":"p/k"}\n')])
  } finally {
    response.destroy()
    for (const child of children) child.kill()
  }
})

longTest(
  'HTTP watches need permission, end when it is revoked, and end at a shutdown',
  async () => {
    const directory = testDirectory()
    const users = join(directory, 'users')
    const hport = await freePorts(1)
    writeFileSync(users, 'ann:one\nbob:two\n', { mode: 0o600 })
    const passwd = [commandPath('store'), 'passwd', 'eve', users, '--prefix', 'e/']
    execFileSync(process.execPath, passwd, { input: 'three\n' })
    const server = spawn(process.execPath, [
      commandPath('store'),
      'serve',
      '-s',
      join(directory, 'socket'),
      '-Y',
      users,
      '--data',
      join(directory, 'data'),
      '--hport',
      String(hport),
    ])
    const open = async (auth: string, path: string) => {
      const request = http.get({ host: '127.0.0.1', port: hport, path, auth, agent: false })
      return ((await once(request, 'response')) as [http.IncomingMessage])[0]
    }
    try {
      await eventually('HTTP', async () => (await ask(hport, 'GET', '/readyz')).status === 200)
      expect((await open('eve:three', '/v1/watch?prefix=e')).resume().statusCode).toBe(403)
      const revoked = collect(await open('ann:one', '/v1/watch'))
      const revokedPoll = open('ann:one', '/v1/keys/k?wait=60')
      const kept = await open('bob:two', '/v1/watch')
      const keptPoll = open('bob:two', '/v1/keys/k?wait=60')
      await Promise.all([revoked('synced'), collect(kept)('synced')])
      writeFileSync(users, 'ann:changed\nbob:two\n')
      expect(await revoked('event: error')).toMatch(/data: {"error":"(login|denied)"/)
      expect([401, 403]).toContain((await revokedPoll).resume().statusCode)
      expect(kept.complete).toBe(false)
      server.kill()
      await once(kept, 'end')
      expect((await keptPoll).resume().statusCode).toBe(404)
    } finally {
      server.kill()
      if (server.exitCode === null) await once(server, 'exit')
    }
  },
)
