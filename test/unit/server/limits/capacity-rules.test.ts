import { describe, expect, test } from 'vitest'
import { noted } from '../../../../src/protocol/cluster/conditions.ts'
import { ItemStore, itemBytes } from '../../../../src/server/keystore/item-store.ts'
import {
  acceptsEntries,
  type DiskHealth,
  diskFaults,
  growthUntilFile,
  isHealthy,
  keptBytes,
  lacksQuorum,
  largestReserveBytes,
  PositionLag,
  type Room,
  roomOf,
  type VoterRoom,
} from '../../../../src/server/limits/capacity-rules.ts'
import { HEALTHY_DISK } from '../../../support/server/facts.ts'

const MIB = 2 ** 20

describe('disk space', () => {
  test.each([
    ['no disk is that small', 0, 0],
    ['an eighth of a small disk', 64 * MIB, 8 * MIB],
    ['no more than 256 MiB', 2 ** 40, 256 * MIB],
  ])('the largest default reserve: %s', (_, diskBytes, reserveBytes) => {
    expect(largestReserveBytes(diskBytes)).toBe(reserveBytes)
  })

  // A reserve of 160, and 40 of data: 200 are kept, and 240 are free before there is room again.
  test.each<[number, Room, Room]>([
    [1_000, 'enough', 'enough'],
    [200, 'enough', 'enough'],
    [199, 'enough', 'low'],
    [200, 'low', 'low'],
    [239, 'low', 'low'],
    [240, 'low', 'enough'],
    [240, 'scarce', 'enough'],
    [239, 'none', 'low'],
    [80, 'enough', 'low'],
    [79, 'enough', 'scarce'],
    [80, 'scarce', 'low'],
    [10, 'low', 'scarce'],
    [9, 'low', 'none'],
    [0, 'enough', 'none'],
  ])('%i free after %s is %s', (freeBytes, before, room) => {
    expect(
      roomOf(
        { freeBytes, reserveBytes: 160, dataBytes: 40, fileBytes: 0, isFileUnderWay: false },
        before,
      ),
    ).toBe(room)
  })

  test('without a reserve there is always enough', () => {
    const space = {
      freeBytes: 0,
      reserveBytes: 0,
      dataBytes: 1_000,
      fileBytes: 0,
      isFileUnderWay: false,
    }
    expect(roomOf(space, 'enough')).toBe('enough')
    expect(keptBytes(space)).toBe(0)
  })

  const space = { reserveBytes: 160, dataBytes: 40, fileBytes: 0, isFileUnderWay: false }

  test('the log accepts writes while the next keystore file still fits, and then only deletes', () => {
    const set = { body: Buffer.from('set k 0 0 1\r\nx\r\n') }
    const remove = { body: Buffer.from('delete k\r\n') }
    const takes = (freeBytes: number, taken: number) =>
      [set, remove].map((entry) => acceptsEntries('low', { ...space, freeBytes }, taken, [entry]))
    expect(takes(80, 1_000)).toEqual([true, true])
    expect(takes(79, 19)).toEqual([true, true])
    expect(takes(79, 20)).toEqual([false, true])
  })

  test('a keystore file is due at half of the free space, and a partial one counts as free', () => {
    expect(growthUntilFile({ ...space, freeBytes: 1_000 }, 500)).toBe(500)
    expect(growthUntilFile({ ...space, freeBytes: 300 }, 500)).toBe(100)
    expect(growthUntilFile({ ...space, freeBytes: 100 }, 500)).toBe(20)
    const writing = { ...space, freeBytes: 90, fileBytes: 30, isFileUnderWay: true }
    expect(roomOf(writing, 'enough')).toBe('enough')
    expect(roomOf({ ...writing, fileBytes: 29 }, 'enough')).toBe('low')
  })

  const own = [{ body: Buffer.from('noop\r\n') }, { body: Buffer.from('time\r\n') }]
  const config = { body: Buffer.from('config {}\r\n'), config: {} }
  const shortest = { body: Buffer.from('incr k 1\r\n') }
  test.each<[Room, number, boolean, boolean, boolean]>([
    ['enough', 1_000, true, true, true],
    ['low', 1_000, true, true, true],
    ['scarce', 19, true, true, true],
    ['scarce', 20, true, true, false],
    ['none', 0, true, false, false],
  ])(
    'space %s, %i used: nothing %s, internal entries %s, a write among them %s',
    (room, taken, ...is) => {
      const takes = (entries: Parameters<typeof acceptsEntries>[3]) =>
        acceptsEntries(room, { ...space, freeBytes: 200 }, taken, entries)
      expect([takes([]), takes([...own, config]), takes([...own, shortest])]).toEqual(is)
    },
  )

  const voter = (room: Room | null, isLive = true): VoterRoom => ({ room, isLive })
  test.each<[string, VoterRoom[], boolean]>([
    ['all have space', [voter('enough'), voter('enough'), voter('enough')], false],
    ['one of three has none', [voter('enough'), voter('enough'), voter('low')], false],
    ['two of three have none', [voter('enough'), voter('scarce'), voter('low')], true],
    ['one has none and one is dead', [voter('enough'), voter('low'), voter(null, false)], true],
    ['two are dead: that is another story', [voter('enough'), voter(null, false)], false],
    ['one has none and one did not say', [voter('enough'), voter('low'), voter(null)], false],
    ['one of two has none', [voter('low'), voter('enough')], true],
    ['there are no voters', [], false],
  ])('a quorum lacks space: %s', (_, voters, isShort) => {
    expect(lacksQuorum(voters, ['low', 'scarce', 'none'])).toBe(isShort)
  })

  test('a quorum may lack space for writes but have enough for other entries', () => {
    const voters = [voter('scarce'), voter('scarce'), voter('none')]
    expect(lacksQuorum(voters, ['low', 'scarce', 'none'])).toBe(true)
    expect(lacksQuorum(voters, ['none'])).toBe(false)
  })
})

