import { expect, test } from 'vitest'
import { Exposition } from '../../../src/http/exposition.ts'
import { metricsText } from '../../../src/http/metrics.ts'
import { Durations } from '../../../src/io/durations.ts'
import { readerOf } from '../../../src/server/read/reads.ts'
import { ClientState } from '../../../src/server/requests/writes.ts'
import { parseMetrics } from '../../support/http/parse-metrics.ts'
import { Machine, Member, REQUEST_TIMEOUT_MS } from '../../support/server/node-harness.ts'

test('labels and help are escaped', () => {
  const out = new Exposition()
  out.add('gauge', 'a', 'one\\\ntwo', [[{ b: 'x"\\\ny' }, Number.POSITIVE_INFINITY]])
  expect(out.text).toBe('# HELP a one\\\\\\ntwo\n# TYPE a gauge\na{b="x\\"\\\\\\ny"} +Inf\n')
  expect(parseMetrics(out.text).get('a')?.samples.size).toBe(1)
})

test('a histogram counts up to each bound, the bound included', () => {
  const durations = new Durations()
  durations.add(100)
  durations.add(101, 2)
  durations.add(60_000_000)
  const out = new Exposition()
  out.histogram('a_seconds', 'A.', durations)
  const { samples = new Map() } = parseMetrics(out.text).get('a_seconds') ?? {}
  expect(samples.get('a_seconds_bucket{le="0.0001"}')).toBe(1)
  expect(samples.get('a_seconds_bucket{le="0.00025"}')).toBe(3)
  expect(samples.get('a_seconds_bucket{le="10"}')).toBe(3)
  expect(samples.get('a_seconds_bucket{le="+Inf"}')).toBe(4)
  expect(samples.get('a_seconds_sum')).toBeCloseTo(60.000302)
})

/** What `/metrics` shows of a server and a node: the figures whose names begin so. */
async function shown(member: Member | null, ...beginnings: string[]) {
  const server = await new Machine().startServer()
  const source = {
    statsReply: server.reports.statsReply.bind(server.reports),
    transport: server.reports.transport,
    version: '1.2.3',
  }
  const text = metricsText({ ...source, replica: member?.replica ?? null }, new Map([[200, 7]]))
  await server.stop()
  const all = [...parseMetrics(text).values()].flatMap(({ samples }) => [...samples])
  const isAsked = ([name]: [string, number]) => beginnings.some((start) => name.startsWith(start))
  return Object.fromEntries(all.filter(isAsked))
}

test('a server without a cluster shows that it has no leader', async () => {
  const names = ['memcached_up', 'memcached_current', 'raftcached']
  expect(await shown(null, ...names)).toMatchInlineSnapshot(`
    {
      "memcached_current_bytes": 0,
      "memcached_current_connections": 0,
      "memcached_current_items": 0,
      "memcached_up": 1,
      "memcached_uptime_seconds": 0,
      "raftcached_build_info{version="1.2.3"}": 1,
      "raftcached_dropped_total{reason="foreign"}": 0,
      "raftcached_dropped_total{reason="forged"}": 0,
      "raftcached_dropped_total{reason="plain"}": 0,
      "raftcached_dropped_total{reason="repeated"}": 0,
      "raftcached_dropped_total{reason="senseless"}": 0,
      "raftcached_dropped_total{reason="tooOld"}": 0,
      "raftcached_dropped_total{reason="unknownKey"}": 0,
      "raftcached_has_leader": 0,
      "raftcached_http_requests_total{code="200"}": 7,
      "raftcached_leader": 0,
    }
  `)
})

test('commands have the names of memcached_exporter', async () => {
  expect(Object.keys(await shown(null, 'memcached_commands_total'))).toMatchInlineSnapshot(`
    [
      "memcached_commands_total{command="get",status="hit"}",
      "memcached_commands_total{command="get",status="miss"}",
      "memcached_commands_total{command="delete",status="hit"}",
      "memcached_commands_total{command="delete",status="miss"}",
      "memcached_commands_total{command="incr",status="hit"}",
      "memcached_commands_total{command="incr",status="miss"}",
      "memcached_commands_total{command="decr",status="hit"}",
      "memcached_commands_total{command="decr",status="miss"}",
      "memcached_commands_total{command="cas",status="hit"}",
      "memcached_commands_total{command="cas",status="miss"}",
      "memcached_commands_total{command="touch",status="hit"}",
      "memcached_commands_total{command="touch",status="miss"}",
      "memcached_commands_total{command="cas",status="badval"}",
      "memcached_commands_total{command="set",status="hit"}",
      "memcached_commands_total{command="flush",status="hit"}",
    ]
  `)
})

test('a leader shows its followers, and how long writes took', async () => {
  const member = await Member.start()
  const { replica, machine } = member
  await member.joinVoters('b', 1)
  await member.becomeLeader(2, 'b')
  member.write(new ClientState(), 'x')
  await machine.advance(20)
  const matchIndex = replica.raft.log.lastIndex
  replica.receive({ type: 'appendResp', from: 'b', to: 'me', term: 2, matchIndex })
  await machine.advance()
  const figures = await shown(member, 'raftcached')
  expect(figures).toMatchObject({
    raftcached_leader: 1,
    raftcached_term: 2,
    raftcached_leader_changes_total: 2, // b led before
    raftcached_voters: 3,
    'raftcached_member_behind_entries{member="me"}': 0,
    'raftcached_member_behind_entries{member="b"}': 0,
    'raftcached_member_behind_entries{member="c"}': matchIndex,
    'raftcached_member_up{member="b"}': 1,
    'raftcached_write_seconds_bucket{le="0.01"}': 0,
    'raftcached_write_seconds_bucket{le="0.025"}': 1,
    raftcached_write_seconds_sum: 0.02,
  })
  await replica.stop()
})

test('refusals are counted by reason', async () => {
  const member = await Member.start()
  member.write(new ClientState(), 'x')
  member.replica.barrier(readerOf(() => {}))
  await member.machine.advance(REQUEST_TIMEOUT_MS)
  await member.joinVoters('b', 1)
  await member.becomeLeader(2, 'b')
  member.write(new ClientState(), 'x')
  await member.machine.advance(REQUEST_TIMEOUT_MS)
  expect(await shown(member, 'raftcached_refused_total')).toEqual({
    'raftcached_refused_total{reason="memory"}': 0,
    'raftcached_refused_total{reason="disk"}': 0,
    'raftcached_refused_total{reason="no_leader"}': 2,
    'raftcached_refused_total{reason="outcome_unknown"}': 1,
    'raftcached_refused_total{reason="other"}': 0,
  })
  await member.replica.stop()
})
