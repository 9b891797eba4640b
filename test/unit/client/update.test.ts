/** `update`: what it writes back, when it retries, and when it gives up. */
import { expect, test } from 'vitest'
import { UPDATE_ATTEMPTS_MAX, type WriteOptions } from '../../../src/client/client.ts'
import { FakeCluster, watch } from '../../support/client/fake-cluster.ts'

const LEADER = 11

/**
 * A server with one item, which answers as one does.
 * @param meddle Somebody else comes in before each write: it may set or delete the item.
 */
async function play(
  value: string | null,
  meddle: (writeCount: number) => string | null | undefined,
) {
  const cluster = new FakeCluster()
  cluster.balancer(1, [LEADER], LEADER)
  const item = { value, casUnique: 1, writeCount: 0 }
  const server = cluster.node(LEADER, (request) => {
    const [line = '', data = ''] = request.split('\r\n')
    const words = line.split(' ')
    if (words[0] === 'gets') {
      if (item.value === null) return 'END\r\n'
      return `VALUE k 7 ${item.value.length} ${item.casUnique}\r\n${item.value}\r\nEND\r\n`
    }
    const other = meddle(item.writeCount++)
    if (other !== undefined) Object.assign(item, { value: other, casUnique: item.casUnique + 1 })
    const unique = words[0] === 'ms' ? words[3] : words.at(-1)
    const isSame = unique?.replace('C', '') === String(item.casUnique)
    const set = (to: string | null) =>
      Object.assign(item, { value: to, casUnique: item.casUnique + 1 })
    switch (words[0]) {
      case 'add':
        if (item.value !== null) return 'NOT_STORED\r\n'
        set(data)
        return 'STORED\r\n'
      case 'cas':
        if (item.value === null) return 'NOT_FOUND\r\n'
        if (!isSame) return 'EXISTS\r\n'
        set(data)
        return 'STORED\r\n'
      case 'ms':
      case 'md':
        if (item.value === null) return 'NF\r\n'
        if (!isSame) return 'EX\r\n'
        set(words[0] === 'ms' ? data : null)
        return 'HD\r\n'
    }
    return 'ERROR\r\n'
  })
  const client = await cluster.connect('host:1')
  const verbs = () => server.requests.map((request) => request.split(' ')[0])
  return { cluster, client, item, server, verbs }
}

const next = (value: Buffer | null) => String(Number(value ?? 0) + 1)
const alone = () => undefined

test('an existing item is changed', async () => {
  const { cluster, client, item, server } = await play('41', alone)
  const options = { flags: 3, expiresInS: 9 }
  expect(String(await cluster.run(client.update('k', next, options)))).toBe('42')
  expect(item.value).toBe('42')
  expect(server.requests).toEqual(['gets k', 'cas k 3 9 2 1\r\n42'])
})

test.each<[string, WriteOptions | undefined, string]>([
  ['keeps its flags and expiry', undefined, 'ms k 2 C1 F7 K'],
  ['keeps its expiry and has other flags', { flags: 0 }, 'ms k 2 C1 F0 K'],
  ['keeps its flags and has another expiry', { expiresInS: 9 }, 'cas k 7 9 2 1'],
  ['keeps its flags and stays', { expiresInS: 0 }, 'cas k 7 0 2 1'],
  ['goes at a time', { expiresAt: new Date(1_800_000_000_000) }, 'cas k 7 1800000000 2 1'],
])('an existing item %s', async (_, options, line) => {
  const { cluster, client, server } = await play('41', alone)
  await cluster.run(client.update('k', next, options))
  expect(server.requests).toEqual(['gets k', `${line}\r\n42`])
})

test('a missing item is added', async () => {
  const { cluster, client, item, server } = await play(null, alone)
  expect(String(await cluster.run(client.update('k', next)))).toBe('1')
  expect(item.value).toBe('1')
  expect(server.requests).toEqual(['gets k', 'add k 0 0 1\r\n1'])
})

