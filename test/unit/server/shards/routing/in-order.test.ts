import { expect, test } from 'vitest'
import { InOrder } from '../../../../../src/server/shards/routing/in-order.ts'

test('a lower turn goes first, and the others learn that they were overtaken', () => {
  const order = new InOrder()
  const ran: string[] = []
  const add = (name: string, turn: number) => {
    return order.add(
      (isOvertaken) => void ran.push(isOvertaken ? `${name}, overtaken` : name),
      turn,
    )
  }
  const [b, c] = [add('b', 2), add('c', 2)]
  const a = add('a', 1)
  const d = add('d', 2)
  b.ready()
  d.ready()
  expect(ran).toEqual([])
  a.ready()
  expect(ran).toEqual(['a', 'b, overtaken'])
  c.again()
  c.ready()
  expect(ran.slice(2)).toEqual(['c, overtaken', 'd, overtaken'])
})
