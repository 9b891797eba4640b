/** The summary sentence of the web page, and its previews of changes. */

import { expect, test } from 'vitest'
import type { Observation } from '../../../../src/admin/observation.ts'
import { previewOf } from '../../../../src/http/dashboard/previews.ts'
import { verdictOf } from '../../../../src/http/dashboard/verdict.ts'
import type { ConditionCode } from '../../../../src/protocol/cluster/conditions.ts'
import { ALL_HASHES } from '../../../../src/protocol/cluster/hash-ranges.ts'
import type { ClusterStatus } from '../../../../src/protocol/cluster/status.ts'
import {
  LOGIN,
  member,
  observation,
  REFUSED,
  reportedBy,
  sample,
  status,
  withCondition,
} from '../../../support/bin/sightings.ts'

const id = (at: number) => `0000000${at}`
const DEAD = { alive: false }

/** All answer that are taken for alive. */
function seen(told: Partial<ClusterStatus> = {}, differs: Partial<Observation> = {}): Observation {
  const own = status(told)
  const answering = new Set(own.members.filter(({ alive }) => alive).map((one) => one.id))
  return observation({ status: own, answering, ...differs })
}

const third = (differs: Parameters<typeof member>[1]) =>
  seen({ members: [member(1), member(2), member(3, differs)] })
const answering = (...ats: number[]) => {
  const others = [1, 2, 3, 4].filter((at) => !ats.includes(at))
  const silences = new Map(others.map((at) => [id(at), REFUSED]))
  return seen({}, { answering: new Set(ats.map(id)), silences })
}
const reporting = (code: ConditionCode, heard = seen()): Observation => {
  return { ...heard, told: reportedBy(2, status({ conditions: [{ code, text: code }] })) }
}
const telling = (stats: Record<string, number>, ...ats: number[]) =>
  seen({}, { samples: new Map(ats.map((at) => [id(at), sample(0, stats)])) })
const shard = (index: number, leader: string | null, ats: number[]) => {
  return {
    shard: index,
    group: 'c1',
    leader,
    whyNoLeader: null,
    membership: null,
    members: ats.map(id),
  }
}

const GO_ON = 'reads and writes continue.'
const ONE = 'The cluster can lose one server and stay available.'
const NONE = 'No other server may fail now.'
const UNFIT = 'Stop no server now: not every server is healthy enough to take over.'

test.each([
  [`well: The cluster is healthy; ${GO_ON} ${ONE}`, seen()],
  [
    `warn: The two servers tolerate no failure; ${GO_ON} No server may fail now.`,
    seen({ members: [member(1), member(2)] }),
  ],
  [`warn: Server 00000003 does not answer; ${GO_ON} ${NONE}`, third(DEAD)],
  // The others still take it for alive.
  [`warn: Server 00000002 does not answer; ${GO_ON} ${NONE}`, answering(1, 3)],
  [`down: The leader does not answer: reads and writes may fail. ${NONE}`, answering(2, 3)],
  ['down: Only 1 of 3 servers answers: reads and writes may fail. Too many', answering(1)],
  ['down: No server leads: reads and writes fail. No server may fail now.', seen({ leader: null })],
  [
    'down: There is no cluster yet: reads and writes fail.',
    seen({ cluster: null, leader: null, members: [] }),
  ],
  [
    'down: There is only one server: reads continue, writes are refused.',
    seen({ members: [member(1)] }),
  ],
  [
    'can lose one more server',
    seen({ members: [1, 2, 3, 4, 5].map((at) => member(at, { alive: at < 5 })) }),
  ],
  [
    `warn: Server 00000003 has a slow disk; ${GO_ON} ${UNFIT}`,
    third(withCondition('diskSlow', 'slow disk: writes late for 2.0 s')),
  ],
  [`warn: Server 00000003 is far behind; ${GO_ON} ${UNFIT}`, third({ lastIndex: 0 })],
  [
    'warn: Server 00000002 is near its memory limit',
    telling({ bytes: 95, limit_maxbytes: 100 }, 2),
  ],
  [
    'warn: Server 00000002 is near its connection limit',
    telling({ curr_connections: 9, max_connections: 10 }, 2),
  ],
  [
    'warn: Not every server accepts new connections; open connections are still served.',
    seen({}, { silences: new Map([[id(2), { code: 'connectionsFull', text: 'too many' }]]) }),
  ],
  [
    'warn: Server 00000002 is low on disk space',
    telling({ disk_free: 15, disk_kept_free: 10, disk_warning_free: 20 }, 2),
  ],
  [
    'down: Too few servers have disk space: reads continue, writes are refused.',
    telling({ disk_free: 5, disk_kept_free: 10, disk_warning_free: 20 }, 2, 3),
  ],
  [
    'down: Only 1 of 3 servers of shard 1 answers: reads and writes of its keys fail. Too many',
    seen({
      members: [1, 2, 3, 4, 5, 6].map((at) => member(at, { alive: at < 5 })),
      shards: [shard(0, id(1), [1, 2, 3]), shard(1, null, [4, 5, 6])],
    }),
  ],
])('%s', (expected, heard) => {
  const { tone, sentence, margin } = verdictOf(heard)
  expect(`${tone}: ${sentence} ${margin}`).toContain(expected)
})

