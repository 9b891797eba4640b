import net, { type AddressInfo } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { observe } from '../../../src/admin/observe.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { isAdvisory } from '../../../src/admin/problems.ts'
import { whyNoneMayStop } from '../../../src/admin/restart-check.ts'
import { drawScreen } from '../../../src/admin/status-screen.ts'
import { withTls } from '../../../src/client/tls.ts'
import { verdictOf } from '../../../src/http/dashboard/verdict.ts'
import { createNodeIo } from '../../../src/io/node-js.ts'
import type { ClusterStatus, MemberStatus } from '../../../src/protocol/cluster/status.ts'
import { member, status, withCondition } from '../../support/bin/sightings.ts'

const io = createNodeIo()
const HOST = '127.0.0.1'
const listeners: net.Server[] = []

afterEach(() => {
  for (const listener of listeners.splice(0)) listener.close()
})

/** Answers `stats` and `status`. @returns its port. @param isMute Whether it only accepts connections. */
async function listen(answer: () => ClusterStatus, isMute = false): Promise<number> {
  const listener = net.createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (question) => {
      if (isMute) return
      const isStats = question.toString().startsWith('stats')
      socket.write(isStats ? 'STAT pid 1\r\nEND\r\n' : `${JSON.stringify(answer())}\r\nend\r\n`)
    })
  })
  listeners.push(listener)
  await new Promise<void>((resolve) => listener.listen(0, HOST, resolve))
  return (listener.address() as AddressInfo).port
}

/** What the server at `self` tells, as src/server/replica/info.ts has it. */
function toldBy(self: number, members: readonly MemberStatus[]): ClusterStatus {
  const id = `0000000${self}`
  return status({
    server: id,
    members: members.map((each) => (each.id === id ? each : { ...each, term: null })),
  })
}

test('an empty server at the address of a dead voter is not mistaken for it', async () => {
  const members: MemberStatus[] = []
  const ports = await Promise.all([1, 2, 4].map((at) => listen(() => toldBy(at, members))))
  const [first, second, third] = ports.map((cport) => ({ cip: HOST, cport }))
  members.push(
    member(1, first),
    member(2, second),
    member(3, third), // its load balancer has heard it a moment ago
    member(4, { ...third, voter: false, ...withCondition('standby', 'learner, stands by') }),
  )
  const port = await listen(() => status({ members }))
  const asked = [{ host: HOST, port }]
  const observation = await observe({ asked, whom: 'load balancer', io, servers: io })
  expect([...observation.answering].sort()).toEqual(['00000001', '00000002', '00000004'])
  expect(overviewOf(observation).problems.map(({ text }) => text)).toEqual([
    'no statistics from 00000003: another server answers at its address',
  ])
  expect(whyNoneMayStop(observation)).toMatch(/00000003.* another server answers at its address/)
})

test('a server that has not joined a cluster is not mistaken for a dead voter', async () => {
  const unjoined = status({ server: '00000002', cluster: null, leader: null, members: [] })
  const address = { cip: HOST, cport: await listen(() => unjoined) }
  const members = [
    member(1, { ...address, alive: false }),
    member(2, { ...address, cluster: null }),
  ]
  const asked = [{ host: HOST, port: await listen(() => status({ members })) }]
  const observation = await observe({ asked, whom: 'load balancer', io, servers: io }, new Map())
  expect([...observation.answering]).toEqual(['00000002'])
})

test('servers that do not use TLS yet are not reported unreachable', async () => {
  const members: MemberStatus[] = []
  for (const at of [1, 2, 3]) {
    members.push(member(at, { cip: HOST, cport: await listen(() => toldBy(at, members)) }))
  }
  const asked = [{ host: HOST, port: await listen(() => status({ members })) }]
  const tls = {}
  const servers = withTls(io, () => tls)
  const observation = await observe({ asked, whom: 'load balancer', io, servers }, new Map())
  expect(verdictOf(observation)).toMatchObject({
    sentence: 'Not every server reports its statistics; reads and writes continue.',
    details: [expect.stringContaining('speaks no TLS')],
  })
})

/** Asks server 2, while the leader and server 3 miss the timeout. @param later What server 2 says by then. */
async function observeMutePeers(later: (members: MemberStatus[]) => Partial<ClusterStatus>) {
  const members: MemberStatus[] = []
  let answerCount = 0
  const answer = () =>
    status({ server: '00000002', members, ...(++answerCount > 2 && later(members)) })
  for (const at of [1, 2, 3]) {
    const unknown = at !== 2 && { alive: null, lastHeardMsAgo: null }
    members.push(member(at, { cip: HOST, cport: await listen(answer, at !== 2), ...unknown }))
  }
  const asked = [{ host: HOST, port: members[1]?.cport ?? 0 }]
  return observe({ asked, whom: 'server', io, servers: io }, new Map())
}

test('a member that hears its leader is believed, but --check and --wait still fail', async () => {
  const observation = await observeMutePeers(() => ({}))
  const overview = overviewOf(observation)
  expect(overview.problems.map(({ code }) => code)).toEqual(['serverSlow'])
  expect(overview.members.map(({ alive }) => alive)).toEqual([true, true, null])
  expect(drawScreen(overview)).not.toMatch(/dead|does not answer|invite|Start/)
  expect(overview.problems.every(isAdvisory)).toBe(false)
  expect(whyNoneMayStop(observation)).toContain('did not report its status')
})

test('a member that has lost its leader during the timeout vouches for no server', async () => {
  const { problems } = overviewOf(await observeMutePeers(() => ({ leader: null })))
  expect(problems[0]?.code).toBe('noQuorum')
})

test('a new leader vouches only for the servers that have answered it', async () => {
  const observation = await observeMutePeers((members) => ({
    leader: '00000002',
    members: members.map((each, at) => ({ ...each, lastHeardMsAgo: 10, lastIndex: at })),
  }))
  expect(overviewOf(observation).members.map(({ alive }) => alive)).toEqual([false, true, true])
})
