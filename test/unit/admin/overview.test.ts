import { describe, expect, test } from 'vitest'
import { secondsText, shortCountText, shortSizeText } from '../../../src/admin/format.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { whyNoneMayStop } from '../../../src/admin/restart-check.ts'
import { noted } from '../../../src/protocol/cluster/conditions.ts'
import {
  LOGIN,
  member,
  observation,
  REFUSED,
  reportedBy,
  sample,
  status,
  withCondition,
} from '../../support/bin/sightings.ts'

const shown = (at: number, given = observation()) => overviewOf(given).members[at - 1]

describe('lag', () => {
  test('comes from the leader, because reports are older', () => {
    const members = [
      member(1, { lastIndex: 5_000 }),
      member(2, { lastIndex: 4_990, commitIndex: null }),
      member(3, { lastIndex: 4_000, commitIndex: null }),
    ]
    const given = observation({ told: reportedBy(1, status({ members })) })
    expect(shown(1, given)).toMatchObject({ lastIndex: 5_000, lag: 0 })
    expect(shown(2, given)).toMatchObject({ lastIndex: 4_990, lag: 10, commitIndex: 1_000 })
    expect(shown(3, given)).toMatchObject({ lastIndex: 4_000, lag: 1_000 })
  })

  test('comes from the queried process if the leader does not answer', () => {
    const members = [member(1), member(2, { lastIndex: 900 }), member(3, { lastIndex: null })]
    const given = observation({ status: status({ members }) })
    expect(shown(2, given)?.lag).toBe(100)
    expect(shown(3, given)?.lag).toBe(null)
  })

  test('of an unreachable server unknown to a new leader uses its last commit index', () => {
    const members = [member(1, { lastIndex: 5_000 }), member(2, { lastIndex: 0 }), member(3)]
    const given = observation({ told: reportedBy(1, status({ members })) })
    expect(shown(2, given)).toMatchObject({ lastIndex: 1_000, lag: 4_000 })
  })

  test('of a dead server is absent if nothing is known of its log', () => {
    const dead = member(2, { alive: false, lastIndex: 0, commitIndex: null })
    const known = status({ members: [member(1, { lastIndex: 5_000 }), dead, member(3)] })
    const given = observation({ status: known, told: reportedBy(1, known) })
    expect(shown(2, given)).toMatchObject({ lastIndex: null, lag: null })
  })

  test('ignores a leader that was deposed meanwhile', () => {
    const members = [member(1, { lastIndex: 9_000 }), member(2), member(3)]
    const given = observation({ told: reportedBy(1, status({ leader: '00000002', members })) })
    expect(shown(2, given)?.lag).toBe(0)
  })

  test('is absent without a leader, and for a non-member', () => {
    const leaderless = observation({ status: status({ leader: null, whyNoLeader: 'why' }) })
    expect(shown(2, leaderless)?.lag).toBe(null)
    const members = [member(1), member(2), member(3, withCondition('notMember', 'no member'))]
    expect(shown(3, observation({ status: status({ members }) }))?.lag).toBe(null)
  })
})

test('is completed by the leader if the queried server lacks data about its peers', () => {
  const unknown = { role: null, lastHeardMsAgo: null, alive: null, note: null } as const
  const told = status({ membership: null, members: [member(1), member(2, unknown)] })
  const leaderStatus = status({
    membership: 'waiting',
    members: [
      member(1),
      member(2, { alive: false, lastHeardMsAgo: 9_000, ...withCondition('cutOff', 'dead 9 s') }),
    ],
  })
  const overview = overviewOf(
    observation({ status: told, told: reportedBy(1, leaderStatus), balancers: [] }),
  )
  expect(overview.membership).toBe('waiting')
  expect(overview.members[1]).toMatchObject({ alive: false, lastHeardMsAgo: 9_000 })
  expect(overview.problems.map(({ kind }) => kind)).toEqual(['condition', 'silent']) // no majority
})

test('uses the voters known to the leader, since the queried server may lack recent entries', () => {
  const stale = status({ members: [1, 2, 3, 4, 5].map((at) => member(at)) })
  const members = [member(1), member(2), member(3, { voter: false }), member(6)]
  const told = reportedBy(1, status({ members }))
  const { members: all } = overviewOf(observation({ status: stale, balancers: [], told }))
  const voters = all.filter(({ voter }) => voter).map(({ id }) => Number(id))
  expect(voters).toEqual([1, 2, 6])
})