test('null deletes the item if it is unchanged', async () => {
  const { cluster, client, item, verbs } = await play('1', (count) =>
    count === 0 ? '2' : undefined,
  )
  expect(await cluster.run(client.update('k', () => null))).toBeNull()
  expect(item.value).toBeNull()
  expect(verbs()).toEqual(['gets', 'md', 'gets', 'md'])
})

test('undefined, and null for a missing item, write nothing', async () => {
  const { cluster, client, item, verbs } = await play(null, alone)
  expect(await cluster.run(client.update('k', () => null))).toBeNull()
  item.value = 'kept'
  expect(String(await cluster.run(client.update('k', () => undefined)))).toBe('kept')
  expect(verbs()).toEqual(['gets', 'gets'])
})

test.each<[string, string | null, string | null]>([
  ['changed it', '1', '5'],
  ['deleted it', '1', null],
  ['added it', null, '5'],
])('a client that %s in between is not overwritten', async (_, before, between) => {
  const seen: (string | null)[] = []
  const { cluster, client, item } = await play(before, (count) =>
    count === 0 ? between : undefined,
  )
  const change = (value: Buffer | null) => {
    seen.push(value === null ? null : String(value))
    return next(value)
  }
  await cluster.run(client.update('k', change))
  expect(seen).toEqual([before, between])
  expect(item.value).toBe(String(Number(between) + 1))
})

test('update backs off from the second conflict, and finally gives up', async () => {
  const { cluster, client, verbs } = await play('0', (count) => String(count))
  const call = watch(client.update('k', next))
  await cluster.settle()
  expect(verbs()).toEqual(['gets', 'ms', 'gets', 'ms'])
  await cluster.advance(0.5)
  expect(verbs()).toHaveLength(6)
  await cluster.advance(4_000)
  expect(call.error).toMatchObject({ code: 'conflict', definite: true })
  expect(verbs()).toHaveLength(2 * UPDATE_ATTEMPTS_MAX)
  await cluster.run(client.close())
  expect(cluster.timerCount + cluster.openCount).toBe(0)
})

test('the timeout covers all attempts together', async () => {
  const { cluster, client, verbs } = await play('0', (count) => String(count))
  const call = watch(client.update('k', next, { timeoutMs: 100 }))
  await cluster.advance(130)
  expect(call.error).toMatchObject({ code: 'conflict', definite: true })
  expect(verbs().length).toBeLessThan(30)
})

test('an unknown outcome ends the update, since the write may have been applied', async () => {
  const { cluster, client, server, verbs } = await play('0', alone)
  const { answer } = server
  server.answer = (request, connection) =>
    request.startsWith('ms')
      ? 'SERVER_ERROR outcome unknown: the leader was lost\r\n'
      : answer(request, connection)
  const call = cluster.run(client.update('k', next))
  await expect(call).rejects.toMatchObject({ code: 'unknown', definite: false })
  expect(verbs()).toEqual(['gets', 'ms'])
})

test('an error thrown by the callback propagates, and nothing is written', async () => {
  const { cluster, client, verbs } = await play('0', alone)
  const change = () => {
    throw new RangeError('no')
  }
  await expect(cluster.run(client.update('k', change))).rejects.toBeInstanceOf(RangeError)
  expect(verbs()).toEqual(['gets'])
  await cluster.run(client.close())
})

test('a signal aborts the update during a backoff too', async () => {
  const { cluster, client, verbs } = await play('0', (count) => String(count))
  const abort = new AbortController()
  const call = watch(client.update('k', next, { signal: abort.signal }))
  await cluster.settle()
  abort.abort()
  await cluster.settle()
  expect(call.error).toMatchObject({ code: 'aborted', definite: true })
  expect(verbs()).toHaveLength(4)
  expect(cluster.timerCount).toBeLessThanOrEqual(1)
})

test('close waits for an update', async () => {
  const { cluster, client, item } = await play('0', (count) =>
    count < 3 ? String(count) : undefined,
  )
  const call = watch(client.update('k', next))
  await cluster.settle()
  const closing = watch(client.close())
  await cluster.settle()
  expect(closing.isOver).toBe(false)
  await cluster.advance(100)
  expect(String(call.value)).toBe('3')
  expect(item.value).toBe('3')
  expect(closing.isOver).toBe(true)
})
