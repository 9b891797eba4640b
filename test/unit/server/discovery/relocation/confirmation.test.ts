/**
 * Which confirmations a copied directory needs before it may take part, and its state afterwards.
 */
import { expect, test } from 'vitest'
import {
  Confirmation,
  type Position,
} from '../../../../../src/server/discovery/relocation/confirmation.ts'
import type { InquiryResp } from '../../../../../src/server/peers/peer-messages.ts'

const NOW_MS = 1_000

/** Voters, and learners in brackets. */
function position(members: string, term = 1, index = 10): Position {
  return {
    term,
    last: { term, index },
    members: members.split(' ').map((word) => {
      const id = word.replace(/[()]/g, '')
      return { id, voter: id === word, sip: id, sport: 1 }
    }),
  }
}

class Copy {
  readonly confirmation: Confirmation

  constructor(own: Position, knownMs = 0) {
    this.confirmation = new Confirmation('a', own, knownMs)
  }

  hear(from: string, position: Position, answer: Partial<InquiryResp> = {}) {
    const { settledMs } = this.confirmation
    const whole = { type: 'inquiryResp', from, to: 'a', life: 'x', settledMs, at: null } as const
    return this.confirmation.answered(
      { ...whole, verdict: 'alone', knownMs: 0, ...position, ...answer },
      NOW_MS,
    )
  }
}

test('every other voter must see no duplicate, and then acknowledge this process', () => {
  const three = position('a b c')
  const copy = new Copy(three)
  expect(copy.hear('b', three, { verdict: 'listening' })).toEqual({
    kind: 'asking',
    missing: ['b', 'c'],
  })
  expect(copy.hear('b', three)).toEqual({ kind: 'asking', missing: ['c'] })
  expect(copy.confirmation.settledMs).toBe(0)
  expect(copy.hear('c', three)).toEqual({ kind: 'asking', missing: ['b', 'c'] })
  expect(copy.confirmation.settledMs).toBe(NOW_MS)
  copy.hear('c', three, { settledMs: 0 }) // it was on its way
  copy.hear('b', position('a b c', 3, 8))
  expect(copy.hear('c', position('a b c', 2, 99), { term: 5 })).toEqual({
    kind: 'settled',
    term: 5,
    repairTarget: { term: 3, index: 8 },
  })
})

test('one voter that sees a duplicate blocks the confirmation', () => {
  const copy = new Copy(position('a b c'))
  copy.hear('b', position('a b c'))
  const answer = { verdict: 'another', at: 'there:1' } as const
  expect(copy.hear('c', position('a b c'), answer)).toEqual({
    kind: 'another',
    at: 'there:1',
    toldBy: 'c',
  })
})

test('the most up-to-date log determines the voters', () => {
  const copy = new Copy(position('a b c'))
  const now = position('a b d e', 4)
  expect(copy.hear('b', now)).toEqual({ kind: 'asking', missing: ['d', 'e'] })
  copy.hear('d', now)
  copy.hear('e', position('a b c', 3))
  expect(copy.confirmation.settledMs).toBe(NOW_MS)
})

test('one of two voters may have promoted a learner to be the third', () => {
  const copy = new Copy(position('a b (c)'))
  expect(copy.hear('b', position('a b (c)'))).toEqual({ kind: 'asking', missing: ['c'] })
})

test('if no peer is known, an operator must confirm', () => {
  expect(new Copy(position('a')).confirmation.progress).toEqual({ kind: 'nobody' })
})

test('a confirmation is later than all earlier ones of that server, whatever the clocks say', () => {
  const copy = new Copy(position('a b'), 5_000)
  copy.hear('b', position('a b'), { knownMs: 7_000 })
  expect(copy.confirmation.settledMs).toBe(7_001)
})
