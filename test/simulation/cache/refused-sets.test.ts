/** A refused `set` removes the old value of an evictable key, and nothing else. */

import { expect, test } from 'vitest'
import { MIB } from '../../../src/protocol/bytes.ts'
import { OPCODE } from '../../../src/protocol/memcached/binary-replies.ts'
import { replyPackets, requestPacket } from '../../support/protocol/packets.ts'
import {
  configure,
  followerOf,
  hits,
  leaderOf,
  started,
  store,
} from '../harness/clusters/cache-mode.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'
import { type Scenario, set } from '../harness/clusters/with-proxy.ts'

const TOO_LARGE = 'SERVER_ERROR object too large for cache\r\n'
const LONG = 'x'.repeat(2_000)
/** A proxy refuses this itself. */
const ABOVE_ANY_LIMIT = 'x'.repeat(16 * MIB + 1)

async function withSmallItems(shards = 1): Promise<Scenario> {
  const scenario = await started(shards)
  for (let shard = 0; shard < shards; shard++) {
    await configure(scenario.cluster, 'item-size-max 1024', shard)
  }
  await scenario.cluster.pass(500)
  return scenario
}

test.each([1, 2])('in every protocol and at every process, with %d shards', async (shards) => {
  const scenario = await withSmallItems(shards)
  const packet = requestPacket(OPCODE.set, { key: 'page', extras: '\0'.repeat(8), value: LONG })
  const requests = {
    [set('page', LONG)]: TOO_LARGE,
    [`set page 0 0 2000 noreply\r\n${LONG}\r\n`]: '',
    [`ms page 2000 T60 q\r\n${LONG}\r\n`]: TOO_LARGE,
  }
  for (const to of [...scenario.cluster.servers, undefined]) {
    for (const [request, reply] of Object.entries(requests)) {
      await store(scenario, ['page'])
      expect(await scenario.connect(to).ask(`${request}get page\r\n`, 'END\r\n')).toBe(
        `${reply}END\r\n`,
      )
    }
    await store(scenario, ['page'])
    const replies = await scenario.connect(to).ask(packet + requestPacket(OPCODE.quit), null)
    expect(replyPackets(replies).map(({ status }) => status)).toEqual([3, 0])
    expect(await hits(scenario, ['page'])).toBe(0)
  }
})

test('a value that the proxy or the library refuses itself', async () => {
  const scenario = await started()
  const { cluster } = scenario
  const library = await clientOf(cluster, 'program')
  for (const [key, count] of [
    ['page', 0],
    ['session:1', 1],
  ] as const) {
    await store(scenario, [key])
    expect(await scenario.connect().ask(set(key, ABOVE_ANY_LIMIT))).toBe(TOO_LARGE)
    expect(await hits(scenario, [key])).toBe(count)
    await store(scenario, [key])
    const refused = within(cluster, 5_000, library.set(key, ABOVE_ANY_LIMIT))
    await expect(refused).rejects.toMatchObject({ code: 'tooLarge', definite: true })
    expect(await hits(scenario, [key])).toBe(count)
  }
})

test("the library's removal does not overtake its later calls", async () => {
  const scenario = await started()
  const library = await clientOf(scenario.cluster, 'program')
  const calls = [library.set('page', ABOVE_ANY_LIMIT), library.set('page', 'new')]
  await within(scenario.cluster, 5_000, Promise.allSettled(calls))
  expect(await hits(scenario, ['page'])).toBe(1)
})

test('other commands, kept keys and locks keep their values', async () => {
  const scenario = await withSmallItems()
  const library = await clientOf(scenario.cluster, 'program')
  await within(scenario.cluster, 5_000, library.lock('job'))
  await store(scenario, ['page', 'session:1'])
  const requests = [
    ...['add', 'replace', 'append'].map((verb) => `${verb} page 0 0 2000\r\n${LONG}\r\n`),
    `cas page 0 0 2000 1\r\n${LONG}\r\n`,
    `ms page 2000 ME\r\n${LONG}\r\n`,
    set('session:1', LONG),
    set('job', LONG),
  ]
  for (const to of [leaderOf(scenario), followerOf(scenario), undefined]) {
    for (const request of requests) expect(await scenario.connect(to).ask(request)).toBe(TOO_LARGE)
  }
  expect(await hits(scenario, ['page', 'session:1', 'job'])).toBe(3)
})

test('a value for which the kept items leave no memory', async () => {
  const scenario = await started(1, 3, { limits: { memoryBytes: 100_000, diskReserveBytes: 0 } })
  await scenario.cluster.ask(set('session:1', 'x'.repeat(60_000)))
  for (const to of [leaderOf(scenario), followerOf(scenario), undefined]) {
    await store(scenario, ['page'])
    for (const key of ['page', 'session:1']) {
      const reply = await scenario.connect(to).ask(set(key, 'x'.repeat(200_000)))
      expect(reply).toMatch(/^SERVER_ERROR out of memory storing object/)
    }
    expect([await hits(scenario, ['page']), await hits(scenario, ['session:1'])]).toEqual([0, 1])
  }
})
