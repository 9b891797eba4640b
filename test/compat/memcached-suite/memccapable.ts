/** Parses memccapable's output: a 40-column name, then `[pass]`, or `[FAIL]` and the assertion. */
import type { Subtest, TestResult } from './tap.ts'

/** Half are for each protocol. */
const TEST_COUNT = 54
const NAME = /(ascii [a-z ]{34}|binary [a-z ]{33})/

export function parseMemccapable(lines: Iterable<string>): TestResult {
  const [, ...parts] = [...lines].join('\n').split(NAME)
  const subtests: Subtest[] = []
  for (let at = 0; at + 1 < parts.length; at += 2) {
    const text = parts[at + 1] ?? ''
    subtests.push({
      number: subtests.length + 1,
      name: (parts[at] ?? '').trim(),
      isOk: text.includes('[pass]'),
      isSkipped: false,
      details: text.split('\n').filter((line) => line.includes('memcapable.cc')),
    })
  }
  return { planned: TEST_COUNT, skippedWhy: null, subtests }
}
