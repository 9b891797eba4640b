import { Readable } from 'node:stream'
import { expect, test } from 'vitest'
import { scriptLines } from '../../../../bin/client/script-lines.ts'
import { ITEM_SIZE_BOUNDS } from '../../../../src/protocol/bounds.ts'

async function linesOf(bytes: Buffer, chunkBytes: number): Promise<string[]> {
  const chunks: Buffer[] = []
  for (let at = 0; at < bytes.length; at += chunkBytes)
    chunks.push(bytes.subarray(at, at + chunkBytes))
  const lines: string[] = []
  for await (const line of scriptLines(Readable.from(chunks))) {
    lines.push(String(Buffer.from(String(line), 'latin1')))
  }
  return lines
}

test.each([1, 2, 3, 1_000])('lines are the same in chunks of %i bytes', async (chunkBytes) => {
  const text = `ä🙂\r\n\nb\rc\u2028\n${'d\n'.repeat(40)}e\r`
  const utf16 = () => Buffer.from(`\ufeff${text}`, 'utf16le')
  for (const bytes of [Buffer.from(text), utf16(), utf16().swap16()]) {
    expect(await linesOf(bytes, chunkBytes)).toEqual([
      'ä🙂',
      '',
      'b',
      'c\u2028',
      ...'d'.repeat(40),
      'e',
    ])
  }
  expect(await linesOf(Buffer.from('x'), chunkBytes)).toEqual(['x'])
})

test('a line may have the largest value', async () => {
  const line = `set k ${'x'.repeat(ITEM_SIZE_BOUNDS.max)}`
  const lines = await linesOf(Buffer.from(`${line}\nget k\n`), 64 * 1024)
  expect(lines.map(({ length }) => length)).toEqual([line.length, 5])
})
