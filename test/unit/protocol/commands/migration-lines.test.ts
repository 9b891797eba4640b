import { expect, test } from 'vitest'
import {
  isKnownMigrationLine,
  itemToLoad,
  loadLine,
} from '../../../../src/protocol/commands/migration-lines.ts'

test('an item can migrate whatever bytes its key has', () => {
  const item = { flags: 1, leftMs: 2, casUnique: 3, marks: 0, flush: 4, value: Buffer.from('v') }
  for (let byte = 0; byte < 256; byte++) {
    const key = `a${String.fromCharCode(byte)}`
    const line = loadLine({ key, ...item })
    expect([byte, isKnownMigrationLine(line)]).toEqual([byte, true])
    expect(itemToLoad(line)).toEqual({ key, ...item })
  }
})
