/** Key listings, as clients request and read them. */
import { expect, test } from 'vitest'
import { dumpReply, type ItemLists } from '../../../../src/server/service/dump-reply.ts'
import { ConnectionHarness, START_MS } from '../../../support/server/memcached/client.ts'

const START_S = START_MS / 1000
/** What a part of a long reply may take in memory. */
const PART_BYTES_MAX = 256 * 1024

test('metadump describes every item as memcached does', () => {
  const client = new ConnectionHarness()
  client.say('set a 7 0 1\r\nx\r\nset b%/\xff~ 0 60 3\r\nxyz\r\n')
  client.say('ms YSBi 1 b\r\nx\r\n') // "a b"
  client.say('get a\r\n')
  const [first, ...lines] = client.say('lru_crawler metadump all\r\n').split('\n')
  expect(first).toBe('OK\r')
  expect(lines.sort()).toEqual([
    '',
    'END\r',
    `key=a exp=-1 la=${START_S} cas=1 fetch=yes cls=1 size=48 flags=7 `,
    `key=a%20b exp=-1 la=${START_S} cas=3 fetch=no cls=1 size=64 flags=0 `,
    `key=b%25%2F%FF~ exp=${START_S + 60} la=${START_S} cas=2 fetch=no cls=1 size=64 flags=0 `,
  ])
})

test('classes without items list nothing', () => {
  const client = new ConnectionHarness()
  client.say('set a 0 0 1\r\nx\r\n')
  for (const classes of ['1', 'hash', '63,1']) {
    expect(client.say(`lru_crawler metadump ${classes}\r\n`)).toContain('\nkey=a exp')
  }
  expect(client.say('lru_crawler metadump 2,63\r\n')).toBe('OK\r\nEND\r\n')
  expect(client.say('lru_crawler mgdump 2\r\n')).toBe('OK\r\nEN\r\n')
  for (const classes of ['0', '64', '1,', 'x']) {
    const reply = client.say(`lru_crawler metadump ${classes}\r\n`)
    expect(reply).toBe('BADCLASS invalid class id\r\n')
  }
})

test('mgdump lists the command that gets each item', () => {
  const { store, say } = withSay()
  say('set a 0 0 1\r\nx\r\nms YSBi 1 b\r\nx\r\n')
  const [text, end] = wholeOf(dumpReply('mgdump', 'all', store))
  expect(text.split('\r\n').sort()).toEqual(['', 'OK', 'mg YSBi b', 'mg a'])
  expect(end).toBe('EN\r\n')
})

test('expiry times are Unix time, even where log time is not', () => {
  const { store, say } = withSay()
  say('set a 0 60 1\r\nx\r\n')
  const { itemsAfter } = store
  const lists = { itemsAfter: itemsAfter.bind(store), logTimeAheadMs: 3_600_000 }
  const [text] = wholeOf(dumpReply('metadump', 'all', lists))
  expect(text).toContain(`key=a exp=${START_S + 60 - 3_600} `)
})

test('a server that belongs to no cluster says so, and ends the list', () => {
  const lists = { itemsAfter: () => null, logTimeAheadMs: 0 }
  const reply = wholeOf(dumpReply('metadump', 'all', lists))
  expect(reply).toEqual(['OK\r\nSERVER_ERROR this server belongs to no cluster\r\n', 'END\r\n'])
})

test('keys of other shards are awaited, and an unresponsive shard is named at the end', () => {
  const asked: (string | null)[] = []
  const told: Parameters<NonNullable<ItemLists['ofAllShards']>>[1][] = []
  const store = {
    itemsAfter: () => null,
    logTimeAheadMs: 0,
    ofAllShards({ after }, done) {
      asked.push(after)
      told.push(done)
    },
  } satisfies ItemLists
  const reply = dumpReply('mgdump', 'all', store)
  if (typeof reply === 'string') throw new Error(reply)
  const parts: string[] = []
  const makePart = () => parts.push(reply.next().value)
  reply.prepare?.(makePart)
  expect(parts).toEqual([])
  const item = { flags: 0, expiresAtMs: 0, casUnique: 1, isFetched: false, accessedS: 0 }
  told[0]?.({ items: [['a', { ...item, value: { length: 1 } }]], last: 'a' })
  reply.prepare?.(makePart)
  told[1]?.('shard 1 did not answer')
  reply.prepare?.(makePart)
  expect(asked).toEqual([null, 'a'])
  expect(parts).toEqual(['OK\r\nmg a\r\n', 'SERVER_ERROR shard 1 did not answer\r\n', 'EN\r\n'])
})

test('a client that does not read pauses the list, which resumes despite concurrent writes', () => {
  const client = new ConnectionHarness()
  const { store } = client
  const name = '\xff'.repeat(240)
  for (let at = 0; at < 5_000; at++) store.apply(`set ${name}${at} 0 0 1\r\nx\r\n`)
  client.isReading = false
  client.receive('lru_crawler metadump all\r\nversion\r\n')
  let text = client.settle()
  const lengths = [text.length]
  expect(text).not.toContain('END')
  while (!text.endsWith('END\r\nVERSION 1.6.45\r\n')) {
    expect(client.bufferedBytes).toBeLessThan(1024 * 1024 + PART_BYTES_MAX)
    for (let at = 0; at < 500; at++) store.apply(`set new${lengths.length}-${at} 0 0 1\r\nx\r\n`)
    client.drain()
    client.isReading = false
    const part = client.settle()
    expect(part).not.toBe('')
    lengths.push(part.length)
    text += part
  }
  expect(lengths.length).toBeGreaterThan(3)
  const keys = [...text.matchAll(/^key=(\S+) /gm)].map(([, key = '']) => key)
  expect(new Set(keys).size).toBe(keys.length)
  expect(keys.filter((key) => key.startsWith('%FF'))).toHaveLength(5_000)
})

function withSay() {
  const client = new ConnectionHarness()
  return { store: client.store, say: (text: string) => client.say(text) }
}

/** What it says before the last line, and that. */
function wholeOf(reply: ReturnType<typeof dumpReply>): [text: string, end: string] {
  if (typeof reply === 'string') return ['', reply]
  let text = ''
  for (;;) {
    const { done, value } = reply.next()
    if (done) return [text, value]
    expect(value.length).toBeLessThan(PART_BYTES_MAX)
    text += value
  }
}
