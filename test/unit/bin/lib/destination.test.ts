/** No command replaces a pipe or a device with a file. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { HISTORY_LINES_MAX, History } from '../../../../bin/client/history.ts'
import { addKey } from '../../../../bin/lib/credentials/key-file.ts'
import { destinationOf, regularFilesOnly } from '../../../../bin/lib/destination.ts'
import { writePidFile } from '../../../../bin/store/serve/process.ts'
import { LogFile } from '../../../../bin/store/up/log-file.ts'
import type { Logger } from '../../../../src/io/logger.ts'
import { testDirectory } from '../../../support/directories.ts'
import { io } from '../../../support/processes.ts'

let directory: string

beforeEach(() => {
  directory = fs.realpathSync(testDirectory())
})

const at = (name: string): string => join(directory, name)

function pipe(name: string): string {
  execFileSync('mkfifo', [at(name)])
  return at(name)
}

function link(name: string, target: string): string {
  fs.symlinkSync(target, at(name))
  return at(name)
}

test('links are followed, but not into the open files of the process', () => {
  const fd = fs.openSync(at('file'), 'w')
  expect(destinationOf(link('a', 'file'))).toEqual({ kind: 'file', path: at('file') })
  expect(destinationOf(link('b', 'none'))).toEqual({ kind: 'absent', path: at('none') })
  expect(destinationOf(link('c', pipe('pipe')))).toEqual({ kind: 'stream', path: at('c') })
  expect(destinationOf(link('d', `/dev/fd/${fd}`)).kind).toBe('stream')
  expect(destinationOf('/dev/stdout').kind).toBe('stdout')
  expect(destinationOf('/dev/null').kind).toBe('stream')
  expect(destinationOf(directory).kind).toBe('directory')
  expect(() => destinationOf(link('loop', 'loop'))).toThrow('ELOOP')
  fs.closeSync(fd)
})

test('a guarded disk neither opens, replaces nor removes a pipe', async () => {
  const disk = regularFilesOnly(io.disk)
  const path = pipe('pipe')
  fs.writeFileSync(at('file'), '')
  const refusal = `${path} is not a regular file`
  await expect(disk.open(path, { create: true })).rejects.toThrow(refusal)
  await expect(disk.rename(at('file'), path)).rejects.toThrow(refusal)
  await expect(disk.remove(path)).rejects.toThrow(refusal)
})

test.each(['pid', 'pid.tmp'])('a pid file leaves a pipe named %s alone', (name) => {
  const path = pipe(name)
  const warn = vi.fn()
  writePidFile({ warn } as unknown as Logger, at('pid'))
  expect(fs.lstatSync(path).isFIFO()).toBe(true)
  expect(warn).toHaveBeenCalledOnce()
})

test('a key file is written through a dangling link, and not over a pipe', async () => {
  await addKey(io, link('key', 'target'))
  expect(fs.lstatSync(at('target')).isFile()).toBe(true)
  pipe('target.tmp')
  await expect(addKey(io, at('key'))).rejects.toThrow('target.tmp is not a regular file')
})

test('a log that leads to a device is not rotated', () => {
  const log = new LogFile(link('log', '/dev/null'), 1)
  for (const text of ['one', 'two']) log.write(text)
  expect(fs.readdirSync(directory)).toEqual(['log'])
})

test('shortening the history keeps a link to it', () => {
  fs.writeFileSync(at('file'), 'get k\n'.repeat(HISTORY_LINES_MAX + 1))
  expect(new History(link('history', 'file'), () => {}).load()).toHaveLength(HISTORY_LINES_MAX)
  expect(fs.lstatSync(at('history')).isSymbolicLink()).toBe(true)
})
