import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { inPlace } from '../../../bin/store/status/show.ts'
import type { Observation } from '../../../src/admin/observation.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { PLAIN, wrapped } from '../../../src/admin/screen-text.ts'
import { drawScreen } from '../../../src/admin/status-screen.ts'
import {
  member,
  observation,
  REFUSED,
  reportedBy,
  sample,
  status,
  withCondition,
} from '../../support/bin/sightings.ts'

const screen = (differs: Partial<Observation> = {}) => drawScreen(overviewOf(observation(differs)))
const verbose = (differs: Partial<Observation>) =>
  drawScreen(overviewOf(observation(differs)), { ...PLAIN, isVerbose: true })

const figures = {
  curr_items: 123_456,
  bytes: 45 * 2 ** 20,
  limit_maxbytes: 2 ** 31,
  disk_free: 80 * 2 ** 30,
  disk_kept_free: 2 ** 28,
  disk_warning_free: 2 ** 29,
  log_bytes: 3_000_000,
  keystore_bytes: 50_000_000,
}
const ids = ['00000001', '00000002', '00000003']
const before = new Map(ids.map((id) => [id, sample(0, figures)]))
const samples = new Map(
  ids.map((id) => [id, sample(1_000, { ...figures, cmd_get: 23_456, cmd_set: 1_234 })]),
)

test('a healthy cluster looks like one server, with a line for each machine', () => {
  const stats = { ...figures, uptime: 300, unevictable_bytes: 2 ** 20, get_hits: 3, get_misses: 1 }
  expect(
    screen({
      status: status({ hasToken: true }),
      samples: new Map(ids.map((id) => [id, sample(0, stats)])),
      settings: new Map(Object.entries({ evict_prefixes: 'all', keep_prefixes: 's:' })),
    }),
  ).toMatchInlineSnapshot(`
    "cluster of 3 machines: healthy

    machines     1 machine may fail now
                 a majority is 2 (voters: 3, responding: 3)
                 10.0.0.1:7001  00000001  up 5 min, leader
                 10.0.0.1:7002  00000002  up 5 min
                 10.0.0.1:7003  00000003  up 5 min

    memory       45M of 2.0G, 123k items
    kept         1.0M
                 keys that begin with "s:"
                 never evicted: writes fail once kept items fill the memory
    cache        44M
                 all other keys
                 on disk; a flush removes the kept items too

    restart      loses nothing
                 all items also survive a crash
    data         50M on disk, 80G free
    last backup  none recorded
                   raftcached backup --to backups

    hit rate     75.0 % of 12 reads so far
    "
  `)
})

test('--verbose adds the tables', () => {
  expect(verbose({ before, samples })).toContain(`\
cluster c1: server 00000001 leads, 10.0.0.1:7001, term 3

  server    role      clients        position  behind  heard
  00000001  leader    10.0.0.1:7001      1000       0  0.1 s
  00000002  follower  10.0.0.1:7002      1000       0  0.1 s
  00000003  follower  10.0.0.1:7003      1000       0  0.1 s

  server    items  memory  limit  disk free   log  keystore  reads/s  writes/s
  00000001   123k     45M   2.0G        80G  2.8M       47M   23,456     1,234
  00000002   123k     45M   2.0G        80G  2.8M       47M   23,456     1,234
  00000003   123k     45M   2.0G        80G  2.8M       47M   23,456     1,234
  all                                                         70,368     3,702

membership: every server is a voter
reads: quorum
load balancer: 10.0.0.9:5002
`)
})

test('--verbose names the members that have backed off', () => {
  const patient = new Map([...samples, ['00000002', sample(1_000, { failover_back_off: 42 })]])
  expect(verbose({ samples: patient })).toMatch(/backed off: 00000002 for\s42 s\n/)
})

