import { expect, test } from 'vitest'
import { migrationStateOf } from '../../../../../src/protocol/cluster/shard-map.ts'
import type { MigrationState } from '../../../../../src/protocol/cluster/shard-state.ts'
import { assertTransition } from '../../../../../src/server/shards/migration/transition.ts'

function stateWith(changes: Partial<MigrationState>) {
  const position = { index: 0, count: 2 }
  const moves: MigrationState = { ...migrationStateOf(position), epoch: 3, ranges: [[0, 99]] }
  return { ...position, moves: { ...moves, ...changes } }
}

const OUTGOING = { id: 4, range: [90, 99], to: 'c-1' } as const

test('a shard may give up the range that it migrates', () => {
  const next = stateWith({ epoch: 4, ranges: [[0, 89]], gift: OUTGOING })
  expect(() => assertTransition(stateWith({}), next)).not.toThrow()
})

test.each<[Partial<MigrationState>, RegExp]>([
  [{ epoch: 4, gift: OUTGOING }, /ranges overlap .*ranges \[\[0,99\]\]/],
  [{ epoch: 2 }, /epoch decreases .*epochBefore 3, epoch 2/],
  [{ ranges: [[0, 89]] }, /change within an epoch/],
])('a change by %j is a violation', (changes, message) => {
  expect(() => assertTransition(stateWith({}), stateWith(changes))).toThrow(message)
})

test('an invalid state from the log does not stop the next leader', () => {
  const invalid = stateWith({ gift: OUTGOING })
  expect(() => assertTransition(invalid, invalid)).not.toThrow()
})

test('an epoch that a faulty peer has exhausted does not stop the leader', () => {
  const epoch = Number.MAX_SAFE_INTEGER + 1
  const next = stateWith({ epoch: epoch + 1, ranges: [[0, 89]], gift: OUTGOING })
  expect(() => assertTransition(stateWith({ epoch }), next)).not.toThrow()
})
