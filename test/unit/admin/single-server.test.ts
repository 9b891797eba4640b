import { expect, test } from 'vitest'
import type { Observation } from '../../../src/admin/observation.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { PLAIN } from '../../../src/admin/screen-text.ts'
import { drawScreen } from '../../../src/admin/status-screen.ts'
import { singleServerView } from '../../../src/admin/store-view.ts'
import { serverFlagOf } from '../../../src/http/dashboard/server-flag.ts'
import { verdictOf } from '../../../src/http/dashboard/verdict.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import type { ClusterStatus } from '../../../src/protocol/cluster/status.ts'
import { bytesOf } from '../../../src/protocol/latin1.ts'
import { member, observation, sample, status } from '../../support/bin/sightings.ts'

const ID = '00000001'
const CLUSTER_WORDS = /\b(term|quorum|majority|voter|shard|lead)|The cluster/i
const STATS = {
  store_version: '0.9.0',
  uptime: 300,
  curr_items: 900,
  bytes: 30 * MIB,
  unevictable_bytes: 10 * MIB,
  limit_maxbytes: 64 * MIB,
  get_hits: 9_999,
  get_misses: 1,
  evictions: 7,
  log_bytes: MIB,
  keystore_bytes: MIB,
}
const SETTINGS = {
  inter: '127.0.0.1',
  tcpport: '11211',
  evict_prefixes: 'all',
  keep_prefixes: 's:',
}

function seen(
  settings: Record<string, string> = {},
  stats: Record<string, string | number> = {},
  overrides: Partial<ClusterStatus> = { isStandalone: true },
): Observation {
  const own = status({ server: ID, members: [member(1)], isSingle: true, ...overrides })
  return observation({
    status: own,
    balancers: [],
    answering: new Set([ID]),
    told: new Map([[ID, own]]),
    samples: new Map([[ID, sample(0, { ...STATS, ...stats })]]),
    settings: new Map(Object.entries({ ...SETTINGS, ...settings }).filter(([, value]) => value)),
  })
}

const screenOf = (from: Observation, isVerbose = false) =>
  drawScreen(overviewOf(from), { ...PLAIN, isVerbose })

/** A topic's value, followed by its notes. */
function linesOf(title: string, from: Observation): string[] {
  const topics = singleServerView(overviewOf(from))?.groups.flatMap((group) => group.topics)
  const topic = topics?.find((each) => each.title === title)
  return (topic ? [[topic.value], ...topic.notes] : []).map((phrase) =>
    phrase.map((part) => (typeof part === 'string' ? part : `[${part.literal}]`)).join(' '),
  )
}

test('the screen shows the items, their durability and the way to more machines', () => {
  const from = seen(
    { data_directory: '/my%20data', volatile_cache: 'on' },
    { node_version: '24.1.0', when_full: 'evict', kept_evictions: 1 },
    { isStandalone: true, backup: { ageMs: 600_000, everyMs: 3_600_000 } },
  )
  expect(screenOf(from)).toBe(`server 00000001 at 127.0.0.1:11211: healthy

memory       30M of 64M, 900 items
kept         10M
             keys that begin with "s:"
             evicted only as a last resort, the least used first
cache        20M
             all other keys
             volatile cache, in memory only; a flush spares the kept items

restart      loses the cache (20M)
             kept items survive a restart and a crash
data         2.0M on disk
             in "/my data"
last backup  10 min ago
             scheduled every 60 min

hit rate     99.9 % of 10,000 reads so far
evictions    7 so far, including 1 kept item

version      0.9.0 on Node.js 24.1.0, up 5 min
machines     one, so there is no failover
             to add two more, run this on its machine, as its user
               raftcached invite --cluster cluster.token
`)
  // A command is never wrapped, so that it can be copied.
  const narrow = drawScreen(overviewOf(from), { ...PLAIN, columns: 40 })
  expect(narrow.match(/.{41,}/g)).toEqual([expect.stringMatching(/^ +raftcached invite /)])
})

test.each([
  ['a standalone server', true, seen()],
  ['the only member of a token cluster', true, seen({}, {}, { hasToken: true })],
  [
    'a server with a learner',
    false,
    seen({}, {}, { hasToken: true, members: [member(1), member(2, { voter: false })] }),
  ],
  ['a server with a load balancer', false, seen({}, { load_balancers: '10.0.0.9:5001' }, {})],
])('%s has the view: %s', (_, hasView, from) => {
  expect('singleServer' in overviewOf(from)).toBe(hasView)
})

test.each([
  ['', 's:', '', 'all keys', 'no keys'],
  ['all', '', '', 'no prefix is kept', 'all keys'],
  ['all', 'all', '', 'all keys', 'no keys'],
  ['all', 's:', 'all', 'no prefix is kept', 'all keys'],
  ['all', 's:,t:', 's:l,x', 'keys that begin with [s:] [t:] except [s:l]', 'all other keys'],
  ['all', 'all', 'p:', 'keys that do not begin with [p:]', 'keys that begin with [p:]'],
  ['p:', 's:', '', 'keys that do not begin with [p:]', 'keys that begin with [p:]'],
  [
    'p:',
    'p:s',
    '',
    'keys that do not begin with [p:] and keys that begin with [p:s]',
    'all other keys',
  ],
])(
  'evict "%s", keep "%s", except "%s"',
  (evict_prefixes, keep_prefixes, except_prefixes, kept, cache) => {
    const from = seen({ evict_prefixes, keep_prefixes, except_prefixes })
    expect([linesOf('Kept', from)[1], linesOf('Cache', from)[1]]).toEqual([kept, cache])
  },
)

