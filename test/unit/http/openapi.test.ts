/**
 * The OpenAPI description matches the HTTP port exactly. served.ts also validates every reply in
 * these tests against it.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { serverRoutes } from '../../../src/http/app.ts'
import { changeRoutes } from '../../../src/http/dashboard/changes.ts'
import { pageRoutes, usageRoute } from '../../../src/http/dashboard/routes.ts'
import { EventLog } from '../../../src/http/events.ts'
import { FAILURES, type HttpFailure } from '../../../src/http/failures.ts'
import document from '../../../src/http/openapi.json' with { type: 'json' }
import { codesOf, PATHS, RESPONSES, resolve } from '../../support/http/described.ts'
import { AutoReplyStore, expectSoon, Served, STOPPED_WATCHERS } from '../../support/http/served.ts'
import { io } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'

const SILENT = { info: () => {}, warn: () => {}, error: () => {} }
const METHODS = ['get', 'put', 'post', 'delete']

let served: Served

beforeAll(async () => {
  served = await Served.start()
})

afterAll(() => served.stop())

const events = new EventLog(SILENT, io.clock)
const store = new AutoReplyStore()
const routes = serverRoutes({
  store,
  watchers: STOPPED_WATCHERS,
  lists: () => store.lists,
  kindOf: () => null,
  io,
  events,
  unixMs: () => 0,
  status: async () => ({}),
  metrics: () => '',
  whyNoVote: () => null,
})
const unasked = (): never => {
  throw new Error('these routes are only compared')
}
const parts = { io, events, pageFiles: new Map(), clusterFor: unasked, observed: unasked }
routes.push(
  ...pageRoutes(parts, { id: unasked, servers: unasked, ownEvents: unasked }),
  ...changeRoutes({ ...parts, plan: unasked, audit: store.audit }),
  usageRoute(parts),
)

test('routes', () => {
  const described = Object.entries(PATHS).flatMap(([path, operations]) =>
    Object.entries(operations)
      .filter(([method]) => METHODS.includes(method))
      .map(([method, { security }]) => `${method} ${path}${security ? ', open' : ''}`),
  )
  const there = routes.map(
    ({ method, path, isOpen }) => `${method.toLowerCase()} ${path}${isOpen ? ', open' : ''}`,
  )
  expect(described.sort()).toEqual(there.sort())
})

test('parameters', () => {
  const all = document.components.parameters as Record<string, { name: string; in: string }>
  for (const { method, path, query = [] } of routes) {
    const { parameters = [] } = PATHS[path]?.[method.toLowerCase()] ?? {}
    const described = parameters.map(({ $ref }) => all[$ref.split('/').at(-1) ?? ''])
    const names = described.flatMap((each) => (each?.in === 'query' ? [each.name] : []))
    expect([method, path, names.sort()]).toEqual([method, path, [...query].sort()])
  }
})

test('errors, each with its status', () => {
  const codes = Object.values(RESPONSES).flatMap(codesOf)
  expect([...new Set(codes)].sort()).toEqual(Object.keys(FAILURES).sort())
  for (const operations of Object.values(PATHS)) {
    for (const method of METHODS) {
      for (const [status, response] of Object.entries(operations[method]?.responses ?? {})) {
        for (const code of codesOf(resolve(response))) {
          expect([method, code, FAILURES[code as HttpFailure]]).toEqual([
            method,
            code,
            Number(status),
          ])
        }
      }
    }
  }
})

test('docs/reference/http.md has the same errors', () => {
  const page = readFileSync(join(ROOT, 'docs', 'reference', 'http.md'), 'utf8')
  const rows = [...page.matchAll(/^\| (\d{3}) \| `(\w+)` \|/gm)].map(([, status, code]) => [
    code,
    Number(status),
  ])
  expect(Object.fromEntries(rows)).toEqual(FAILURES)
})

test('every reference resolves, and every component is referenced', () => {
  const text = JSON.stringify(document)
  const used = new Set([...text.matchAll(/"#\/components\/([^"]+)"/g)].map(([, name]) => name))
  const { securitySchemes: _, ...parts } = document.components
  const there = Object.entries(parts).flatMap(([kind, all]) =>
    Object.keys(all).map((name) => `${kind}/${name}`),
  )
  // Every path answers a method that it does not take with this.
  expect([...used, 'responses/Method'].sort()).toEqual(there.sort())
})

test('the description is served', async () => {
  const { status, headers, body } = await served.ask('GET', '/v1/openapi.json')
  expect([status, headers['content-type']]).toEqual([200, 'application/json; charset=utf-8'])
  expect(JSON.parse(body)).toEqual(document)
})

test('status, events and health', async () => {
  expect(JSON.parse((await served.ask('GET', '/v1/status')).body)).toEqual({ problems: [] })
  for (const word of ['one', 'two', 'three']) served.events.warn({}, word)
  const textsOf = async (query: string) => {
    const { events } = JSON.parse((await served.ask('GET', `/v1/events${query}`)).body)
    return events.map(({ number, level, text }: Record<string, unknown>) =>
      [number, level, text].join(' '),
    )
  }
  expect(await textsOf('')).toEqual(['1 warn one', '2 warn two', '3 warn three'])
  expect(await textsOf('?after=1')).toEqual(['2 warn two', '3 warn three'])
  expect(await textsOf('?limit=1')).toEqual(['3 warn three'])
  for (const wrong of ['?after=x', '?limit=0', '?limit=x', '?after=-1']) {
    expect((await served.ask('GET', `/v1/events${wrong}`)).status).toBe(400)
  }
  expect((await served.ask('GET', '/livez')).body).toBe('ok\n')
  expect((await served.ask('GET', '/readyz')).body).toBe('ok\n')
  served.store.isHeld = true
  const ready = served.ask('GET', '/readyz')
  await expectSoon(() => served.store.barriers.length).toBe(1)
  expect((await served.ask('GET', '/livez')).body).toBe('ok\n')
  served.store.confirm('no leader')
  served.store.release()
  expect((await ready).status).toBe(503)
})