test('a sole server, as after a restore, refuses writes: this is reported with advice', () => {
  const given = observation({ status: status({ members: [member(1)] }) })
  expect(overviewOf(given).problems).toMatchObject([
    {
      kind: 'condition',
      server: null,
      text: expect.stringMatching(/one server and needs two/),
      advice: expect.stringContaining('Start another server'),
    },
  ])
})

describe('requests per second', () => {
  const between = (first: ReturnType<typeof sample>, second: ReturnType<typeof sample>) => {
    const [id] = ['00000001']
    return observation({ before: new Map([[id, first]]), samples: new Map([[id, second]]) })
  }

  test('are the difference of two samples: keys read plus all logged commands', () => {
    const writes = { cmd_set: 10, cmd_touch: 1, cmd_flush: 1, delete_hits: 1, delete_misses: 1 }
    const counters = { incr_hits: 1, incr_misses: 1, decr_hits: 1, decr_misses: 1 }
    const given = between(
      sample(1_000, { cmd_get: 100 }),
      sample(3_000, { cmd_get: 400, get_hits: 300, ...writes, ...counters }),
    )
    expect(shown(1, given)).toMatchObject({ readsPerSecond: 150, writesPerSecond: 9 })
    expect(overviewOf(given)).toMatchObject({ readsPerSecond: 150, writesPerSecond: 9 })
    expect(shown(2, given)).toMatchObject({ readsPerSecond: null, writesPerSecond: null })
  })

  test.each([
    ['a restart', { pid: 2, cmd_get: 500 }],
    ['a reset', { cmd_get: 50 }],
  ])('are not known across %s', (_, stats) => {
    const given = between(sample(1_000, { cmd_get: 100 }), sample(2_000, stats))
    expect(shown(1, given)?.readsPerSecond).toBe(null)
    expect(overviewOf(given).readsPerSecond).toBe(null)
  })
})

test('statistics that a server omits are null', () => {
  const samples = new Map([['00000001', sample(1, { curr_items: 5, bytes: 320 })]])
  expect(shown(1, observation({ samples }))).toMatchObject({
    items: 5,
    itemBytes: 320,
    unevictableBytes: 320,
    evictions: null,
    memoryLimitBytes: 0,
    diskFreeBytes: null,
    diskKeptBytes: null,
    diskWarningBytes: null,
    logBytes: null,
    keystoreBytes: null,
  })
  expect(overviewOf(observation({ samples })).problems).toEqual([])
})