test('the verdict is never healthy if raftcached status has a problem or metrics need a login', () => {
  const balancers = [{ host: 'lb', port: 1, failure: 'it is gone', status: null }]
  expect(verdictOf(seen({}, { balancers }))).toMatchObject({
    tone: 'warn',
    details: ['it is gone'],
  })
  const silences = new Map([[id(1), LOGIN]])
  expect(verdictOf({ ...third({ lastIndex: 0 }), silences }).sentence).toMatch(
    /^All servers answer; log in/,
  )
})

test('a migration is not a problem unless it is stuck', () => {
  const moving = '5.0 % of all keys are left to move'
  const toneWith = (...codes: ConditionCode[]) => {
    const conditions = codes.map((code) => ({ code, text: code, shard: 1 }))
    return verdictOf(seen({}, { told: reportedBy(1, status({ moving, conditions })) })).tone
  }
  expect(toneWith()).toBe('well')
  expect(toneWith('migrationDeclined')).toBe('warn')
  expect(toneWith('shardRecovering')).toBe('down')
})

test('a bootstrapping shard has no keys that could fail', () => {
  const first = { ...shard(0, id(1), [1, 2, 3]), ranges: [ALL_HASHES] }
  const shards = [first, shard(1, null, [])]
  // A load balancer without a login has only its own status.
  for (const told of [reportedBy(1, status({ shards })), new Map()]) {
    expect(verdictOf(seen({ shards }, { told }))).toMatchObject({
      sentence: `A shard has no keys, and is not ready for any; ${GO_ON}`,
      margin: expect.stringContaining('can lose one server'),
    })
  }
})

test('what only the servers themselves report', () => {
  const said = (code: ConditionCode) => verdictOf(reporting(code)).sentence
  expect(said('memoryFull')).toBe(
    'Memory is full: reads continue, writes that need space are refused.',
  )
  expect(said('requestsFailed')).toBe(`Some requests have just failed; ${GO_ON}`)
  expect(said('balancerUnreachable')).toBe(`A load balancer does not answer; ${GO_ON}`)
})

test('a removal names the replacement, or says why there is none', () => {
  const removing = (at: number, ...members: ClusterStatus['members']) => {
    const { effects, obstacle } = previewOf(
      { name: 'remove', server: id(at) },
      seen({ members: [member(1), member(2), ...members] }),
    )
    return obstacle ?? effects.join(' ')
  }
  expect(removing(1, member(3), member(4, { voter: false }))).toMatch(
    /transfers leadership first.*promoted to voter in its place.*3 voters, 1 may fail/,
  )
  expect(removing(2, member(3), member(4, DEAD))).toContain(
    '3 voters, of which 2 answer, none may fail',
  )
  expect(removing(3, member(3, DEAD))).toContain('would leave 2 voters')
  expect(removing(2, member(3), member(4, DEAD), member(5, DEAD))).toContain('no live majority')
  expect(removing(9)).toBe('Server 00000009 is not a member.')
})

test('other changes that have no effect', () => {
  expect(previewOf({ name: 'hand-over', server: id(2) }, seen()).obstacle).toContain(
    'is not the leader',
  )
  expect(previewOf({ name: 'stop-move' }, seen()).obstacle).toBe('No migration is in progress.')
  expect(previewOf({ name: 'reshard', count: 1 }, seen({ leader: null })).obstacle).toContain(
    'needs a leader',
  )
})

