/** The commands of the manual work, and print what the pages show. */
import { describe, expect, test } from 'vitest'
import { isExcerpt, shapeOf } from '../../support/docs/excerpts.ts'
import {
  canRunPages,
  PAGE_TIMEOUT_MS,
  PAGES,
  runPage,
  type Step,
  stepsOf,
} from '../../support/docs/transcripts.ts'

/** Replies with stored values, which are the same in every run. */
const EXACT = /client (get|read|set|incr|cas) |\| nc |\/v1\/keys|\/metrics|echo \$\?/
/** Reports whose later lines depend on elections, timing and the machine. */
const REPORT = /raftcached (status|shards|verify data)/

/** What must not differ between runs. Items of equal size are listed in any order. */
function stablePartOf({ command, output }: Step): string[] {
  if (EXACT.test(command)) return [command, output]
  const lines = shapeOf(output).split('\n')
  if (isExcerpt(output)) return [command, ...lines]
  return [command, ...(REPORT.test(command) ? lines.slice(0, 1) : lines.sort())]
}

test('the pages have commands with output', () => {
  expect(PAGES.flatMap(stepsOf).filter(({ output }) => output !== '').length).toBeGreaterThan(100)
})

describe.skipIf(!canRunPages())('the output is current', () => {
  for (const page of PAGES.filter((each) => stepsOf(each).length > 0)) {
    test(page, { timeout: PAGE_TIMEOUT_MS + 5_000 }, async () => {
      const hint = `if the change is intended, run: npm run docs -- output ${page}`
      expect((await runPage(page)).map(stablePartOf), hint).toEqual(stepsOf(page).map(stablePartOf))
    })
  }
})
