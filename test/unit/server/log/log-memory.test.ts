import { expect, test } from 'vitest'
import { LogMemory } from '../../../../src/server/log/log-memory.ts'

/** Fills so many bytes. @returns the piece they stand in. */
function fill(memory: LogMemory, length: number): Buffer {
  memory.reserve(length)
  const { bytes, used } = memory
  bytes.fill('x', used, used + length)
  memory.used += length
  return bytes
}

test('a buffer is filled to its end before the next is used', () => {
  const memory = new LogMemory(100)
  const first = fill(memory, 60)
  expect(fill(memory, 40)).toBe(first)
  const second = fill(memory, 1)
  expect(second).not.toBe(first)
  expect(second).toHaveLength(100)
})

test('a record longer than a buffer gets a single-use buffer', () => {
  const memory = new LogMemory(100)
  fill(memory, 1)
  const long = fill(memory, 101)
  expect(long).toHaveLength(101)
  fill(memory, 1)
  memory.release(10, 9)
  expect(fill(memory, 100)).toHaveLength(100)
  expect(long.length).toBe(0) // it has been freed
})

test('a buffer is reused once its contents have no readers', () => {
  const memory = new LogMemory(100)
  const first = fill(memory, 100)
  const second = fill(memory, 100)
  memory.release(1, 7)
  memory.release(7, 20)
  expect(fill(memory, 100)).not.toBe(first)
  expect(first.equals(Buffer.alloc(100, 'x'))).toBe(true)
  memory.release(8, 20)
  expect(first.equals(Buffer.alloc(100))).toBe(true)
  expect(fill(memory, 100)).toBe(first)
  expect(second.equals(Buffer.alloc(100, 'x'))).toBe(true)
  memory.release(21, 30)
  expect(fill(memory, 100)).toBe(second)
})

test('a buffer that is never released is left to the garbage collector', () => {
  const memory = new LogMemory(100)
  const first = fill(memory, 100)
  for (let at = 0; at < 100; at++) fill(memory, 100)
  memory.release(2, 1)
  expect(first.equals(Buffer.alloc(100, 'x'))).toBe(true)
})
