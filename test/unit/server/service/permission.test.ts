/** Permissions of users on a connection, and the effect of changing them. */
import { expect, test } from 'vitest'
import { isCanonical } from '../../../../src/protocol/commands/commands.ts'
import { OPCODE } from '../../../../src/protocol/memcached/binary-replies.ts'
import { Sessions } from '../../../../src/server/keystore/sessions.ts'
import { accountsOf, cheapHash, usersOf } from '../../../support/auth/users.ts'
import { ConnectionHarness, ReplicaStore } from '../../../support/server/memcached/client.ts'

const USERS = [
  'users 2',
  'admin admin * x',
  'writer write * x',
  'reader read * x',
  'own write a/* x',
]
const DENIED = /^CLIENT_ERROR access denied: [^\r]+\r\n(end\r\n)?$/
const loginOf = (user: string) => `set auth 0 0 ${user.length + 2}\r\n${user} x\r\n`
const set = (key: string) => `set ${key} 0 0 1\r\n1\r\n`

function storeOf(lines = USERS): ReplicaStore {
  return Object.assign(new ReplicaStore(), { users: usersOf(...lines), takesSets: true })
}

function as(user: string, store = storeOf()): ConnectionHarness {
  const client = new ConnectionHarness(store)
  expect(client.say(loginOf(user))).toBe('STORED\r\n')
  return client
}

/** The users who are not refused. Of the others nothing may reach the store. */
function whoMay(request: string): string {
  const may = (user: string) => {
    const client = as(user)
    if (!DENIED.test(client.say(`${request}\r\n`))) return true
    expect([client.store.log, client.store.calls, client.say('mn\r\n')]).toEqual([[], [], 'MN\r\n'])
    return false
  }
  return ['admin', 'writer', 'reader', 'own'].filter(may).join(' ')
}

const withKey = (request: string, key: string) =>
  request
    .replace('KEY', key)
    .replace('CODED', btoa(`${key} `))
    .replace('MANY', 'a/k '.repeat(9_000))

test.each([
  'get KEY',
  'gets a/k KEY',
  'get MANY KEY a/k',
  'get-local KEY',
  'mg KEY v',
  'mg CODED b',
  'me KEY',
])('%j reads', (request) => {
  expect(whoMay(withKey(request, 'a/k'))).toBe('admin writer reader own')
  expect(whoMay(withKey(request, 'a'))).toBe('admin writer reader')
})

test.each([
  'set KEY 0 0 1\r\n1',
  'append KEY 0 0 1\r\n1',
  'cas KEY 0 0 1 1\r\n1',
  'ms CODED 1 b\r\n1',
  'delete KEY',
  'incr KEY 1',
  'touch KEY 1',
  'gat 1 a/k KEY',
  'md KEY',
  'ma KEY',
  'mg KEY T1',
  'mg KEY N1',
  'mg KEY R1',
  'once 1 1 0\r\ndelete KEY',
])('%j writes', (request) => {
  expect(whoMay(withKey(request, 'a/k'))).toBe('admin writer own')
  expect(whoMay(withKey(request, 'b/a/'))).toBe('admin writer')
})

test.each([
  'flush_all',
  'once 1 1 0\r\nflush_all',
  'backup',
  'remove-server a',
  'item-size-max 2048',
  'read-mode lease',
  'shard-count 2',
  'hand-over a',
  'move-server a 1',
  'shutdown',
  'verbosity 1',
  'cache_memlimit 9',
  'stats reset',
  'stats r',
  'stats detail dump',
  'stats conns',
])('%j is for admins', (request) => {
  expect(whoMay(request)).toBe('admin')
})

test.each(['status', 'get-servers', 'stats', 'version'])('%j is for all', (request) => {
  expect(whoMay(request)).toBe('admin writer reader own')
})

test('each set in a batch has its own reply, and noreply has none', () => {
  const client = as('own')
  const replies = client.say(`${set('a/1')}${set('b')}${set('a/2')}delete b noreply\r\n`)
  expect(replies).toMatch(/^STORED\r\nCLIENT_ERROR .* with prefix a\/\r\nSTORED\r\n$/)
  expect(client.store.log).toEqual([set('a/1'), set('a/2')])
})

test('the binary protocol has the same permissions', () => {
  const client = new ConnectionHarness(storeOf())
  const statusOf = (opcode: number, extrasBytes: number, key: string, value = '') => {
    const head = Buffer.alloc(24 + extrasBytes)
    head.set([0x80, opcode, 0, key.length, extrasBytes])
    head.writeUInt32BE(extrasBytes + key.length + value.length, 8)
    return client.say(head.toString('latin1') + key + value).charCodeAt(7)
  }
  expect(statusOf(OPCODE.authenticate, 0, 'PLAIN', '\0own\0x')).toBe(0)
  for (const [key, status] of [
    ['a/k', 0],
    ['b', 0x24],
  ] as const) {
    expect(statusOf(OPCODE.set, 8, key, 'v')).toBe(status)
    expect(statusOf(OPCODE.get, 0, key)).toBe(status)
    expect(statusOf(OPCODE.getAndTouch, 4, key)).toBe(status)
    expect(statusOf(OPCODE.delete, 0, key)).toBe(status)
  }
  expect(statusOf(OPCODE.flush, 0, '')).toBe(0x24)
})

