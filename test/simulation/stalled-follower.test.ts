/** A follower whose disk has stalled answers the commands of every protocol promptly. */
import { expect, test } from 'vitest'
import { readerOf } from '../../src/server/read/reads.ts'
import { ClientState, waiterOf } from '../../src/server/requests/writes.ts'
import {
  type ClientStore,
  whenReadable,
  writeInTurn,
} from '../../src/server/service/client-store.ts'
import { longWord, replyPackets, requestPacket, word } from '../support/protocol/packets.ts'
import { followerOf, leaderOf, started } from './harness/clusters/cache-mode.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { type Scenario, set } from './harness/clusters/with-proxy.ts'

/** A follower needs a moment to notice a stall. A request times out much later. */
const NOTICE_MS = 600
const PROMPT_MS = 100
const ITEMS = `${set('k', '5')}${set('empty', '')}${set('large', 'x'.repeat(20_000))}delete absent\r\n`

const TEXT = [
  ...['k', 'absent'].flatMap((key) => [
    ...['get', 'gets', 'gat 90', 'gats 90', 'gat 0', 'delete', 'md', 'ma', 'me'].map(
      (verb) => `${verb} ${key}`,
    ),
    ...['set', 'add', 'replace', 'append', 'prepend'].map((verb) => `${verb} ${key} 0 0 1\r\n6`),
    ...['touch', 'incr', 'decr'].map((verb) => `${verb} ${key} 90`),
    ...['v', 'T90', 'T90 v', 'N90 v'].map((flags) => `mg ${key} ${flags}`),
    `cas ${key} 0 0 1 1\r\n6`,
    `ms ${key} 1\r\n6`,
    `set ${key} 0 0 1 noreply\r\n6\r\nget ${key}`,
    `get ${key}\r\n${set(key, '6')}get ${key}\r\ndelete ${key}\r\nmg ${key} v`,
  ]),
  'gat 90 large',
  'gat 90 k empty absent large',
  'md k I\r\nmg k v',
  'flush_all',
  'get-local other',
  'stats',
  'stats cachedump 1 1',
  'lru_crawler metadump all',
  'version',
].map((request) => `${request}\r\nmn\r\n`)

const NOOP = requestPacket(0x0a)
const NOOP_REPLY = `\x81${NOOP.slice(1)}`
const OPCODES = {
  getAndDelete: [0x00, 0x09, 0x0c, 0x0d, 0x04, 0x14],
  store: [0x01, 0x02, 0x03, 0x11, 0x12, 0x13],
  join: [0x0e, 0x0f, 0x19, 0x1a],
  arithmetic: [0x05, 0x06, 0x15, 0x16],
  touchAndGat: [0x1c, 0x1d, 0x1e, 0x23, 0x24],
  flushAndStats: [0x08, 0x18, 0x0b, 0x10],
}
const BINARY = [
  ...OPCODES.getAndDelete.map((code) => requestPacket(code, { key: 'k' })),
  ...OPCODES.store.map((code) =>
    requestPacket(code, { key: 'k', extras: longWord(0), value: '6' }),
  ),
  ...OPCODES.join.map((code) => requestPacket(code, { key: 'k', value: '6' })),
  ...OPCODES.arithmetic.map((code) =>
    requestPacket(code, { key: 'k', extras: longWord(1) + longWord(0) + word(0) }),
  ),
  ...OPCODES.touchAndGat.map((code) => requestPacket(code, { key: 'k', extras: word(90) })),
  ...OPCODES.flushAndStats.map((code) => requestPacket(code)),
  requestPacket(0x0d, { key: 'k' }) + requestPacket(0x14, { key: 'k' }),
].map((request) => request + NOOP)

async function resetItems(scenario: Scenario): Promise<void> {
  const client = scenario.connect(leaderOf(scenario))
  await client.ask(`${ITEMS}mn\r\n`, 'MN\r\n')
  client.stream.destroy()
}

/** @returns the reply without the parts that differ between two executions, and its delay. */
async function execute(
  scenario: Scenario,
  server: ServerProcess,
  request: string,
): Promise<{ reply: unknown; tookMs: number }> {
  const client = scenario.connect(server)
  const isBinary = request.endsWith(NOOP)
  const text = await client.ask(request, isBinary ? NOOP_REPLY : 'MN\r\n')
  client.stream.destroy()
  const reply = isBinary
    ? replyPackets(text)
        .filter(({ opcode }) => opcode !== 0x10)
        .map(({ status, value }) => [status, value])
    : text
        .replace(/^(STAT |ITEM |ME |key=).*\r?\n/gm, '')
        .replace(/^(VALUE \S+ \d+ \d+) \d+/gm, '$1')
  return { reply, tookMs: client.tookMs }
}

/** Compares each reply with the leader's. @param stall Called before each request; returns its end. */
async function expectAllWithin(
  limitMs: number,
  scenario: Scenario,
  server: ServerProcess,
  stall?: () => Promise<() => void>,
): Promise<void> {
  for (const request of [...TEXT, ...BINARY]) {
    await resetItems(scenario)
    const expected = await execute(scenario, leaderOf(scenario), request)
    await resetItems(scenario)
    const release = await stall?.()
    const { reply, tookMs } = await execute(scenario, server, request)
    release?.()
    expect.soft(reply, JSON.stringify(request)).toEqual(expected.reply)
    expect.soft(tookMs, JSON.stringify(request)).toBeLessThan(limitMs)
  }
}

test.each(['idle', 'busy'])(
  'the first command after a stall of a follower that was %s',
  async (state) => {
    const scenario = await started()
    const follower = followerOf(scenario)
    const writer = scenario.connect(leaderOf(scenario))
    await expectAllWithin(NOTICE_MS, scenario, follower, async () => {
      await scenario.cluster.pass(30)
      const release = follower.host.stallDisk()
      if (state === 'busy') await writer.ask(set('session:other', 'v'))
      return release
    })
  },
)

test.each([
  ['a follower', followerOf],
  ['a former leader, which cannot record the new term', leaderOf],
])('every command during a long stall of %s', async (_, choose) => {
  const scenario = await started()
  const server = choose(scenario)
  server.host.stallDisk()
  await resetItems(scenario)
  await scenario.cluster.pass(6_000)
  expect(leaderOf(scenario) === server).toBe(false)
  await expectAllWithin(PROMPT_MS, scenario, server)
})

test('the reads, writes and listings of the HTTP API', async () => {
  const scenario = await started()
  const { host, server } = followerOf(scenario)
  const store = server?.gateway as ClientStore
  const client = new ClientState()
  const results: unknown[] = []
  const calls = [
    () =>
      whenReadable(store, 'k', client, (items) =>
        results.push(typeof items === 'string' ? items : String(items.get('k')?.value)),
      ),
    () =>
      writeInTurn(
        store,
        Buffer.from('touch k 90\r\n'),
        waiterOf(client, ({ kind }) => results.push(kind)),
      ),
    () => store.barrier(readerOf((failure) => results.push(failure))),
  ]
  host.stallDisk()
  for (const call of calls) {
    await resetItems(scenario)
    host.run(host.epoch, call)
    await scenario.cluster.pass(NOTICE_MS)
  }
  expect(results).toEqual(['5', 'applied', null])
})
