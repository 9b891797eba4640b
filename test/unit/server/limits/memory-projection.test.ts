import { expect, test } from 'vitest'
import { itemBytes } from '../../../../src/server/keystore/item-store.ts'
import { MemoryProjection } from '../../../../src/server/limits/memory-projection.ts'

/** A projection from a store that holds only `k`, or nothing. */
function projectionOf(value: string | null, ...lines: string[]): MemoryProjection {
  const projection = new MemoryProjection({
    bytes: sizeOf(value?.length ?? null),
    lookUp: (key) => (key === 'k' && value !== null ? Buffer.from(value) : undefined),
  })
  for (const line of lines) projection.add(Buffer.from(line))
  return projection
}

function sizeOf(valueBytes: number | null): number {
  return valueBytes === null ? 0 : itemBytes(1, valueBytes)
}

function store(verb: string, bytes: number, rest = ''): string {
  return `${verb} k 0 0 ${bytes}${rest}\r\n${'x'.repeat(bytes)}\r\n`
}

const OLD = 'x'.repeat(40)

test.each<[string, string | null, number | null]>([
  [store('set', 100), null, 100],
  [store('add', 100), null, 100],
  [store('append', 100, ' vivify=0'), null, 100],
  ['incr k 1 vivify=0\r\n', null, 1],
  ['get k vivify=30\r\n', null, 0],
  [store('replace', 100), null, null],
  [store('cas', 100, ' 7'), null, null],
  [store('append', 100), null, null],
  ['incr k 1\r\n', null, null],
  ['get k exptime=30\r\n', null, null],
  ['touch k 30\r\n', null, null],
  [store('set', 100), OLD, 100],
  [store('set', 1), OLD, 1],
  [store('replace', 100), OLD, 100],
  [store('cas', 100, ' 7'), OLD, 100],
  [store('cas', 1, ' 7'), OLD, 40],
  [store('append', 100), OLD, 140],
  [store('prepend', 0), OLD, 40],
  ['incr k 1\r\n', '5', 1],
  ['incr k 1000000000000000\r\n', '5', 16],
  ['decr k 1\r\n', '5', 1],
  ['get k exptime=30 recache=1\r\n', OLD, 40],
  ['delete k\r\n', OLD, null],
  ['delete k compare=7\r\n', OLD, 40],
  ['delete k stale exptime=30\r\n', OLD, 40],
])('%j over %j leaves a value of at most %j bytes', (command, before, after) => {
  const growthBytes = sizeOf(after) - sizeOf(before?.length ?? null)
  expect(projectionOf(before).growthOf(Buffer.from(command))).toBe(growthBytes)
  expect(projectionOf(before, command).growthBytes).toBe(growthBytes)
})

test('a command is charged against the outcome of the commands before it', () => {
  const growthAfter = (line: string, command: string) =>
    projectionOf(OLD, line).growthOf(Buffer.from(command))
  expect(growthAfter('delete k\r\n', store('set', 40))).toBe(sizeOf(40))
  expect(growthAfter('delete k\r\n', store('append', 40))).toBe(0)
  expect(growthAfter('flush_all 0\r\n', store('set', 40))).toBe(sizeOf(40))
  expect(growthAfter('flush_all 30\r\n', store('set', 40))).toBe(0)
  expect(growthAfter(store('set', 200), store('replace', 200))).toBe(0)
})

test('an item is freed only once, and lines that change no item are free', () => {
  const lines = ['time\r\n', 'delete k\r\n', 'delete k\r\n', 'flush_all 0\r\n']
  expect(projectionOf(OLD, ...lines).growthBytes).toBe(-sizeOf(40))
})
