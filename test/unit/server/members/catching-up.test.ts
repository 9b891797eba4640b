import { expect, test } from 'vitest'
import {
  CatchingUp,
  DEFAULT_CATCH_UP,
  type Follower,
} from '../../../../src/server/members/catching-up.ts'

const MIB = 1024 * 1024

/** A log whose entries have 1 MiB each. */
function endingAt(lastIndex: number) {
  return { bytesBehind: (index: number) => (lastIndex - index) * MIB }
}

const LOG = {
  ...endingAt(1_000),
  keystoreBytes: 100 * MIB,
  keystoreIndex: 950,
  hasRoom: true,
}

function follower(matchIndex: number, rest: Partial<Follower> = {}): Follower {
  return { id: 'b', matchIndex, snapshotIndex: null, contactMs: 0, ...rest }
}

/** Writes as much as it may for half a second, up to 50 MiB, in pieces of one. @returns how much. */
function write(returning: CatchingUp, fromMs: number): number {
  let mib = 0
  for (let ms = 0; ms < 500; ms += 10) {
    if (returning.mustWait(fromMs + ms)) continue
    returning.wrote(MIB)
    mib++
  }
  return mib
}

test('the log retains entries for the most lagging follower while it responds', () => {
  const returning = new CatchingUp()
  returning.poll(0, [follower(990), follower(400, { id: 'c', snapshotIndex: 960 })], LOG)
  expect(returning.keptFromIndex).toBe(960)
  returning.poll(500, [follower(990)], LOG)
  expect(returning.keptFromIndex).toBe(Number.POSITIVE_INFINITY)
  returning.poll(1_000, [follower(900)], { ...LOG, hasRoom: false })
  expect(returning.keptFromIndex).toBe(Number.POSITIVE_INFINITY)
  returning.poll(20_000, [follower(900)], LOG)
  expect(returning.keptFromIndex).toBe(Number.POSITIVE_INFINITY)
})

/** What is written in each half second while a follower takes `takes` MiB in it. */
function writeBeside(
  returning: CatchingUp,
  takes: number,
  behind: number,
  looks: number,
): number[] {
  let lastIndex = 10_000
  let matchIndex = lastIndex - behind
  return Array.from({ length: looks }, (_, at) => {
    const nowMs = 500 * at
    returning.poll(nowMs, [follower(matchIndex, { contactMs: nowMs })], {
      ...LOG,
      ...endingAt(lastIndex),
    })
    const written = write(returning, nowMs)
    lastIndex += written
    matchIndex = Math.min(lastIndex, matchIndex + takes)
    return written
  })
}

test('followers that are nearly caught up cause no throttling', () => {
  expect(new Set(writeBeside(new CatchingUp(), 50, 5, 100))).toEqual(new Set([50]))
})

test('a follower that gains by itself causes no throttling', () => {
  expect(new Set(writeBeside(new CatchingUp(), 90, 500, 30))).toEqual(new Set([50]))
})

test('writes are throttled to half the rate of a follower that does not gain, until it catches up', () => {
  const written = writeBeside(new CatchingUp(), 40, 400, 60)
  expect(written.slice(0, 2)).toEqual([50, 50])
  expect(Math.max(...written.slice(3, 12))).toBeLessThanOrEqual(24)
  expect(Math.min(...written.slice(3, 12))).toBeGreaterThanOrEqual(15)
  expect(written.slice(20)).toContain(50)
})

test.each([
  [2_000, 10, 1_000],
  [1_000, 17, 500],
])(
  'with a timeout of %i ms, bursts of 8 MiB stay below %i MiB/s',
  (timeoutMs, mibMax, waitMsMax) => {
    const returning = new CatchingUp(DEFAULT_CATCH_UP, timeoutMs)
    returning.poll(0, [follower(0, { snapshotIndex: 500 })], LOG)
    let [mib, lastMs] = [0, 0]
    for (let nowMs = 0; nowMs < 20_000; nowMs += 10) {
      if (nowMs - lastMs < 100 || returning.mustWait(nowMs, MIB)) continue
      expect(nowMs - lastMs).toBeLessThanOrEqual(waitMsMax)
      returning.wrote(8 * MIB)
      mib += 8
      lastMs = nowMs
    }
    expect(mib / 20).toBeGreaterThan(7)
    expect(mib / 20).toBeLessThan(mibMax)
  },
)

