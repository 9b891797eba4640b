/** Host name resolution, with name servers that the test controls. */
import { expect, test } from 'vitest'
import { type HostAddress, HostAddresses, type OnFound } from '../../../src/io/host-addresses.ts'
import { ManualTimers } from '../../support/io/manual-timers.ts'

const at = (address: string): HostAddress => ({ address, family: 4 })

/** Name servers, of which each question waits for `answer`. */
function names() {
  const timers = new ManualTimers()
  const asked: { readonly host: string; readonly onFound: OnFound }[] = []
  const hosts = new HostAddresses({
    monotonicMs: () => timers.nowMs,
    after: (delayMs, fn) => timers.after(delayMs, fn),
    lookUp: (host, onFound) => void asked.push({ host, onFound }),
  })
  const answer = (host: string, address: string | null) => {
    const index = asked.findIndex((question) => question.host === host)
    const [question] = asked.splice(index, 1)
    question?.onFound(address ? null : new Error('ENOTFOUND'), address ? [at(address)] : [])
  }
  const advance = (ms: number) => timers.advance(ms)
  /** What was found by now is in the list that is returned. */
  const find = (host: string) => {
    const found: string[] = []
    hosts.find(host, (error, [first]) => void found.push(first?.address ?? String(error?.message)))
    return found
  }
  return { asked: () => asked.map(({ host }) => host), answer, advance, find, timers }
}

test('a name that was resolved once is never waited for', () => {
  const { asked, answer, advance, find } = names()
  const first = find('a')
  expect([first, find('a'), asked()]).toEqual([[], [], ['a']])
  answer('a', '10.0.0.1')
  expect(first).toEqual(['10.0.0.1'])
  expect([find('a'), asked()]).toEqual([['10.0.0.1'], []])
  // The name servers are silent for a minute: one question at a time, and the last answer.
  for (let second = 0; second < 60; second++) {
    advance(1_000)
    expect(find('a')).toEqual(['10.0.0.1'])
  }
  expect(asked()).toEqual(['a'])
})

test('a new address is picked up within seconds, and a failed lookup keeps the old one', () => {
  const { asked, answer, advance, find } = names()
  find('a')
  answer('a', '10.0.0.1')
  advance(5_000)
  expect(find('a')).toEqual(['10.0.0.1'])
  answer('a', '10.0.0.2')
  expect(find('a')).toEqual(['10.0.0.2'])
  for (let round = 0; round < 3; round++) {
    advance(5_000)
    expect(find('a')).toEqual(['10.0.0.2'])
    expect(asked()).toEqual(['a'])
    answer('a', null)
  }
  expect(find('a')).toEqual(['10.0.0.2'])
})

test('at most two lookups run at a time, in turn', () => {
  const { asked, answer, find } = names()
  const found = ['a', 'b', 'c', 'd'].map(find)
  expect(asked()).toEqual(['a', 'b'])
  answer('b', '10.0.0.2')
  expect(asked()).toEqual(['a', 'c'])
  answer('c', null)
  expect(asked()).toEqual(['a', 'd'])
  expect(found).toEqual([[], ['10.0.0.2'], ['ENOTFOUND'], []])
})

test('a lookup of an unresolved name waits for at most half a minute', () => {
  const { asked, answer, advance, find, timers } = names()
  const found = find('a')
  advance(29_999)
  const late = find('a')
  expect([found, late]).toEqual([[], []])
  advance(1)
  expect([found, late].flat()).toEqual(
    Array(2).fill("a can't be looked up in DNS: no answer within 30 s"),
  )
  expect(asked()).toEqual(['a']) // it has not ended
  answer('a', '10.0.0.1')
  expect(find('a')).toEqual(['10.0.0.1'])
  expect(timers.waitingCount).toBe(0)
})

test('the cache holds a thousand names, and a thousand callers may wait', () => {
  const { asked, answer, find } = names()
  for (let count = 0; count <= 1_000; count++) {
    find(`h${count}`)
    answer(`h${count}`, '10.0.0.1')
    find('h0') // the others were used longer ago
  }
  expect(find('h0')).toEqual(['10.0.0.1'])
  expect([find('h1'), asked()]).toEqual([[], ['h1']])
  for (let count = 1; count < 1_000; count++) expect(find('h1')).toEqual([])
  expect(find('h1')).toEqual(["h1 can't be looked up in DNS: too many names are being looked up"])
})
