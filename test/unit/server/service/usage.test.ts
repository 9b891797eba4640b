import { expect, test } from 'vitest'
import { PREFIXES_MAX, readUsage, usageReply } from '../../../../src/protocol/cluster/usage.ts'
import { PINNED } from '../../../../src/server/keystore/item.ts'
import { ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { usageOf } from '../../../../src/server/service/usage.ts'

function add(
  items: ItemStore,
  count: number,
  keyOf: (at: number) => string,
  bytes = 10,
  marks = 0,
) {
  const fields = { flags: 0, expiresAtMs: 0, casUnique: 1, isFetched: false, accessedS: 0 }
  const value = Buffer.alloc(bytes)
  for (let at = 0; at < count; at++) items.set(keyOf(at), { ...fields, marks, value })
}

function rowsOf(items: ItemStore): string[] {
  return usageOf(items).prefixes.map(
    (row) => `${row.prefix} ${row.items}${row.isKept ? ' kept' : ''}`,
  )
}

test('the keys of common frameworks are grouped by the names before their IDs', () => {
  const items = new ItemStore()
  items.setEviction({ evict: ['all'], keep: [':1:django.contrib.sessions.cache'] })
  add(items, 100, (at) => `:1:views.decorators.cache.cache_page..GET.${at}f.en-us`, 5_000)
  add(items, 5, (at) => `:1:django.contrib.sessions.cachex${at}`, 50_000)
  add(items, 50, (at) => `wiki:pcache:${at}:canonical`, 1_000)
  add(items, 40, (at) => `user:${at >> 1}:${at % 2 ? 'name' : 'mail'}`, 500)
  add(items, 30, (at) => `memc.sess.key.a${at}`, 100)
  add(items, 2, (at) => `wiki:pcache:lock${at}`, 500, PINNED)
  add(items, 3, (at) => `plain${at}`)
  expect(rowsOf(items)).toEqual([
    ':1:views.decorators.cache. 100',
    ':1:django.contrib.sessions.cache 5 kept',
    'wiki:pcache: 50',
    'user: 40',
    'memc.sess.key. 30',
    'wiki:pcache: 2 kept',
    ' 3',
  ])
  const { prefixes, bytes, largest, examinedItems } = usageOf(items)
  expect(prefixes.reduce((sum, row) => sum + row.bytes, 0)).toBe(bytes)
  expect(examinedItems).toBe(items.count)
  expect(largest.map(({ valueBytes }) => valueBytes)).toEqual([
    ...Array(5).fill(50_000),
    ...Array(5).fill(5_000),
  ])
})

test('a large store is sampled', () => {
  const items = new ItemStore()
  add(items, 30_000, (at) => `page:${at}`)
  add(items, 10_000, (at) => `session:${at}`)
  const { examinedItems, prefixes } = usageOf(items)
  expect(examinedItems).toBeGreaterThanOrEqual(10_000)
  expect(examinedItems).toBeLessThan(10_100)
  expect(prefixes.map((row) => [row.prefix, Math.round(row.items / 2_000)])).toEqual([
    ['page:', 15],
    ['session:', 5],
  ])
})

test('the reply is one bounded line of ASCII, whatever the keys are', () => {
  const items = new ItemStore()
  add(items, 1_000, (at) => `\xff\r\n"${at >> 1}:${at}`)
  const usage = usageOf(items)
  const [line = '', end] = usageReply(usage).split('\r\n')
  expect([/^[ -~]+$/.test(line), end]).toEqual([true, 'END'])
  expect(readUsage(line)).toEqual(usage)
  expect(usage.prefixes.length).toBeLessThanOrEqual(PREFIXES_MAX)
  expect(usage.prefixes.reduce((sum, row) => sum + row.items, 0)).toBe(1_000)
})

test('a keep prefix is unmatched until a key has had it', () => {
  const items = new ItemStore()
  add(items, 1, () => 'old:1')
  items.setEviction({ evict: ['page:'], keep: ['old:', 'session:', 'session:admin:', 'typo:'] })
  expect(items.evictable?.unmatchedKeep).toEqual(['session:', 'session:admin:', 'typo:'])
  add(items, 1, () => 'session:admin:1')
  items.delete('session:admin:1')
  expect(items.evictable?.unmatchedKeep).toEqual(['typo:'])
})

test.each([
  { bytes: 1_000_000, count: 16 },
  { bytes: 20_000, count: 200 },
  { bytes: 2_000, count: 8_000 },
])(
  '$count items of $bytes bytes per prefix are found among many short ones',
  ({ bytes, count }) => {
    const items = new ItemStore()
    const prefixes = ['report:', 'feed:', 'image:']
    add(items, 300_000, (at) => `session:${at}`, 50)
    add(items, 2 * count, (at) => `gone:${at}`, bytes)
    for (let at = 0; at < 2 * count; at++) items.delete(`gone:${at}`)
    for (const prefix of prefixes) add(items, count, (at) => `${prefix}${at}`, bytes)
    const rows = new Map(usageOf(items).prefixes.map((row) => [row.prefix, row]))
    expect(rows.get('session:')?.items).toBe(300_000)
    for (const prefix of prefixes) {
      expect(Math.abs((rows.get(prefix)?.bytes ?? 0) / (count * bytes) - 1)).toBeLessThan(0.1)
    }
  },
)

test("neither a prefix nor a large item shows a session's ID", () => {
  const items = new ItemStore()
  const id = '8kq2v0d7m1c5r9t3b6n4h0j2'
  add(items, 2, (at) => `${id}:${at}`)
  add(items, 1, () => `memc.sess.key.${id}`, 100)
  const usage = usageOf(items)
  expect(JSON.stringify(usage)).not.toContain(id)
  expect(usage.largest[0]?.key).toBe('memc.sess.key....')
})