test.each([
  [/^loses nothing,all items also survive/, seen()],
  [/^loses no kept item,a stop or a reboot empties/, seen({ cache_mode: 'on' })],
  [
    /^loses the cache \(20M\), with the sessions/,
    seen(
      { volatile_cache: 'on' },
      { volatile_cache: 'on', unprotected_keys: 'PHP/session/memc.sess.key.' },
    ),
  ],
  [
    /^loses everything/,
    seen({}, {}, { isStandalone: true, conditions: [{ code: 'filesLost', text: 'gone' }] }),
  ],
])('a restart %s', (expected, from) => {
  expect(linesOf('Restart', from).join()).toMatch(expected)
})

test.each([
  ['/home/anna/trial', 'raftcached invite --cluster cluster.token --server 127.0.0.1:11311'],
  ['/var/lib/raftcached-serve', 'sudo raftcached invite'],
  ['', 'sudo raftcached invite'],
])('a server with the data directory "%s" is offered %s', (data_directory, command) => {
  const view = singleServerView(overviewOf(seen({ data_directory })), '--server 127.0.0.1:11311')
  expect(view?.groups.at(-1)?.topics.at(-1)).toMatchObject({ title: 'Machines', command })
})

test('prefixes and paths cannot control the terminal', () => {
  const screen = screenOf(
    seen({ keep_prefixes: '%1B[2J,%FF,%C3%A9%2C",%E2%80%AE', data_directory: '/a%0Ab' }),
  )
  expect(screen).toContain(String.raw`"\x1b[2J" "\xff" "é,\"" "\xe2\x80\xae"`)
  expect(screen).toContain(String.raw`"/a\nb"`)
})

test('a user with a prefix is shown the prefixes that apply to it', () => {
  const from = seen({ user_prefix: 'shop/', keep_prefixes: 'shop/s:,blog/s:' })
  expect(linesOf('Kept', from)[1]).toBe('within [shop/] only: keys that begin with [shop/s:]')
  expect(JSON.stringify(overviewOf(from))).not.toContain('blog')
})

test('what the server has not reported is not claimed', () => {
  const from = { ...seen(), settings: undefined }
  expect(linesOf('Restart', from)).toEqual([])
  expect(screenOf({ ...from, samples: new Map() })).toMatch(/^server \d+: running\n\nlast backup/)
})

test.each([
  ['The server is healthy', {}],
  ['Memory is full', { bytes: 64 * MIB, unevictable_bytes: 64 * MIB }],
  ['The disk is full', { disk_free: MIB - 1, disk_kept_free: MIB, disk_warning_free: 2 * MIB }],
])('"%s" needs no word about clusters', (sentence, stats) => {
  const from = seen({}, stats)
  expect(verdictOf(from).sentence).toContain(sentence)
  expect(screenOf(from) + JSON.stringify(verdictOf(from))).not.toMatch(CLUSTER_WORDS)
})

test.each([
  [{}, ''],
  [{ inter: '0.0.0.0', tcpport: '7001' }, '--server 127.0.0.1:7001'],
  [{ inter: '::' }, "--server '[::1]:11211'"],
  [{ domain_socket: bytesOf('/run/é s') }, "--server '/run/é s'"],
])('the commands of the page reach a server with %j', (settings, flag) => {
  expect(serverFlagOf(overviewOf(seen(settings)))).toBe(flag)
})

test('a server that has a token is not offered a new token file, which invite would refuse', () => {
  const screen = screenOf(seen({ data_directory: '/data' }, {}, { hasToken: true }), true)
  expect(screen).not.toContain('cluster.token')
  expect(screen).toContain('raftcached serve --cluster FILE')
})

test('a server on the socket of an unfinished procedure is not called healthy', () => {
  const screen = screenOf(seen({ domain_socket: '/run/raftcached-serve/staged.sock' }))
  expect(screen.replace(/\s+/g, ' ')).toContain('staged.sock: staged, serves no application')
})

test('possible sessions are explained once', () => {
  expect(screenOf(seen({ persist_sessions: 'on' })).match(/look\s+like\s+sessions/g)).toHaveLength(
    1,
  )
})

test.each([
  ['backup', seen()],
  ['invite', seen({}, {}, { isStandalone: true, backup: { ageMs: 1 } })],
  [
    'config',
    seen(
      {},
      { kept_evictions: 0, unprotected_keys: 'Rails/session/_session_id:' },
      { openPorts: ['0.0.0.0:1'] },
    ),
  ],
])('the only next step is %s', (command, from) => {
  expect(screenOf(from).match(/(?<=raftcached )\w+/g)).toEqual([command])
})