describe('memory', () => {
  test('a store knows the size of its items', () => {
    const items = new ItemStore()
    const put = (key: string, bytes: number) => {
      const fields = { flags: 0, expiresAtMs: 0, casUnique: 1, marks: 0 }
      const item = { ...fields, value: Buffer.alloc(bytes), isFetched: false, accessedS: 0 }
      items.set(key, item)
    }
    put('a', 10)
    put('bc', 20)
    put('a', 5)
    expect(items.bytes).toBe(itemBytes(1, 5) + itemBytes(2, 20))
    items.delete('bc')
    items.delete('bc')
    expect(items.bytes).toBe(itemBytes(1, 5))
  })
})

describe('slow disks', () => {
  const RULES = { lateMs: 100, slowMs: 300, graceMs: 0, againMs: 0 }

  /** `[time, wanted, reached]` one after the other; how slow it is after each. */
  function slowAfter(...steps: [nowMs: number, wanted: number, reached: number][]): number[] {
    const lag = new PositionLag(RULES)
    return steps.map(([nowMs, wanted, reached]) => {
      lag.update(nowMs, wanted, reached)
      return lag.slowForMs(nowMs)
    })
  }

  test('a disk that hangs is slow after a while', () => {
    expect(slowAfter([0, 5, 4], [100, 9, 4], [299, 9, 4], [300, 9, 4], [900, 9, 4])).toEqual([
      0, 0, 0, 300, 900,
    ])
  })

  test('a disk that stalls once is not slow, however long later writes queue', () => {
    expect(slowAfter([0, 5, 4], [250, 9, 9], [260, 10, 9], [310, 10, 10], [900, 10, 10])).toEqual([
      0, 0, 0, 0, 0,
    ])
  })

  test('a disk that is repeatedly late is slow', () => {
    expect(slowAfter([0, 2, 1], [150, 4, 3], [300, 6, 5], [450, 8, 7])).toEqual([0, 0, 300, 450])
  })

  test('one timely write clears the slow state', () => {
    const steps = slowAfter([0, 2, 1], [150, 4, 3], [300, 6, 5], [310, 6, 6], [320, 6, 6])
    expect(steps).toEqual([0, 0, 300, 0, 0])
  })

  test('late now and late long ago is not slow', () => {
    expect(slowAfter([0, 2, 1], [150, 2, 2], [9_000, 4, 2], [9_150, 4, 4])).toEqual([0, 0, 0, 0])
  })

  test('idle for a while, it is not slow any more', () => {
    expect(slowAfter([0, 2, 1], [400, 2, 2], [600, 2, 2], [701, 2, 2])).toEqual([0, 400, 400, 0])
  })

  test('always a little behind is not slow', () => {
    const steps: [number, number, number][] = []
    for (let at = 0; at < 100; at++) steps.push([10 * at, at + 5, at])
    expect(Math.max(...slowAfter(...steps))).toBe(0)
  })

  test('abandoned writes are not late: the log was truncated there', () => {
    expect(slowAfter([0, 9, 1], [10, 3, 3], [1_000, 3, 3])).toEqual([0, 0, 0])
  })
})

describe('the conditions that a server reports', () => {
  const well: DiskHealth = { ...HEALTHY_DISK, keptBytes: 256 * MIB }
  test.each<[DiskHealth, string | null]>([
    [well, null],
    [
      { ...well, room: 'low', freeBytes: 12.5 * MIB },
      'out of disk space: 12 MiB free, 256 MiB kept',
    ],
    [
      { ...well, room: 'none', freeBytes: 0, keptBytes: 20 * 2 ** 30 },
      'out of disk space: 0 KiB free, 20 GiB kept',
    ],
    [{ ...well, slowForMs: 1_234 }, 'slow disk: writes late for 1.2 s'],
    [{ ...well, owedIndex: 900 }, 'log damaged: fetching entries up to 900'],
    [{ ...well, mendedCount: 2 }, 'disk rots: 2 corrupt regions repaired since startup'],
    [
      { ...well, room: 'scarce', freeBytes: 4 * MIB, slowForMs: 2_000 },
      'out of disk space: 4096 KiB free, 256 MiB kept; slow disk: writes late for 2.0 s',
    ],
  ])('%j', (condition, text) => {
    expect(noted(diskFaults(condition)).note).toBe(text)
    expect(isHealthy(condition)).toBe(text === null)
  })
})
