import fc from 'fast-check'
import { expect, test } from 'vitest'
import { placementOf } from '../../../src/lb/placement.ts'

const serversIn = (...zones: string[]) => zones.map((zone, at) => ({ id: `s${at}`, zone }))
const placed = (servers: ReturnType<typeof serversIn>, shards: string[][]) =>
  [...placementOf(servers, shards)].sort().map(([, shard]) => shard)

test('servers of one zone are spread over the shards', () => {
  expect(placed(serversIn('a', 'a', 'b', 'b'), [[], []])).toEqual([0, 1, 0, 1])
  // Shard 0 is the smaller one, and has a server in that zone already.
  expect(placed(serversIn('a'), [['a'], ['b', 'c']])).toEqual([1])
})

test('a server of a new zone joins the smallest shard, or the first of equal ones', () => {
  expect(placed(serversIn('d'), [['a', 'b'], ['a'], ['b']])).toEqual([1])
  expect(placed(serversIn('d'), [['a'], ['a']])).toEqual([0])
})

test('placement is independent of order, and balances each zone and the total', () => {
  const zone = fc.constantFrom('a', 'b', 'c')
  const servers = fc.array(zone, { maxLength: 20 }).map((zones) => serversIn(...zones))
  fc.assert(
    fc.property(servers, fc.integer({ min: 1, max: 5 }), (found, count) => {
      const none = Array.from({ length: count }, () => [])
      const placement = placementOf(found, none)
      expect(placementOf([...found].reverse(), none)).toEqual(placement)
      const differenceOf = (those: typeof found) => {
        const sizes = none.map((_, shard) => {
          return those.filter(({ id }) => placement.get(id) === shard).length
        })
        return Math.max(...sizes) - Math.min(...sizes)
      }
      for (const name of ['a', 'b', 'c']) {
        const those = found.filter((server) => server.zone === name)
        expect(differenceOf(those)).toBeLessThanOrEqual(1)
      }
      expect(differenceOf(found)).toBeLessThanOrEqual(1)
    }),
  )
})
