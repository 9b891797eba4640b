/** Every module begins with a comment that says what it is for. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ROOT } from '../support/root.ts'

/** A comment that is attached to a declaration describes that declaration, and is no header. */
const HEADER = /^(#!.*\n+)?\/\*\*((?!\*\/)[\s\S])+\*\/\n(\n|import |export (type )?[{*])/

test.each(['src', 'bin', 'packaging', 'bench'])('every module of %s has a header', (folder) => {
  const names = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
  const modules = names.filter((name) => /\.(ts|[cm]?js)$/.test(name))
  const read = (name: string): string => readFileSync(join(ROOT, folder, name), 'utf8')
  expect(modules).not.toEqual([])
  expect(modules.filter((name) => !HEADER.test(read(name)))).toEqual([])
})

test('only a comment about the whole file counts as a header', () => {
  expect("/** A job. */\nimport 'a'\n").toMatch(HEADER)
  expect('#!/usr/bin/env node\n/**\n * A job.\n */\n\nrun()\n').toMatch(HEADER)
  expect('/** A limit. */\nconst MAX = 1\n/** A job. */\n\n').not.toMatch(HEADER)
  expect("import 'a'\n/** A job. */\n\n").not.toMatch(HEADER)
})
