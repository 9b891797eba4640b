import { execFileSync } from 'node:child_process'
import fs, { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { LossyOutput } from '../../../../bin/lib/lossy-output.ts'
import { testDirectory } from '../../../support/directories.ts'
import { eventually } from '../../../support/eventually.ts'

let directory: string
let path: string

beforeEach(() => {
  directory = testDirectory()
  path = join(directory, 'log')
})

afterEach(() => {
  vi.restoreAllMocks()
})

test.each([
  'ENOSPC', // a disk that is full
  'EIO', // a terminal that is gone
  'EPIPE', // nobody reads
])('refused lines are dropped and counted, and later ones are written: %s', (code) => {
  const fd = openSync(path, 'w')
  const output = new LossyOutput(fd, (count) => output.write(`lost: ${count}\n`))
  output.write('one\n')
  const failing = vi.spyOn(fs, 'writeSync').mockImplementation(() => {
    throw Object.assign(new Error(code), { code })
  })
  for (const line of ['two\n', 'three\n', 'four\n']) output.write(line)
  expect(failing).toHaveBeenCalledTimes(3)
  failing.mockRestore()
  output.write('five\n')
  closeSync(fd)
  expect(readFileSync(path, 'utf8')).toBe('one\nfive\nlost: 3\n')
})

test('an unread pipe does not block, and later has all lines except those reported lost', async () => {
  execFileSync('mkfifo', [path])
  const fd = openSync(path, fs.constants.O_RDWR | fs.constants.O_NONBLOCK)
  const output = new LossyOutput(fd, (count) => output.write(`lost: ${count}\n`))
  const count = 20_000
  for (let at = 0; at < count; at++) output.write(`line ${at} ${'x'.repeat(80)}\n`)
  let text = ''
  const piece = Buffer.alloc(1024 * 1024)
  const read = () => {
    try {
      text += piece.toString('utf8', 0, readSync(fd, piece))
    } catch {
      // Nothing is there yet.
    }
    return /lost: \d+\n$/.test(text)
  }
  await eventually('the number of lost lines', read)
  output.write('next\n')
  read()
  closeSync(fd)
  const lines = text.split('\n')
  const kept = lines.filter((line) => line.startsWith('line '))
  expect(kept.map((line) => Number(line.split(' ')[1]))).toEqual(kept.map((_, at) => at))
  expect(kept.length).toBeGreaterThan(1_000)
  expect(kept.length * 90).toBeLessThan(400_000) // the pipe's own, and what may wait
  expect(lines.slice(kept.length)).toEqual([`lost: ${count - kept.length}`, 'next', ''])
})