describe('problems', () => {
  const kinds = (given = observation()) =>
    overviewOf(given).problems.map(({ kind, server }) => [kind, server])
  const one = (differs: Parameters<typeof member>[1]) =>
    observation({
      status: status({ members: [member(1), member(2, differs), member(3), member(4)] }),
    })

  test('a healthy cluster has none', () => {
    expect(kinds()).toEqual([])
    expect(
      kinds(
        one({ voter: false, ...withCondition('catchingUp', 'learner, 12,345 entries behind') }),
      ),
    ).toEqual([])
    expect(kinds(one({ voter: true, ...withCondition('standby', 'learner, stands by') }))).toEqual(
      [],
    )
    expect(kinds(one({ alive: false, ...withCondition('notMember', 'no member') }))).toEqual([])
  })

  test('a server with data of another cluster is a problem if this cluster has a leader', () => {
    const stranger = { cluster: 'c2', ...withCondition('notMember', 'no member') }
    expect(overviewOf(one(stranger)).problems).toMatchObject([
      {
        kind: 'condition',
        server: '00000002',
        text: 'server 00000002, 10.0.0.1:7002, has data of cluster c2: its log says what to do',
      },
    ])
    expect(kinds(one({ ...stranger, alive: false }))).toEqual([])
  })

  test('a duplicate server is a problem', () => {
    const note = 'runs twice: also at 10.0.0.7:8002, /data, on a copy of its data'
    expect(overviewOf(one(withCondition('duplicateServer', note))).problems).toMatchObject([
      {
        kind: 'condition',
        text: 'server 00000002, 10.0.0.1:7002, has a duplicate process at 10.0.0.7:8002, /data, on a copy of its data',
      },
    ])
  })

  test('the most severe comes first', () => {
    const members = [
      member(1, withCondition('diskSlow', 'slow disk: writes late for 2.0 s')),
      member(2, { alive: false, lastHeardMsAgo: 12_345 }),
      member(3),
    ]
    const given = observation({
      status: status({ leader: null, whyNoLeader: 'none for 900 ms', members }),
      balancers: [
        { host: 'lb', port: 5002, failure: "load balancer lb:5002 can't be reached", status: null },
      ],
      samples: new Map([
        ['00000003', sample(1, { disk_free: 500, disk_kept_free: 300, disk_warning_free: 600 })],
      ]),
      silences: new Map([['00000001', LOGIN]]),
    })
    expect(overviewOf(given).problems).toMatchObject([
      { kind: 'noLeader', server: null, text: 'no leader: none for 900 ms' },
      {
        kind: 'silent',
        server: '00000002',
        text: 'server 00000002, 10.0.0.1:7002, does not answer: last heard 12 s ago',
      },
      {
        kind: 'condition',
        server: '00000001',
        text: 'server 00000001, 10.0.0.1:7001, slow disk: writes late for 2.0 s',
      },
      {
        kind: 'disk',
        server: '00000003',
        text: 'server 00000003, 10.0.0.1:7003, disk low: 500B free, writes are refused below 300B',
      },
      { kind: 'balancer', server: null, text: "load balancer lb:5002 can't be reached" },
      {
        kind: 'figures',
        server: '00000001',
        text: 'no statistics from 00000001: wants a login',
      },
    ])
  })

  test('a slow learner, and a member that has never reported', () => {
    expect(
      kinds(
        one({
          voter: false,
          ...noted([
            { code: 'standby', text: 'learner, stands by' },
            { code: 'diskSlow', text: 'slow disk' },
          ]),
        }),
      ),
    ).toEqual([['condition', '00000002']])
    const unheard = overviewOf(one({ alive: false, lastHeardMsAgo: null }))
    expect(unheard.problems[0]?.text).toMatch(/does not answer: last heard never$/)
  })

  test('the timeout of a query is not repeated as the reason for a silence', () => {
    const silences = new Map([['00000002', { ...REFUSED, text: 'did not answer within 1000 ms' }]])
    const { problems } = overviewOf({ ...one({ alive: false, lastHeardMsAgo: null }), silences })
    expect(problems[0]?.text).toBe('server 00000002, 10.0.0.1:7002, did not answer within 1000 ms')
  })

  test('a silent voter that a new leader has never heard is not alive', () => {
    const silences = new Map([['00000002', { ...REFUSED, text: 'did not answer within 1000 ms' }]])
    const aliveAt = (lastIndex: number) => shown(2, { ...one({ lastIndex }), silences })?.alive
    expect(aliveAt(0)).toBe(false)
    expect(aliveAt(1_000)).toBe(true)
  })

  test('a nearly full disk is reported once', () => {
    const samples = new Map([
      ['00000002', sample(1, { disk_free: 1, disk_kept_free: 300, disk_warning_free: 600 })],
    ])
    const note = 'out of disk space: 0 KiB free, 0 KiB kept'
    expect(kinds({ ...one(withCondition('diskFull', note)), samples })).toEqual([
      ['condition', '00000002'],
    ])
    expect(kinds({ ...one({}), samples })).toEqual([['disk', '00000002']])
  })

  test('servers that withhold their metrics for the same reason share one line', () => {
    const why = 'wants a login: add --auth-file <path>, in a program a login'
    const silences = new Map(
      ['00000001', '00000002', '00000003'].map((id) => [id, { ...LOGIN, text: why }]),
    )
    expect(overviewOf(observation({ silences })).problems).toMatchObject([
      {
        kind: 'figures',
        server: null,
        text: `no statistics from 00000001, 00000002, 00000003: ${why}`,
      },
    ])
  })
})

