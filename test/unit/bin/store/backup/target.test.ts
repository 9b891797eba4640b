/** Which existing files `raftcached backup FILE` may replace. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { destinationOf } from '../../../../../bin/lib/destination.ts'
import { io } from '../../../../../bin/lib/io.ts'
import { checkTarget } from '../../../../../bin/store/backup/target.ts'
import { backupFile } from '../../../../support/bin/backup-file.ts'
import { testDirectory } from '../../../../support/directories.ts'

let path: string

beforeEach(() => {
  path = join(testDirectory(), 'b')
})

test('an unrelated FILE.tmp is overwritten only with --force', async () => {
  writeFileSync(`${path}.tmp`, 'my notes')
  await expect(checkTarget(io.disk, destinationOf(path), false)).rejects.toThrow(
    `${path}.tmp exists`,
  )
  await expect(checkTarget(io.disk, destinationOf(path), true)).resolves.toBeUndefined()
})

test('what a killed backup left behind does not block the next one', async () => {
  for (const left of ['', backupFile([['key', 'value']]).subarray(0, -10)]) {
    writeFileSync(`${path}.tmp`, left)
    await expect(checkTarget(io.disk, destinationOf(path), false)).resolves.toBeUndefined()
  }
})

test('a directory is rejected with a hint at --to', async () => {
  mkdirSync(path)
  await expect(checkTarget(io.disk, destinationOf(path), true)).rejects.toThrow(`use --to ${path}`)
})
