/** HTTP access control: host names, origins and logins. */
import type { OutgoingHttpHeaders } from 'node:http'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { fileRoutes } from '../../../src/http/dashboard/files.ts'
import { Origins } from '../../../src/http/dashboard/origins.ts'
import { cheapHash, usersOf } from '../../support/auth/users.ts'
import { ask, expectSoon, Served } from '../../support/http/served.ts'

const KEY = '/v1/keys/k'

describe('names and origins', () => {
  let served: Served

  beforeAll(async () => {
    served = await Served.start({
      hosts: () => ['db1.example', 'DB3'],
      origins: () => ['db2.example:8001', '10.0.0.2:8001'],
    })
  })

  afterAll(() => served.stop())

  const statusWith = async (headers: OutgoingHttpHeaders, method = 'GET', path = '/livez') =>
    (await served.ask(method, path, { headers })).status

  test.each([
    'localhost',
    'LocalHost:8001',
    '127.0.0.1:1',
    '[::1]:8001',
    'db1.example',
    'DB1.Example:80',
    'db1.example.:8001',
    'db3',
  ])('served as %s', async (Host) => {
    expect(await statusWith({ Host })).toBe(200)
  })

  test.each([
    'evil.example',
    'db1.example.evil.example',
    'localhost.evil.example',
    '127.0.0.1.evil.example:8001',
  ])('not served as %j', async (Host) => {
    const { status, body } = await served.ask('GET', KEY, { headers: { Host } })
    expect([status, JSON.parse(body).error]).toEqual([421, 'host'])
  })

  test('HTTP/1.0 needs no host name', async () => {
    const wire = await served.connect()
    wire.send('GET /livez HTTP/1.0\r\n\r\n')
    await wire.hear(/^HTTP\/1\.1 200 .*ok\n$/s)
    await expectSoon(() => wire.isEnded).toBe(true)
  })

  test('pages served by this server or its cluster are allowed', async () => {
    const Host = 'db1.example:8001'
    expect(await statusWith({ Host, Origin: 'http://db1.example:8001' })).toBe(200)
    for (const Origin of ['http://db2.example:8001', 'http://10.0.0.2:8001']) {
      const { status, headers } = await served.ask('GET', '/livez', { headers: { Host, Origin } })
      expect(status).toBe(200)
      expect(headers).toMatchObject({ 'access-control-allow-origin': Origin, vary: 'Origin' })
    }
  })

  test.each(['http://evil.example', 'null', 'http://db2.example', 'http://localhost:3000'])(
    'a page from %s is refused',
    async (Origin) => {
      const body = 'evil'
      const answer = await served.ask('PUT', KEY, { headers: { Origin }, body })
      expect([answer.status, JSON.parse(answer.body).error]).toEqual([403, 'forbidden'])
      expect(answer.headers).not.toHaveProperty('access-control-allow-origin')
      expect(await statusWith({ Origin }, 'OPTIONS', KEY)).toBe(403)
      expect(served.store.get('k')).toBeUndefined()
    },
  )

  test('a preflight says what is allowed', async () => {
    const headers = {
      Origin: 'http://db2.example:8001',
      'Access-Control-Request-Method': 'PUT',
      'Access-Control-Request-Headers': 'if-match',
    }
    const answer = await served.ask('OPTIONS', KEY, { headers })
    expect(answer.status).toBe(204)
    expect(answer.headers).toMatchObject({
      'access-control-allow-origin': headers.Origin,
      'access-control-allow-methods': 'GET, HEAD, PUT, POST, DELETE',
      'access-control-allow-headers': expect.stringContaining('If-Match'),
    })
  })

  test('other methods and paths', async () => {
    const { status, headers, body } = await served.ask('PATCH', KEY)
    expect([status, headers.allow]).toEqual([405, 'GET, HEAD, PUT, POST, DELETE'])
    expect(JSON.parse(body).error).toBe('method')
    expect((await served.ask('DELETE', '/livez')).headers.allow).toBe('GET, HEAD')
    expect((await served.ask('OPTIONS', KEY)).headers.allow).toBe('GET, HEAD, PUT, POST, DELETE')
    for (const path of ['/v1', '/v1/keys/', '/livez/', '/v1/statuses']) {
      expect([path, await statusWith({}, 'GET', path)]).toEqual([path, 404])
      expect([path, await statusWith({}, 'OPTIONS', path)]).toEqual([path, 404])
    }
  })
})

