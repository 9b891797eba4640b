import { readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { averageHash, hashImage } from '../../../../bin/client/image-hash.ts'
import { FileError } from '../../../../src/transfer/errors.ts'
import { suiteDirectory } from '../../../support/directories.ts'
import { io } from '../../../support/processes.ts'
import { ROOT } from '../../../support/root.ts'

const IMAGES = join(ROOT, 'test', 'testdata', 'images')
const hashes: Record<string, string> = JSON.parse(readFileSync(join(IMAGES, 'hashes.json'), 'utf8'))
const directory = suiteDirectory()

test.each(Object.entries(hashes))('%s has the hash that Pillow gives it', async (name, hash) => {
  expect(await hashImage(io.disk, join(IMAGES, name))).toBe(hash)
})

test('one bit per pixel, row by row, 1 if above the mean', () => {
  const pixels = new Uint8Array(64)
  pixels[0] = 255
  pixels[9] = 255
  pixels[63] = 255
  expect(averageHash({ width: 8, height: 8, pixels })).toBe('8040000000000001')
  // None of them is above the mean where all are alike.
  expect(averageHash({ width: 3, height: 50, pixels: new Uint8Array(150).fill(9) })).toBe(
    '0000000000000000',
  )
})

describe('an invalid image is refused in one line', () => {
  const refused = async (path: string): Promise<string> => {
    const error = await hashImage(io.disk, path).catch((error) => error)
    expect(error).toBeInstanceOf(FileError)
    expect(error.message).not.toContain('\n')
    return error.message
  }

  test('a missing file', async () => {
    expect(await refused('no.png')).toBe('image no.png does not exist')
  })

  test('a directory', async () => {
    expect(await refused(directory)).toBe(`image ${directory} can't be read (EISDIR)`)
  })

  test('a truncated file', async () => {
    for (const name of ['photo.jpg', 'photo.png', 'photo.gif', 'photo.webp']) {
      const path = join(directory, name)
      writeFileSync(path, readFileSync(join(IMAGES, name)))
      truncateSync(path, 1_000)
      expect(await refused(path)).toMatch(/^image .* can't be read: \S/)
    }
  })

  test('text, and a format that is not among the four', async () => {
    const path = join(directory, 'x.svg')
    writeFileSync(path, 'hello')
    expect(await refused(path)).toMatch(/unsupported image format/)
    writeFileSync(path, '<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"></svg>')
    expect(await refused(path)).toMatch(/it is svg: only jpeg, png, gif, webp$/)
  })
})
