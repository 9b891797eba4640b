import { expect, test } from 'vitest'
import { DecoderMemory, Loan, SPARE_BYTES_MAX } from '../../../src/protocol/buffer-pool.ts'

const NOTHING = Buffer.alloc(0)

test('a loan has the requested length, and wastes at most an eighth', () => {
  for (let length = 4_096; length < 5_000_000; length += 1 + (length >> 4)) {
    const loan = Loan.take(length)
    expect(loan.bytes).toHaveLength(length)
    expect(loan.bytes.buffer.byteLength).toBeLessThanOrEqual(length * 1.125)
    loan.release()
  }
})

test('memory is lent again only after its release, which happens once', () => {
  const first = Loan.take(10_000)
  const { buffer } = first.bytes
  expect(Loan.take(10_000).bytes.buffer === buffer).toBe(false)
  first.release()
  expect(() => first.release()).toThrow('released twice')
  expect(Loan.take(10_001).bytes.buffer === buffer).toBe(true)
})

test('a batch never gets the mapped memory of a long request', () => {
  const request = Loan.take(2 ** 20, 'request')
  expect(request.bytes.buffer).toHaveProperty('resizable', true)
  request.release()
  expect(Loan.take(2 ** 20).bytes.buffer).toHaveProperty('resizable', false)
})

test('the pool keeps a bounded amount of unused memory', () => {
  const take = () => Array.from({ length: 300 }, () => Loan.take(65_536))
  const loans = take()
  const before = new Set(loans.map(({ bytes }) => bytes.buffer))
  for (const loan of loans) loan.release()
  const reused = take().filter(({ bytes }) => before.has(bytes.buffer))
  expect(reused.length).toBeGreaterThan(0)
  expect(reused.length * 65_536).toBeLessThanOrEqual(SPARE_BYTES_MAX)
})

test("a decoder's buffers are released when it settles, except the one in use", () => {
  const memory = new DecoderMemory()
  memory.beginChunk()
  const [spent, kept] = [memory.take(20_000), memory.take(20_000)]
  memory.idle()
  memory.settle(kept)
  const lent = [Loan.take(20_000), Loan.take(20_000)].map(({ bytes }) => bytes.buffer)
  expect([lent.includes(spent.buffer), lent.includes(kept.buffer)]).toEqual([true, false])
  memory.beginChunk()
  memory.settle(NOTHING)
  expect(Loan.take(20_000).bytes.buffer === kept.buffer).toBe(true)
})