test("lists have only the user's keys", () => {
  const writer = as('writer')
  writer.say(set('a/k') + set('b/k'))
  expect(as('own', writer.store).say('lru_crawler mgdump all\r\n')).toBe('OK\r\nmg a/k\r\nEN\r\n')
})

test('a read-only user is not told to recache a stale value', () => {
  const writer = as('writer')
  writer.say(`${set('k')}md k I\r\n`)
  expect(as('reader', writer.store).say('mg k\r\n')).toBe('HD X\r\n')
  expect(writer.say('mg k\r\n')).toBe('HD X W\r\n')
})

test("a user with a prefix cannot use up the sequence numbers of another user's session", () => {
  const writer = as('writer')
  const own = as('own', writer.store)
  const [other, mine] = [writer, own].map((client) => Number(client.say('session\r\n').slice(8)))
  expect(own.say(`once ${other} 1 0\r\n${set('a/k')}`)).toBe('SERVER_ERROR session over\r\n')
  expect(own.say(`once ${mine} 1 0\r\n${set('a/k')}`)).toBe('STORED\r\n')
  expect(writer.say(`once ${other} 1 0\r\n${set('b')}get b\r\n`)).toMatch(/^STORED\r\nVALUE b/)
  expect(own.say('session of 5\r\n')).toMatch(/^CLIENT_ERROR/)
  const { log, machine } = writer.store
  expect(log.every((command) => isCanonical(Buffer.from(command)))).toBe(true)
  const restored = new Sessions()
  for (const [id, text] of machine.sessions.encoded()) restored.restore(id, text)
  const owner = Number(/once .* of (\d+)/.exec(log.join())?.[1])
  expect(restored.beginOnce({ session: mine ?? 0, number: 2, heard: 0, owner })).toBeNull()
})

test('a change applies to the next request on an open connection', async () => {
  const client = as('writer')
  const change = (line: string) => client.store.users?.replace(accountsOf('users 2', line))
  change('writer read * x')
  expect(client.say(set('k'))).toMatch(DENIED)
  change(`writer write * ${cheapHash('x')}`)
  expect(client.say(`${set('k')}mn\r\n`)).toBe('')
  await expect.poll(() => client.settle()).toBe('STORED\r\nMN\r\n')
  change('writer write * another')
  expect(client.say('get k\r\n')).toMatch(/not valid any more/)
  client.connection.check(0, 0)
  expect(client.isDestroyed).toBe(true)
})

test('requests after a login wait for its hash, even if the client has half-closed', async () => {
  const client = new ConnectionHarness(storeOf(['users 2', `writer write * ${cheapHash('x')}`]))
  client.receive(loginOf('writer') + set('k'))
  client.end()
  expect([client.settle(), client.isEnded]).toEqual(['', false])
  await expect.poll(() => client.settle()).toBe('STORED\r\nSTORED\r\n')
  expect(client.isEnded).toBe(true)
})

test("a list that waits while its user is removed has only that user's keys", () => {
  const own = as('own')
  own.store.apply(set('b/k'))
  own.receive(`${set('a/k')}lru_crawler mgdump all\r\n`)
  own.store.users?.replace(accountsOf('admin:x'))
  expect(own.settle()).toBe('STORED\r\nOK\r\nmg a/k\r\nEN\r\n')
})

test.each(['writer', 'admin'])(
  'the session of a user (%s) continues when the user gets a prefix',
  (user) => {
    const client = as(user)
    const write = `once ${Number(client.say('session\r\n').slice(8))} 1 0\r\nadd a/k 0 0 1\r\n1\r\n`
    expect(client.say(write)).toBe('STORED\r\n')
    client.store.users?.replace(accountsOf('users 2', `${user} write a/* x`))
    expect(client.say(write)).toBe('STORED\r\n')
  },
)

const optionalLoginOf = (user: string) => `set auth - - ${user.length + 2}\r\n${user} x\r\n`
const FORMAT_ERROR = 'CLIENT_ERROR bad command line format\r\n'
const openSession = (client: ConnectionHarness) => Number(client.say('session\r\n').slice(8))

test.each([
  ['the same user', optionalLoginOf('own'), 'STORED'],
  ['another user', optionalLoginOf('writer'), 'SERVER_ERROR session over'],
  ['no user', 'set auth - - 3\r\nown\r\n', 'SERVER_ERROR session over'],
  ['an unterminated login', 'set auth - - 5\r\nown xyz', 'SERVER_ERROR session over'],
])('after users are added, a user with a prefix retries in a session of %s', (_, login, reply) => {
  for (let cut = 1; cut < login.length; cut++) {
    const early = new ConnectionHarness(new ReplicaStore())
    expect(early.say(login.slice(0, cut)) + early.say(login.slice(cut))).toBe(FORMAT_ERROR)
    expect(early.store.log).toEqual([])
    const session = openSession(early)
    const own = as('own', Object.assign(early.store, { users: usersOf(...USERS) }))
    expect(own.say(`once ${session} 1 0\r\n${set('a/k')}`)).toBe(`${reply}\r\n`)
  }
})

test('an optional login after a real login changes neither the user nor the owner', () => {
  const own = as('own')
  expect(own.say(optionalLoginOf('admin'))).toBe(FORMAT_ERROR)
  expect(own.say(set('b/k'))).toMatch(DENIED)
  expect(own.say(`once ${openSession(own)} 1 0\r\n${set('a/k')}`)).toBe('STORED\r\n')
})
