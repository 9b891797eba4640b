import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { printable, printableJson, printableMessage } from '../../../src/protocol/printable.ts'

/** What bash's `printf %b` makes of it. */
function unescaped(text: string): Buffer {
  const short: Record<string, string> = { n: '\n', r: '\r', t: '\t', '\\': '\\' }
  const parts = text.split(/(\\x[0-9a-f]{2}|\\.)/s).map((part) => {
    if (part.startsWith('\\x')) return Buffer.from(part.slice(2), 'hex')
    return Buffer.from(part.startsWith('\\') ? (short[part.slice(1)] ?? '?') : part)
  })
  return Buffer.concat(parts)
}

test('text stays as it is', () => {
  for (const text of [
    '',
    'hello world',
    '{"a":["b~!"]}',
    'größer 日本 🙂',
    '❤️ 1️⃣ 👩‍⚕️ 🏳️‍🌈 👨🏽‍🚀',
    'می‌خواهم क्‍ष',
  ]) {
    expect(printable(Buffer.from(text))).toBe(text)
  }
})

test.each([
  ['a\r\nb\tc', 'a\\r\\nb\\tc'],
  ['C:\\n', 'C:\\\\n'],
  ['\0\x1b[31m\x7f', '\\x00\\x1b[31m\\x7f'],
  ['\u0085\u2028', '\\xc2\\x85\\xe2\\x80\\xa8'],
  ['a\u202egnp.exe', 'a\\xe2\\x80\\xaegnp.exe'],
  ['\u2066\u200f\u061c', '\\xe2\\x81\\xa6\\xe2\\x80\\x8f\\xd8\\x9c'],
  ['ad\u200dmin\u200b\u00ad', 'ad\\xe2\\x80\\x8dmin\\xe2\\x80\\x8b\\xc2\\xad'],
  ['\ufeffa\ufe0f\u{e0041}', '\\xef\\xbb\\xbfa\\xef\\xb8\\x8f\\xf3\\xa0\\x81\\x81'],
])('characters that would break the line or the terminal are escaped: %j', (text, shown) => {
  expect(printable(Buffer.from(text))).toBe(shown)
})

test('bytes that are not UTF-8 are shown one by one', () => {
  expect(printable(Buffer.from('ff61c3bc80', 'hex'))).toBe('\\xffa\\xc3\\xbc\\x80')
})

test('any bytes stay on one line, and the escaping is reversible', () => {
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array)),
    fc.string({ unit: 'binary', maxLength: 20 }).map((text) => Buffer.from(text)),
  )
  fc.assert(
    fc.property(bytes, (value) => {
      const shown = printable(value)
      expect(shown).not.toMatch(/\p{Cc}/u)
      expect(unescaped(shown).equals(value)).toBe(true)
    }),
    { numRuns: 500 },
  )
})

test('a message keeps its backslashes, and JSON its value', () => {
  const text = 'a\\x1b\x1b\n\u202e\u{e0041}ä'
  expect(printableMessage(text)).toBe('a\\x1b\\x1b\\n\\xe2\\x80\\xae\\xf3\\xa0\\x81\\x81ä')
  const json = printableJson({ [text]: text })
  expect(json).toMatch(/^[ -~ä]+$/)
  expect(JSON.parse(json)).toEqual({ [text]: text })
})
