import { expect, test } from 'vitest'
import { KEY_BYTES_MAX } from '../../../../src/protocol/bounds.ts'
import { isKeyLine } from '../../../../src/protocol/memcached/key-line.ts'

const isValid = (line: string) => isKeyLine(Buffer.from(line))

test('a line needs a key', () => {
  for (const spaces of [0, 1, KEY_BYTES_MAX, 3 * KEY_BYTES_MAX]) {
    expect(isValid(' '.repeat(spaces))).toBe(false)
    expect(isValid(`${' '.repeat(spaces)}k`)).toBe(true)
  }
})

test.each([
  [KEY_BYTES_MAX, true],
  [KEY_BYTES_MAX + 1, false],
])('a key of %i bytes has the same verdict at every offset of a line', (bytes, verdict) => {
  for (let offset = 0; offset <= 3 * KEY_BYTES_MAX; offset++) {
    const before = ''.padStart(offset, ' key').replace(/.$/, ' ')
    for (const after of ['', ' ', ' key'.repeat(100)]) {
      expect(isValid(`${before}${'k'.repeat(bytes)}${after}`), `offset ${offset}`).toBe(verdict)
    }
  }
})
