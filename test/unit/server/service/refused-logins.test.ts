import { expect, test } from 'vitest'
import { RefusedLogins } from '../../../../src/server/service/refused-logins.ts'
import { ManualTimers } from '../../../support/io/manual-timers.ts'

test('repeated wrong passwords are logged periodically, with their count', () => {
  const timers = new ManualTimers()
  const lines: string[] = []
  const warn = (_: object, line: string) => void lines.push(line)
  const refused = new RefusedLogins(timers, { info: warn, warn, error: warn })
  const newLines = (ms: number) => {
    timers.advance(ms)
    return lines.splice(0)
  }
  refused.add({ host: 'a', port: 1 })
  expect(newLines(0)).toEqual(['wrong password from a:1'])
  for (let port = 1; port <= 1_000; port++) refused.add({ host: 'b', port })
  expect(newLines(9_999)).toEqual([])
  expect(newLines(1)).toEqual(['wrong password from b:1000, and 999 more in the last 10 s'])
  refused.add({ host: 'c', port: 1 })
  expect(newLines(9_999)).toEqual([])
  expect(newLines(1)).toEqual(['wrong password from c:1'])
  // After a quiet time the next one is logged at once, and no timer is left.
  expect(newLines(10_000)).toEqual([])
  expect(timers.waitingCount).toBe(0)
  refused.add({ host: 'unix:/run/s', port: 0 })
  expect(newLines(0)).toEqual(['wrong password from unix:/run/s'])
})
