import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { placementOf, type ShardSize } from '../../../../src/protocol/cluster/placement.ts'

/** @param zones A letter for each server; a capital for one that cannot move. */
function serversIn(zones: string, prefix = 'new') {
  return [...zones].map((letter, at) => {
    const zone = letter.toLowerCase()
    return { id: `${prefix}.${at}`, zone, isFixed: letter !== zone }
  })
}

function shardsOf(...zones: readonly string[]): ShardSize[] {
  return zones.map((each, shard) => ({ servers: serversIn(each, `${shard}`) }))
}

/** @returns the zones of each shard after the placement. */
function after(shards: readonly ShardSize[], newZones = '', sizeMin = 2): string[] {
  const newServers = serversIn(newZones)
  const placed = placementOf(shards, newServers, sizeMin)
  const all = [...shards.flatMap(({ servers }) => servers), ...newServers]
  return shards.map((_, shard) => {
    const own = all.filter(({ id }) => (placed.get(id) ?? Number.parseInt(id, 10)) === shard)
    return own
      .map(({ zone }) => zone)
      .sort()
      .join('')
  })
}

const spreadOf = (counts: readonly number[]) => Math.max(...counts) - Math.min(...counts)

test('servers of one zone are spread over the shards', () => {
  expect(after(shardsOf('', ''), 'aabb')).toEqual(['ab', 'ab'])
  // Shard 0 is the smaller one, and has a server in that zone already.
  expect(after(shardsOf('A', 'Bc'), 'a')).toEqual(['ac', 'ab'])
})

test('a server of a new zone joins the smallest shard, or the first of equal ones', () => {
  expect(after(shardsOf('ab', 'a', 'b'), 'd')).toEqual(['ab', 'ad', 'b'])
  expect(after(shardsOf('a', 'a'), 'd')).toEqual(['ad', 'a'])
})

test('placement of new servers is independent of order, and balances each zone and the total', () => {
  const zones = fc.string({ unit: fc.constantFrom('a', 'b', 'c'), maxLength: 20 })
  fc.assert(
    fc.property(zones, fc.integer({ min: 1, max: 5 }), (letters, count) => {
      const none = shardsOf(...Array<string>(count).fill(''))
      const servers = serversIn(letters)
      expect(placementOf(none, [...servers].reverse())).toEqual(placementOf(none, servers))
      const shards = after(none, letters)
      for (const zone of ['a', 'b', 'c', '']) {
        const counts = shards.map((each) => [...each].filter((one) => one.startsWith(zone)).length)
        expect(spreadOf(counts)).toBeLessThanOrEqual(1)
      }
    }),
    { seed: 1 },
  )
})

test('eight servers become 3, 3 and 2, and a spare goes to the shard that lost a server', () => {
  expect(after(shardsOf('Aaaaaaaa', '', '')).map(({ length }) => length)).toEqual([3, 3, 2])
  expect(after(shardsOf('Abcc', 'Ab'))).toEqual(['abc', 'abc'])
})

test.each([2, 3, 4, 5])('one shard becomes %i with a server of each zone', (count) => {
  const zones = `A${'a'.repeat(count - 1)}${'bc'.repeat(count)}`
  const empty = Array<string>(count - 1).fill('')
  expect(after(shardsOf(zones, ...empty))).toEqual(Array(count).fill('abc'))
})

test('a shard keeps the servers that it needs for writes, and a closed one receives none', () => {
  expect(after(shardsOf('Ab', ''))).toEqual(['ab', ''])
  expect(after(shardsOf('Ab', ''), '', 1)).toEqual(['a', 'b'])
  const [large, small] = shardsOf('Aaaaa', 'A') as [ShardSize, ShardSize]
  expect(after([large, { ...small, sizeMax: 0 }], 'b')).toEqual(['aaaaab', 'a'])
  expect(after([large, { ...small, sizeMax: 2 }])).toEqual(['aaaa', 'aa'])
})

test('a learner moves before a voter', () => {
  const servers = serversIn('Aaaa').map((server, at) => ({ ...server, isVoter: at !== 2 }))
  expect([...placementOf([{ servers }, ...shardsOf('Aa')])]).toEqual([['new.2', 1]])
})

test('the fewest moves make the sizes even, no leader moves, and the result is stable', () => {
  const zones = fc.string({ unit: fc.constantFrom('a', 'b', 'c'), maxLength: 9 })
  fc.assert(
    fc.property(fc.array(zones, { minLength: 1, maxLength: 8 }), (drawn) => {
      const shards = shardsOf(...drawn.map((each) => `A${each}`))
      const placed = placementOf(shards)
      expect([...placed.keys()].filter((id) => id.endsWith('.0'))).toEqual([])
      const result = after(shards)
      const sizes = result.map(({ length }) => length)
      expect(spreadOf(sizes)).toBeLessThanOrEqual(1)
      expect(placementOf(shardsOf(...result)).size).toBe(0)
      const before = shards.map(({ servers }) => servers.length).sort((a, b) => a - b)
      const gains = sizes.sort((a, b) => a - b).map((size, at) => size - (before[at] ?? 0))
      expect(placed.size).toBe(gains.reduce((sum, gain) => sum + Math.max(0, gain), 0))
    }),
    { seed: 1 },
  )
})
