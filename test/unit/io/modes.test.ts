import { chmodSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { replaceFile } from '../../../src/io/replace-file.ts'
import { suiteDirectory } from '../../support/directories.ts'
import { io } from '../../support/processes.ts'

const directory = suiteDirectory()

const modeOf = (path: string) => statSync(path).mode & 0o777

test('new files and directories are owner-only, and a replaced file keeps its mode', async () => {
  const made = join(directory, 'data', 'srv-1')
  await io.disk.makeDirectory(made)
  expect([modeOf(join(directory, 'data')), modeOf(made)]).toEqual([0o700, 0o700])
  const path = join(made, 'file')
  const write = () => replaceFile(io.disk, made, 'file', [Buffer.from('x')])
  await write()
  expect(modeOf(path)).toBe(0o600)
  chmodSync(path, 0o644)
  await write()
  expect(modeOf(path)).toBe(0o644)
  await (await io.disk.open(path, { create: true })).close()
  expect(modeOf(path)).toBe(0o644)
  chmodSync(made, 0o755)
  await io.disk.makeDirectory(made)
  expect(modeOf(made)).toBe(0o755)
})