describe('a login', () => {
  const users = usersOf('anna:käse: 2 kg')
  const refused: string[] = []
  let served: Served

  beforeAll(async () => {
    served = await Served.start({
      login: {
        users,
        audit: { refusedLogin: ({ from }) => void refused.push(from.host), denied: () => {} },
      },
    })
  })

  afterAll(() => served.stop())

  const withLogin = (text: string) => ({
    headers: { Authorization: `Basic ${Buffer.from(text).toString('base64')}` },
  })

  test('is required', async () => {
    for (const path of [KEY, '/v1/status', '/v1/events']) {
      const { status, headers, body } = await served.ask('GET', path)
      expect([status, JSON.parse(body).error]).toEqual([401, 'login'])
      expect(headers['www-authenticate']).toMatch(/^Basic realm=/)
    }
    expect((await served.ask('PUT', KEY, { body: 'x' })).status).toBe(401)
    expect(served.store.get('k')).toBeUndefined()
    expect(refused).toEqual([])
  })

  test('may contain any characters', async () => {
    const login = withLogin('anna:käse: 2 kg')
    expect((await served.ask('PUT', KEY, { ...login, body: 'x' })).status).toBe(204)
    expect((await served.ask('GET', KEY, login)).body).toBe('x')
  })

  test('is not required for health', async () => {
    expect((await served.ask('GET', '/livez')).status).toBe(200)
    expect((await served.ask('GET', '/readyz')).status).toBe(200)
  })

  test.each(['anna:wrong', 'nobody:käse: 2 kg', 'anna', ''])(
    '%j is refused after a delay',
    async (text) => {
      refused.length = 0
      const startMs = performance.now()
      const { status, headers } = await served.ask('GET', KEY, withLogin(text))
      expect([status, refused]).toEqual([401, ['127.0.0.1']])
      expect(headers).toHaveProperty('www-authenticate')
      expect(performance.now() - startMs).toBeGreaterThan(290)
    },
  )

  test('is delayed for each wrong guess on a connection', async () => {
    const wire = await served.connect()
    const startMs = performance.now()
    const { Authorization } = withLogin('anna:wrong').headers
    for (let at = 0; at < 3; at++) wire.ask('GET', KEY, null, `Authorization: ${Authorization}`)
    await wire.hearStatuses(401, 401, 401)
    expect(performance.now() - startMs).toBeGreaterThan(890)
  })

  test('is safe against a client that disconnects meanwhile', async () => {
    const wire = await served.connect()
    const { Authorization } = withLogin('anna:wrong').headers
    wire.ask('GET', KEY, null, `Authorization: ${Authorization}`)
    await expectSoon(() => refused.length).toBeGreaterThan(0)
    wire.destroy()
    expect((await ask(served.port, 'GET', KEY, withLogin('anna:wrong'))).status).toBe(401)
  })
})

test('limits users to their role and their own keys', async () => {
  const users = usersOf(
    'users 2',
    'all write * x',
    'reader read * x',
    `own write a/* ${cheapHash('x')}`,
  )
  const served = await Served.start({
    login: { users, audit: { refusedLogin: () => {}, denied: () => {} } },
  })
  onTestFinished(() => served.stop())
  const as = (user: string, method: string, path: string, body = '') => {
    const headers = { Authorization: `Basic ${btoa(`${user}:x`)}` }
    return served.ask(method, `/v1/keys${path}`, { headers, body })
  }
  const long = 'v'.repeat(200_000) // comes while the hash is computed
  expect((await as('own', 'PUT', '/a/k', long)).status).toBe(204)
  expect((await as('reader', 'GET', '/a/k')).body).toBe(long)
  expect((await as('all', 'PUT', '/b', 'v')).status).toBe(204)
  for (const [user, method] of [
    ['reader', 'PUT'],
    ['reader', 'DELETE'],
    ['own', 'GET'],
    ['own', 'POST'],
  ]) {
    const { status, body } = await as(user ?? '', method ?? '', '/b')
    expect([status, JSON.parse(body).error]).toEqual([403, 'denied'])
  }
  const listed = async (query: string) => JSON.parse((await as('own', 'GET', query)).body)
  expect(await listed('')).toMatchObject({ keys: [{ key: 'a/k' }], next: null })
  expect(await listed('?prefix=b')).toEqual({ keys: [], next: null })
})

describe('behind a reverse proxy that replaces Host', () => {
  const Origin = 'http://proxy.example'
  const page = { 'X-Requested-With': 'page' }

  test.each([
    ['users', page, 204],
    ['users', {}, 403],
    ['users', { ...page, 'Sec-Fetch-Site': 'cross-site' }, 403],
    ['users', { 'Sec-Fetch-Site': 'same-site' }, 403],
    ['no users', { 'Sec-Fetch-Site': 'same-origin' }, 204],
    ['no users', page, 403],
  ])('with %s, a write with %j gets %i', async (kind, proof, status) => {
    const login = { users: usersOf('anna:x'), audit: { refusedLogin: () => {}, denied: () => {} } }
    const served = await Served.start(kind === 'users' ? { login } : {})
    onTestFinished(() => served.stop())
    const headers = { Origin, Authorization: `Basic ${btoa('anna:x')}`, ...proof }
    const answer = await served.ask('PUT', KEY, { headers, body: 'x' })
    expect(answer.status).toBe(status)
    expect(answer.headers).not.toHaveProperty('access-control-allow-origin')
  })

  test("the page's scripts are served", async () => {
    const served = await Served.start({ routes: fileRoutes(new Map([['main.js', '']]), () => []) })
    onTestFinished(() => served.stop())
    expect((await served.ask('GET', '/page/main.js', { headers: { Origin } })).status).toBe(200)
  })

  test('a name with a port in --http-host is an allowed origin', () => {
    expect(new Origins().all(['a', 'b:8080', 'c:443', '::1'])).toEqual(['b:8080', 'c'])
  })
})