test('one server dead, one catching up, one removed; no metrics', () => {
  const members = [
    member(1),
    member(2, {
      alive: false,
      lastHeardMsAgo: 12_000,
      ...withCondition('cutOff', 'silent 12 s, dead after 30 s'),
    }),
    member(3, {
      voter: false,
      lastIndex: 400,
      ...withCondition('catchingUp', 'learner, 600 entries behind'),
    }),
    member(4, {
      alive: false,
      voter: false,
      lastHeardMsAgo: 6e5,
      ...withCondition('notMember', 'no member'),
    }),
  ]
  const seen = { status: status({ members, membership: '00000002 does not answer' }) }
  expect(screen(seen)).toMatchInlineSnapshot(`
    "cluster of 3 servers: reads and writes may fail

    ! the cluster may have lost its majority: 1 of 2 servers answers, and a majority
      is 2; a standby does not count
    ! server 00000002, 10.0.0.1:7002, does not answer: silent 12 s

    Next: Start 00000002 at 10.0.0.1:7002 again; if it is running, check the log and
      the network.

    servers      no server may fail now
                 a majority is 2 (voters: 2, responding: 1)
                 10.0.0.1:7001  00000001  up, leader
                 10.0.0.1:7002  00000002  does not answer
                 10.0.0.1:7003  00000003  up, copying the data
    "
  `)
  expect(verbose(seen)).toContain(`\
  server    role       clients        position  behind   heard
  00000001  leader     10.0.0.1:7001      1000       0   0.1 s
  00000002  dead       10.0.0.1:7002      1000       0    12 s
  00000003  learner    10.0.0.1:7003       400     600   0.1 s  catching up
  00000004  no member  10.0.0.1:7004      1000       ?  10 min

membership: 00000002 does not answer
reads: quorum
load balancer: 10.0.0.9:5002
`)
})

test('the leader of an earlier term is not shown as a second leader', () => {
  const members = [member(1), member(2, { role: 'leader', term: 2 }), member(3)]
  const drawn = verbose({ status: status({ members }) })
  expect(drawn).toContain('00000001  leader')
  expect(drawn).toContain('00000002  voter')
})

test('versions and uptimes are shown, and differences between servers follow the problems', () => {
  const told = { ...figures, store_version: '0.10.0', uptime: 59 }
  const older = { ...figures, store_version: '0.9.0', limit_maxbytes: 2 ** 28, uptime: 400_000 }
  const mixed = new Map(ids.map((id, at) => [id, sample(1, at === 1 ? older : told)]))
  const drawn = verbose({ samples: mixed })
  expect(drawn.split('\n\n')[1]).toBe(`\
- server 00000002, 10.0.0.1:7002, has a lower --memory-limit, 256M instead of
  2.0G: while it is the leader, that limit applies to the cluster
- versions differ: 00000001, 00000003 version 0.10.0; 00000002 version 0.9.0`)
  expect(drawn).toContain('\nversion 0.10.0: 00000001 up 59 s, 00000003 up 59 s\n')
  expect(drawn).toContain('\nversion 0.9.0: 00000002 up 4 days\n')
})

test('untrusted text cannot add lines or control the terminal', () => {
  const forged = 'well\n! all is lost\x1b[2J'
  const members = [
    member(1, withCondition('unknownCondition', forged)),
    member(2, { role: forged as never }),
    member(3),
  ]
  const version = sample(1, { store_version: forged, uptime: 1 })
  const told = {
    status: status({ members, membership: forged }),
    samples: new Map([[ids[0] ?? '', version]]),
  }
  const drawn = verbose(told)
  expect(drawn).not.toMatch(/^! all/m)
  expect(drawn).not.toContain('\x1b')
  expect(drawn).toContain('membership: well\\n! all is lost\\x1b[2J\n')
})

test('no leader and no known servers', () => {
  const nothing = { cluster: null, leader: null, membership: null, reads: null, members: [] }
  const whyNoLeader = 'no server has registered'
  expect(screen({ status: { ...nothing, whyNoLeader }, balancers: [] })).toMatchInlineSnapshot(`
    "cluster (none yet): reads and writes fail

    ! no leader: no server has registered

    Next: Start its servers with raftcached addsrv.
    "
  `)
})

describe('colours', () => {
  const marked = (differs: Partial<Observation>) =>
    drawScreen(overviewOf(observation(differs)), {
      columns: 80,
      isVerbose: true,
      paint: (style, text) => `<${style}>${text}</${style}>`,
    })

  test('mark problems and the leader without changing the layout', () => {
    const members = [member(1), member(2, { alive: false }), member(3, { lastIndex: -1 })]
    const differs = { status: status({ members }), before, samples }
    const drawn = marked(differs)
    expect(drawn).toContain('<green>leader</green>')
    expect(drawn).toContain('<red>dead</red>')
    expect(drawn).toContain('<red>! server 00000002')
    expect(drawn).toContain('<yellow>1,001</yellow>')
    expect(drawn.replace(/<\/?[a-z]+>/g, '')).toBe(verbose(differs))
  })
})

