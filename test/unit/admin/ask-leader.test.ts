import { expect, test } from 'vitest'
import { changeAllShards, whyNotDone } from '../../../src/admin/ask-leader.ts'
import { FakeCluster } from '../../support/client/fake-cluster.ts'

/** The reply to `status` for shards of one server each, by port. */
function statusReply(ports: readonly number[]): string {
  const members = ports.map((cport) => ({
    id: `s${cport}`,
    cip: 'host',
    cport,
    sip: 'host',
    sport: cport,
    lastTerm: 1,
    cluster: 'c',
    role: 'leader',
    voter: true,
    alive: true,
    note: null,
    term: 1,
    lastHeardMsAgo: 0,
    lastIndex: 1,
    commitIndex: 1,
    appliedIndex: 1,
  }))
  const fine = { whyNoLeader: null, membership: null }
  const shards = members.map(({ id }, shard) => {
    return { shard, group: 'c', leader: id, members: [id], ...fine }
  })
  return `${JSON.stringify({ cluster: 'c', leader: 's1', members, shards, ...fine })}\r\nend\r\n`
}

test('a setting reaches a shard that the load balancer does not list yet', async () => {
  const fake = new FakeCluster()
  fake.node(9, () => statusReply([1, 2]))
  const servers = [1, 2, 3].map((port) =>
    fake.node(port, (line) =>
      line === 'status' ? statusReply([1, 2, 3]) : 'done lease\r\nend\r\n',
    ),
  )
  const { io } = fake
  const asked = [{ host: 'host', port: 9 }]
  const cluster = { asked, whom: 'load balancer', io, servers: io } as const
  await fake.run(changeAllShards(cluster, 'read-mode lease', 1_000, () => {}))
  const changes = servers.map(({ requests }) => requests.filter((line) => line !== 'status'))
  expect(changes).toEqual(Array(3).fill(['read-mode lease']))
})

test('a leader that does not know a request is told apart from a pending change', () => {
  expect(() => whyNotDone(['ERROR'])).toThrow('too old for this: upgrade it first')
})
