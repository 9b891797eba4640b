/** `connect` and calls while the store is down, and the client's recovery. */
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../src/client/client.ts'
import { FakeCluster, watch } from '../../support/client/fake-cluster.ts'

const answer = (request: string) => (request.startsWith('me ') ? 'EN\r\n' : 'END\r\n')

async function play() {
  const cluster = new FakeCluster()
  cluster.balancer(1, [11], 11)
  const server = cluster.node(11, answer)
  const client = await cluster.connect('host:1', { timeoutMs: 2_000 })
  await cluster.run(client.get('k'))
  onTestFinished(async () => {
    await cluster.run(client.close())
    expect(cluster.openCount + cluster.timerCount).toBe(0)
  })
  const breakages = {
    dies() {
      server.onConnect = 'refuses'
      server.connection.lose('ECONNRESET')
    },
    hangs() {
      server.answer = () => null
    },
    'has no leader'() {
      server.answer = () => 'SERVER_ERROR no leader confirmed the read within 2000 ms\r\n'
    },
  }
  const repair = () => Object.assign(server, { onConnect: 'open', answer })
  return { cluster, server, client, breakages, repair }
}

test('connect keeps trying until a server is up', async () => {
  const cluster = new FakeCluster()
  const connecting = watch(connect('host:1', { io: cluster.io, timeoutMs: 9_000 }))
  await cluster.advance(8_000)
  cluster.balancer(1, [11], 11)
  await cluster.advance(200)
  expect(connecting.value).toBeDefined()
  expect(cluster.timerCount).toBe(0)
})

test.each([
  ['its time limit', 2_500, 'unreachable'],
  ['its signal', 700, 'aborted'],
])('connect ends at %s, and leaves nothing behind', async (_, endMs, code) => {
  const cluster = new FakeCluster()
  cluster.node(1, () => null)
  const abort = new AbortController()
  const options = { io: cluster.io, timeoutMs: 2_500, signal: abort.signal }
  const connecting = watch(connect('host:1', options))
  await cluster.advance(endMs - 1)
  expect(connecting.isOver).toBe(false)
  if (code === 'aborted') abort.abort()
  await cluster.advance(1)
  expect(connecting.error).toMatchObject({ code, definite: true })
  expect(cluster.openCount + cluster.timerCount).toBe(0)
})

test.each([
  ['dies', 'unreachable'],
  ['hangs', 'notStored'],
  ['has no leader', 'notStored'],
] as const)('if the store %s, calls fail at once until it is back', async (what, code) => {
  const { cluster, client, breakages, repair } = await play()
  breakages[what]()
  const first = watch(client.get('k'))
  await cluster.advance(2_000)
  expect(first.error).toBeDefined()

  const refused = watch(client.set('k', 'v'))
  const patient = watch(client.get('k', { timeoutMs: 60_000 }))
  await cluster.settle()
  expect(refused.isOver).toBe(false) // a loop of such calls lets timers and sockets run
  await cluster.advance(1)
  expect(refused.error).toMatchObject({ code, definite: true })

  await cluster.advance(7_000)
  repair()
  await cluster.advance(3_000)
  expect(patient).toEqual({ isOver: true, value: null })
  expect(await cluster.run(client.get('k'))).toBeNull()
})

test('a client that makes no calls recovers too, and can be closed while the store is down', async () => {
  const { cluster, client, breakages, repair } = await play()
  for (const isRepaired of [true, false]) {
    breakages.dies()
    watch(client.get('k'))
    await cluster.advance(2_000)
    if (!isRepaired) return
    repair()
    await cluster.advance(1_000)
    expect(await cluster.run(client.get('k'))).toBeNull()
  }
})

test('a timeout is no outage while other calls succeed', async () => {
  const { cluster, server, client } = await play()
  server.answer = (request) => (request.startsWith('set') ? null : answer(request))
  const slow = watch(client.set('slow', 'v'))
  for (let count = 0; count < 5; count++) {
    await cluster.advance(500)
    expect(await cluster.run(client.get('k'))).toBeNull()
  }
  expect(slow.error).toMatchObject({ code: 'timeout' })
})

test('an idle client reports an outage and its end, but not a connection that it can replace', async () => {
  const { cluster, server, client, breakages, repair } = await play()
  const events: string[] = []
  client.on('disconnect', ({ code }) => events.push(code))
  client.on('connect', () => events.push('back'))
  server.connection.lose('ECONNRESET')
  await cluster.advance(2_000)
  expect(events).toEqual([])
  breakages.dies()
  await cluster.advance(1_100)
  expect(events).toEqual(['unreachable'])
  repair()
  await cluster.advance(1_000)
  expect(events).toEqual(['unreachable', 'back'])
})

test('a client that is no longer used stops probing, so that its process can exit', async () => {
  const { cluster, client, breakages } = await play()
  breakages.dies()
  watch(client.get('k'))
  for (let count = 0; count < 3; count++) {
    await cluster.advance(25_000)
    const refused = watch(client.get('k'))
    await cluster.advance(1)
    expect(refused.error).toMatchObject({ code: 'unreachable' })
  }
  await cluster.advance(40_000)
  expect(cluster.openCount + cluster.timerCount).toBe(0)
})