describe('without a leader', () => {
  /** As a server tells its own configuration, without a leader that would know more. */
  const own = (at: number, lastIndex: number, voters: readonly number[], differs = {}) => {
    const unheard = { role: null, lastTerm: null, lastIndex: null, alive: null } as const
    const members = voters.map((id) => member(id, id === at ? { lastIndex } : unheard))
    return [`0000000${at}`, status({ leader: null, members, ...differs })] as const
  }
  const dead = { alive: false, lastHeardMsAgo: 60_000 }
  const members = [
    member(1),
    member(2),
    ...[3, 4, 5, 6].map((at) => member(at, dead)),
    member(7, { cluster: 'c2' }),
  ]
  const leaderless = status({ leader: null, whyNoLeader: 'none for 9 ms', members })

  test('the newest log determines the voters, and which of them are missing', () => {
    const told = new Map([
      own(1, 900, [1, 2, 3, 4, 6]), // 6 was removed, and 5 came for it, after this
      own(2, 1_000, [1, 2, 3, 4, 5]),
      own(7, 9_000, [7], { cluster: 'c2' }),
    ])
    const overview = overviewOf(observation({ status: leaderless, told }))
    const names = [3, 4, 5].map((at) => `0000000${at} at 10.0.0.1:700${at}`).join(', ')
    expect(overview.whyNoLeader).toBe(
      `2 of 5 voters answer, a majority is 3: start 1 of the servers ${names}; if the data of most voters seems lost, run "raftcached status" on another machine, and then see "raftcached recover --help"`,
    )
    expect(overview.members.map(({ voter, note }) => [voter, note])).toEqual([
      ...[1, 2, 3, 4, 5].map(() => [true, null]),
      ...[6, 7].map(() => [false, 'no member']),
    ])
    expect(overview.problems.map(({ kind, server }) => [kind, server])).toEqual([
      ['noLeader', null],
      ...[3, 4, 5].map((at) => ['silent', `0000000${at}`]),
      ['condition', '00000007'], // it has the data of another cluster
    ])
  })

  test('a voter that never reported to a load balancer counts too', () => {
    const told = new Map([own(1, 1_000, [1, 2, 3])])
    const given = status({ ...leaderless, members: [member(1)] })
    const { whyNoLeader, members } = overviewOf(observation({ status: given, told }))
    expect(whyNoLeader).toMatch(/^1 of 3 voters answer, a majority is 2: start 1 of the servers /)
    expect(members).toHaveLength(3)
  })

  test('if enough voters answer, or none reports, the reason comes from the queried process', () => {
    const enough = new Map([own(1, 1_000, [1, 2, 3])])
    for (const told of [enough, new Map()]) {
      const { whyNoLeader } = overviewOf(observation({ status: leaderless, told }))
      expect(whyNoLeader).toBe('none for 9 ms')
    }
  })

  test('at the load balancer, the leader known to the servers is shown', () => {
    const told = new Map([1, 2, 3].map((at) => [`0000000${at}`, status()]))
    const given = status({
      leader: null,
      whyNoLeader: 'none for 9 ms',
      members: [member(1, { ...dead, role: 'follower', term: 2 }), member(2), member(3)],
    })
    const lb = { host: 'lb', port: 5002, failure: null, status: given }
    const answering = new Set(told.keys())
    const overview = overviewOf(observation({ status: given, told, answering, balancers: [lb] }))
    expect(overview).toMatchObject({ leader: '00000001', whyNoLeader: null })
    expect(overview.members[0]).toMatchObject({ role: 'leader', term: 3, alive: true, lag: 0 })
    expect(overview.problems.map(({ kind, server }) => [kind, server])).toEqual([
      ['balancer', '00000001'],
    ])
    // It has just ended, and the others have not noticed yet.
    told.delete('00000001')
    expect(overviewOf(observation({ status: given, told })).whyNoLeader).toBe('none for 9 ms')
  })

  test('the queried server has no liveness data: servers that answer are alive, others dead', () => {
    const [id, told] = own(1, 1_000, [1, 2, 3])
    const given = observation({
      status: told,
      told: new Map([[id, told]]),
      answering: new Set([id, '00000002']),
      silences: new Map([['00000003', REFUSED]]),
    })
    const { members, problems } = overviewOf(given)
    expect(members.map(({ alive }) => alive)).toEqual([true, true, false])
    expect(problems.map(({ kind }) => kind)).toEqual(['noLeader', 'silent'])
  })
})

describe('a server that differs from the others', () => {
  const text = (given = observation()) => overviewOf(given).differences.map(({ text }) => text)
  const samplesOf = (...stats: Record<string, number | string>[]) =>
    new Map(stats.map((one, at) => [`0000000${at + 1}`, sample(1, { uptime: 60, ...one })]))

  test('has a lower memory limit; half the memory of a similar machine is not lower', () => {
    const limits = [2 ** 30, 2 ** 30 - 2 ** 20, 2 ** 26].map((limit_maxbytes) => ({
      limit_maxbytes,
    }))
    const given = observation({ samples: samplesOf(...limits) })
    expect(text(given)).toEqual([
      'server 00000003, 10.0.0.1:7003, has a lower --memory-limit, 64M instead of 1.0G: while it is the leader, that limit applies to the cluster',
    ])
    expect(overviewOf(given).problems).toEqual([])
    const unlimited = samplesOf({ limit_maxbytes: 0 }, { limit_maxbytes: 2 ** 30 })
    expect(text(observation({ samples: unlimited }))).toEqual([
      expect.stringMatching(/^server 00000002, .*, 1.0G instead of none: /),
    ])
  })

  test('has another version', () => {
    const [older, newer] = [{ store_version: '0.9.0' }, { store_version: '0.10.0' }]
    const given = observation({ samples: samplesOf(newer, older, newer) })
    expect(text(given)).toEqual([
      'versions differ: 00000001, 00000003 version 0.10.0; 00000002 version 0.9.0',
    ])
    expect(overviewOf(given).problems).toEqual([]) // or a script would wait in an upgrade
    expect(shown(1, given)).toMatchObject({ version: '0.10.0', uptimeS: 60 })
  })

  test('registers elsewhere: it serves, but one load balancer considers it dead', () => {
    const heard = status({ members: [member(1), member(2, { alive: false }), member(3)] })
    const address = { host: 'lb', port: 5002, failure: null }
    const given = observation({
      status: heard,
      answering: new Set(['00000001', '00000002', '00000003']),
      balancers: [
        { ...address, status: heard },
        { ...address, status: status() },
      ],
      samples: samplesOf({}, { load_balancers: 'old:5001' }, {}),
    })
    expect(shown(2, given)?.alive).toBe(true)
    expect(overviewOf(given).problems).toMatchObject([
      {
        kind: 'balancer',
        server: '00000002',
        text: 'server 00000002, 10.0.0.1:7002, is running, but is not registered with load balancer lb:5002: it registers with old:5001; check its --lb (--join for raftcached serve)',
      },
    ])
  })
})

