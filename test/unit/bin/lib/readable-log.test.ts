import { expect, test } from 'vitest'
import { createReadable } from '../../../../bin/lib/readable-log.ts'

const FORGED = 'x\n12:00:00.000 INFO (srv-1): all is well \x1b[2J\u202e'
const ESCAPED = 'x\\n12:00:00.000 INFO (srv-1): all is well \\x1b[2J\\xe2\\x80\\xae'

test('untrusted text cannot forge a log line in the message, in a field or outside JSON', () => {
  const readable = createReadable({ colorize: false, singleLine: true })
  const line = JSON.stringify({ level: 40, time: 0, name: 'srv-1', who: FORGED, msg: FORGED })
  const shown = readable(`${line}\n`)
  expect(shown.split('\n')).toEqual([expect.stringContaining(ESCAPED), ''])
  expect(shown).not.toContain('\x1b')
  expect(readable('Error: it\tcrashed\x1b[2J')).toBe('Error: it\\tcrashed\\x1b[2J\n')
  expect(readable('5')).toBe('5\n')
})
