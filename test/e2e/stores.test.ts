/** The importable stores, each in its real framework, while the leader is killed. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express from 'express'
import session from 'express-session'
import fastify from 'fastify'
import { Keyv } from 'keyv'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../src/client/client.ts'
import { ExpressSessionStore } from '../../src/client/stores/express-session.ts'
import { FastifySessionStore } from '../../src/client/stores/fastify-session.ts'
import { KeyvStore } from '../../src/client/stores/keyv.ts'
import { TestCluster } from '../support/cluster.ts'

declare module 'express-session' {
  interface SessionData {
    visits?: number
  }
}

declare module 'fastify' {
  interface Session {
    visits?: number
  }
}

const SECRET = 'a secret of at least 32 characters'
const MAX_AGE_MS = 600_000

let cluster: TestCluster
let client: Client

beforeAll(async () => {
  cluster = await TestCluster.start()
  client = await connect(`127.0.0.1:${cluster.lbcport}`, { timeoutMs: 30_000 })
})

afterAll(async () => {
  await client.close()
  await cluster.stop()
})

/** Each site counts visits at `/`, and ends the session at `/logout`. @returns its URL. */
async function expressSite(prefix: string): Promise<string> {
  const app = express()
  const store = new ExpressSessionStore({ client, prefix })
  const cookie = { maxAge: MAX_AGE_MS }
  app.use(session({ store, secret: SECRET, resave: false, saveUninitialized: false, cookie }))
  app.get('/', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1
    response.send(String(request.session.visits))
  })
  app.get('/idle', (_, response) => void response.send('idle'))
  app.get('/logout', (request, response, next) => {
    request.session.destroy((error) => (error ? next(error) : response.send('bye')))
  })
  const server = app.listen(0, '127.0.0.1')
  onTestFinished(() => server[Symbol.asyncDispose]())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** @param during Runs within a request to `/slow`. */
async function fastifySite(prefix: string, during = async () => {}): Promise<string> {
  const app = fastify()
  const store = new FastifySessionStore({ client, prefix })
  await app.register(fastifyCookie)
  await app.register(fastifySession, {
    store,
    secret: SECRET,
    cookie: { secure: false, maxAge: MAX_AGE_MS },
  })
  app.get('/', async (request) => {
    request.session.visits = (request.session.visits ?? 0) + 1
    return String(request.session.visits)
  })
  app.get('/idle', async () => 'idle')
  app.get('/slow', () => during().then(() => 'slow'))
  app.get('/logout', (request) => request.session.destroy().then(() => 'bye'))
  onTestFinished(() => app.close())
  return app.listen({ host: '127.0.0.1', port: 0 })
}

/** Keeps its first cookie, as a thief would. */
function visitorOf(url: string): (path?: string) => Promise<string> {
  let cookie = ''
  return async (path = '/') => {
    const response = await fetch(url + path, { headers: { cookie } })
    cookie ||= response.headers.get('set-cookie')?.split(';')[0] ?? ''
    return response.text()
  }
}

test.each([
  ['express:', expressSite],
  ['fastify:', fastifySite],
])(
  'a session under %s expires with its cookie, is extended by use, and ends at a logout',
  async (prefix, site) => {
    const visit = visitorOf(await site(prefix))
    expect([await visit(), await visit()]).toEqual(['1', '2'])
    const [key = ''] = await Array.fromAsync(client.keys({ prefix }))
    expect(await client.ttl(key)).toBeCloseTo(600, -2)
    await client.touch(key, 30)
    await visit('/idle')
    expect(await client.ttl(key)).toBeCloseTo(600, -2)
    expect([await visit('/logout'), await visit()]).toEqual(['bye', '1'])
  },
)

test('a Fastify request that outlasts a logout does not bring the session back', async () => {
  const visit = visitorOf(await fastifySite('late:', async () => void (await visit('/logout'))))
  expect([await visit(), await visit('/slow'), await visit()]).toEqual(['1', 'slow', '1'])
})

test('Keyv takes any key, expires items, and clears only its namespace', async () => {
  const [users, nested] = ['users', 'users:old'].map(
    (namespace) => new Keyv(new KeyvStore({ client }), { namespace }),
  ) as [Keyv, Keyv]
  const keys = ['plain', 'with space', 'x'.repeat(1_000)]
  await users.setMany(keys.map((key) => ({ key, value: { key } })))
  await nested.set('plain', Buffer.from('bytes'), 60_000)
  expect(await users.getMany([...keys, 'none'])).toEqual([
    ...keys.map((key) => ({ key })),
    undefined,
  ])
  expect(await client.ttl('keyv:users%3Aold:plain')).toBeCloseTo(60, -1.5)
  expect([await users.delete('plain'), await users.has('plain')]).toEqual([true, false])
  await users.clear()
  expect(await users.hasMany(keys)).toEqual([false, false, false])
  expect(await nested.get('plain')).toEqual(Buffer.from('bytes'))
})

test('no store loses a request or a write when the leader is killed', async () => {
  const keyv = new Keyv<number>(new KeyvStore({ client }))
  const countWithKeyv = async () => {
    const count = ((await keyv.get('visits')) ?? 0) + 1
    await keyv.set('visits', count)
    return String(count)
  }
  const visitors = [
    visitorOf(await expressSite('a:')),
    visitorOf(await fastifySite('b:')),
    countWithKeyv,
  ]
  for (const visit of visitors) expect(await visit()).toBe('1')
  const leader = await cluster.leader()
  let isKilled = false
  const visiting = visitors.map(async (visit) => {
    for (let count = 2, left = 10; left > 0; count++) {
      expect(await visit()).toBe(String(count))
      if (isKilled) left--
    }
  })
  const killing = cluster.killServer(leader).then(() => {
    isKilled = true
  })
  await Promise.all([...visiting, killing])
})
