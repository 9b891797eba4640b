import { expect, test } from 'vitest'
import { describeConditions, noted } from '../../../../src/protocol/cluster/conditions.ts'

test.each([
  ['diskCorrupt', 'disk rots: 2 regions', 'has disk corruption: 2 regions'],
  ['logCorrupt', 'log damaged: fetching', 'has a corrupt log: fetching'],
  ['removalBlocked', 'shall leave, kept: no quorum', 'cannot be removed yet: no quorum'],
  ['duplicateServer', 'runs twice: also at h:1', 'has a duplicate process at h:1'],
] as const)(
  '%s keeps its text on the wire, and is shown in standard terms',
  (code, text, shown) => {
    expect(noted([{ code, text }]).note).toBe(text)
    expect(describeConditions([{ code, text }])).toBe(shown)
  },
)
