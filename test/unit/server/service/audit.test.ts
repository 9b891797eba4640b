import { expect, onTestFinished, test } from 'vitest'
import { EventLog, eventRoute } from '../../../../src/http/events.ts'
import { ProxyAudit } from '../../../../src/proxy/audit.ts'
import { Audit } from '../../../../src/server/service/audit.ts'
import { usersOf } from '../../../support/auth/users.ts'
import { Served } from '../../../support/http/served.ts'
import { ManualTimers } from '../../../support/io/manual-timers.ts'
import { ConnectionHarness, ReplicaStore } from '../../../support/server/memcached/client.ts'

const ANNA = { user: 'anna', from: { host: 'a', port: 1 } }
const USERS = ['users 2', 'anna admin * secret', 'rita read * secret', 'shop write shop/* secret']

function start() {
  const timers = new ManualTimers()
  const clock = timers.clock
  const lines: string[] = []
  const note = (_: object, line: string) => void lines.push(line)
  const events = new EventLog({ info: note, warn: note, error: note }, clock)
  const linesAfter = (ms: number) => {
    timers.advance(ms)
    return lines.splice(0)
  }
  const proxy = new ProxyAudit({ clock, timers }, events)
  return { audit: new Audit({ clock, timers }, events), proxy, events, timers, linesAfter }
}

function connect(login: string): ConnectionHarness {
  const store = new ReplicaStore()
  store.users = usersOf(...USERS)
  const client = new ConnectionHarness(store)
  client.say(`set auth 0 0 ${login.length}\r\n${login}\r\n`)
  return client
}

test('denials are logged at a bounded rate, and the rest are counted', () => {
  const { audit, timers, linesAfter } = start()
  for (let count = 0; count < 1_000; count++) audit.denied(ANNA, 'get k', 'no')
  audit.record(ANNA, 'flush_all', 'OK')
  expect(linesAfter(9_999)).toEqual([
    ...Array(5).fill('audit: user anna at a:1: get k: denied: no'),
    'audit: user anna at a:1: flush_all: OK',
  ])
  expect(linesAfter(1)).toEqual(['audit: further denials in the last 10 s: 995'])
  expect(timers.waitingCount).toBe(0)
  audit.denied(ANNA, 'get k', 'no')
  expect(linesAfter(10_000)).toHaveLength(1)
})

test('a change that is polled is logged when it starts and ends, and once a minute', () => {
  const { audit, linesAfter } = start()
  const poll = (port: number, reply: string) =>
    audit.record({ ...ANNA, from: { host: 'a', port } }, 'shard-count 2', `${reply}\r\nend\r\n`)
  const lines: string[] = []
  for (let port = 1; port <= 100; port++) {
    poll(port, `waiting ${port}`)
    lines.push(...linesAfter(600))
  }
  expect(lines).toEqual(['audit: user anna at a:1: shard-count 2: waiting 1'])
  for (const reply of ['waiting', 'waiting', 'done']) poll(2, reply)
  expect(linesAfter(0).map((line) => line.split(': ').at(-1))).toEqual(['waiting', 'done'])
})

test('a completed change that is still polled is logged once', () => {
  const { audit, linesAfter } = start()
  for (const reply of ['waiting', 'done', 'done', 'done'])
    audit.record(ANNA, 'shard-count 2', reply)
  expect(linesAfter(0).map((line) => line.split(': ').at(-1))).toEqual(['waiting', 'done'])
})

test('a setting that is changed back is logged, but polls about several servers are not', () => {
  const { audit, linesAfter } = start()
  const changes = ['read-mode lease', 'read-mode quorum', 'read-mode lease']
  const removals = ['remove-server a', 'remove-server b']
  for (const action of [...changes, ...removals, ...removals]) audit.record(ANNA, action, 'waiting')
  expect(linesAfter(0).map((line) => line.split(': ')[2])).toEqual([...changes, ...removals])
})

test.each([
  ['flush_all', 'forwarded to the cluster'],
  ['read-mode lease', 'waiting not committed yet'],
  ['hand-over a', 'waiting server a is transferring leadership'],
])('every %s is logged, even if it repeats the last one', (action, outcome) => {
  const { audit, linesAfter } = start()
  for (let count = 0; count < 3; count++) audit.record(ANNA, action, outcome)
  expect(linesAfter(0)).toHaveLength(3)
})

test('a polled change is logged again after another user has undone it, or after a pause', () => {
  const { audit, linesAfter } = start()
  audit.record(ANNA, 'shard-count 2', 'waiting')
  audit.record({ ...ANNA, user: 'bob' }, 'shard-count stop', 'done')
  audit.record(ANNA, 'shard-count 2', 'waiting')
  expect(linesAfter(3_000)).toHaveLength(3)
  audit.record(ANNA, 'shard-count 2', 'waiting')
  expect(linesAfter(0)).toHaveLength(1)
})

test.each([
  ['denied', 'CLIENT_ERROR access denied: no\r\n', 10],
  ['not answered', 'SERVER_ERROR not stored: no leader', 5],
  ['permitted', 'OK', 100],
])('the proxy logs 100 pipelined requests that are %s', (_, reply, entryCount) => {
  const { proxy, linesAfter } = start()
  const pending = Array.from({ length: 100 }, () => proxy.forward(ANNA, 'flush_all'))
  for (const onReply of pending) onReply(reply)
  expect(linesAfter(0)).toHaveLength(entryCount)
})

