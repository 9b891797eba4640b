/** Values that belong to log entries, added in any order. */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByEntry } from '../../../../src/server/requests/unapplied.ts'

test('a value stays until the last of its entries is dropped', () => {
  const index = fc.integer({ min: 1, max: 9 })
  const steps = fc.array(fc.tuple(fc.constantFrom('a', 'b', 'c', null), index))
  fc.assert(
    fc.property(steps, (all) => {
      const byEntry = new ByEntry<string>()
      const model = new Map<string, number>()
      for (const [value, at] of all) {
        if (value === null) {
          byEntry.dropThrough(at)
          for (const [each, last] of model) if (last <= at) model.delete(each)
        } else {
          byEntry.add(value, at)
          model.set(value, Math.max(at, model.get(value) ?? 0))
        }
        for (const each of 'abc') expect(byEntry.indexOf(each)).toBe(model.get(each) ?? 0)
        expect(byEntry.isEmpty).toBe(model.size === 0)
      }
    }),
  )
})
