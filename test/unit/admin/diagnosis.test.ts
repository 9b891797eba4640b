import { expect, test } from 'vitest'
import { diagnose } from '../../../src/admin/diagnosis.ts'
import { logProblems } from '../../../src/admin/monitor.ts'
import type { Observation } from '../../../src/admin/observation.ts'
import { PROBLEMS, type Problem, problem, renderProblem } from '../../../src/admin/problems.ts'
import { whyNoneMayStop } from '../../../src/admin/restart-check.ts'
import { problemMetricsText } from '../../../src/http/metrics.ts'
import type { Timers } from '../../../src/io/io.ts'
import { type ConditionCode, noted } from '../../../src/protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../../../src/protocol/cluster/status.ts'
import { LOGIN, member, observation, sample, status } from '../../support/bin/sightings.ts'

const IDS = ['00000001', '00000002', '00000003'] as const

/** A cluster in which every server reports this status. */
function reporting(differs: Partial<ClusterStatus>): Observation {
  const told = new Map(IDS.map((server) => [server, status({ ...differs, server })]))
  return observation({ status: status({ members: status(differs).members }), told })
}

const withThird = (differs: Partial<MemberStatus>) =>
  reporting({ members: [member(1), member(2), member(3, differs)] })
const codes = (given: Observation) => diagnose(given).map(({ code }) => code)

test('the code decides, whatever the text says', () => {
  expect(codes(withThird(noted([{ code: 'diskSlow', text: 'no member' }])))).toEqual(['diskSlow'])
  expect(codes(withThird(noted([{ code: 'standby', text: 'slow disk' }])))).toEqual([])
})

test.each(['fromTheFuture', 'constructor'])('the unknown code %s is a problem', (code) => {
  const conditions = [{ code: code as ConditionCode, text: 'what' }]
  expect(diagnose(reporting({ conditions }))).toMatchObject([
    { code: 'unknownCondition', server: null, text: 'what' },
  ])
})

test.each([
  ['0.8.0', ['serverTooOld']],
  ['0.9.0', []],
  ['0.10.0', []],
])('a server of version %s has the problems %j', (version, expected) => {
  const samples = new Map([[IDS[2], sample(0, { store_version: version })]])
  expect(codes({ ...reporting({}), samples })).toEqual(expected)
})

test('a follower that is far behind in bytes, but not in entries, blocks a restart', () => {
  const behind = (lagBytes: number) => withThird({ lastIndex: 900, commitIndex: 900, lagBytes })
  expect(codes(behind(2 ** 20))).toEqual([])
  expect(codes(behind(100 * 2 ** 20))).toEqual(['followerBehind'])
  expect(whyNoneMayStop(behind(100 * 2 ** 20))).toMatch(/100 entries \(100M\) behind/)
})

test('a lost server is a problem, but does not hold up a restart', () => {
  const lost = reporting({ lostServers: [{ id: 'gone', cip: 'h', cport: 1, removedMsAgo: 5 }] })
  expect(diagnose(lost)).toMatchObject([{ code: 'serverLost', server: 'gone' }])
  expect(whyNoneMayStop(lost)).toBe(null)
})

test('a restart waits for a third voter only while that server may still join', () => {
  const waiting = (unjoinedMs: number) =>
    withThird({ voter: false, unjoinedMs, ...noted([{ code: 'notMember', text: 'no member' }]) })
  expect(codes(waiting(1_000))).toEqual(['twoVoters'])
  expect(whyNoneMayStop(waiting(1_000))).toMatch(/about to become the third voter/)
  expect(codes(waiting(5_000))).toEqual(['serverNotJoined', 'twoVoters'])
  expect(whyNoneMayStop(waiting(5_000))).toBe(null)
})

test('a server that cannot join because of its version is asked to upgrade', () => {
  const outside = { unjoinedMs: 5_000, ...noted([{ code: 'notMember', text: 'no member' }]) }
  const members = [1, 2].map((at) => member(at, { protocol: 12 }))
  const given = reporting({ members: [...members, member(3, { ...outside, protocol: 11 })] })
  expect(diagnose(given)[0]?.text).toMatch(/it is older than the members: upgrade it$/)
})

test('a disk is not low because of a log that the next snapshot compacts', () => {
  const disk = (log_bytes: number) => {
    const stats = sample(0, {
      disk_free: 1_300,
      disk_kept_free: 768,
      disk_warning_free: 1_536,
      log_bytes,
    })
    return { ...reporting({}), samples: new Map([[IDS[0], stats]]) }
  }
  expect(codes(disk(500))).toEqual([])
  expect(codes(disk(10))).toEqual(['diskLow'])
})

