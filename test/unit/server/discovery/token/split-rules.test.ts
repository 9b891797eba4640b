import { expect, test } from 'vitest'
import {
  judgeSplit,
  type Side,
  type Standing,
} from '../../../../../src/server/discovery/token/split-rules.ts'

type Changes = Partial<Standing & Omit<Side, 'standing'>>

/** A serving member of the cluster of a, b and c. */
function member(id: string, changes: Changes = {}): Side {
  const { cluster = 'f0', isStarting = false, hasLeader = true, ...standing } = changes
  const defaults = {
    id,
    nowMs: 1_000,
    members: [],
    voters: ['a', 'b', 'c'],
    lineage: [10, 20],
    appliedMs: 25,
    soleLineage: null,
    leads: false,
    recovery: null,
    hadMajority: false,
  }
  return { cluster, isStarting, hasLeader, standing: { ...defaults, ...standing } }
}

function recovered(id: string, recovery: object | null = {}, changes: Changes = {}): Side {
  return member(id, {
    cluster: `f0.1-${id}`,
    voters: [id],
    recovery: recovery && {
      timeMs: 100,
      replacedEpoch: 0,
      hasServed: true,
      dismissed: [],
      ...recovery,
    },
    ...changes,
  })
}

function soleVoter(lineage: number[], changes: Changes = {}): Side {
  return member('a', {
    voters: ['a'],
    lineage,
    soleLineage: lineage,
    appliedMs: 999,
    leads: true,
    ...changes,
  })
}

const UNSERVED = recovered('c', { hasServed: false }, { isStarting: true })
const WITNESS = member('a', { hadMajority: true })
const FIVE = ['a', 'b', 'c', 'd', 'e']
const MANY_CHANGES = Array.from({ length: 16 }, (_, at) => 100 + at)

// biome-ignore format: a table
const MEETINGS: [string, Side, Side, string][] = [
  ['a recovery that has never served yields to a serving cluster', UNSERVED, member('a'), 'needless, wait'],
  ['it also yields while that cluster elects a leader', UNSERVED, { ...WITNESS, hasLeader: false }, 'needless, continue'],
  ['it starts beside an old member that has lost its majority', UNSERVED, member('a', { hasLeader: false }), 'continue, wait'],
  ['it starts beside an old sole voter that is starting', UNSERVED, soleVoter([10], { isStarting: true }), 'continue, wait'],
  ['a recovery that has served does not yield at a restart', recovered('c', {}, { isStarting: true }), member('a'), 'dismiss, wait'],
  ['a lone recovery yields to a majority that was never lost', recovered('c'), WITNESS, 'mistaken, continue'],
  ['it also yields while that majority restarts', recovered('c'), { ...WITNESS, isStarting: true, hasLeader: false }, 'mistaken, continue'],
  ['it awaits the end of an election', recovered('c'), member('a', { hadMajority: null }), 'continue, wait'],
  ['it does not yield once it has broken the majority', recovered('c', { dismissed: ['b'] }), WITNESS, 'dismiss, continue'],
  ['it yields if a majority remains', recovered('c', { dismissed: ['b'] }), member('a', { hadMajority: true, voters: FIVE }), 'mistaken, continue'],
  ['a dismissed member stops', recovered('c', { dismissed: ['a'] }), WITNESS, 'continue, outdated'],
  ['a recovered cluster that has grown prevails', recovered('c', null), WITNESS, 'continue, outdated'],
  ['the first of two machines stops at once', recovered('c'), soleVoter([10]), 'dismiss, outdated'],
  ['its learner cannot object', recovered('c'), member('b', { voters: ['a'], hadMajority: true }), 'continue, continue'],
  ['a later epoch prevails', recovered('b', { replacedEpoch: 1 }, { cluster: 'f0.2-b' }), recovered('c', null), 'dismiss, outdated'],
  ['a repeated recovery is still a separate recovery', recovered('b', {}, { cluster: 'f0.2-b' }), recovered('c', null), 'outdated, wait'],
  ['the later of two separate recoveries prevails', recovered('c'), recovered('b', { timeMs: 200 }), 'outdated, wait'],
  ['the earlier is dismissed', recovered('c', { timeMs: 200 }), recovered('b'), 'dismiss, wait'],
  ['a separate recovery that has grown prevails', recovered('c', { timeMs: 200 }), recovered('b', null), 'outdated, wait'],
  ['a separate recovery that has never served yields', recovered('d', { timeMs: 1 }), UNSERVED, 'dismiss, needless'],
  ['the image of a sole voter stops', soleVoter([10]), member('b'), 'restored, continue'],
  ['it stops while the others have no leader', soleVoter([10]), member('b', { hasLeader: false }), 'restored, continue'],
  ['it stops after a change of its own', soleVoter([10, 900]), member('b', { appliedMs: 999 }), 'restored, continue'],
  ['it stops if it is older than the lineage', soleVoter([10, 900]), member('b', { lineage: MANY_CHANGES }), 'restored, continue'],
  ['it stops if it is from before protocol 15', soleVoter([]), member('b'), 'restored, continue'],
  ['a sole voter that has yet to apply its log goes on', soleVoter([10, 20], { lineage: [10] }), member('b'), 'continue, continue'],
  ['a member that is behind goes on', soleVoter([10, 20, 30]), member('b'), 'continue, continue'],
  ['so does a member that is far behind', soleVoter(MANY_CHANGES), member('b'), 'continue, continue'],
  ['images of machines that have left stop', soleVoter([10, 20, 30], { leads: false }), member('b', { appliedMs: 999, leads: true }), 'continue, restored'],
  ['a cluster that has grown from an image outlasts one old member', member('b'), member('d', { voters: ['a', 'd', 'e'], lineage: [10, 900], appliedMs: 999 }), 'continue, continue'],
  ['images with a change of their own stop for a leader', soleVoter([10, 20, 30]), member('b', { lineage: [10, 20, 900], appliedMs: 999 }), 'continue, restored'],
  ['images of a former majority stop for a leader', member('e', { voters: FIVE, lineage: [10, 20, 30], leads: true }), member('b', { appliedMs: 999 }), 'continue, restored'],
  ['images of the present majority go on', member('a', { lineage: [10, 20, 30] }), member('b', { appliedMs: 999, leads: true }), 'continue, continue'],
]

test.each(MEETINGS)('%s', (_, first, second, verdicts) => {
  expect(`${judgeSplit(first, second)}, ${judgeSplit(second, first)}`).toBe(verdicts)
})

test('no two servers stop for each other', () => {
  const sides = MEETINGS.flatMap(([, first, second]) => [first, second])
  const stops = (own: Side, other: Side) =>
    !['continue', 'wait', 'dismiss'].includes(judgeSplit(own, other))
  const pairs = sides.flatMap((first) => sides.map((second) => [first, second] as const))
  expect(pairs.filter(([first, second]) => stops(first, second) && stops(second, first))).toEqual(
    [],
  )
})
