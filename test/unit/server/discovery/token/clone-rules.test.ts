import { expect, test } from 'vitest'
import {
  type CopyVerdict,
  type Holdings,
  judgeCopy,
} from '../../../../../src/server/discovery/token/clone-rules.ts'

/** Capital letters are voters. */
function members(ids: string) {
  return {
    members: [...ids].map((id) => ({ id: id.toLowerCase(), voter: id < 'a', sip: id, sport: 1 })),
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
  expect(judgeCopy(server('a', 'copy', members(ids)), answers).kind).toBe(verdict)
})
