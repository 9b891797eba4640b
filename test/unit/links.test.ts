/** Checks the links between Markdown pages, and the pages that source files mention. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { ROOT } from '../support/root.ts'

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

function filesIn(directories: readonly string[], pattern: RegExp): string[] {
  return directories
    .flatMap((directory) =>
      readdirSync(join(ROOT, directory), { recursive: true, encoding: 'utf8' }).map((name) =>
        join(directory, name),
      ),
    )
    .filter((path) => pattern.test(path))
}

const MANUAL = filesIn(['docs'], /\.md$/)
const PAGES = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  ...MANUAL,
  ...filesIn(['examples', 'test'], /\.md$/),
]
const SOURCES = filesIn(
  ['src', 'bin', 'bench', 'examples', 'packaging', 'test'],
  /(\.(ts|mjs|json|html|ya?ml|service|env)|Dockerfile)$/,
)

const proseOf = (page: string): string => read(page).replace(/^ *```[\s\S]*?^ *```$/gm, '')

/** The anchors that GitHub generates for the page's headings. */
function anchorsOf(page: string): string[] {
  const counts = new Map<string, number>()
  return [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, title = '']) => {
    const slug = title
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-')
    const count = counts.get(slug) ?? 0
    counts.set(slug, count + 1)
    return count === 0 ? slug : `${slug}-${count}`
  })
}

/** The targets of the page's relative links, as paths from the root. */
function linksOf(page: string): string[] {
  const prose = proseOf(page).replace(/`[^`\n]*`/g, '')
  return [...prose.matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, target = '']) => target)
    .filter((target) => !/^[a-z]+:/.test(target))
    .map((target) => (target.startsWith('#') ? page + target : join(dirname(page), target)))
}

function exists(target: string): boolean {
  const [path = '', anchor] = target.split('#')
  return existsSync(join(ROOT, path)) && (anchor === undefined || anchorsOf(path).includes(anchor))
}

function broken(files: readonly string[], targetsOf: (file: string) => string[]): string[] {
  return files.flatMap((file) =>
    targetsOf(file)
      .filter((target) => !exists(target))
      .map((target) => `${file}: ${target}`),
  )
}

test('every link leads to an existing file and heading', () => {
  expect(PAGES.flatMap(linksOf).length).toBeGreaterThan(100)
  expect(broken(PAGES, linksOf)).toEqual([])
})

test('every page that a source file mentions exists', () => {
  const mentionsOf = (file: string): string[] =>
    read(file).match(/(?<![\w/])docs\/[\w/-]+\.md(#[\w-]+)?/g) ?? []
  expect(SOURCES.flatMap(mentionsOf).length).toBeGreaterThan(10)
  expect(broken(SOURCES, mentionsOf)).toEqual([])
})

test('source files name pages and sections by their paths, because titles are not checked', () => {
  const byTitle = /the guide ["']|["'] in (the \w+ guide|docs\/)/
  expect(SOURCES.filter((file) => byTitle.test(read(file)))).toEqual([])
})

test('the index links to every page of the manual', () => {
  const linked = new Set(['docs/README.md', ...linksOf('docs/README.md')])
  expect(MANUAL.filter((page) => !linked.has(page))).toEqual([])
})