test.each([0, 10_000])('a write of %i own bytes does not pay for an opening', (ownBytes) => {
  const returning = new CatchingUp(DEFAULT_CATCH_UP, 4_500)
  returning.poll(0, [follower(0, { snapshotIndex: 500 })], LOG)
  returning.wrote(8 * MIB)
  expect(returning.mustWait(500, ownBytes)).toBe(false)
  returning.wrote(8 * MIB)
  expect(returning.mustWait(600, ownBytes)).toBe(false)
})

test('an unresponsive follower is not waited for', () => {
  const returning = new CatchingUp()
  for (let nowMs = 0; nowMs < 9_000; nowMs += 500) {
    returning.poll(nowMs, [follower(100)], { ...LOG, ...endingAt(1_000 + nowMs) })
    expect(write(returning, nowMs)).toBe(50)
    expect(returning.keptFromIndex).toBe(100)
  }
})

test('writes during a snapshot transfer speed it up, and then wait for it', () => {
  const returning = new CatchingUp()
  const look = (nowMs: number, lastIndex: number) => {
    const getsSnapshot = follower(0, { snapshotIndex: 1_000, contactMs: nowMs })
    returning.poll(nowMs, [getsSnapshot], { ...LOG, ...endingAt(lastIndex) })
    return [returning.isUrgent, write(returning, nowMs)]
  }
  expect(look(0, 1_040)).toEqual([false, 50])
  expect(look(500, 1_090)).toEqual([true, 50])
  const [isUrgent, written] = look(1_000, 1_140)
  expect(isUrgent).toBe(true)
  expect(written).toBeLessThan(15)
})

test('a follower that still cannot keep up is abandoned, and causes no throttling for a long time', () => {
  const { hopelessMs, againMs } = DEFAULT_CATCH_UP
  const returning = new CatchingUp()
  const written = writeBeside(returning, 1, 400, againMs / 500)
  const slowed = written.filter((mib) => mib < 50)
  expect(500 * slowed.length).toBeGreaterThan(hopelessMs / 2)
  expect(500 * slowed.length).toBeLessThanOrEqual(hopelessMs + 2_000)
  expect(returning.keptFromIndex).toBe(Number.POSITIVE_INFINITY)
})

test('small writes continue during a slow snapshot, even on a previously idle cluster', () => {
  const returning = new CatchingUp()
  let smallCount = 0
  for (let nowMs = 0; nowMs < 60_000; nowMs += 10) {
    if (returning.isDue(nowMs)) {
      const getsSnapshot = follower(0, { snapshotIndex: 800, contactMs: nowMs })
      returning.poll(nowMs, nowMs < 30_000 ? [] : [getsSnapshot], LOG)
    }
    if (nowMs < 30_000 || returning.mustWait(nowMs)) continue
    returning.wrote(1_000)
    smallCount++
  }
  expect(smallCount).toBeGreaterThan(2_990)
})

test('a new leader throttles its clients too, although it has replicated much before', () => {
  const returning = new CatchingUp()
  const hourMs = 3_600_000
  returning.wrote(1_000_000 * MIB)
  const written = Array.from({ length: 10 }, (_, at) => {
    const nowMs = 10 * hourMs + 500 * at
    const far = follower(100 + at, { contactMs: nowMs })
    returning.poll(nowMs, [far], { ...LOG, ...endingAt(1_000 + 50 * at) })
    return write(returning, nowMs)
  })
  expect(Math.max(...written.slice(4))).toBeLessThan(25)
})
