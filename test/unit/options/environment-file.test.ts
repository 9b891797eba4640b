/** serve.env is read as systemd reads it. */
import { expect, test } from 'vitest'
import { parseEnvironmentFile, withVariables } from '../../../src/options/environment-file.ts'
import { ENVIRONMENT_FILES } from '../../support/environment-files.ts'

test.each(ENVIRONMENT_FILES)('%j sets %j, and can be edited', (text, value) => {
  const before = parseEnvironmentFile(text, 252)
  expect(before.A).toBe(value)
  for (const change of [{ A: 'a "$\\' }, { C: '1' }]) {
    expect(parseEnvironmentFile(withVariables(text, 252, change), 252)).toEqual({
      ...before,
      ...change,
    })
  }
})

test('a backslash continues a comment only before systemd 254', () => {
  expect([253, 254].map((version) => parseEnvironmentFile('# a\\\nA=1', version).A)).toEqual([
    undefined,
    '1',
  ])
})

test('no line is appended within a quotation', () => {
  expect(() => withVariables('A="a\n', 252, { B: '1' })).toThrow('in A is never closed')
})
