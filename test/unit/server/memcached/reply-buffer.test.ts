import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Stream } from '../../../../src/io/io.ts'
import { type FoundItem, ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { addItem } from '../../../../src/server/memcached/get-reply.ts'
import { type Fragment, ReplyBuffer } from '../../../../src/server/memcached/reply-buffer.ts'
import { writeBorrowed } from '../../../../src/server/memcached/write-borrowed.ts'

const items = fc.record({
  key: fc.string({
    unit: fc.integer({ min: 33, max: 255 }).map(charOf),
    minLength: 1,
    maxLength: 250,
  }),
  flags: fc.oneof(fc.constantFrom(0, 9, 10, 99, 100, 2 ** 31, 2 ** 32 - 1), fc.nat()),
  casUnique: fc.oneof(fc.nat(), fc.constantFrom(2 ** 53 - 1, 2n ** 64n - 1n)),
  value: fc.uint8Array({ maxLength: 2_048 }).map((bytes) => Buffer.from(bytes)),
  withCas: fc.boolean(),
})

function charOf(code: number): string {
  return String.fromCharCode(code)
}

test('an item is encoded as a get reply', () => {
  fc.assert(
    fc.property(fc.array(items, { maxLength: 40 }), (added) => {
      const store = new ItemStore()
      const buffer = new ReplyBuffer()
      let expected = ''
      for (const { key, flags, casUnique, value, withCas } of added) {
        const fields = { expiresAtMs: 0, marks: 0, isFetched: false, accessedS: 0 }
        store.set(key, { flags, casUnique, value, ...fields })
        const found = store.find(key, 1)
        if (!found) throw new Error(`no ${key}`)
        addItem(buffer, withCas ? 'gets' : 'get', key, found, false)
        const cas = withCas ? ` ${casUnique}` : ''
        const text = value.toString('latin1')
        expected += `VALUE ${key} ${flags} ${value.length}${cas}\r\n${text}\r\n`
        expect(buffer.length).toBe(expected.length)
      }
      expect([buffer.take()].flat().join('')).toBe(expected)
      expect(buffer.length).toBe(0)
    }),
  )
})

test('an item fits in its computed space, whatever its numbers', () => {
  const store = new ItemStore()
  const key = 'k'.repeat(250)
  const fields = { expiresAtMs: 0, marks: 0, isFetched: false, accessedS: 0 }
  const value = Buffer.alloc(2_048, 'v')
  store.set(key, { flags: 2 ** 32 - 1, casUnique: 2n ** 64n - 1n, value, ...fields })
  const found = store.find(key, 1)
  if (!found) throw new Error('no item')
  for (let filled = 61_000; filled < 65_536; filled++) {
    const buffer = new ReplyBuffer()
    buffer.addText('x'.repeat(filled))
    addItem(buffer, 'gets', key, found, true)
    expect(String([buffer.take()].flat().at(-1)).slice(-12)).toBe('vvvvv\r\nEND\r\n')
  }
})

describe('written data', () => {
  /** @param takes Whether it takes what is written at once. */
  function streamThat(takes: boolean): { stream: Stream; chunks: Buffer[] } {
    const chunks: Buffer[] = []
    const stream = {
      write: (chunk: Buffer) => {
        chunks.push(takes ? Buffer.from(chunk) : chunk)
        return takes
      },
      get bufferedBytes() {
        return takes ? 0 : chunks.reduce((sum, { length }) => sum + length, 0)
      },
    }
    return { stream: stream as unknown as Stream, chunks }
  }

  test.each([true, false])('stays intact, whether it is sent at once or not: %s', (takes) => {
    const buffer = new ReplyBuffer()
    const { stream, chunks } = streamThat(takes)
    for (const text of ['one', 'two', 'and three', 'siX']) {
      buffer.addText(text)
      expect(buffer.writeTo(stream)).toBe(text.length)
    }
    expect(buffer.writeFragments(stream, ['four ', Buffer.from('and'), ' five'])).toBe(13)
    expect(chunks.map(String)).toEqual(['one', 'two', 'and three', 'siX', 'four and five'])
    expect(buffer.writeTo(stream)).toBe(0)
    expect(chunks).toHaveLength(5)
  })

  test.each([5_000, 65_536, 70_000])('a value of %i bytes may change after any prefix', (size) => {
    const fields = { flags: 0, casUnique: 1, expiresAtMs: 0, marks: 0, isFetched: false }
    const reply = `VALUE k 0 ${size}\r\n${'a'.repeat(size)}\r\nEND\r\n`
    const { length } = reply
    for (const accepted of [0, 1, 16, 17, 18, 4_000, length - 8, length - 7, length - 1, length]) {
      for (const isQueued of [false, true]) {
        const [store, buffer] = [new ItemStore(), new ReplyBuffer()]
        const { stream, chunks } = streamThat(false)
        stream.writeAll = (all) => all.map((chunk) => stream.write(chunk)).every(Boolean)
        stream.tryWrite = (all) => {
          chunks.push(Buffer.concat(all, accepted))
          return accepted
        }
        const set = (fill: string) => {
          store.set('k', { ...fields, accessedS: 0, value: Buffer.alloc(size, fill) })
          return store.find('k', 1) as FoundItem
        }
        if (isQueued) {
          addItem(buffer, 'get', 'k', set('a'), true)
          set('b')
          buffer.writeFragments(stream, buffer.take() as Fragment[])
        } else {
          buffer.outlet = { send: (borrowed) => writeBorrowed(stream, borrowed) }
          addItem(buffer, 'get', 'k', set('a'), true)
          buffer.writeTo(stream)
        }
        set('c')
        buffer.addText('d'.repeat(65_536))
        expect(Buffer.concat(chunks).toString() === reply).toBe(true)
      }
    }
  })

  test('retains no excess memory while it waits', () => {
    // Begin a new buffer pool. Earlier tests may have left so little that the copies would span two.
    const { buffer: usedPool } = Buffer.allocUnsafe(1)
    while (Buffer.allocUnsafe(1).buffer === usedPool);
    const buffer = new ReplyBuffer()
    const { stream, chunks } = streamThat(false)
    for (let count = 0; count < 1_000; count++) {
      buffer.addText('END\r\n')
      buffer.writeTo(stream)
    }
    const memories = new Set(chunks.map((chunk) => chunk.buffer))
    const bytes = [...memories].reduce((sum, { byteLength }) => sum + byteLength, 0)
    expect(bytes).toBeLessThan(128 * 1024)
  })
})
