import { expect, test } from 'vitest'
import { entryLines } from '../../../../bin/store/log.ts'
import { evictLine } from '../../../../src/protocol/commands/removal-lines.ts'
import { bytesOf } from '../../../../src/protocol/latin1.ts'
import { RecordWriter } from '../../../../src/server/log/record.ts'

test('--full prints each evicted key on a line, spelled as in the write that stored it', () => {
  const victims = ['100%é', 'a\r\nb'].map((key) => {
    return { key: bytesOf(key), casUnique: 7, expiresAtMs: 0 }
  })
  const payload = { kind: 'command', command: evictLine(victims) } as const
  const entry = new RecordWriter('cluster').createEntry({ term: 2, index: 9 }, 0, payload)
  expect(entryLines(entry, {})).toEqual([])
  expect(entryLines(entry, { full: true })).toEqual([
    '9 2 1970-01-01T00:00:00.000Z evict 100%é 7 0',
    '9 2 1970-01-01T00:00:00.000Z evict a\\r\\nb 7 0',
  ])
})
