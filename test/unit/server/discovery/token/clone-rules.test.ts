import { expect, test } from 'vitest'
import {
  type CopyPlace,
  type CopyVerdict,
  type Holdings,
  judgeCopy,
} from '../../../../../src/server/discovery/token/clone-rules.ts'

/** Capital letters are voters. */
function members(ids: string) {
  return {
    members: [...ids].map((id) => ({
      id: id.toLowerCase(),
      voter: id < 'a',
      sip: id.toLowerCase(),
      sport: 1,
    })),
  }
}

/** A log that is applied up to `index`, and whose terms begin at `starts`. */
function log(index: number, starts = [1], fromIndex = 0) {
  const points = starts.map((start) => ({ index: start, checksum: start }))
  return {
    last: { term: starts.length, index },
    history: { index, checksum: index, starts: points, fromIndex },
  }
}

function server(id: string, state: Holdings['state'], ...changes: Partial<Holdings>[]): Holdings {
  return Object.assign(
    { id, state, cluster: 'c', lineage: [1, 2], ...members('ABC'), ...log(10) },
    ...changes,
  )
}

const leader = (...changes: Partial<Holdings>[]) => server('b', 'leading', ...changes)
const self = { id: 'a', sip: 'a', sport: 1 }
const IN_PLACE: CopyPlace = {
  self,
  isSought: true,
  isOverdue: false,
  isDirect: true,
  isListed: false,
  isMeantToJoin: true,
}
const ELSEWHERE = { ...IN_PLACE, self: { ...self, sip: 'z' } }
const RECOVERED = { cluster: 'c.1-b' }

test.each<[string, string, Holdings[], CopyVerdict['kind']]>([
  ['a leader has the same entries', 'ABC', [leader()], 'join'],
  ['the original leads alone', 'A', [server('a', 'leading', members('A'))], 'join'],
  ['the original was evicted', 'ABC', [leader(members('BCD'), log(30, [1, 11]))], 'join'],
  ['the image is older than the checksums', 'ABC', [leader(log(99, [60], 50))], 'join'],
  ['the leader has yet to apply an entry', 'ABC', [leader(log(9))], 'wait'],
  ['the leader was rolled back', 'ABC', [leader(log(9, [1, 8]))], 'stop'],
  ['a rolled-back leader has a longer log', 'ABC', [leader(log(30, [1, 8]))], 'stop'],
  [
    'only the lineage shows a rollback',
    'ABC',
    [leader(log(99, [60], 50), { lineage: [1, 3] })],
    'stop',
  ],
  [
    'the old image of a sole voter leads',
    'ABC',
    [
      leader(members('B'), log(5, [1, 5]), { lineage: [1] }),
      server('c', 'copy', log(12, [1, 11, 12])),
    ],
    'claim',
  ],
  ['the cluster was recovered', 'ABC', [leader(RECOVERED)], 'stop'],
  ['a recovered server is still alone', 'ABC', [leader(RECOVERED, members('B'))], 'claim'],
  [
    'the others can elect a leader',
    'ABC',
    [server('b', 'running'), server('c', 'running')],
    'wait',
  ],
  ['the original has no leader', 'ABC', [server('a', 'running')], 'wait'],
  ['all voters are copies', 'ABC', [server('b', 'copy'), server('c', 'copy')], 'claim'],
  [
    'the others need its entries',
    'ABC',
    [server('b', 'running'), server('c', 'repairing')],
    'claim',
  ],
  ['the original is a learner', 'aB', [server('b', 'copy', members('aB'))], 'wait'],
  ['a sole voter has moved', 'Ab', [server('b', 'running', members('Ab'))], 'wait'],
  [
    'a sole voter ran after the image',
    'Ab',
    [server('b', 'running', members('Ab'), log(11))],
    'wait',
  ],
])('the verdict on a copy if %s', (_, ids, answers, verdict) => {
  expect(judgeCopy(server('a', 'copy', members(ids)), answers, ELSEWHERE).kind).toBe(verdict)
})

const running = (ids: string) => [...ids].map((id) => server(id, 'running'))
const ALL = [leader(), ...running('c')]
const THREE_OF_FIVE = [leader(members('ABCDE')), ...running('cd')]
const LATE = { isOverdue: true }

test.each<[string, Holdings[], Partial<CopyPlace>, CopyVerdict['kind']]>([
  ['all voters answer', ALL, LATE, 'claim'],
  ['its stop has made it a learner', [leader(members('aBCD'))], {}, 'claim'],
  ['the next of three members has stopped', [leader()], LATE, 'claim'],
  ['one of five voters has yet to answer', THREE_OF_FIVE, {}, 'claim'],
  ['one of five voters is down', THREE_OF_FIVE, LATE, 'join'],
  ['no member has sought it yet', ALL, { isSought: false }, 'wait'],
  ['that address leads elsewhere', ALL, { ...LATE, isSought: false }, 'join'],
  ['its port differs', ALL, { self: { ...self, sport: 2 } }, 'join'],
  ['the original answers', [...ALL, ...running('a')], {}, 'join'],
  ['two voters are left', [leader(members('AB'))], {}, 'join'],
  ['the leader was rolled back', [leader(log(30, [1, 8]))], {}, 'stop'],
])("the verdict on a copy at its original's address if %s", (_, answers, place, verdict) => {
  expect(judgeCopy(server('a', 'copy'), answers, { ...IN_PLACE, ...place }).kind).toBe(verdict)
})

test('the old copy of a sole voter does not keep its ID', () => {
  expect(judgeCopy(server('a', 'copy', members('A')), ALL, IN_PLACE).kind).toBe('join')
})

const AWAY = { self: ELSEWHERE.self, isSought: false }
const BEHIND_NAT = { isDirect: false, isSought: false }

test.each<[string, Holdings[], Partial<CopyPlace>, CopyVerdict['kind']]>([
  ['its original answers', [...ALL, ...running('a')], AWAY, 'stayOut'],
  ['its original may yet answer', ALL, AWAY, 'wait'],
  ['its original is down', ALL, { ...AWAY, ...LATE }, 'stayOut'],
  ["it only advertises its original's address", ALL, { ...BEHIND_NAT, ...LATE }, 'stayOut'],
  ['it has the address of a stopped learner', [leader(members('aB'))], { isSought: false }, 'join'],
  ['NAT leads that address to it', [leader(members('aB'))], { isDirect: false }, 'join'],
  ['it has the address of a removed original', [leader(members('BCD'))], {}, 'join'],
  ['--peers names it', ALL, { ...AWAY, ...LATE, isListed: true }, 'join'],
  ['--peers names it, and its original may yet answer', ALL, { ...AWAY, isListed: true }, 'wait'],
  [
    '--peers names it and its original',
    [...ALL, ...running('a')],
    { ...AWAY, ...LATE, isListed: true },
    'stayOut',
  ],
  ['the cluster needs its vote', [server('b', 'copy'), server('c', 'copy')], AWAY, 'claim'],
])('the verdict on a copy that is not meant to join if %s', (_, answers, given, verdict) => {
  const place = { ...IN_PLACE, isMeantToJoin: false, ...given }
  expect(judgeCopy(server('a', 'copy'), answers, place).kind).toBe(verdict)
})
