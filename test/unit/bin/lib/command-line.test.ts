import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { programCommand } from '../../../../bin/lib/command-line.ts'

/** A package in a project, with blanks in its path, and what npm and a person make of it. */
let root: string
let directory: string
const at = (...names: string[]) => join(root, ...names)

beforeAll(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), "raftcached-test it's-")))
  directory = at('my project', 'node_modules', 'raftcached', 'dist', 'bin')
  const bin = at('my project', 'node_modules', '.bin')
  for (const folder of [directory, bin, at('global'), at('other')]) {
    mkdirSync(folder, { recursive: true })
  }
  for (const name of ['store', 'raftcached']) {
    const program = join(directory, `${name}.ts`)
    writeFileSync(program, '#!/bin/sh\necho "this one"\n')
    chmodSync(program, 0o755)
    symlinkSync(program, join(bin, name))
    symlinkSync(program, at('global', name))
    writeFileSync(at('other', name), "a stranger's")
  }
})

afterAll(() => rmSync(root, { recursive: true }))

const node = process.execPath
const start = (argv1: string, ...path: string[]) => ({ directory, argv1, path, node })
const inShell = (line: string) => execFileSync('sh', ['-c', line], { cwd: '/', encoding: 'utf8' })

test('the program is shown by name alone if it is in the PATH', () => {
  const line = programCommand(start(at('global', 'store'), at('none'), at('global')))
  expect(line).toBe('raftcached')
})

test('the program is shown by path if its name is shadowed, or is only in the PATH of npx', () => {
  const bin = at('my project', 'node_modules', '.bin')
  for (const path of [[at('other'), at('global')], [bin], []]) {
    const line = programCommand(start(join(bin, 'store'), ...path))
    expect(line).toContain('my project')
    expect(inShell(`${line} get k`)).toBe('this one\n')
  }
})

test('the program is shown with node if its file was run directly', () => {
  const program = join(directory, 'raftcached.ts')
  const [known, unknown] = [[dirname(node)], []].map((path) =>
    programCommand(start(join(directory, 'store.ts'), ...path)),
  )
  expect(known?.startsWith("node '")).toBe(true)
  expect(unknown?.startsWith(`${node} '`)).toBe(true)
  expect(inShell(`printf %s ${unknown}`)).toBe(node + program)
})
