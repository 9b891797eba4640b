/**
 * Parses the `stats` replies as Prometheus' memcached_exporter does. It reads each value by name;
 * if one is not a number, it logs an error and reports the server as down. Two metrics with the
 * same name and labels make it return nothing. Source: pkg/exporter/exporter.go in
 * prometheus/memcached_exporter, and its client, grobie/gomemcache.
 */
import { expect, test } from 'vitest'
import { Stats } from '../../../../src/server/service/stats.ts'
import { type ServerFacts, statsReply } from '../../../../src/server/service/stats-reply.ts'
import { SERVER_FACTS } from '../../../support/server/facts.ts'

const OPERATIONS = ['get', 'delete', 'incr', 'decr', 'cas', 'touch']

/** In `stats` or, without a class, in `stats slabs` and `stats items`. */
const GENERAL = [
  ...OPERATIONS.flatMap((name) => [`${name}_hits`, `${name}_misses`]),
  'uptime',
  'time',
  'cas_badval',
  'cmd_flush',
  'cmd_set',
  'bytes',
  'limit_maxbytes',
  'curr_items',
  'total_items',
  'bytes_read',
  'bytes_written',
  'curr_connections',
  'total_connections',
  'rejected_connections',
  'conn_yields',
  'listen_disabled_num',
  'evictions',
  'reclaimed',
  'store_too_large',
  'store_no_memory',
  'lru_crawler_starts',
  'direct_reclaims',
  'crawler_items_checked',
  'crawler_reclaimed',
  'moves_to_cold',
  'moves_to_warm',
  'moves_within_lru',
  'total_malloced',
  'accepting_conns',
]
const OF_SLABS = [
  ...OPERATIONS.map((name) => `${name}_hits`),
  'cas_badval',
  'cmd_set',
  'chunk_size',
  'chunks_per_page',
  'total_pages',
  'total_chunks',
  'used_chunks',
  'free_chunks',
  'free_chunks_end',
]
const OF_ITEMS = [
  'number',
  'age',
  'hits_to_hot',
  'hits_to_warm',
  'hits_to_cold',
  'hits_to_temp',
  'crawler_reclaimed',
  'evicted',
  'evicted_nonzero',
  'evicted_time',
  'evicted_unfetched',
  'expired_unfetched',
  'outofmemory',
  'reclaimed',
  'tailrepairs',
  'mem_requested',
  'moves_to_cold',
  'moves_to_warm',
  'moves_within_lru',
]
/** It gives these a label that their metric does not have, and dies of that. */
const NOT_OF_ITEMS = ['store_too_large', 'store_no_memory']

type Values = Map<string, string>

interface Seen {
  readonly general: Values
  readonly slabs: Map<number, Values>
  readonly items: Map<number, Values>
}

/** The number of colons in a name says where a value belongs. */
function read(stats: Stats, facts: ServerFacts): Seen {
  const seen: Seen = { general: new Map(), slabs: new Map(), items: new Map() }
  for (const words of [[], ['slabs'], ['items']]) {
    for (const line of linesOf(words, stats, facts)) {
      const [, name = '', value = '', ...more] = line.split(' ')
      expect(more, line).toEqual([])
      const parts = name.split(':')
      const classes = parts.length === 2 ? seen.slabs : seen.items
      const id = Number(parts.at(-2))
      if (parts.length > 1 && !classes.has(id)) classes.set(id, new Map())
      const values = parts.length === 1 ? seen.general : (classes.get(id) as Values)
      expect(values.has(parts.at(-1) as string), line).toBe(false)
      values.set(parts.at(-1) as string, value)
    }
  }
  return seen
}

function linesOf(words: readonly string[], stats: Stats, facts: ServerFacts): string[] {
  const reply = statsReply(words, stats, facts) as string
  expect(reply).toMatch(/^(STAT [^\r\n]+\r\n)*END\r\n$/)
  return reply.split('\r\n').slice(0, -2)
}

function expectNumbers(values: Values, names: readonly string[]): void {
  for (const name of names) expect(values.get(name), name).toMatch(/^\d+$/)
}

test('the exporter finds every value, as a number', () => {
  const { general, slabs, items } = read(new Stats(), SERVER_FACTS)
  expectNumbers(general, GENERAL)
  for (const name of ['rusage_user', 'rusage_system']) {
    expect(general.get(name)).toMatch(/^\d+\.\d{6}$/)
  }
  expect(general.has('version')).toBe(true)
  // with these it would look for others
  for (const name of ['extstore_limit_maxbytes', 'proxy_backend_total']) {
    expect(general.has(name)).toBe(false)
  }
  expect([...slabs.keys()]).toEqual([1])
  expect([...items.keys()]).toEqual([1])
  expectNumbers(slabs.get(1) as Values, OF_SLABS)
  expectNumbers(items.get(1) as Values, OF_ITEMS)
  for (const name of NOT_OF_ITEMS) expect(items.get(1)?.has(name), name).toBe(false)
  // both would be the same metric
  expect(slabs.get(1)?.has('mem_requested')).toBe(false)
})

test('a server without items reports no class', () => {
  const { general, slabs, items } = read(new Stats(), {
    ...SERVER_FACTS,
    itemCount: 0,
    itemBytes: 0,
  })
  expectNumbers(general, GENERAL)
  expect([slabs.size, items.size]).toEqual([0, 0])
})

test('the exporter can parse the settings', () => {
  const lines = linesOf(['settings'], new Stats(), SERVER_FACTS)
  for (const line of lines) expect(line).toMatch(/^STAT \w+ [^ ]+$/)
  expect(lines).toContain('STAT maxconns 10000')
  expect(lines).toContain('STAT lru_crawler no') // with `yes` it would look for more
})

test('the values that the exporter derives are correct and never negative', () => {
  const stats = new Stats()
  const write = (verb: string, line: string) =>
    stats.wrote({ verb, key: '' }, { kind: 'applied', reply: line, index: 1 })
  stats.set(3)
  for (const line of ['STORED', 'EXISTS', 'EXISTS', 'NOT_FOUND']) write('cas', line)
  write('delete', 'DELETED')
  write('incr', '5')
  write('decr', '4')
  write('touch', 'TOUCHED')
  stats.read('k', true)
  stats.read('k', false)
  const { general, slabs, items } = read(stats, SERVER_FACTS)
  const sum = (values: Values, ...names: string[]) =>
    names.reduce((total, name) => total + Number(values.get(name)), 0)
  const ofClass = slabs.get(1) as Values
  expect(sum(general, 'cmd_set') - sum(general, 'cas_misses', 'cas_hits', 'cas_badval')).toBe(3)
  expect(sum(ofClass, 'cmd_set') - sum(ofClass, 'cas_hits', 'cas_badval')).toBe(4)
  expect(Object.fromEntries(ofClass)).toMatchObject({
    get_hits: '1',
    delete_hits: '1',
    incr_hits: '1',
    decr_hits: '1',
    touch_hits: '1',
    used_chunks: '30000',
    chunk_size: '101',
    chunks_per_page: '10381',
    total_pages: '3',
  })
  expect(items.get(1)?.get('mem_requested')).toBe('3000001')
})
