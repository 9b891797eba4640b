/** Keys that are not UTF-8, in the library and in the output of `raftcached client watch`. */
import { expect, test } from 'vitest'
import { eventJson, eventLine } from '../../../bin/client/watch.ts'
import type { WatchEvent } from '../../../src/client/api.ts'
import { keyBytes, keyString } from '../../../src/client/key-strings.ts'
import { hashOfUtf8 } from '../../../src/client/placing.ts'
import { deleteRequest } from '../../../src/client/requests.ts'
import { prefixEvents } from '../../../src/client/watch/iterators.ts'
import { hashOf as hashOfBytes } from '../../../src/protocol/key-hash.ts'
import { bytesOf } from '../../../src/protocol/latin1.ts'

test('every sequence of boundary bytes survives the round trip', () => {
  const bytes = [...'a\x80\x8f\x90\x9f\xa0\xbf\xc1\xc2\xe0\xed\xef\xf0\xf4\xff']
  const pairs = bytes.flatMap((first) => bytes.map((second) => first + second))
  const keys = pairs.flatMap((first) => pairs.map((second) => first + second))
  expect(keys.filter((key) => keyBytes(keyString(key)) !== key)).toEqual([])
})

test('valid UTF-8 is decoded, also next to an invalid byte', () => {
  const text = '\ufeffé€\ufffd💀'
  expect(keyString(bytesOf(text))).toBe(text)
  expect(keyString(`${bytesOf(text)}\xff`)).toBe(`${text}\udcff`)
})

test('a listed key addresses its own item and shard', () => {
  expect(deleteRequest(keyString('p/\xfe')).text).toBe('delete p/\xfe\r\n')
  expect(hashOfUtf8(keyString('p/\xfe'))).toBe(hashOfBytes('p/\xfe'))
  expect(() => deleteRequest('\udcc3\udca9')).toThrow('a key must be') // the bytes of é
})

test('raftcached client watch prints the bytes of a key', () => {
  const event = prefixEvents((key) => key)({ type: 'delete', key: 'p/\xfe' }) as WatchEvent
  expect(eventLine(event)).toBe('delete p/\\xfe')
  expect(eventJson(event)).toEqual({ type: 'delete', key: 'p/\udcfe', keyBase64: 'cC/+' })
})
