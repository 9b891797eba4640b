/** How two records of an item's use are combined. */
import { expect, test } from 'vitest'
import { itemUse, mergedUse, restoredUse } from '../../../../src/server/keystore/item-use.ts'

const SNAPSHOT_MS = 50

test.each([
  ["a reuse replaces the snapshot's time", itemUse(50, 0), itemUse(20, 2), itemUse(20, 2)],
  ["a write replaces the snapshot's time", itemUse(50, 0), itemUse(10, 0), itemUse(10, 0)],
  ["another snapshot's time does not spread", itemUse(10, 0), itemUse(90, 0), itemUse(10, 0)],
  ['a reuse is never forgotten', itemUse(20, 2), itemUse(90, 0), itemUse(20, 2)],
  ['the later reuse counts', itemUse(30, 2), itemUse(20, 2), itemUse(30, 2)],
  ['a later write keeps its time', itemUse(70, 0), itemUse(20, 2), itemUse(70, 2)],
  ['a single read is left to its hint', itemUse(70, 0), itemUse(70, 1), itemUse(70, 0)],
])('%s', (_, own, other, merged) => {
  expect(mergedUse(own, other, SNAPSHOT_MS)).toBe(merged)
})

test.each([
  ['a single read keeps its time', itemUse(70, 0), itemUse(80, 1), itemUse(80, 1)],
  ["a single read replaces the snapshot's time", itemUse(50, 0), itemUse(20, 1), itemUse(20, 1)],
  ['a later write keeps its time', itemUse(70, 0), itemUse(60, 1), itemUse(70, 1)],
  ['a replayed touch is not counted twice', itemUse(70, 1), itemUse(70, 1), itemUse(70, 1)],
  ['a reuse is never forgotten', itemUse(70, 2), itemUse(60, 1), itemUse(70, 2)],
  ['a saved reuse counts', itemUse(50, 0), itemUse(20, 2), itemUse(20, 2)],
])('after a restart, %s', (_, own, saved, restored) => {
  expect(restoredUse(own, saved, SNAPSHOT_MS)).toBe(restored)
})
