import { closeSync, openSync } from 'node:fs'
import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { assertNoDirectory, readValue } from '../../../../bin/client/input.ts'
import { ITEM_SIZE_BOUNDS } from '../../../../src/protocol/bounds.ts'
import { FileError } from '../../../../src/transfer/errors.ts'
import { testDirectory } from '../../../support/directories.ts'

test('a directory is not read as an empty value', () => {
  const directory = testDirectory()
  const fd = openSync(directory, 'r')
  expect(() => assertNoDirectory(fd)).toThrow(FileError)
  closeSync(fd)
})

test('the whole input is the value', async () => {
  const input = new PassThrough()
  const value = readValue(input)
  input.write('a\n')
  input.end(Buffer.from([0xff]))
  expect(await value).toEqual(Buffer.from([0x61, 0x0a, 0xff]))
})

test('input above the largest value size is not read to its end', async () => {
  const input = new PassThrough()
  const value = readValue(input)
  const piece = Buffer.alloc(ITEM_SIZE_BOUNDS.max / 16)
  for (let count = 0; count < 16; count++) input.write(piece)
  input.write('x')
  expect((await value).length).toBe(ITEM_SIZE_BOUNDS.max + 1)
  expect(input.destroyed).toBe(true)
})
