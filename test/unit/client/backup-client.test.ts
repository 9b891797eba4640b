/** Timeouts while fetching a backup. */
import { expect, test } from 'vitest'
import { fetchBackup } from '../../../src/client/backup-client.ts'
import { withLogin } from '../../../src/client/login.ts'
import { FakeCluster, type FakeNode, watch } from '../../support/client/fake-cluster.ts'

const SERVER = { host: 'host', port: 1 }

/** Of a server that is preparing a backup for as long as the test likes. */
function fetchOne(prepare: (node: FakeNode) => void = () => {}) {
  const cluster = new FakeCluster()
  const node = cluster.node(SERVER.port, () => null)
  prepare(node)
  const pieces: string[] = []
  const sink = {
    begin: () => {},
    write: async (piece: Buffer) => void pieces.push(piece.toString()),
  }
  const fetched = watch(fetchBackup(withLogin(cluster.io, null), SERVER, sink))
  return { cluster, node, pieces, fetched }
}

test.each<[string, (node: FakeNode) => void]>([
  ['that is not reached', (node) => Object.assign(node, { onConnect: 'silent' })],
  ['that never accepts the login', (node) => Object.assign(node, { greeting: '' })],
])('a server %s gets the same timeout as in other commands', async (_, prepare) => {
  const { cluster, fetched } = fetchOne(prepare)
  await cluster.advance(2_999)
  expect(fetched.isOver).toBe(false)
  await cluster.advance(1)
  expect(String(fetched.error)).toBe('Error: server host:1: no data received for 3 s')
  expect([cluster.openCount, cluster.timerCount]).toEqual([0, 0])
})

test('a server that accepted the client may take long to write the file', async () => {
  const { cluster, node, pieces, fetched } = fetchOne()
  await cluster.advance(599_000)
  expect(fetched.isOver).toBe(false)
  node.connection.send('BACKUP 4\r\nabcd\r\nEND\r\n')
  await cluster.settle()
  expect([fetched.isOver, fetched.error]).toEqual([true, undefined])
  expect(pieces.join('')).toBe('abcd')
  expect([cluster.openCount, cluster.timerCount]).toEqual([0, 0])
})

test('the wait for the file is bounded, and a stall during the transfer times out quickly', async () => {
  const never = fetchOne()
  await never.cluster.advance(600_000)
  expect(String(never.fetched.error)).toContain('no data received for 600 s')
  const stalled = fetchOne()
  await stalled.cluster.settle()
  stalled.node.connection.send('BACKUP 4\r\nab')
  await stalled.cluster.advance(30_000)
  expect(String(stalled.fetched.error)).toContain('no data received for 30 s')
})
