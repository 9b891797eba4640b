/** The conventions of the manual that CONTRIBUTING.md states. */
import { expect, test } from 'vitest'
import { excerptOf } from '../support/docs/excerpts.ts'
import { readPage } from '../support/docs/pages.ts'
import { MANUAL, PAGES } from '../support/docs/transcripts.ts'

const { version } = JSON.parse(readPage('package.json'))

/** Each match with its page. The targets of links do not count, because the reader does not see them. */
function mentionsOf(pattern: RegExp, pages: readonly string[]): string[] {
  expect(pages).not.toEqual([])
  return pages.flatMap((page) => {
    const text = readPage(page).replace(/\]\([^)]*\)/g, ']')
    return (text.match(pattern) ?? []).map((match) => `${page}: ${match}`)
  })
}

test('every guide begins with what the reader will have', () => {
  const guides = PAGES.filter((page) => page.startsWith('docs/guides/'))
  expect(guides.length).toBeGreaterThan(10)
  expect(
    guides.filter((page) => !/^# .*\n\nAt the end of this guide/.test(readPage(page))),
  ).toEqual([])
})

test('no page has a plain shell block, which no test would check', () => {
  expect(PAGES.filter((page) => /^```(sh|bash)$/m.test(readPage(page)))).toEqual([])
})

test('the pages for a site mention no part of a dedicated cluster', () => {
  const pages = MANUAL.filter((page) =>
    /^docs\/(tutorial|guarantees|performance|guides)\b/.test(page),
  )
  const parts = /shard|addlb|addsrv|(?<!reverse )\bprox(y|ies)|(?<!web )load balancer/gi
  expect(mentionsOf(parts, pages)).toEqual([])
})

test('only the changelog and the formats mention earlier versions', () => {
  const earlier = (readPage('CHANGELOG.md').match(/(?<=^## )\d+\.\d+\.\d+$/gm) ?? [])
    .filter((each) => each !== version)
    .map((each) => each.replaceAll('.', '\\.'))
  const pattern = new RegExp(`(?<![\\d.])(${earlier.join('|')})(?!\\.?\\d)`, 'g')
  const pages = ['README.md', 'CONTRIBUTING.md', 'SECURITY.md', ...MANUAL].filter(
    (page) => page !== 'docs/internals/formats.md',
  )
  expect(mentionsOf(pattern, pages)).toEqual([])
})

test('only the figures name the current version, so that a release changes no other page', () => {
  const pages = ['README.md', ...MANUAL].filter((page) => !/(performance|formats)\.md$/.test(page))
  // An IP address can contain the same digits.
  const pattern = new RegExp(`(?<![\\d.])${RegExp.escape(version)}(?!\\.?\\d)`, 'g')
  expect(mentionsOf(pattern, pages)).toEqual([])
})

test('the design pages mention no protocol version', () => {
  const pages = MANUAL.filter((page) => page.startsWith('docs/internals/design/'))
  expect(mentionsOf(/protocols? (versions? )?\d+/gi, pages)).toEqual([])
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
  expect(readPage('CHANGELOG.md')).toContain(`\n## ${version}\n`)
})
