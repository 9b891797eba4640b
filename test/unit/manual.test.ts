/** The conventions of the manual that CONTRIBUTING.md states. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { excerptOf } from '../support/docs/excerpts.ts'
import { PAGES } from '../support/docs/transcripts.ts'
import { ROOT } from '../support/root.ts'

const read = (page: string): string => readFileSync(join(ROOT, page), 'utf8')

test('every guide begins with what the reader will have', () => {
  const guides = PAGES.filter((page) => page.startsWith('docs/guides/'))
  expect(guides.length).toBeGreaterThan(10)
  expect(guides.filter((page) => !/^# .*\n\nAt the end of this guide/.test(read(page)))).toEqual([])
})

test('no page has a plain shell block, which no test would check', () => {
  expect(PAGES.filter((page) => /^```(sh|bash)$/m.test(read(page)))).toEqual([])
})

test.each([
  ['…\nitems\n…', '…\nitems   12\n…'],
  ['healthy\n…\nup 7 s', 'healthy\n…\nup 30 s'],
  ['…\nhealthy\n…', '…\nhealthy\n…'],
  ['…\nmissing\n…', 'healthy\nitems   12\nup 30 s'],
  ['…\nitems', 'healthy\nitems   12\nup 30 s'],
])('a page that shows %j gets the output %j', (shown, expected) => {
  expect(excerptOf('healthy\nitems   12\nup 30 s', shown)).toBe(expected)
})

test('the changelog has the current version', () => {
  const { version } = JSON.parse(read('package.json'))
  expect(read('CHANGELOG.md')).toContain(`\n## ${version}\n`)
})
