import { describe, expect, test } from 'vitest'
import type { ShardView } from '../../../../../src/server/peers/peer-messages.ts'
import { TERMS_AHEAD } from '../../../../../src/server/peers/validate.ts'
import { ShardTable } from '../../../../../src/server/shards/topology/shard-table.ts'

const member = (id: string, sport = 6001) => {
  return { id, cip: id, cport: 7001, sip: id, sport, voter: true }
}

function view(changes: Partial<ShardView> = {}): ShardView {
  const known = { group: 'c-1', term: 2, leader: 'a', configIndex: 5, members: [member('a')] }
  return { ...known, state: null, stateIndex: 0, flush: 0, ...changes }
}

/** Of a server of shard 0. */
function tableWith(...told: readonly ShardView[]): ShardTable {
  const table = new ShardTable(0)
  for (const each of told) table.learn(each)
  return table
}

test("a server's own word corrects its address until its shard logs another", () => {
  const table = tableWith(view())
  expect([table.setAddress('a', 'new', 1), table.setAddress('a', 'new', 1)]).toEqual([true, false])
  expect(table.setAddress('unknown', 'new', 1)).toBe(false)
  table.learn(view())
  expect([...table.addresses()]).toEqual([['a', { host: 'new', port: 1 }]])
  table.learn(view({ configIndex: 6, members: [member('a', 2)] }))
  expect(table.addresses().get('a')).toEqual({ host: 'a', port: 2 })
})

describe('the leader of a shard', () => {
  test('is determined by the newest term', () => {
    const table = tableWith(view({ term: 3, leader: 'b' }), view({ term: 2, leader: 'a' }))
    expect(table.view(1)).toMatchObject({ term: 3, leader: 'b' })
  })

  test('is not cleared by a report without a leader, in any term', () => {
    const table = tableWith(view(), view({ term: 9, leader: null }))
    expect(table.view(1)?.leader).toBe('a')
  })

  test('is not a departed server, whatever others report, until that server reports itself', () => {
    const table = tableWith(view({ term: 2, leader: 'a' }), view({ term: 3, leader: 'b' }))
    table.leaderGone(1)
    for (const [term, leader] of [
      [2, 'a'],
      [3, 'b'],
    ] as const) {
      table.learn(view({ term, leader }))
      table.learn(view({ term, leader }), 'c')
      expect(table.view(1)?.leader).toBe(null)
    }
    table.learn(view({ term: 3, leader: 'b' }), 'b')
    expect(table.view(1)?.leader).toBe('b')
    table.learn(view({ term: 3, leader: null }), 'b')
    expect(table.view(1)?.leader).toBe(null)
    table.learn(view({ term: 4, leader: 'a' }))
    expect(table.view(1)?.leader).toBe('a')
  })

  test('may be of an earlier term, if none was known', () => {
    const table = tableWith(view({ term: 9, leader: null }), view({ term: 2, leader: 'a' }))
    expect(table.view(1)?.leader).toBe('a')
  })
})

describe.each([
  ['another shard', 'c-1', (table: ShardTable) => table.view(1)],
  ["the server's own shard", 'c', (table: ShardTable) => table.reportedOwnView],
])('a term of %s that is far ahead', (_, group, known) => {
  test('does not hide later leaders', () => {
    const corrupt = view({ group, term: 2 ** 50 })
    const next = view({ group, term: 3, leader: 'b' })
    expect(known(tableWith(view({ group }), corrupt, next))).toMatchObject({ term: 3, leader: 'b' })
    expect(known(tableWith(corrupt, next))).toMatchObject({ term: 3, leader: 'b' })
  })

  test('is accepted once it has been reported often enough', () => {
    const far = view({ group, term: 3 * TERMS_AHEAD, leader: 'b' })
    expect(known(tableWith(view({ group }), far, far))?.leader).toBe('a')
    expect(known(tableWith(view({ group }), far, far, far))?.leader).toBe('b')
  })
})

describe('the members', () => {
  test('still belong to their shard after leaving, since their messages may arrive late', () => {
    const table = tableWith(
      view(),
      view({ term: 3, leader: 'b', configIndex: 6, members: [member('b')] }),
    )
    expect(['a', 'b', 'c'].map((id) => table.shardOf(id))).toEqual([1, 1, null])
  })

  test('are those of the newest configuration, whichever server leads', () => {
    const moved = [member('a', 6002)]
    const table = tableWith(view())
    expect(table.learn(view({ configIndex: 6, members: moved, leader: null }))).toBe(true)
    expect(table.learn(view({ term: 3 }))).toBe(false)
    expect(table.addresses()).toEqual(new Map([['a', { host: 'a', port: 6002 }]]))
    expect(table.shardOf('a')).toBe(1)
    expect(table.shardOf('b')).toBe(null)
  })

  test('reported by a load balancer count until the shard reports its own', () => {
    const table = new ShardTable(0)
    const { voter: _, ...address } = member('b')
    expect(table.hint({ ...address, cluster: 'c-1' })).toBe(true)
    expect(table.hint({ ...address, cluster: 'c-1' })).toBe(false)
    expect(table.shardOf('b')).toBe(1)
    table.learn(view())
    expect(table.shardOf('b')).toBe(null)
    expect(table.hint({ ...address, cluster: 'c-1' })).toBe(false)
  })

  test('get the address that a load balancer reports while their shard has no known leader', () => {
    const table = tableWith(view({ members: [member('a', 1)] }))
    const { voter: _, ...address } = member('a')
    expect(table.hint({ ...address, cluster: 'c-1' })).toBe(false)
    table.leaderGone(1)
    expect(table.hint({ ...address, cluster: 'c-1' })).toBe(true)
    expect(table.addresses().get('a')).toEqual({ host: 'a', port: 6001 })
    expect(table.hint({ ...address, cluster: 'c-1' })).toBe(false)
  })
})

describe('a recovered shard', () => {
  test('replaces its predecessor, and never the reverse', () => {
    const recovered = view({ group: 'c-1.1-a', term: 1, configIndex: 1 })
    const table = tableWith(view({ term: 7 }), recovered, view({ term: 8 }))
    expect(table.view(1)).toEqual(recovered)
  })
})

test('gossip about the local shard or an unknown shard is ignored', () => {
  const table = new ShardTable(0)
  expect(table.learn(view({ group: 'c' }))).toBe(false)
  table.setPlan({ groups: ['c', 'c-1'], ended: ['c-2'] })
  expect(table.learn(view({ group: 'c-2' }))).toBe(false)
  expect(table.learn(view({ group: 'c-1-5f' }))).toBe(false)
  expect(table.views).toEqual([])
})
