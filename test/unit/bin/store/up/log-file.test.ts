import { readdirSync, readFileSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { LogFile } from '../../../../../bin/store/up/log-file.ts'
import { testDirectory } from '../../../../support/directories.ts'

let directory: string
const textOf = (name: string) => readFileSync(join(directory, name), 'utf8')

beforeEach(() => {
  directory = testDirectory()
})

test('is appended to, also by the next process, and keeps one file before the newest', () => {
  for (const line of ['a\n', 'b\n']) new LogFile(join(directory, 'log'), 6).write(line)
  expect(textOf('log')).toBe('a\nb\n')
  const log = new LogFile(join(directory, 'log'), 6)
  for (const line of ['c\n', 'd\n', 'e\n', 'f\n', 'g\n']) log.write(line)
  expect([textOf('log.1'), textOf('log')]).toEqual(['d\ne\nf\n', 'g\n'])
  expect(readdirSync(directory)).toEqual(['log', 'log.1'])
})

test('a write failure is not fatal, and logging resumes when possible', () => {
  const log = new LogFile(join(directory, 'log'), 4)
  log.write('one\n')
  unlinkSync(join(directory, 'log')) // it can't be moved out of the way
  log.write('two\n')
  log.write('three\n')
  expect(textOf('log')).toBe('three\n')
  new LogFile(join(directory, 'none', 'log')).write('lost\n')
  new LogFile('/dev/full').write('lost\n')
})
