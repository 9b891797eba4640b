import { constants } from 'node:os'
import { expect, test } from 'vitest'
import { explainData } from '../../../../bin/lib/data-errors.ts'

const failure = (fields: object) => Object.assign(new Error('what the system says'), fields)
const explain = (fields: object) => (explainData('data/a', failure(fields)) as Error).message

test('names the path, what is wrong with it and what to do', () => {
  expect(explain({ code: 'ENOSPC', syscall: 'write' })).toBe(
    "data/a can't be written, its disk is full: make room, or choose a --data on another disk (ENOSPC)",
  )
  expect(explain({ code: 'ENOSPC', syscall: 'open', path: 'data/a/vote' })).toMatch(
    /^data\/a\/vote can't be written, its disk is full/,
  )
  expect(explain({ code: 'EINVAL', syscall: 'fsync' })).toMatch(/^data\/a can't be synced/)
  const errno = -constants.errno.EDQUOT
  const code = `Unknown system error ${errno}`
  expect(explain({ code, errno, syscall: 'write' })).toMatch(/^data\/a can't be .* quota .*EDQUOT/)
})

test('leaves unrelated errors unchanged', () => {
  for (const fields of [
    { code: 'EADDRINUSE', syscall: 'listen', port: 1 },
    { code: 'EINVAL', syscall: 'write' },
    { code: 'ENOENT', syscall: 'open', path: 'users' },
    {},
  ]) {
    const error = failure(fields)
    expect(explainData('data/a', error)).toBe(error)
  }
})
