/** Chooses the lines whose guards are disabled, and the tests that should notice. Pure. */
import { basename, dirname, join } from 'node:path'

/** A module, or some of its lines. Paths are relative to the top of the checkout. */
export interface Scope {
  readonly file: string
  readonly lines?: readonly [first: number, last: number]
}

export interface TestFile {
  readonly file: string
  readonly text: string
}

/** The tests of other directories start processes, in which no guard is disabled. Fastest first. */
export const TEST_DIRECTORIES: readonly string[] = [
  'test/unit/',
  'test/integration/',
  'test/simulation/',
]

/** The browser runs `src/page`. */
export function isMutable(file: string): boolean {
  return /^(src|bin)\/.*\.ts$/.test(file) && !/^src\/page\/|\.d\.ts$/.test(file)
}

/** @param text `PATH`, `PATH:LINE` or `PATH:FIRST-LAST`. */
export function parseScope(text: string): Scope {
  const [, file, first, last = first] = /^(.+):(\d+)(?:-(\d+))?$/.exec(text) ?? []
  return file ? { file, lines: [Number(first), Number(last)] } : { file: text }
}

/** @param diff The output of `git diff --unified=0 --no-prefix`. @returns the new and changed lines. */
export function scopesOfDiff(diff: string): Scope[] {
  const scopes: Scope[] = []
  let file = ''
  for (const line of diff.split('\n')) {
    if (line.startsWith('+++ ')) file = line.slice('+++ '.length)
    const [, first, count = '1'] = /^@@ \S+ \+(\d+)(?:,(\d+))? @@/.exec(line) ?? []
    if (first && count !== '0' && isMutable(file))
      scopes.push({ file, lines: [Number(first), Number(first) + Number(count) - 1] })
  }
  return scopes
}

/**
 * The tests that import one of the modules themselves, or are named after it or its directory.
 * Indirect imports do not count, because every simulated test imports the whole server.
 */
export function relatedTests(modules: readonly string[], tests: readonly TestFile[]): string[] {
  const names = modules.flatMap((file) => [basename(file, '.ts'), basename(dirname(file))])
  const isRelated = ({ file, text }: TestFile): boolean =>
    names.includes(basename(file, '.test.ts')) ||
    [...text.matchAll(/ from '(\.[^']+)'/g)].some(([, path = '']) =>
      modules.includes(join(dirname(file), path)),
    )
  return tests.filter(isRelated).map(({ file }) => file)
}
