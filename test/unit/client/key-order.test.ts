/** The order of one client's calls on one key, against a scripted server. */
import { expect, onTestFinished, test } from 'vitest'
import { OUT_OF_ORDER } from '../../../src/protocol/commands/session-lines.ts'
import { FakeCluster, type FakeConnection, watch } from '../../support/client/fake-cluster.ts'

const found = (value: string) => `VALUE k 0 ${value.length} 5\r\n${value}\r\nEND`

/** The server answers only through `reply`, which takes its requests in order. */
async function play() {
  const cluster = new FakeCluster()
  cluster.balancer(1, [11], 11)
  const open: { connection: FakeConnection; settings: string }[] = []
  let settings = ''
  const server = cluster.node(11, (_, connection) => {
    open.push({ connection, settings })
    settings = ''
    return null
  })
  server.answerSetting = () => {
    if (open.length === 0) return 'OK\r\n'
    settings += 'OK\r\n'
    return null
  }
  server.session = 'SESSION 7\r\n'
  const client = await cluster.connect('host:1')
  onTestFinished(async () => {
    await cluster.run(client.close())
    expect(cluster.openCount + cluster.timerCount).toBe(0)
  })
  const reply = async (...lines: string[]) => {
    for (const line of lines) {
      const request = open.shift()
      request?.connection.send(`${request.settings}${line}\r\n`)
    }
    await cluster.settle()
  }
  /** The first lines of the requests since the last call. */
  const sent = async () => {
    await cluster.settle()
    return server.requests.splice(0).map((request) => request.split('\r')[0])
  }
  const opening = client.touch('session', 0)
  await sent()
  await reply('TOUCHED')
  await opening
  return { cluster, client, reply, sent }
}

test('reads and writes of a key wait for each other, and other keys do not', async () => {
  const { client, reply, sent } = await play()
  void [client.delete('k'), client.get('k'), client.get(['k', 'm']), client.touch('k', 0)]
  void client.delete('other')
  expect(await sent()).toEqual(['once 7 2 1 delete k', 'once 7 3 1 delete other'])
  await reply('DELETED', 'DELETED')
  expect(await sent()).toEqual(['get k', 'get k m'])
  await reply('END', 'END')
  expect(await sent()).toEqual(['once 7 4 3 touch k 0'])
  await reply('NOT_FOUND')
})

test('writes of a key are pipelined, and are repeated in order', async () => {
  const { cluster, client, reply, sent } = await play()
  const sums = Promise.all([client.incr('k', 1), client.incr('k', 2), client.incr('k', 3)])
  const chain = [
    'once 7 2 1 incr k 1',
    'once 7 3 1 after 2 incr k 2',
    'once 7 4 1 after 3 incr k 3',
  ]
  expect(await sent()).toEqual(chain)
  await reply('SERVER_ERROR not stored: no leader', OUT_OF_ORDER, OUT_OF_ORDER)
  expect(await sent()).toEqual([])
  await cluster.advance(20)
  expect(await sent()).toEqual(chain)
  await reply('1', '3', '6')
  expect(await sums).toEqual([1n, 3n, 6n])
})

test('a write proceeds when its predecessor has failed', async () => {
  const { client, reply, sent } = await play()
  const [first, second] = [watch(client.set('k', 'v')), watch(client.delete('k'))]
  await sent()
  await reply('SERVER_ERROR out of disk space', OUT_OF_ORDER)
  expect(await sent()).toEqual(['once 7 3 2 delete k'])
  await reply('DELETED')
  expect([first, second]).toMatchObject([{ error: { code: 'noRoom' } }, { value: true }])
})

test('a read is repeated if an earlier read is, so that it sees no older value', async () => {
  const { cluster, client, reply } = await play()
  const values = Promise.all([client.get('k'), client.get('k')])
  await cluster.settle()
  await reply('SERVER_ERROR stopping', found('old'))
  await cluster.advance(20)
  await reply(found('new'), found('new'))
  expect((await values).map(String)).toEqual(['new', 'new'])
})

test('a waiting call keeps its time limit and its signal, and its end lets no call pass', async () => {
  const { cluster, client, reply, sent } = await play()
  const abort = new AbortController()
  void client.delete('k')
  const late = watch(client.get('k', { timeoutMs: 10 }))
  const aborted = watch(client.touch('k', 0, { signal: abort.signal }))
  void client.get('k')
  abort.abort()
  await cluster.advance(10)
  expect(late.error).toMatchObject({ code: 'timeout', definite: true })
  expect(aborted.error).toMatchObject({ code: 'aborted', definite: true })
  expect(await sent()).toEqual(['once 7 2 1 delete k'])
  await reply('DELETED')
  expect(await sent()).toEqual(['get k'])
  await reply('END')
})

test('a flush is ordered with the calls on every key', async () => {
  const { client, reply, sent } = await play()
  void [client.get('a'), client.flushAll(), client.get('b')]
  expect(await sent()).toEqual(['get a'])
  await reply('END')
  expect(await sent()).toEqual(['once 7 2 1 flush_all'])
  await reply('OK')
  expect(await sent()).toEqual(['get b'])
  await reply('END')
})

test('later calls wait for an update, but the calls of its callback do not', async () => {
  const { client, reply, sent } = await play()
  void client.update('k', async () => `${await client.ttl('k')}`)
  void client.get('k')
  expect(await sent()).toEqual(['gets k'])
  await reply('END')
  expect(await sent()).toEqual(['me k'])
  await reply('EN')
  expect(await sent()).toEqual(['once 7 2 1 add k 0 0 4'])
  await reply('STORED')
  expect(await sent()).toEqual(['get k'])
  await reply('END')
})

test('the calls of a callback do not wait for a read of several keys that waits for it', async () => {
  const { client, reply, sent } = await play()
  void client.update('k', async () => void (await client.delete('n')))
  void [client.get(['k', 'm']), client.delete('m'), client.get(['m', 'n'])]
  await sent()
  await reply('END')
  expect(await sent()).toEqual(['once 7 2 1 delete n'])
  await reply('DELETED')
  expect(await sent()).toEqual(['get k m'])
  for (const line of ['END', 'DELETED', 'END']) await reply(line)

  await sent()
  void client.update('k', async () => {
    await Promise.all([client.delete('n'), client.get('n')])
    return undefined
  })
  await sent()
  await reply('END')
  expect(await sent()).toEqual(['once 7 4 3 delete n'])
  for (const line of ['DELETED', 'END']) await reply(line)
})

test('after a flush has given up, calls no longer wait for the calls on other keys', async () => {
  const { cluster, client, reply, sent } = await play()
  const gate = Promise.withResolvers<undefined>()
  void client.update('k', () => gate.promise)
  const flush = watch(client.flushAll({ timeoutMs: 10 }))
  void client.get('a')
  await sent()
  await reply('END')
  await cluster.advance(10)
  expect(flush.error).toMatchObject({ code: 'timeout', definite: true })
  void [client.get('b'), client.flushAll()]
  expect(await sent()).toEqual(['get a', 'get b'])
  await reply('END', 'END')
  expect(await sent()).toEqual([])
  gate.resolve(undefined)
  expect(await sent()).toEqual(['once 7 2 1 flush_all'])
  await reply('OK')
})
