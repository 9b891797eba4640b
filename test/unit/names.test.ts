/** Conventions that the linter cannot check. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ROOT } from '../support/root.ts'

const sources = ['src', 'bin'].flatMap((folder) =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(folder, name))
    .map((file) => ({ file, text: readFileSync(join(ROOT, file), 'utf8') })),
)

const EXPORT = /^export (?:async |abstract )?(?:type|interface|class|function\*?|const) (\w+)/gm
/** Each subcommand has a `register`. The web page cannot import the other two. */
const SHARED_NAMES = ['register', 'KEYS_PATH', 'counted']

test('no two files export the same name', () => {
  const files = new Map<string, Set<string>>()
  for (const { file, text } of sources) {
    for (const [, name = ''] of text.matchAll(EXPORT)) {
      files.set(name, (files.get(name) ?? new Set<string>()).add(file))
    }
  }
  const repeated = [...files].filter(([, { size }]) => size > 1).map(([name]) => name)
  expect(repeated.sort()).toEqual(SHARED_NAMES.toSorted())
})

test('no literal is spread to keep its members on one line', () => {
  const wrong = sources.filter(({ text }) => /^\s*\.\.\.(\{.*\}|\[[^\]]*\]),$/m.test(text))
  expect(wrong.map(({ file }) => file)).toEqual([])
})

test('only server/relay has files and exports that are named after the relay', () => {
  const names = sources
    .filter(({ file }) => !file.startsWith('src/server/relay/'))
    .flatMap(({ file, text }) => [file, ...(text.match(EXPORT) ?? [])])
  expect(names.filter((name) => /relay/i.test(name))).toEqual([])
})
