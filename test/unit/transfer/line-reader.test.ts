import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import {
  type FileLine,
  IMPORT_LINE_BYTES_MAX,
  jsonLayoutOf,
  type ReadPosition,
  readLines,
  readObjects,
} from '../../../src/transfer/line-reader.ts'
import { type ReadFile, Utf8File } from '../../../src/transfer/utf8-file.ts'

/** A file that hands out no more than `pieceBytes` at a time. */
function fileOf(text: string | Buffer, pieceBytes: number): ReadFile {
  const bytes = Buffer.from(text as string)
  return {
    read: async (offset, length) => bytes.subarray(offset, offset + Math.min(length, pieceBytes)),
    size: async () => bytes.length,
  }
}

test('lines are the same for any chunking, starting from any line', async () => {
  const text = fc.array(fc.constantFrom('a', 'bc', '\n', 'ä', '\r'), { maxLength: 40 })
  await fc.assert(
    fc.asyncProperty(
      text.map((parts) => parts.join('')),
      fc.integer({ min: 1, max: 10 }),
      async (text, pieceBytes) => {
        const expected = text.match(/[^\n]*\n|[^\n]+$/g) ?? []
        let start = 0
        for (let from = 0; from <= expected.length; from++) {
          const found: string[] = []
          let endOffset = start
          const place = { offset: start, lines: from }
          for await (const line of readLines(fileOf(text, pieceBytes), place)) {
            expect(line.number).toBe(from + found.length + 1)
            endOffset += line.raw.length
            expect(line.endOffset).toBe(endOffset)
            expect(String(line.bytes)).toBe(String(line.raw).replace(/\n$/, ''))
            found.push(String(line.raw))
          }
          expect(found).toEqual(expected.slice(from))
          start += Buffer.byteLength(expected[from] ?? '')
        }
      },
    ),
  )
})

async function all(lines: AsyncGenerator<FileLine>): Promise<FileLine[]> {
  const found: FileLine[] = []
  for await (const line of lines) found.push(line)
  return found
}

const START = { offset: 0, lines: 0 }
const readArray = (file: ReadFile, place: ReadPosition) => readObjects(file, place, 'array')

test('a line that arrives in many chunks is concatenated once', async () => {
  const pieces = 2_000
  const line = Buffer.alloc(pieces * 1024, 'x')
  const concat = vi.spyOn(Buffer, 'concat')
  const [found] = await all(readLines(fileOf(line, 1024), START))
  expect(found?.bytes.equals(line)).toBe(true)
  expect(concat).toHaveBeenCalledTimes(1)
  concat.mockRestore()
})

test('a line too long for any item is refused with its number', async () => {
  const piece = Buffer.alloc(256 * 1024, 'x')
  let readBytes = 0
  const endless = {
    read: async (offset: number) => {
      readBytes = offset
      return offset === 0 ? Buffer.from('{}\n') : piece
    },
  }
  await expect(all(readLines(endless, START))).rejects.toMatchObject({
    number: 2,
    message: expect.stringContaining(`more than ${IMPORT_LINE_BYTES_MAX} bytes`),
  })
  expect(readBytes).toBeLessThan(IMPORT_LINE_BYTES_MAX + 2 * piece.length)
})

test('an array is read object by object, from the start of any of them', async () => {
  const value = fc.record({ key: fc.string(), value: fc.constantFrom('}', '"', '\\', '[{', 'ä,') })
  await fc.assert(
    fc.asyncProperty(
      fc.array(value, { minLength: 1, maxLength: 5 }),
      fc.constantFrom(0, 1),
      fc.constantFrom('', '\ufeff', '\r\n '),
      fc.integer({ min: 3, max: 10 }),
      async (items, indent, before, pieceBytes) => {
        const text = `${before}${JSON.stringify(items, null, indent)}\n`
        const file = new Utf8File(fileOf(text, pieceBytes), 'items')
        const found = await all(readArray(file, START))
        expect(found.map(({ bytes }) => JSON.parse(String(bytes)))).toEqual(items)
        expect(String(Buffer.concat(found.map(({ raw }) => raw)))).toBe(text.replace('\ufeff', ''))
        for (const [at, { endOffset, endLines }] of found.entries()) {
          const rest = await all(readArray(file, { offset: endOffset, lines: endLines }))
          expect(rest).toEqual(found.slice(at + 1))
        }
      },
    ),
    { numRuns: 50 },
  )
})

test.each([
  ['[\n{}\n{}]', 3, 'there should be a comma or the end here'],
  ['[{},\n5]', 2, 'there should be an object here'],
  ['[{},]', 1, 'there should be an object here'],
  ['[{}]\n{}', 2, 'there should be nothing here'],
  ['[{},\n{"key":"', 2, 'the file ends before its array does'],
])('%j is not an array of objects', async (text, number, why) => {
  const file = fileOf(text, 100)
  expect(await jsonLayoutOf(file)).toBe('array')
  const read = all(readArray(file, START))
  await expect(read).rejects.toMatchObject({ number, message: expect.stringContaining(why) })
})

test('an array truncated after a comma is still reported as truncated on resume', async () => {
  const file = fileOf('[{},', 100)
  await expect(all(readArray(file, { offset: 4, lines: 0 }))).rejects.toThrow('the file ends')
  expect(await all(readArray(fileOf('[]', 100), START))).toEqual([])
})

const TEXT = 'ä🙂\r\n'.repeat(100)

test.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${TEXT}`)],
  ['UTF-16', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
  ['big-endian UTF-16', Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16()],
])('a file in %s is read as UTF-8, from any offset', async (_, bytes) => {
  const expected = Buffer.from(TEXT)
  for (const pieceBytes of [1, 7, bytes.length]) {
    const file = new Utf8File(fileOf(bytes, pieceBytes), 'items')
    for (const offset of [0, 301, 7, expected.length - 2, expected.length]) {
      const lines = await all(readLines(file, { offset, lines: 0 }))
      expect(Buffer.concat(lines.map(({ raw }) => raw))).toEqual(expected.subarray(offset))
    }
  }
})
