/** A backup that is read from a stream, whose length is not known. */
import { tmpdir } from 'node:os'
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { INPUT_NAME, inputDisk, withBackupFile } from '../../../../bin/lib/backup-pipe.ts'
import {
  KeystoreCorruptError,
  readKeystore,
} from '../../../../src/server/keystore/keystore-file.ts'
import { backupFile } from '../../../support/bin/backup-file.ts'

const FILE = backupFile([
  ['a', 'end 00000000\n'],
  ['b', ''],
])

async function keysIn(bytes: Buffer, chunkBytes = 50): Promise<string[]> {
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  const keys: string[] = []
  await readKeystore(
    inputDisk(() => {}, chunks()),
    INPUT_NAME,
    (key) => keys.push(key),
  )
  return keys
}

test('a whole backup is read, in chunks of any size', async () => {
  for (const size of [1, 7, 1_000]) expect(await keysIn(FILE, size)).toEqual(['a', 'b'])
  const long = backupFile(['a', 'b'].map((key) => [key, 'x'.repeat(300_000)]))
  expect(await keysIn(long, 65_536)).toEqual(['a', 'b'])
})

test('a backup that ends at any earlier byte is rejected', async () => {
  for (let length = 0; length < FILE.length; length++) {
    await expect(keysIn(FILE.subarray(0, length))).rejects.toThrow(KeystoreCorruptError)
  }
})

test('data after the end is rejected, even if the backup ends with a read', async () => {
  const sized = (valueBytes: number): Buffer => backupFile([['a', 'x'.repeat(valueBytes)]])
  const exact = sized(130_000 + 128 * 1024 - sized(130_000).length)
  expect(await keysIn(exact, 65_536)).toEqual(['a'])
  for (const file of [FILE, exact]) {
    const twice = Buffer.concat([file, file])
    await expect(keysIn(twice, 65_536)).rejects.toThrow(`data after its end at byte ${file.length}`)
  }
})

test('an impossible length is rejected without reading that much', async () => {
  const text = FILE.toString('latin1').replace(' 13\r\n', ' 9999999999\r\n')
  await expect(keysIn(Buffer.from(text, 'latin1'))).rejects.toThrow('damaged item')
})

test('a compressed backup is named as such', async () => {
  await expect(keysIn(gzipSync(FILE))).rejects.toThrow('pipe it through gzip -d first')
})

test('a directory, such as that of --to, is not taken for a backup', async () => {
  await expect(withBackupFile(tmpdir(), async () => {})).rejects.toThrow('name one backup file')
})
