/** The diagnosis of certificates, and of data that no running server uses. */
import { expect, test } from 'vitest'
import { readCertificates } from '../../../bin/lib/credentials/tls-files.ts'
import { diagnose } from '../../../src/admin/diagnosis.ts'
import { diagnoseSelf } from '../../../src/admin/monitor.ts'
import { tlsStatusOf } from '../../../src/auth/tls-mode.ts'
import type { ClusterStatus, ShardStatus } from '../../../src/protocol/cluster/status.ts'
import { makePair } from '../../support/auth/certificates.ts'
import { member, observation, status } from '../../support/bin/sightings.ts'
import { suiteDirectory } from '../../support/directories.ts'
import { io } from '../../support/processes.ts'

const directory = suiteDirectory()

/** The problems in a load balancer's status. */
function problemsIn(differs: Partial<ClusterStatus>) {
  const heard = status(differs)
  const balancers = [{ host: 'lb', port: 5002, failure: null, status: heard }]
  return diagnose(observation({ status: heard, balancers }))
}

const codesIn = (differs: Partial<ClusterStatus>) => problemsIn(differs).map(({ code }) => code)

test('a certificate is reported from 14 days before its expiry', async () => {
  const { certPath: tlsCert, keyPath: tlsKey } = makePair(directory, 'own') // valid for 30 days
  const current = await readCertificates(io.disk, { tlsCert, tlsKey })
  const problemsAfter = (days: number) => {
    const clock = { ...io.clock, wallMs: () => Date.now() + days * 86_400_000 }
    const access = tlsStatusOf({ current, acceptsPlain: false }, clock)
    const problems = problemsIn({ access, members: [member(1), member(2, { access }), member(3)] })
    return problems.map(({ code, text }) => `${code}: ${text}`)
  }
  const whose = 'the TLS certificate of 00000002 and lb:5002'
  expect(problemsAfter(15.5)).toEqual([])
  expect(problemsAfter(16.5)).toEqual([`certificateExpiring: ${whose} expires in 13 days`])
  expect(problemsAfter(30.5)).toEqual([`certificateExpired: ${whose} has expired`])
})

test("a server's log and metrics report its own certificate", () => {
  const own = status({ server: '00000002', access: { tls: 'required', certificateLeftS: 60 } })
  const problems = diagnoseSelf({ status: () => own, statsReply: () => 'STAT pid 1' })
  expect(problems.map(({ code }) => code)).toEqual(['certificateExpiring'])
})

const EMPTY = { cluster: null, role: 'follower', voter: false, lastIndex: 0 } as const

test('data under another port is a problem only while there is no leader', () => {
  const empty = { leader: null, members: [member(5, EMPTY), member(6, EMPTY)] }
  expect(codesIn({ unusedDataPorts: [7009] })).toEqual([])
  expect(codesIn({ ...empty, unusedDataPorts: [7005] })).toEqual(['dataMissing'])
  const [, unused] = problemsIn({ ...empty, unusedDataPorts: [7001, 7002] })
  expect(unused).toMatchObject({ code: 'unusedData', text: expect.stringContaining('srv-7001') })
})

test.each([
  [null, 'forming a cluster'],
  ['c1', 'waiting for server 00000005 to form the cluster'],
])('the advice is to wait while cluster %s reports: %s', (cluster, whyNoLeader) => {
  const members = [member(5, EMPTY), member(6, EMPTY)]
  expect(problemsIn({ cluster, leader: null, whyNoLeader, members })).toMatchObject([
    { code: 'noCluster', advice: expect.stringMatching(/^Wait /) },
  ])
})

test.each([
  [{}, /wait for it/],
  [{ alive: false }, /^Start another server/],
  [{ unjoinedMs: 5_000 }, /^Start another server/],
  [{ cluster: 'c2' }, /^Start another server/],
])('the advice for a sole voter beside an empty server with %o is %s', (state, advice) => {
  const [first] = problemsIn({ members: [member(1), member(2, { ...EMPTY, ...state })] })
  expect(first).toMatchObject({ code: 'singleVoter', advice: expect.stringMatching(advice) })
})

test.each([
  [0, ['dataMissing']],
  [1, ['dataMissing', 'twoVoters']],
])('the restored server of shard %i was never started', (missing, codes) => {
  const shards = [0, 1].map((shard): ShardStatus => {
    const known = { shard, whyNoLeader: null, membership: null }
    return shard === missing
      ? { ...known, group: null, leader: null, members: ['00000003'] }
      : { ...known, group: 'c1', leader: '00000001', members: ['00000001', '00000002'] }
  })
  const { group: cluster = null, leader = null } = shards[0] ?? {}
  const members = [member(1), member(2), member(3, EMPTY)]
  expect(codesIn({ cluster, leader, shards, members })).toEqual(codes)
})
