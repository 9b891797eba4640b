import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { hashOfCommand } from '../../../../src/protocol/commands/command-shard.ts'
import { KEY_BYTES_MAX, keyWord } from '../../../../src/protocol/commands/commands.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'

const KEY = fc
  .oneof(
    fc.uint8Array({ minLength: 1, maxLength: 4 }),
    fc.uint8Array({ minLength: 1, maxLength: 99 }),
  )
  .map((bytes) => Buffer.from(bytes).toString('latin1'))
  .filter((key) => keyWord(key)[0].length <= KEY_BYTES_MAX)

/** Commands about a key, with what may stand behind it. */
const COMMANDS: readonly ((word: string, options: string) => string)[] = [
  (word, options) => `set ${word} 0 0 8${options}\r\nbase64\r\n\r\n`,
  (word, options) => `append ${word} 0 0 1 compare=7${options}\r\n \r\n`,
  (word, options) => `delete ${word}${options}\r\n`,
  (word, options) => `incr ${word} 1${options}\r\n`,
  (word, options) => `get ${word} exptime=1${options}\r\n`,
  (word) => `touch ${word} 1\r\n`,
]

test('the hash of a command is that of its key, whatever bytes that has', () => {
  fc.assert(
    fc.property(KEY, fc.constantFrom(...COMMANDS), (key, command) => {
      const [word, ...mark] = keyWord(key)
      // A touch has no options, so no key that needs one.
      fc.pre(mark.length === 0 || command !== COMMANDS.at(-1))
      const text = command(word, mark.map((option) => ` ${option}`).join(''))
      expect(hashOfCommand(Buffer.from(text, 'latin1'))).toBe(hashOf(key))
    }),
    { numRuns: 2_000 },
  )
})
