import { expect, test } from 'vitest'
import { hasAbsoluteTime, withTimeLeft } from '../../../../src/protocol/commands/absolute-times.ts'
import { isCanonical } from '../../../../src/protocol/commands/commands.ts'

const WALL_S = 1_800_000_000
/** Log time is two hours ahead of the clocks. */
const now = { wallMs: WALL_S * 1_000 + 250, aheadMs: 7_200_000 }
const DAY_S = 86_400

test.each([
  ['a time that is left in seconds', `set k 7 ${WALL_S + 60} 1\r\nx\r\n`, 'set k 7 60 1\r\nx\r\n'],
  ['a time that is over', `set k 0 ${WALL_S - 60} 1\r\nx\r\n`, 'set k 0 -1 1\r\nx\r\n'],
  [
    'a time after more than 30 days, in log time',
    `cas k 0 ${WALL_S + 40 * DAY_S} 1 5 stale\r\nx\r\n`,
    `cas k 0 ${WALL_S + 40 * DAY_S + 7_200} 1 5 stale\r\nx\r\n`,
  ],
  ['touch', `touch k ${WALL_S + 5}\r\n`, 'touch k 5\r\n'],
  ['flush_all', `flush_all ${WALL_S + 5}\r\n`, 'flush_all 5\r\n'],
  [
    'flush_all of the past, which is not due',
    `flush_all ${WALL_S - 5}\r\n`,
    'flush_all 2592001\r\n',
  ],
  [
    'options',
    `get k exptime=${WALL_S + 9} vivify=30 recache=${WALL_S + 8}\r\n`,
    'get k exptime=9 vivify=30 recache=8\r\n',
  ],
  ['the end of time', 'touch k 99999999999\r\n', 'touch k 99999999999\r\n'],
])('%s', (_, command, expected) => {
  const after = withTimeLeft(Buffer.from(command), now)
  expect(after.toString()).toBe(expected)
  expect(isCanonical(after)).toBe(true)
})

test.each([
  'set k 0 0 1\r\nx\r\n',
  'set k 0 2592000 1\r\nx\r\n',
  `set exptime=${WALL_S} ${WALL_S} 0 1\r\nx\r\n`,
  'touch k -1\r\n',
  `incr k ${WALL_S}\r\n`,
  'delete k\r\n',
  'flush_all 0\r\n',
])('%j stays the same bytes', (text) => {
  const command = Buffer.from(text)
  expect(withTimeLeft(command, now)).toBe(command)
})

test('a batch of plain commands is scanned', () => {
  const sets = 'set a 0 0 1\r\nx\r\ndelete a\r\n'
  expect(hasAbsoluteTime(Buffer.from(sets))).toBe(false)
  expect(hasAbsoluteTime(Buffer.from(`${sets}set b 0 ${WALL_S} 1\r\nx\r\n`))).toBe(true)
})