describe('the next server may be stopped', () => {
  const ids = [1, 2, 3]
  const why = (
    differs: Partial<Parameters<typeof observation>[0]> = {},
    members = status().members,
  ) => {
    const told = new Map(ids.map((at) => [`0000000${at}`, status({ members })]))
    return whyNoneMayStop(observation({ status: status({ members }), told, ...differs }))
  }

  test('if all voters are close to the leader', () => {
    expect(why()).toBe(null)
    const disk = new Map([
      ['00000001', sample(1, { disk_free: 5, disk_kept_free: 3, disk_warning_free: 6 })],
    ])
    expect(why({ samples: disk })).toBe(null)
  })

  test('not if a voter is missing, alone or far behind', () => {
    const dead = member(2, { alive: false, ...withCondition('cutOff', 'silent 4 s') })
    expect(why({}, [member(1), dead, member(3)])).toMatch(
      /00000002, .* does not answer: silent 4 s/,
    )
    const far = { lastIndex: 11_000 }
    expect(why({}, [member(1, far), member(2, far), member(3)])).toMatch(
      /00000003, .* is 10,000 entries behind the leader/,
    )
    const leaderless = status({ leader: null, whyNoLeader: 'why' })
    expect(why({ status: leaderless, told: new Map() })).toBe('no leader: why')
  })

  test('not on second-hand reports: a server that just exited or is loading has not reported yet', () => {
    const told = (own?: ReturnType<typeof status>) =>
      new Map([
        ...ids.slice(0, 2).map((at) => [`0000000${at}`, status()] as const),
        ...(own ? [['00000003', own] as const] : []),
      ])
    const silences = new Map([['00000003', REFUSED]])
    expect(why({ told: told(), silences })).toMatch(/00000003, .* can't be reached/)
    const starting = status({ leader: null, whyNoLeader: 'it reads its data', members: [] })
    expect(why({ told: told(starting) })).toMatch(/00000003, .* not follow .*: it reads its data/)
    const damaged = status({
      members: [member(3, withCondition('logCorrupt', 'log damaged: gets entries'))],
    })
    expect(why({ told: told(damaged) })).toMatch(/00000003, .* has a corrupt log: gets entries$/)
  })

  test('not while a third voter is joining; in a permanent pair, both are needed anyway', () => {
    const coming = member(3, {
      voter: false,
      ...withCondition('catchingUp', 'learner, 8 entries behind'),
    })
    expect(why({}, [member(1), member(2), coming])).toMatch(/00000003 is about to become/)
    expect(why({}, [member(1), member(2)])).toBe(null)
  })
})

test('sizes and counts are rounded down and abbreviated', () => {
  const sizes = [0, 1_023, 1_024, 10_239, 10_240, 2 ** 20 - 1, 1.99 * 2 ** 30, 1_000 * 2 ** 40]
  expect(sizes.map(shortSizeText)).toEqual([
    '0B',
    '1023B',
    '1.0K',
    '9.9K',
    '10K',
    '1023K',
    '1.9G',
    '1000T',
  ])
  expect([0, 119, 120, 7_200, 172_800].map(secondsText)).toEqual([
    '0 s',
    '119 s',
    '2 min',
    '2 h',
    '2 days',
  ])
  const counts = [0, 0.4, 99_999, 100_000, 999_999, 1_234_567, 999_999_999, 5e9]
  expect(counts.map(shortCountText)).toEqual([
    '0',
    '0',
    '99,999',
    '100k',
    '999k',
    '1.2M',
    '999.9M',
    '5.0G',
  ])
})