const FULL = withCondition('diskFull', 'out of disk space: 1 KiB free, 256 MiB kept')
const NO_DISK = { disk_free: 0, disk_kept_free: 10, disk_warning_free: 20 }

test('reads refused by one full follower do not mean that writes have stopped', () => {
  expect(verdictOf(reporting('diskRefusals', third(FULL)))).toMatchObject({
    sentence: `Server 00000003 is out of disk space; ${GO_ON}`,
    advice: expect.stringContaining('may refuse reads'),
  })
  expect(verdictOf(reporting('diskRefusals')).sentence).toMatch(/^A disk is full/)
})

test.each([
  [`disk space: writes are refused, and reads may fail. ${UNFIT}`, telling(NO_DISK, 1, 2, 3)],
  [
    'disk space: reads and writes fail.',
    { ...telling(NO_DISK, 1, 2, 3), status: status({ leader: null }) },
  ],
  // A load balancer without a login has only the notes.
  [
    'Too few servers have disk space',
    seen({ members: [member(1), member(2, FULL), member(3, FULL)] }),
  ],
  ['Memory is full: reads continue', telling({ bytes: 2 ** 30 - 9, limit_maxbytes: 2 ** 30 }, 1)],
  ['The main server does not answer', seen({ leader: null, members: [member(1, DEAD)] })],
])('while no request is refused: %s', (expected, heard) => {
  const { sentence, margin } = verdictOf(heard)
  expect(`${sentence} ${margin}`).toContain(expected)
})

const standingBy = (differs: Partial<Observation>) =>
  seen({ members: [member(1), member(2), member(3), member(4, { voter: false })] }, differs)
const HAND_OVER = { name: 'hand-over', server: id(1) } as const
const REMOVE = { name: 'remove', server: id(2) } as const

test.each([
  ['brings 00000002 up', HAND_OVER, answering(1, 2)],
  ['brings 00000002 up to date', HAND_OVER, third(FULL)],
  ['No other voter', HAND_OVER, telling(NO_DISK, 2, 3)],
  ['server 00000001 does not answer', HAND_OVER, answering(2, 3)],
  ['would leave 2 voters', REMOVE, standingBy({ answering: answering(1, 2, 3).answering })],
  ['Start another server', REMOVE, standingBy({ samples: telling(NO_DISK, 4).samples })],
  [
    'no live majority with disk space',
    REMOVE,
    standingBy({ samples: telling(NO_DISK, 3).samples }),
  ],
  [
    'Server 00000004 is out of disk space',
    REMOVE,
    standingBy({ samples: telling({ ...NO_DISK, disk_free: 9 }, 4).samples }),
  ],
  ['only voter', { ...REMOVE, server: id(1) }, seen({ isSingle: true, members: [member(1)] })],
  [
    'and 3 answer',
    { name: 'reshard', count: 2 },
    standingBy({ answering: answering(1, 2, 3).answering }),
  ],
  [
    'needs a leader',
    { name: 'reshard', count: 1 },
    seen({ shards: [shard(0, id(1), [1, 2]), shard(1, null, [3])] }),
  ],
] as const)(
  'a preview relies only on servers that can take part: %s',
  (expected, change, heard) => {
    const { effects, obstacle } = previewOf(change, heard)
    expect(obstacle ?? effects.join(' ')).toContain(expected)
  },
)

test('a removal that would stop writes says so', () => {
  const members = [member(1), member(2), member(3), member(4), member(5, DEAD)]
  const { samples } = telling({ ...NO_DISK, disk_free: 9 }, 4)
  const { effects } = previewOf(REMOVE, seen({ members }, { samples }))
  expect(effects.join(' ')).toContain('Writes will be refused')
})

test('in a token cluster, the page removes a dead machine of three, but not its own', () => {
  const members = [member(1), member(2), member(3, DEAD)]
  const heard = seen({ hasToken: true, server: id(2), members })
  const removal = (at: number) => previewOf({ name: 'remove', server: id(at) }, heard)
  expect(removal(3).effects).toContain('Afterwards, writes rest on the disk of the leader alone.')
  expect(removal(2).obstacle).toContain('raftcached leave')
  expect(removal(1).obstacle).toContain('no live majority')
  expect(previewOf({ name: 'reshard', count: 2 }, heard).obstacle).toContain('one shard')
})
