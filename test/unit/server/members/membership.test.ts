import { describe, expect, test } from 'vitest'
import { DEFAULT_RULES } from '../../../../src/options/defaults.ts'
import type { Registration } from '../../../../src/protocol/cluster/balancer.ts'
import type { ServerAddress } from '../../../../src/protocol/cluster/status.ts'
import { OLDEST_PEER_PROTOCOL, PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import {
  type Health,
  nextConfig,
  type Situation,
} from '../../../../src/server/members/membership.ts'
import { isSingleChange, voterCount } from '../../../../src/server/raft/config.ts'
import type { Config } from '../../../../src/server/raft/types.ts'

interface Row {
  readonly title: string
  /** Members: a voter as `a`, a learner as `-a`; then the floor. */
  readonly config: string
  /** Who is registered. `a@2`: at another address. `a!`: heard by load balancers, however silent. */
  readonly registered: string
  readonly caughtUp: string
  /** Who has been silent for how many seconds: `a:4 b:31`. */
  readonly silent?: string
  readonly leaving?: string
  readonly forced?: string
  readonly stopping?: string
  readonly notes?: Readonly<Record<string, string>>
  readonly next: string | null
  readonly why: string
}

const CATCHING_UP = 'learners are catching up'
const ALL_VOTE = 'every server is a voter'
const ENOUGH = '5 voters are enough, with 2 standbys'
const SIXTEEN = 'a b c d -e -f -g -h -i -j -k -l -m -n -o -p'

const ROWS: readonly Row[] = [
  {
    title: 'a single server',
    config: 'a floor 2',
    registered: 'a',
    caughtUp: 'a',
    next: null,
    why: ALL_VOTE,
  },
  {
    title: 'a new server joins as a learner, even where it has the whole log',
    config: 'a floor 2',
    registered: 'a b',
    caughtUp: 'a b',
    next: 'a -b floor 2',
    why: 'server b joins as a learner',
  },
  {
    title: 'two new servers join one at a time, in the order registered',
    config: 'a floor 2',
    registered: 'c a b',
    caughtUp: '',
    next: 'a -c floor 2',
    why: 'server c joins as a learner',
  },
  {
    title: 'a learner behind waits',
    config: 'a -b floor 2',
    registered: 'a b',
    caughtUp: 'a',
    next: null,
    why: CATCHING_UP,
  },
  {
    title: 'a learner that has caught up gets its vote',
    config: 'a -b floor 2',
    registered: 'a b',
    caughtUp: 'a b',
    next: 'a b floor 2',
    why: 'server b becomes a voter: has caught up',
  },
  {
    title: 'the third voter raises the minimum voter count to 3',
    config: 'a b -c floor 2',
    registered: 'a b c',
    caughtUp: 'a b c',
    next: 'a b c floor 3',
    why: 'server c becomes a voter: has caught up',
  },
  {
    title: 'the fourth voter leaves the minimum at 3',
    config: 'a b c -d floor 3',
    registered: 'a b c d',
    caughtUp: 'd',
    next: 'a b c d floor 3',
    why: 'server d becomes a voter: has caught up',
  },
  {
    title: 'the fifth voter leaves the minimum at 3',
    config: 'a b c d -e floor 3',
    registered: 'a b c d e',
    caughtUp: 'e',
    next: 'a b c d e floor 3',
    why: 'server e becomes a voter: has caught up',
  },
  {
    title: 'a newcomer waits while one of three voters is missing: the quorum would need it',
    config: 'a b c -d floor 3',
    registered: 'a b d',
    caughtUp: 'a b d',
    silent: 'c:4',
    next: null,
    why: 'c does not answer',
    notes: { c: 'silent 4 s, dead after 30 s', d: 'learner, stands by' },
  },
  {
    title: 'of four voters one may be missing: a fifth lets another one die',
    config: 'a b c d -e floor 3',
    registered: 'a b c e',
    caughtUp: 'a b c e',
    silent: 'd:4',
    next: 'a b c d e floor 3',
    why: 'server e becomes a voter: has caught up',
  },
  {
    title: 'the minimum voter count never decreases',
    config: 'a -b floor 3',
    registered: 'a b',
    caughtUp: 'b',
    next: 'a b floor 3',
    why: 'server b becomes a voter: has caught up',
  },
  {
    title: 'a sixth server is a standby',
    config: 'a b c d e -f floor 3',
    registered: 'a b c d e f',
    caughtUp: 'a b c d e f',
    next: null,
    why: '5 voters are enough, with 1 standby',
  },
  {
    title: 'a future standby still joins',
    config: 'a b c d e floor 3',
    registered: 'a b c d e f',
    caughtUp: '',
    next: 'a b c d e -f floor 3',
    why: 'server f joins as a learner',
  },
  {
    title: 'of several learners the first one ready gets its vote',
    config: 'a -b -c -d floor 2',
    registered: 'a b c d',
    caughtUp: 'd c',
    next: 'a -b c -d floor 2',
    why: 'server c becomes a voter: has caught up',
  },
  {
    title: 'a learner that responds to the leader is promoted, whatever others report',
    config: 'a -b floor 2',
    registered: 'a',
    caughtUp: 'a b',
    next: 'a b floor 2',
    why: 'server b becomes a voter: has caught up',
  },
  {
    title: 'a learner that is here goes before one that is not',
    config: 'a -b -c floor 2',
    registered: 'a b c',
    caughtUp: 'a b c',
    silent: 'b:4',
    next: 'a -b c floor 2',
    why: 'server c becomes a voter: has caught up',
  },
  {
    title: 'a vote goes before a join',
    config: 'a -b floor 2',
    registered: 'a b c',
    caughtUp: 'b',
    next: 'a b floor 2',
    why: 'server b becomes a voter: has caught up',
  },
  {
    title: 'a new address goes before a join and a vote',
    config: 'a -b floor 2',
    registered: 'c a@2 b',
    caughtUp: 'b',
    next: 'a@2 -b floor 2',
    why: 'server a has a new address',
  },
  {
    title: 'a learner’s new address; it stays a learner',
    config: 'a b c -d floor 3',
    registered: 'a b c d@2',
    caughtUp: '',
    next: 'a b c -d@2 floor 3',
    why: 'server d has a new address',
  },
  {
    title: 'two new addresses, one at a time',
    config: 'a b floor 2',
    registered: 'b@2 a@2',
    caughtUp: '',
    next: 'a b@2 floor 2',
    why: 'server b has a new address',
  },
  {
    title: 'voters that are not registered stay',
    config: 'a b c floor 3',
    registered: 'a',
    caughtUp: '',
    next: null,
    why: ALL_VOTE,
  },
  {
    title: 'without registrations nothing changes',
    config: 'a b c floor 3',
    registered: '',
    caughtUp: '',
    next: null,
    why: ALL_VOTE,
  },
  {
    title: 'with fifteen members a sixteenth joins',
    config: `${SIXTEEN.slice(0, -3)} floor 3`,
    registered: 'p',
    caughtUp: '',
    next: `${SIXTEEN} floor 3`,
    why: 'server p joins as a learner',
  },
  {
    title: 'a seventeenth does not join',
    config: `${SIXTEEN} floor 3`,
    registered: 'q',
    caughtUp: '',
    next: null,
    why: 'no room for q: a shard has at most 16 members',
  },
  {
    title: 'a seventeenth does not keep a learner from its vote',
    config: `${SIXTEEN} floor 3`,
    registered: 'q e',
    caughtUp: 'e',
    next: `${SIXTEEN.replace('-e', 'e')} floor 3`,
    why: 'server e becomes a voter: has caught up',
  },
  {
    title: 'a dead voter is removed if the minimum voter count remains',
    config: 'a b c d floor 3',
    registered: 'a b c d',
    caughtUp: 'b c',
    silent: 'd:30',
    next: 'a b c floor 3',
    why: 'server d is removed: dead 30 s',
  },
  {
    title: 'not a moment sooner, and it says when',
    config: 'a b c d floor 3',
    registered: 'a b c',
    caughtUp: '',
    silent: 'd:29.9',
    next: null,
    why: 'd does not answer',
    notes: { d: 'silent 29 s, dead after 30 s' },
  },
  {
    title: 'at the minimum, a dead voter is kept if there is no standby',
    config: 'a b c floor 3',
    registered: 'a b c',
    caughtUp: '',
    silent: 'c:42',
    next: null,
    why: 'c does not answer',
    notes: { c: 'dead 42 s, kept: removing it would leave 2 voters' },
  },
  {
    title: 'at a minimum of two, a dead voter is kept as well',
    config: 'a b floor 2',
    registered: 'a b',
    caughtUp: '',
    silent: 'b:42',
    next: null,
    why: 'b does not answer',
    notes: { b: 'dead 42 s, kept: removing it would leave 1 voter' },
  },
  {
    title: 'at the minimum, a standby is promoted first',
    config: 'a b c -d floor 3',
    registered: 'a b d',
    caughtUp: 'd',
    silent: 'c:30',
    next: 'a b c d floor 3',
    why: 'server d becomes a voter: in place of c, dead 30 s',
  },
  {
    title: 'and then the dead one goes',
    config: 'a b c d floor 3',
    registered: 'a b d',
    caughtUp: 'd',
    silent: 'c:31',
    next: 'a b d floor 3',
    why: 'server c is removed: dead 31 s',
  },
  {
    title: 'of five voters, the one unreachable longest is removed first',
    config: 'a b c d e floor 3',
    registered: 'a b c d e',
    caughtUp: '',
    silent: 'd:31 e:40',
    next: 'a b c d floor 3',
    why: 'server e is removed: dead 40 s',
  },
  {
    title: 'no removal that would leave no live quorum',
    config: 'a b c d e floor 3',
    registered: 'a b',
    caughtUp: '',
    silent: 'c:31 d:40 e:4',
    next: null,
    why: 'c, d, e do not answer',
    notes: {
      c: 'dead 31 s, kept: the other voters alone would have no live quorum',
      d: 'dead 40 s, kept: the other voters alone would have no live quorum',
      e: 'silent 4 s, dead after 30 s',
    },
  },
  {
    title: 'a learner that only load balancers reach stays, or it would rejoin at once',
    config: 'a b c -d floor 3',
    registered: 'a b c d@1!',
    caughtUp: '',
    silent: 'd:60',
    next: null,
    why: 'd does not answer',
    notes: { d: 'learner, silent 60 s' },
  },
  {
    title: 'a dead learner is removed, whatever the minimum',
    config: 'a b c -d floor 3',
    registered: 'a b c',
    caughtUp: '',
    silent: 'd:30',
    next: 'a b c floor 3',
    why: 'server d, a learner, is removed: dead 30 s',
  },
  {
    title: 'stopped learners are not said to catch up',
    config: 'a b c -d -e floor 3',
    registered: 'a b c',
    caughtUp: '',
    silent: 'd:5',
    stopping: 'd e',
    next: null,
    why: 'd, e have stopped',
  },
  {
    title: 'an unreachable learner is not promoted',
    config: 'a b -c floor 2',
    registered: 'a b c',
    caughtUp: 'c',
    silent: 'c:3',
    next: null,
    why: 'c does not answer',
    notes: { c: 'learner, silent 3 s' },
  },
  {
    title: 'no vote that would leave no live quorum',
    config: 'a b -c floor 2',
    registered: 'a b c',
    caughtUp: 'c',
    silent: 'b:4',
    next: 'a b c floor 3',
    why: 'server c becomes a voter: has caught up',
  },
  {
    title: 'an evicted, unreachable server does not rejoin',
    config: 'a b c floor 3',
    registered: 'a b c d',
    caughtUp: '',
    silent: 'd:60',
    next: null,
    why: ALL_VOTE,
  },
  {
    title: 'an evicted server that registers again joins as a learner',
    config: 'a b c floor 3',
    registered: 'a b c d',
    caughtUp: '',
    next: 'a b c -d floor 3',
    why: 'server d joins as a learner',
  },
  {
    title: 'a server whose removal is requested leaves, and does not come back',
    config: 'a b c d floor 3',
    registered: 'a b c d',
    caughtUp: '',
    leaving: 'd',
    next: 'a b c floor 3',
    why: 'server d is removed: removal requested',
  },
  {
    title: 'a removal below the minimum is refused',
    config: 'a b c floor 3',
    registered: 'a b c',
    caughtUp: '',
    leaving: 'b',
    next: null,
    why: ALL_VOTE,
    notes: { b: 'shall leave, kept: removing it would leave 2 voters' },
  },
  {
    title: 'a forced removal may go below the minimum',
    config: 'a b c floor 3',
    registered: 'a b c',
    caughtUp: '',
    leaving: 'b',
    forced: 'b',
    next: 'a c floor 3',
    why: 'server b is removed: removal requested',
  },
  {
    title: 'a learner is promoted first, even for a forced removal',
    config: 'a b c -d floor 3',
    registered: 'a b c d',
    caughtUp: 'd',
    leaving: 'b',
    forced: 'b',
    next: 'a b c d floor 3',
    why: 'server d becomes a voter: in place of b, removal requested',
  },
  {
    title: 'one voter is never left alone',
    config: 'a b floor 3',
    registered: 'a b',
    caughtUp: '',
    leaving: 'b',
    forced: 'b',
    next: null,
    why: ALL_VOTE,
    notes: { b: 'shall leave, kept: removing it would leave 1 voter' },
  },
  {
    title: 'a leader to be removed transfers leadership first',
    config: 'a b c d floor 3',
    registered: 'a b c d',
    caughtUp: '',
    leaving: 'a',
    next: null,
    why: 'server a, removal requested: transferring leadership',
  },
  {
    title: 'of six healthy voters, one becomes a standby',
    config: 'a b c d e f floor 3',
    registered: 'a b c d e f',
    caughtUp: '',
    next: 'a b c d e -f floor 3',
    why: 'server f becomes a standby: 5 voters are enough',
  },
  {
    title: 'a learner says how far behind it is',
    config: 'a b -c floor 2',
    registered: 'a b c',
    caughtUp: '',
    next: null,
    why: CATCHING_UP,
    notes: { c: 'learner, 1,204 entries behind' },
  },
]

test.each(ROWS)('$title', (row) => {
  const config = configOf(row.config)
  const decision = nextConfig(situationOf(row))
  expect(decision.change && describeConfig(decision.change)).toBe(row.next)
  expect(decision.why).toBe(row.why)
  const texts = [...decision.notes].map(([id, { text }]) => [id, text])
  if (row.notes) expect(Object.fromEntries(texts)).toEqual(row.notes)
  if (decision.change) expect(isSingleChange(config, decision.change)).toBe(true)
})

describe('an address is new where any part of it is', () => {
  test.each([
    ['cip', { cip: 'other' }],
    ['cport', { cport: 9 }],
    ['sip', { sip: 'other' }],
    ['sport', { sport: 9 }],
  ])('%s', (_part, part) => {
    const moved = { ...addressOf('a'), ...part }
    const { change } = nextConfig({
      ...situationOf({ config: 'a b floor 2' }),
      registered: [{ ...moved, silentMs: 0 }],
    })
    expect(change?.members[0]).toEqual({ ...moved, voter: true })
    expect(change?.members[1]).toEqual(configOf('a b floor 2').members[1])
  })
})

test.each([
  [199, 1],
  [200, 2],
])('after leading for %i ms, a registration of 200 ms ago gives %i members', (leadingMs, count) => {
  const situation = situationOf({ config: 'a floor 2' })
  const registered = [{ ...addressOf('b'), protocol: OLDEST_PEER_PROTOCOL, silentMs: 200 }]
  const { change } = nextConfig({ ...situation, leadingMs, registered })
  expect((change ?? situation.config).members).toHaveLength(count)
})

test('a member stores its address and no other field of a report', () => {
  const report = {
    ...addressOf('b'),
    protocol: OLDEST_PEER_PROTOCOL,
    silentMs: 0,
    term: 7,
    voter: true,
  }
  const { change } = nextConfig({
    ...situationOf({ config: 'a floor 2' }),
    registered: [report],
  })
  expect(change?.members[1]).toEqual({ ...addressOf('b'), voter: false })
})

test.each(ROWS.filter(({ next }) => next !== null))(
  'the protocol version and the value size limit are kept: $title',
  (row) => {
    const situation = situationOf(row)
    const lasting = { protocol: PROTOCOL, itemSizeMax: 5_000, reads: 'lease' as const }
    const { change } = nextConfig({
      ...situation,
      config: { ...situation.config, ...lasting },
      registered: situation.registered.map((server) => ({ ...server, protocol: PROTOCOL })),
      health: (id) => ({ ...situation.health(id), protocol: PROTOCOL }),
    })
    expect(change && describeConfig(change)).toBe(row.next)
    expect(change).toMatchObject(lasting)
  },
)

describe('a token cluster', () => {
  /** Applies changes until none is due. Each member has its own address, but z has that of c. */
  function stepsOf(members: string, row: Partial<Row>): string[] {
    const situation = situationOf({ caughtUp: 'a b c d z', config: `${members} floor 2`, ...row })
    const placed = situation.config.members.map((each) => ({
      ...each,
      sport: each.id.replace('z', 'c').charCodeAt(0),
    }))
    let config: Config = { ...situation.config, members: placed }
    if (voterCount(config) === 1) config = { ...config, growth: 'on' }
    const rules = { ...DEFAULT_RULES, hasToken: true }
    const steps: string[] = []
    while (steps.length < 10) {
      const { change, transferLeadership } = nextConfig({ ...situation, config, rules })
      if (transferLeadership) steps.push('transfer')
      if (!change) break
      expect(isSingleChange(config, change)).toBe(true)
      expect(change.growth === 'on').toBe(voterCount(change) === 1)
      steps.push(describeConfig(change).replace(/ floor.*/, ''))
      config = change
    }
    return steps
  }

  test.each<[string, string, Partial<Row>, string[]]>([
    ['the second machine stays a learner', 'a -b', {}, []],
    ['also while the third catches up', 'a -b -c', { caughtUp: 'a b' }, []],
    ['also while the first stops', 'a -b', { stopping: 'a' }, []],
    ['two ready learners become voters', 'a -b -c', {}, ['a b -c', 'a b c']],
    ['a dead voter of three is kept', 'a b c', { silent: 'c:99' }, []],
    ['a dead learner does not lead back to one voter', 'a b -c', { silent: 'c:99' }, []],
    ['a removal does', 'a b c', { leaving: 'c' }, ['a b', 'a -b']],
    ['also that of a dead voter', 'a b c', { leaving: 'c', silent: 'c:9' }, ['a b', 'a -b']],
    ['no voter leaves while another is dead', 'a b c', { leaving: 'c', silent: 'b:9' }, []],
    ['a learner replaces a voter that leaves', 'a b c -d', { leaving: 'c' }, ['a b c d', 'a b d']],
    ['the sole voter hands over to its learner', 'a -b', { leaving: 'a' }, ['a b', 'transfer']],
    ['but not to one that lags', 'a -b', { leaving: 'a', caughtUp: 'a' }, []],
    ['the last machine stays', 'a', { leaving: 'a' }, []],
    ['a lost disk is replaced at once', 'a b c -z', { silent: 'c:1' }, ['a b c z', 'a b z']],
    ['another machine waits for the eviction', 'a b c -d', { silent: 'c:1' }, []],
  ])('%s', (_, members, row, steps) => {
    expect(stepsOf(members, row)).toEqual(steps)
  })

  test('a recovered server accepts writes alone', () => {
    const rules = { ...DEFAULT_RULES, hasToken: true }
    expect(nextConfig({ ...situationOf({}), rules }).change?.growth).toBe('on')
  })
})

describe('the common protocol version', () => {
  const OLDER = 'b: older version, upgrade required'

  /** @param spoken `a:19 b:18 c:? d:19!`: members, and what they said, where they did; ! is down. @param others Servers that registered. */
  function next(spoken: string, others: string, protocol: number) {
    const said = new Map(words(spoken).map((word) => word.split(':') as [string, string]))
    const config = configOf(`${[...said.keys()].join(' ')} floor 2`)
    const registered = words(others).map((word): Registration => {
      const [id = '', version = ''] = word.split(':')
      const heard = { ...addressOf(id), silentMs: 0 }
      return version === '?' ? heard : { ...heard, protocol: Number(version) }
    })
    const decision = nextConfig({
      ...situationOf({}),
      config: { ...config, protocol },
      registered,
      health: (id) => ({
        silentMs: 0,
        lag: 0,
        isCaughtUp: true,
        isLive: !said.get(id)?.endsWith('!'),
        protocol: said.get(id) === '?' ? null : Number.parseInt(said.get(id) ?? '', 10),
      }),
    })
    const { change, why } = decision
    return change ? `${describeConfig(change)} protocol ${change.protocol ?? '?'}` : why
  }

  test.each([
    ['all members a later one', 'a:19 b:19', '', 18, 'a b floor 2 protocol 19'],
    ['the least of what they speak', 'a:20 b:19 c:20', '', 18, 'a b c floor 2 protocol 19'],
    ['members, whatever they register', 'a:19 b:19', 'a:? b:?', 18, 'a b floor 2 protocol 19'],
    ['one has not said', 'a:19 b:?', '', 18, ALL_VOTE],
    ['one is down, and may come back as an older one', 'a:19 b:19!', '', 18, ALL_VOTE],
    ['one is older', 'a:19 b:18', '', 18, OLDER],
    ['it is said already', 'a:19 b:19', '', 19, ALL_VOTE],
    // Their configuration never says less.
    ['one has gone back', 'a:19 b:18', '', 19, OLDER],
    [
      'one that registers is older, and joins first',
      'a:19',
      'b:18',
      18,
      'a -b floor 2 protocol 18',
    ],
    ['one that registers does not say', 'a:19', 'b:?', 18, OLDER],
    ['one that registers speaks it too', 'a:19', 'b:19', 18, 'a floor 2 protocol 19'],
    ['an older one can not join any more', 'a:19', 'b:18', 19, OLDER],
    ['others can, behind it', 'a:19', 'b:18 c:19', 19, 'a -c floor 2 protocol 19'],
    ['the oldest, although one is down', 'a:19 b:19 c:?!', '', 6, 'a b c floor 2 protocol 18'],
    ['the oldest, although one is too old', 'a:19 b:19 c:17', '', 17, 'a b c floor 2 protocol 18'],
    ['the oldest, before any joins', 'a:19', 'b:18', 17, 'a floor 2 protocol 18'],
  ])('%s', (_, spoken, others, protocol, decision) => {
    expect(next(spoken, others, protocol)).toBe(decision)
  })
})

test('step by step, seven servers become five voters and two standbys', () => {
  const all = 'a b c d e f g'
  let config = configOf('a floor 2')
  const steps: string[] = []
  for (let step = 0; step < 20; step++) {
    const { change, why } = nextConfig({
      ...situationOf({ registered: all, caughtUp: all }),
      config,
    })
    steps.push(why)
    if (!change) break
    expect(isSingleChange(config, change)).toBe(true)
    config = change
  }
  expect(describeConfig(config)).toBe('a b c d e -f -g floor 3')
  expect(steps).toHaveLength(11)
  expect(steps.at(-1)).toBe(ENOUGH)
})

test.each([
  ['a b c d e -f floor 3', 'b', '', 'a b c d e f floor 3'],
  ['a b c d e f floor 3', 'b', '', 'a -b c d e f floor 3'],
  ['a -b c d e f floor 3', 'b', '', null],
  ['a b c d e f floor 3', 'a b', '', 'a -b c d e f floor 3'],
  ['a b c d e f floor 3', 'a', '', 'hand over'],
  ['a b c d e -f floor 3', 'b f', '', null],
  ['a b c d e -f floor 3', 'b', 'f:4', null],
  ['a b c -d floor 3', 'b', 'c:4', 'a b c d floor 3'],
  ['a b c d floor 3', 'b', 'c:4', 'a -b c d floor 3'],
  ['a b c d floor 3', 'b', 'c:4 d:4', null],
  ['a b floor 2', 'b', '', null],
  ['a -b floor 1', 'a', '', null],
])('%s, with %j stopping and %j unreachable: %s', (config, stopping, silent, next) => {
  const { change, transferLeadership } = nextConfig(
    situationOf({ config, stopping, silent, caughtUp: 'b d f' }),
  )
  expect(transferLeadership ? 'hand over' : change && describeConfig(change)).toBe(next)
})

function words(text: string): string[] {
  return text.split(' ').filter((word) => word !== '')
}

/** `a` or `a@2`: a server at its first or its second address. */
function addressOf(word: string): ServerAddress {
  const [id = '', place = '1'] = word.split('@')
  return { id, cip: `${id}.example`, cport: 11_211, sip: `10.0.${place}.1`, sport: 7_000 }
}

function configOf(text: string): Config {
  const [members = '', floor = ''] = text.split(' floor ')
  return {
    floor: Number(floor),
    protocol: OLDEST_PEER_PROTOCOL,
    members: words(members).map((word) => ({
      ...addressOf(word.replace('-', '')),
      voter: !word.startsWith('-'),
    })),
  }
}

function describeConfig({ members, floor }: Config): string {
  const parts = members.map(({ id, voter, sip }) => {
    const place = sip.split('.')[2]
    return `${voter ? '' : '-'}${id}${place === '1' ? '' : `@${place}`}`
  })
  return `${parts.join(' ')} floor ${floor}`
}

function situationOf(row: Partial<Row>): Situation {
  const silent = new Map(words(row.silent ?? '').map((word) => word.split(':') as [string, string]))
  const silentMs = (id: string) => Number(silent.get(id) ?? 0) * 1_000
  const health = (id: string): Health => ({
    silentMs: silentMs(id),
    isLive: silentMs(id) < 600,
    lag: 1_204,
    isCaughtUp: words(row.caughtUp ?? '').includes(id),
    protocol: null,
  })
  const registered = words(row.registered ?? '').map((word): Registration => {
    const address = addressOf(word.replace('!', ''))
    const heardMs = word.endsWith('!') ? 0 : silentMs(address.id)
    return { ...address, protocol: OLDEST_PEER_PROTOCOL, silentMs: heardMs }
  })
  const config = configOf(row.config ?? 'a floor 2')
  const leaving = new Set(words(row.leaving ?? ''))
  const forced = new Set(words(row.forced ?? ''))
  const stopping = new Set(words(row.stopping ?? ''))
  return {
    config,
    self: 'a',
    leadingMs: 60_000,
    registered,
    health,
    leaving,
    forced,
    stopping,
    rules: DEFAULT_RULES,
  }
}
