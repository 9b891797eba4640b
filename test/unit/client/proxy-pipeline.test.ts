/** The proxy's pipeline against scripted servers: deadlines, and links to a deposed leader. */
import { expect, test } from 'vitest'
import { Operation, type OperationKind } from '../../../src/proxy/operation.ts'
import { Pipeline } from '../../../src/proxy/pipeline.ts'
import { Upstream } from '../../../src/proxy/upstream.ts'
import { FakeCluster, type FakeConnection } from '../../support/client/fake-cluster.ts'
import { type StatusScript, serving } from './scripted-status.ts'

const TIMEOUT_MS = 1_000
const HASH_IN_SHARD = [0, 0xffff_fff0] as const
const NOT_READ = 'SERVER_ERROR no leader confirmed the read\r\n'
const TWO_SHARDS: StatusScript = { ports: [11, 12], leader: 11, shards: [11, 12] }

async function start(script: StatusScript) {
  const cluster = new FakeCluster()
  cluster.node(1, serving(script))
  const [first, second] = [cluster.node(11, serving(script)), cluster.node(12, serving(script))]
  first.session = second.session = 'SESSION 513\r\n'
  const upstream = new Upstream({
    io: cluster.io,
    logger: { info() {}, warn() {}, error() {} },
    balancers: [{ host: 'host', port: 1 }],
    servers: [],
    requestTimeoutMs: TIMEOUT_MS,
  })
  upstream.start()
  await cluster.advance(200)
  const replies: string[] = []
  const pipeline = new Pipeline(upstream, upstream.poolOf(null), {
    onSettled: (_, line) => void replies.push(line),
    onTimeout: () => {},
    wantsValues: () => true,
    mayHold: () => true,
    onHeld: () => {},
  })
  const send = (request: string, shard: 0 | 1 = 0, kind: OperationKind = 'read') => {
    const operation = new Operation(`${request}\r\n`, HASH_IN_SHARD[shard], kind)
    pipeline.add(operation, cluster.nowMs, cluster.nowMs)
  }
  return { cluster, first, second, replies, send }
}

test('a write that was applied is not failed because later writes to another shard hang', async () => {
  const { cluster, first, second, replies, send } = await start(TWO_SHARDS)
  let slowLink: FakeConnection | undefined
  first.answer = serving(TWO_SHARDS, (_, connection) => {
    slowLink = connection
    return null
  })
  second.answer = serving(TWO_SHARDS, (request) => {
    return request === 'incr b 1' ? 'SERVER_ERROR not stored: no leader\r\n' : null
  })
  send('incr a 1', 0, 'write')
  send('incr b 1', 1, 'write')
  send('incr c 1', 1, 'write')
  await cluster.advance(10)
  slowLink?.send('1\r\n')
  await cluster.advance(TIMEOUT_MS + 100)
  expect(replies).toEqual([
    '1',
    expect.stringMatching(/^SERVER_ERROR not stored/),
    expect.stringMatching(/^SERVER_ERROR outcome unknown/),
  ])
})

test('a read of an unavailable key times out although the reads behind it are answered', async () => {
  const script = { ports: [11, 12], leader: 11 }
  const { cluster, first, replies, send } = await start(script)
  first.answer = serving(script, (request) => (request === 'get migrating' ? NOT_READ : 'END\r\n'))
  send('get migrating')
  send('get other')
  await cluster.advance(TIMEOUT_MS + 100)
  expect(replies).toEqual([NOT_READ.trimEnd(), expect.any(String)])
})

test('a read that was resent late does not get a timeout of its own', async () => {
  const { cluster, first, second, replies, send } = await start(TWO_SHARDS)
  second.answer = serving(TWO_SHARDS, (_, connection) => {
    cluster.io.timers.after(5, () => connection.send('END\r\n'))
    return null
  })
  send('get b', 1) // opens the link
  await cluster.advance(10)
  replies.length = 0
  const hangMs = cluster.nowMs + TIMEOUT_MS / 2
  first.answer = serving(TWO_SHARDS, () => (cluster.nowMs < hangMs ? NOT_READ : null))
  send('get a', 0)
  send('get b', 1)
  send('get c', 0)
  await cluster.advance(TIMEOUT_MS + 100)
  expect(replies.map((line) => line.split(' ')[0])).toEqual(['SERVER_ERROR', 'END', 'SERVER_ERROR'])
})

test('a write without a sequence number waits for the reply of a deposed leader', async () => {
  const { cluster, first, second, replies, send } = await start({ ports: [11, 12], leader: 11 })
  const afterTransfer = { ports: [11, 12], leader: 12 }
  let slowLink: FakeConnection | undefined
  first.session = 'SERVER_ERROR too many sessions\r\n'
  first.answer = serving(afterTransfer, (_, connection) => {
    slowLink = connection
    return null
  })
  second.answer = serving(afterTransfer)
  send('incr a 1', 0, 'write')
  await cluster.advance(300)
  slowLink?.send('1\r\n')
  await cluster.settle()
  expect(replies).toEqual(['1'])
})