test("the proxy logs a known administrator's request before the reply, even during a flood", () => {
  const { proxy, linesAfter } = start()
  proxy.forward(ANNA, 'flush_all')('OK')
  for (let count = 0; count < 100; count++) proxy.forward({ ...ANNA, user: 'rita' }, 'flush_all')
  linesAfter(0)
  proxy.forward(ANNA, 'backup')
  expect(linesAfter(0)).toEqual(['audit: user anna at a:1: backup: forwarded to the cluster'])
})

test.each([
  ['get shop/1 other shop/2', 'get other'],
  ['gat 60 shop/1 other', 'gat other'],
  ['follow 1 prefix=other', 'follow prefix=other'],
  ['follow 1 key=other', 'follow key=other'],
  ['verbosity 2', 'verbosity 2'],
])('the denial of %s names what was denied', (line, action) => {
  const client = connect('shop secret')
  client.say(`${line}\r\n`)
  expect(client.store.audited).toEqual([expect.stringContaining(`: ${action}: denied: `)])
})

test.each([
  ['GET', '/v1/watch?prefix=other', '/v1/watch?prefix=other'],
  ['POST', '/v1/keys/?incr=5&key=other', '/v1/keys/?key=other'],
])('the denial of %s %s names what was denied, and no value', async (method, path, named) => {
  const { audit, linesAfter } = start()
  const served = await Served.start({ login: { users: usersOf(...USERS), audit } })
  onTestFinished(() => served.stop())
  await served.ask(method, path, { headers: { Authorization: `Basic ${btoa('shop:secret')}` } })
  expect(linesAfter(0)).toEqual([expect.stringContaining(`: ${method} ${named}: denied: `)])
})

test('an export is logged as one', async () => {
  const client = connect('anna secret')
  client.say('backup export\r\n')
  await expect
    .poll(() => client.store.audited)
    .toEqual(
      ['started', 'failed: none'].map((end) => `audit: user anna at client:1: export: ${end}`),
    )
})

test("a client's text is escaped and shortened", () => {
  const { audit, linesAfter } = start()
  audit.denied(ANNA, `get \x1b[2J\n${':'.repeat(1_000)}`, 'no')
  expect(linesAfter(0)[0]).toMatch(/: get \\x1b\[2J\\n:{291}\.\.\.: denied: no$/)
})

test('flushes, backups and changes are logged with their outcome; other requests are not', async () => {
  const client = connect('anna secret')
  client.say('set k 0 0 1\r\nv\r\nget k\r\nstatus\r\neviction version 1\r\n')
  client.say('flush_all noreply\r\n')
  client.receive('flush_all 60\r\n')
  expect(client.store.audited.at(-1)).toContain('flush_all 60: started')
  client.store.finishWrite({ kind: 'unknown', why: 'no reply' })
  client.say('cache_memlimit 64 noreply\r\nstats reset\r\n')
  client.say('remove-server a\r\nhand-over b\r\nread-mode lease\r\nshard-count 2\r\nbackup\r\n')
  await expect.poll(() => client.store.audited.length).toBe(12)
  expect(client.store.audited.map((line) => line.split('user anna at client:1: ')[1])).toEqual([
    'flush_all: started',
    'flush_all: OK',
    'flush_all 60: started',
    'flush_all 60: SERVER_ERROR outcome unknown: no reply',
    'cache_memlimit 64: OK',
    'stats reset: OK',
    ...['remove-server a', 'hand-over b', 'read-mode lease', 'shard-count 2'].map((action) =>
      expect.stringMatching(`^${action}: \\w`),
    ),
    'backup: started',
    'backup: failed: none',
  ])
})

test('denials show no value or password, and only an administrator reads the trail', () => {
  const client = connect('rita secret')
  client.say('set k 0 0 6\r\nsecret\r\nflush_all\r\nstats recent all audit\r\n')
  expect(client.store.audited).toEqual(
    ['set k', 'flush_all', 'stats recent all audit'].map((action) =>
      expect.stringContaining(`user rita at client:1: ${action}: denied: this requires the role`),
    ),
  )
  expect(connect('secret anna').store.audited).toEqual([
    'audit: anonymous at client:1: login: denied: wrong user or password',
  ])
})

test('HTTP denials are among the events of administrators only', async () => {
  const { audit, events } = start()
  const served = await Served.start({
    login: { users: usersOf(...USERS), audit },
    routes: [eventRoute(events), { method: 'PUT', path: '/v1/keys/{key}', handle: () => {} }],
  })
  onTestFinished(() => served.stop())
  const as = (user: string) => ({ headers: { Authorization: `Basic ${btoa(`${user}:secret`)}` } })
  await served.ask('PUT', '/v1/keys/k?ttl=1', { ...as('rita'), body: 'secret' })
  events.info({}, 'other')
  const textsFor = async (user: string) => {
    const { body } = await served.ask('GET', '/v1/events', as(user))
    return JSON.parse(body).events.map(({ text }: { text: string }) => text)
  }
  expect(await textsFor('rita')).toEqual(['other'])
  expect(await textsFor('anna')).toEqual([
    expect.stringMatching(/^audit: user rita at 127.0.0.1:\d+: PUT \/v1\/keys\/k: denied: this/),
    'other',
  ])
})

test('a message that names keys is among the events only for those who may read the audit trail', () => {
  const { events } = start()
  events.warn({ namesKeys: true }, 'shop:session:')
  expect([events.after(0, 9), events.after(0, 9, ['log', 'audit'])]).toMatchObject([[], [{}]])
})

test("a denial does not show a session's ID", () => {
  const { audit, linesAfter } = start()
  const key = 'app:8kq2v0d7m1c5r9t3b6n4h0j2'
  audit.denied(ANNA, `get ${key}`, `${key} is not yours`)
  expect(linesAfter(0)[0]).toContain('get app:...: denied: app:... is not yours')
})
