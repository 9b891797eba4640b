import { expect, test } from 'vitest'
import { memberConditions } from '../../../src/admin/legacy-status.ts'
import { noted } from '../../../src/protocol/cluster/conditions.ts'

test.each([
  ['diskCorrupt', 'disk rots: 2 regions', 'has disk corruption: 2 regions'],
  ['logCorrupt', 'log damaged: fetching', 'has a corrupt log: fetching'],
  ['removalBlocked', 'shall leave, kept: no quorum', 'cannot be removed yet: no quorum'],
  ['duplicateServer', 'runs twice: also at h:1', 'has a duplicate process at h:1'],
] as const)(
  '%s keeps its text on the wire, and is shown in standard terms',
  (code, text, shown) => {
    const sent = noted([{ code, text }])
    expect(sent.note).toBe(text)
    expect(memberConditions(sent)).toEqual([{ code, text: shown }])
    expect(memberConditions({ note: text })).toEqual([{ code, text: shown }])
  },
)
