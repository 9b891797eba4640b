import { execFileSync } from 'node:child_process'
import { closeSync, constants, openSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { HISTORY_LINES_MAX, History, historyPath } from '../../../../bin/client/history.ts'
import { testDirectory } from '../../../support/directories.ts'

let directory: string
let path: string
let warnings: string[]

beforeEach(() => {
  directory = testDirectory()
  path = join(directory, 'history')
  warnings = []
})

const open = (at: string | null = path) => new History(at, (text) => warnings.push(text))
const modeOf = (file: string) => statSync(file).mode & 0o777

test('location of the history file', () => {
  expect(historyPath({})).toBe(join(homedir(), '.raftcached_history'))
  expect(historyPath({ RAFTCACHED_HISTORY: '/x/y' })).toBe('/x/y')
  expect(historyPath({ RAFTCACHED_HISTORY: '' })).toBeNull()
})

test('a user without a home directory has no history unless a file is given', () => {
  const homeless = () => {
    throw new Error('uv_os_homedir returned ENOENT')
  }
  expect(historyPath({}, homeless)).toBeNull()
  expect(historyPath({ RAFTCACHED_HISTORY: '/x/y' }, homeless)).toBe('/x/y')
})

test('saves lines newest first, readable only by the owner', () => {
  const history = open()
  expect(history.load()).toEqual([])
  for (const line of ['a', ' b  c ', '', '  ', 'a', 'a']) history.add(line)
  expect(open().load()).toEqual(['a', ' b  c ', 'a'])
  expect(modeOf(path)).toBe(0o600)
  expect(warnings).toEqual([])
})

test('a file that exists keeps its mode, also when it is shortened', () => {
  writeFileSync(path, 'a\n'.repeat(HISTORY_LINES_MAX + 1), { mode: 0o640 })
  const history = open()
  history.load()
  history.add('b')
  expect(readFileSync(path, 'utf8')).toBe(`${'a\n'.repeat(HISTORY_LINES_MAX)}b\n`)
  expect(modeOf(path)).toBe(0o640)
})

test('does not modify special files such as /dev/null', () => {
  execFileSync('mkfifo', ['-m', '644', path])
  const reader = openSync(path, constants.O_RDWR) // or to append would wait for one
  open().add('a')
  closeSync(reader)
  expect(modeOf(path)).toBe(0o644)
  expect(warnings).toEqual([])
})

test('is bounded, in lines and in their length', () => {
  const lines = Array.from({ length: HISTORY_LINES_MAX + 500 }, (_, at) => `line ${at}`)
  writeFileSync(path, `${lines.join('\n')}\n`, { mode: 0o600 })
  const history = open()
  expect(history.load()).toEqual(lines.slice(500).reverse())
  expect(readFileSync(path, 'utf8')).toBe(`${lines.slice(500).join('\n')}\n`)
  expect(modeOf(path)).toBe(0o600)
  history.add('x'.repeat(5_000))
  expect(history.load()).toEqual(lines.slice(500).reverse())
})

test('a failure to save is reported once, and history can be disabled', () => {
  const history = open(join(directory, 'no', 'such', 'place'))
  expect(history.load()).toEqual([])
  history.add('a')
  history.add('b')
  expect(warnings).toEqual([
    `history is not kept: ${directory}/no/such/place (ENOENT); see RAFTCACHED_HISTORY`,
  ])
  open(null).add('a')
  expect(open(null).load()).toEqual([])
})