test('no line exceeds the terminal width, for any content', () => {
  const text = fc.string({ minLength: 1, maxLength: 120 })
  const most = 1e12 - 1 // entries, bytes, requests: more than a server will ever see
  const index = fc.option(fc.nat(most))
  const anyMember = fc
    .record({
      cip: fc.oneof(text, fc.ipV6(), fc.domain()),
      role: fc.constantFrom('leader', 'preCandidate', 'follower', null),
      voter: fc.boolean(),
      lastIndex: index,
      commitIndex: index,
      lastHeardMsAgo: fc.option(fc.nat(4e8)),
      alive: fc.option(fc.boolean()),
      note: fc.option(text),
    })
    .map((differs) => member(1, differs))
  const anySample = fc.dictionary(
    fc.constantFrom(...Object.keys(figures), 'cmd_get', 'cmd_set', 'disk_free'),
    fc.nat(most),
  )
  fc.assert(
    fc.property(
      fc.array(anyMember, { maxLength: 9 }),
      anySample,
      text,
      fc.integer({ min: 80, max: 200 }),
      (found, stats, why, columns) => {
        const members = found.map((differs, at) => ({ ...differs, id: `0000000${at}` }))
        const later = new Map(members.map(({ id }) => [id, sample(1_000, stats)]))
        const given = observation({
          status: status({ leader: null, whyNoLeader: why, membership: why, members }),
          samples: later,
          before: new Map(members.map(({ id }) => [id, sample(0)])),
          silences: new Map([['00000001', { code: 'serverUnreachable', text: why }]]),
        })
        const lines = drawScreen(overviewOf(given), { ...PLAIN, columns, isVerbose: true }).split(
          '\n',
        )
        for (const line of lines) expect(line.length, line).toBeLessThanOrEqual(columns)
      },
    ),
  )
})

test.each([-1, 0, 1, 2, 3, 19])('a width of %i columns is invalid, and 20 is used', (columns) => {
  const given = overviewOf(observation({ status: status({ leader: null, whyNoLeader: 'nobody' }) }))
  const drawn = (many: number) => drawScreen(given, { ...PLAIN, columns: many })
  expect(drawn(columns)).toBe(drawn(20))
})

test('long texts wrap', () => {
  expect(wrapped('one two three', 80, '! ')).toEqual(['! one two three'])
  expect(wrapped('one two three', 9, '! ')).toEqual(['! one two', '  three'])
  expect(wrapped('one-two-three four', 9)).toEqual(['one-two-t', '  hree', '  four'])
})

test('redrawing in place never scrolls: lines that do not fit are omitted', () => {
  expect(inPlace('a\nb\nc\n', 3)).toBe('\x1b[Ha\x1b[K\r\nb\x1b[K\r\n\x1b[J')
  expect(inPlace('a\n\nb\n', 3)).toBe('\x1b[Ha\x1b[K\r\nb\x1b[K\r\n\x1b[J')
  expect(inPlace('a\n\nb\n', 4)).toBe('\x1b[Ha\x1b[K\r\n\x1b[K\r\nb\x1b[K\r\n\x1b[J')
  expect(inPlace('a\nb\nc\n', 0)).toBe('\x1b[Ha\x1b[K\r\nb\x1b[K\r\nc\x1b[K\r\n\x1b[J')
})

test('the commands that protect keys are not wrapped', () => {
  const prefix = `${'shop'.repeat(20)}:_session_id:`
  const told = {
    ...figures,
    kept_evictions: 0,
    unprotected_keys: `Rails/session/${prefix}`,
    keep_prefixes: 'a,b',
  }
  const drawn = screen({ samples: new Map(ids.map((id) => [id, sample(1, told)])) })
  expect(drawn).toContain(`\n    raftcached config keep --add ${prefix}\n`)
})

test('a voter that has just failed to answer is not counted as responding', () => {
  expect(screen({ silences: new Map([['00000003', REFUSED]]) })).toMatch(
    /no server may fail now\n.*voters: 3, responding: 2/,
  )
})

test('a learner may fail only while the sole voter answers', () => {
  const two = status({
    members: [member(1), member(2, { voter: false, sip: '10.0.0.2' })],
    hasToken: true,
  })
  expect(screen({ status: two })).toContain('no machine may fail except 10.0.0.2\n')
  const silences = new Map([['00000001', REFUSED]])
  expect(screen({ status: two, silences })).toContain('no machine may fail now\n')
})

test('a server without a peer address does not blame the other members', () => {
  const others = [member(2, { alive: null }), member(3, { alive: null })]
  const members = [member(1, { role: 'follower' }), ...others]
  const own = status({ leader: null, members, hasToken: true, whyNoAddress: 'no route' })
  const silences = new Map(others.map(({ id }) => [id, REFUSED]))
  const seen = { status: own, told: reportedBy(1, own), balancers: [], silences }
  expect(screen(seen)).toContain('no leader: this server waits for a peer address: no route')
  expect(screen(seen)).not.toMatch(/dead|does not answer|start/)
  expect(overviewOf(observation(seen)).problems).toMatchObject([
    { code: 'noQuorum', summary: 'This server has no peer address' },
  ])
})
