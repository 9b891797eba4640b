/**
 * Idempotent writes: what is retried, under which sequence number, and which errors are definite.
 */
import { expect, test } from 'vitest'
import { FakeCluster, watch } from '../../support/client/fake-cluster.ts'

const UNKNOWN = 'SERVER_ERROR outcome unknown: the leader was lost\r\n'
const NO_LEADER = 'SERVER_ERROR not stored: no leader\r\n'

async function play() {
  const cluster = new FakeCluster()
  cluster.balancer(1, [12, 11], 11)
  const [leader, follower] = [cluster.node(11, () => '1\r\n'), cluster.node(12, () => '1\r\n')]
  leader.session = follower.session = 'SESSION 513\r\n'
  const client = await cluster.connect('host:1')
  return { cluster, leader, follower, client }
}

test('each write has the next sequence number, and acknowledges the completed ones', async () => {
  const { cluster, leader, client } = await play()
  await cluster.run(Promise.all([client.incr('a'), client.incr('b')]))
  await cluster.run(client.incr('c'))
  await cluster.run(client.get('c').catch(() => {}))
  expect(leader.requests).toEqual([
    'once 513 1 0 incr a 1',
    'once 513 2 0 incr b 1',
    'once 513 3 2 incr c 1',
    'get c',
  ])
})

test('writes in flight on a lost connection go to another server, in order', async () => {
  const { cluster, leader, follower, client } = await play()
  leader.answer = () => null
  const calls = ['a', 'b'].map((key) => watch(client.incr(key)))
  await cluster.settle()
  leader.onConnect = 'refuses'
  leader.connection.lose('ECONNRESET')
  await cluster.settle()
  expect(calls).toEqual([1, 2].map(() => ({ isOver: true, value: 1n })))
  expect(follower.requests).toEqual(['once 513 1 0 incr a 1', 'once 513 2 0 incr b 1'])
})

test('a server that is unresponsive for a second does not delay writes', async () => {
  const { cluster, leader, follower, client } = await play()
  leader.answer = () => null
  const call = watch(client.incr('a'))
  await cluster.advance(1_100)
  expect(call).toEqual({ isOver: true, value: 1n })
  expect(follower.calls).toEqual(['once 513 1 0 incr a 1'])
})

test('a write with an unknown outcome is retried', async () => {
  const { cluster, leader, client } = await play()
  leader.answer = () => {
    leader.answer = () => '1\r\n'
    return UNKNOWN
  }
  const call = watch(client.incr('a'))
  await cluster.advance(100)
  expect(call).toEqual({ isOver: true, value: 1n })
  expect(leader.requests).toEqual(['once 513 1 0 incr a 1', 'once 513 1 0 incr a 1'])
})

test.each([NO_LEADER, 'SERVER_ERROR out of memory storing object\r\n'])(
  'a later refusal says nothing of the first attempt: %s',
  async (refusal) => {
    const { cluster, leader, client } = await play()
    leader.answer = () => {
      leader.answer = () => refusal
      return UNKNOWN
    }
    const call = watch(client.incr('a'))
    await cluster.advance(5_100)
    expect(call.error).toMatchObject({ code: 'unknown', definite: false })
  },
)

test('a write that was refused every time fails as definite', async () => {
  const { cluster, leader, client } = await play()
  leader.answer = () => NO_LEADER
  const call = watch(client.incr('a'))
  await cluster.advance(5_100)
  expect(call.error).toMatchObject({ code: 'notStored', definite: true })
})

test('an expired session is replaced, but not for writes that were already sent', async () => {
  const { cluster, leader, client } = await play()
  await cluster.run(client.incr('a'))
  leader.answer = () => {
    leader.session = 'SESSION 1025\r\n'
    leader.answer = () => '1\r\n'
    return 'SERVER_ERROR session over\r\n'
  }
  await cluster.run(client.incr('b'))
  expect(leader.requests.slice(1)).toEqual(['once 513 2 1 incr b 1', 'once 1025 1 0 incr b 1'])
  const answers = [UNKNOWN, 'SERVER_ERROR session over\r\n']
  leader.answer = () => answers.shift() ?? '1\r\n'
  const call = watch(client.incr('c'))
  await cluster.advance(100)
  expect(call.error).toMatchObject({ code: 'unknown', definite: false })
})

test('a client that paused opens a new session, since the old one may have expired', async () => {
  const { cluster, leader, client } = await play()
  await cluster.run(client.incr('a'))
  await cluster.advance(21_000)
  leader.session = 'SESSION 1025\r\n'
  await cluster.run(client.incr('a'))
  expect(leader.requests.at(-1)).toBe('once 1025 1 0 incr a 1')
})

test.each(['SERVER_ERROR too many sessions\r\n', NO_LEADER])(
  'without a session, writes have no sequence numbers for a while: %s',
  async (refusal) => {
    const { cluster, leader, client } = await play()
    leader.session = refusal
    await cluster.run(client.incr('a'))
    leader.session = 'SESSION 1025\r\n'
    await cluster.run(client.incr('b'))
    await cluster.advance(1_000)
    await cluster.run(client.incr('c'))
    expect(leader.requests).toEqual(['incr a 1', 'incr b 1', 'once 1025 1 0 incr c 1'])
  },
)

const NOT_A_NUMBER = 'CLIENT_ERROR cannot increment or decrement non-numeric value\r\n'

test('a retried write fails with the error that it would have had anyway', async () => {
  const { cluster, leader, client } = await play()
  const answers = [UNKNOWN, NOT_A_NUMBER]
  leader.answer = () => answers.shift() ?? NOT_A_NUMBER
  const call = watch(client.incr('a'))
  await cluster.advance(5_100)
  expect(call.error).toMatchObject({ code: 'notNumber', definite: true })
})

test.each([
  ['without numbers', 'ERROR\r\n'],
  ['with numbers', 'SESSION 513\r\n'],
])('a write that takes 1.5 s on every server gets its reply, %s', async (_, greeting) => {
  const { cluster, leader, follower, client } = await play()
  leader.session = follower.session = greeting
  for (const node of [leader, follower]) {
    // A large value over a thin link, or disks that need so long for a sync.
    node.answer = (_request, connection) => {
      cluster.io.timers.after(1_500, () => connection.send('1\r\n'))
      return null
    }
  }
  const call = watch(client.incr('a', 1, { timeoutMs: 20_000 }))
  await cluster.advance(20_100)
  expect(call).toEqual({ isOver: true, value: 1n })
})

test('a write succeeds if a session takes 1.5 s to open on every server', async () => {
  const { cluster, leader, follower, client } = await play()
  let askCount = 0
  for (const node of [leader, follower]) {
    const later = () => {
      askCount++
      const connection = [...node.connections].at(-1)
      cluster.io.timers.after(1_500, () => connection?.send('SESSION 513\r\n'))
      return ''
    }
    Object.defineProperty(node, 'session', { get: later })
  }
  const call = watch(client.incr('a', 1, { timeoutMs: 20_000 }))
  await cluster.advance(20_100)
  // Each of them opens a session that nobody uses.
  expect.soft(askCount).toBeLessThan(3)
  expect(call).toEqual({ isOver: true, value: 1n })
})
