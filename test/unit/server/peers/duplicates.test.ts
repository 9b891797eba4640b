/** Detection of two processes with one server ID, and cases that only resemble it. */
import { expect, test } from 'vitest'
import { SHARDS_MAX } from '../../../../src/protocol/cluster/shard-state.ts'
import { MEMBERS_MAX } from '../../../../src/protocol/cluster/status.ts'
import { Duplicates } from '../../../../src/server/peers/duplicates.ts'

const TIMEOUT_MS = 600

function greeter(twins = new Duplicates(TIMEOUT_MS)) {
  return (life: string, stream: number | null, settledMs = 0) =>
    twins.greet('a', { life, stream, settledMs })
}

test('of two processes that open streams in turn, the later must stop', () => {
  const greet = greeter()
  const stops = [1, 2, 3, 4, 5].flatMap((n) => [greet('old', n).stop, greet('new', n).stop])
  expect(stops.slice(0, 6)).toEqual([null, null, null, null, null, null])
  expect(stops.slice(6)).toEqual(['new', 'new', 'new', 'new'])
  expect(greet('new', 9).isWelcome).toBe(false)
  expect(greet('old', 9).isWelcome).toBe(true)
})

test('a server that restarts repeatedly is no duplicate, even if its old messages arrive late', () => {
  const greet = greeter()
  for (let life = 1; life < 20; life++) {
    expect(greet(`life ${life}`, 1)).toEqual({ isWelcome: true, stop: null })
    expect(greet(`life ${life}`, 3)).toEqual({ isWelcome: true, stop: null })
    expect(greet(`life ${life - 1}`, 4).stop).toBe(null)
    expect(greet(`life ${life}`, 5)).toEqual({ isWelcome: true, stop: null })
    expect(greet(`life ${life}`, 4)).toEqual({ isWelcome: false, stop: null })
  }
})

test('the process that was confirmed later keeps the ID', () => {
  const twins = new Duplicates(TIMEOUT_MS)
  const greet = greeter(twins)
  greet('old', 1)
  expect(greet('moved', 1, 17)).toEqual({ isWelcome: true, stop: null })
  expect(greet('old', 2)).toEqual({ isWelcome: false, stop: 'old' })
  expect(greet('old, started again', 1)).toMatchObject({ isWelcome: false })
  expect([twins.isCurrent('a', 0), twins.isCurrent('a', 17)]).toEqual([false, true])
  expect(greet('moved, started again', 1, 17)).toEqual({ isWelcome: true, stop: null })
})

/** Asks every 100 ms. @returns the verdict at last, and when. */
function ask(twins: Duplicates, isHeardAt: (ms: number) => boolean, untilMs = 5_000) {
  for (let nowMs = 0; nowMs <= untilMs; nowMs += 100) {
    if (isHeardAt(nowMs)) twins.heard('a', nowMs)
    const verdict = twins.asked('a', 'copy', nowMs)
    if (verdict !== 'listening') return `${verdict} at ${nowMs}`
  }
  return 'listening'
}

test('a process that asks is the only one if no other is seen for a while', () => {
  expect(ask(new Duplicates(TIMEOUT_MS), () => false)).toBe('alone at 1200')
  // The last words of the process before, and what came late.
  expect(ask(new Duplicates(TIMEOUT_MS), (ms) => ms < 200)).toBe('alone at 1200')
  expect(ask(new Duplicates(TIMEOUT_MS), (ms) => ms === 0 || ms === 500)).toBe('alone at 1400')
  expect(ask(new Duplicates(TIMEOUT_MS), (ms) => ms % 300 === 0)).toBe('another at 900')
})

test('of two processes that ask, the first counts as the only one', () => {
  const twins = new Duplicates(TIMEOUT_MS)
  const verdicts = new Map<string, string>()
  for (let nowMs = 0; nowMs <= 1_500; nowMs += 100) {
    for (const life of ['first', ...(nowMs < 300 ? [] : ['second'])]) {
      verdicts.set(life, twins.asked('a', life, nowMs))
    }
  }
  expect([...verdicts]).toEqual([
    ['first', 'alone'],
    ['second', 'another'],
  ])
})

test('the incarnations of all servers of the largest cluster are remembered', () => {
  const duplicates = new Duplicates(600)
  for (let at = 0; at < SHARDS_MAX * MEMBERS_MAX; at++) {
    duplicates.greet(`s${at}`, { life: `life${at}`, stream: 1, settledMs: 0 })
  }
  expect(duplicates.lifeOf('s0')).toBe('life0')
})

test('an incarnation that a confirmed copy has replaced is forgotten', () => {
  const duplicates = new Duplicates(600)
  duplicates.greet('a', { life: 'original', stream: 1, settledMs: 0 })
  duplicates.settled('a', 5)
  expect(duplicates.lifeOf('a')).toBe(null)
})
