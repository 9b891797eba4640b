import { expect, test } from 'vitest'
import type { Reader } from '../../../../../src/server/read/reads.ts'
import type { Replica } from '../../../../../src/server/replica/replica.ts'
import type { ReadsAnswer } from '../../../../../src/server/shards/routing/reads-for-others.ts'
import { ReadsForOthers } from '../../../../../src/server/shards/routing/reads-for-others.ts'

test('a later request is not answered from an older state', () => {
  const waiting: Reader[] = []
  let casUnique = 1
  let isLeased = false
  const node = {
    canReadNow: () => isLeased,
    barrier: (reader: Reader) => void waiting.push(reader),
    clocks: { wallS: 0 },
    hasHash: () => true,
    raft: { logTimeMs: 0 },
    policy: {
      isClear: true,
      itemsFor: () => ({ get: () => ({ value: Buffer.alloc(0), expiresAtMs: 0, casUnique }) }),
    },
  }
  const reads = new ReadsForOthers(node as unknown as Replica)
  const seen: string[] = []
  const ask = (id: number) => {
    const question = { type: 'reads', from: 'a', to: 'b', id, keys: ['k'] } as const
    const note = ({ items }: ReadsAnswer) => {
      const [item] = items
      seen.push(`${id}: ${item && item !== 'moved' ? item.casUnique : item}`)
    }
    reads.answer(question, note)
  }
  ask(1) // not all that is committed is applied yet
  isLeased = true
  ask(2)
  casUnique = 2
  for (const { done } of waiting.splice(0)) done(null)
  expect(seen).toEqual(['1: 2', '2: 2'])
  ask(3)
  expect(seen).toHaveLength(3)
})
