import os from 'node:os'
import { expect, test } from 'vitest'
import { isOutOfSpace } from '../../../src/io/io.ts'

test('a full disk and an exceeded quota, which Node does not name, are both out of space', () => {
  const failed = (fields: object) => Object.assign(new Error('write'), fields)
  const { EDQUOT, ENOSPC } = os.constants.errno
  expect(isOutOfSpace(failed({ code: 'ENOSPC', errno: -ENOSPC }))).toBe(true)
  expect(isOutOfSpace(failed({ code: `Unknown system error -${EDQUOT}`, errno: -EDQUOT }))).toBe(
    true,
  )
  expect(isOutOfSpace(failed({ code: 'EIO' }))).toBe(false)
  expect(isOutOfSpace('ENOSPC')).toBe(false)
})