test('full memory is critical, but does not hold up the restart that raises the limit', () => {
  const samples = new Map([[IDS[0], sample(0, { bytes: 999, limit_maxbytes: 1_000 })]])
  const full = { ...reporting({}), samples }
  expect(diagnose(full)).toMatchObject([{ code: 'memoryFull', severity: 'critical' }])
  expect(whyNoneMayStop(full)).toBe(null)
})

test('a process that refuses the login does not revive the dead member that had its address', () => {
  const dead = withThird({ alive: false })
  const told = new Map([...dead.told].slice(0, 2))
  const silences = new Map([[IDS[2], LOGIN]])
  expect(codes({ ...dead, told, silences, answering: new Set(IDS) })).toEqual(['serverUnreachable'])
})

/** The lines that are logged at each check, if the checks find these problems. */
function logged(
  checks: readonly (readonly Problem[])[],
  own: ClusterStatus = status(),
): string[][] {
  const due: (() => void)[] = []
  const timers = { after: (_: number, run: () => void) => due.push(run) } as unknown as Timers
  const lines: string[] = []
  const log = (_: object, line: string) => void lines.push(line)
  const left = [...checks]
  logProblems(
    timers,
    { info: log, warn: log, error: log },
    () => left.shift() ?? null,
    () => own,
  )
  return checks.map(() => {
    due.pop()?.()
    return lines.splice(0)
  })
}

const slow = (server: string) =>
  renderProblem(problem('diskSlow', `${server} is slow`, { server }), 'dedicated')

test('the log has one line when a problem appears and one when it clears, however it flaps', () => {
  const a = [slow('a')]
  expect(logged([a, [], a, a, [], a, [], [], []])).toEqual([
    [],
    [],
    [],
    ['problem: a is slow. Check what else uses its disk.'],
    [],
    [],
    [],
    ['problem cleared: Server a has a slow disk'],
    [],
  ])
})

const LOST = { id: IDS[2], cip: '127.0.0.1', cport: 7003, removedMsAgo: 0 }

test.each([
  ['serverUnreachable', 'cleared', { members: [member(3)] }],
  ['serverUnreachable', 'no longer monitored', { members: [member(3, { alive: null })] }],
  ['serverUnreachable', 'no longer monitored', { members: [], lostServers: [LOST] }],
  ['diskSlow', 'no longer monitored', { members: [member(3, { alive: false })] }],
  ['serverLost', 'cleared', { members: [member(3, { alive: null })] }],
] as const)('the end of %s is logged as "%s" (%#)', (code, outcome, differs) => {
  const found = [renderProblem(problem(code, '', { server: IDS[2] }), 'dedicated')]
  expect(logged([found, found, [], []], status(differs)).at(-1)).toEqual([
    expect.stringContaining(`problem ${outcome}`),
  ])
})

test('the log has at most ten lines for a check, and the rest later', () => {
  const many = Array.from({ length: 15 }, (_, at) => slow(`s${at}`))
  expect(logged([many, many, many, many]).map(({ length }) => length)).toEqual([0, 10, 5, 0])
})

test('the metric counts the problems of each code', () => {
  const text = problemMetricsText([slow('a'), slow('b')])
  expect(text).toContain('raftcached_problems{code="diskSlow",severity="warning"} 2\n')
  expect(text).toContain('raftcached_problems{code="noLeader",severity="critical"} 0\n')
})

test('open ports are one advisory warning, which names each port once', () => {
  const open = reporting({ openPorts: ['0.0.0.0:7001', '0.0.0.0:8001'] })
  const text = expect.stringContaining('reaches 0.0.0.0:7001 or 0.0.0.0:8001 can list')
  expect(diagnose(open)).toMatchObject([{ code: 'portOpen', severity: 'warning', text }])
  expect(PROBLEMS.portOpen.isAdvisory).toBe(true)
  expect(whyNoneMayStop(open)).toBe(null)
  expect(codes(reporting({ openPorts: [] }))).toEqual([])
})

test('a server that its load balancer refuses is named', () => {
  const conditions = [{ code: 'foreignData', text: 'refused' }] as const
  const given = reporting({})
  const told = new Map(given.told).set(IDS[2], status({ server: IDS[2], conditions }))
  expect(diagnose({ ...given, told })).toMatchObject([{ code: 'foreignData', server: IDS[2] }])
})

test('an ignored setting is an advisory warning that names its machine', () => {
  const given = reporting({})
  const own = status({ server: IDS[2], settingWarnings: ['RAFTCACHED_DATA is ignored'] })
  expect(diagnose({ ...given, told: new Map(given.told).set(IDS[2], own) })).toMatchObject([
    { code: 'settingIgnored', text: 'on 10.0.0.1:7003, RAFTCACHED_DATA is ignored' },
  ])
  expect(PROBLEMS.settingIgnored.isAdvisory).toBe(true)
})
