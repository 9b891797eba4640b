/** Which cluster IDs a client follows. */
import { expect, test } from 'vitest'
import { ClusterIdentity } from '../../../src/client/cluster/identity.ts'
import { readStatus } from '../../../src/client/cluster/status-reply.ts'
import { type StatusScript, statusOf } from './scripted-status.ts'

const PORTS = [11, 12, 13]
const GIVEN = { host: '127.0.0.1', port: 15002 }
const LEARNED = { host: '127.0.0.1', port: 11 }

function admit(identity: ClusterIdentity, script: StatusScript, from = GIVEN): string | null {
  return identity.admit(readStatus(statusOf(script).split('\r\n'), 'server'), from)
}

function identityOf(ports: readonly number[]): ClusterIdentity {
  const identity = new ClusterIdentity([GIVEN])
  admit(identity, { ports, leader: 11 })
  return identity
}

test.each<[string, readonly number[], StatusScript]>([
  ['a recovery on another server', PORTS, { cluster: 'a.1', ports: [21], leader: 21 }],
  ['a shard of its cluster', PORTS, { cluster: 'a-1', ports: [21], leader: 21 }],
  ['a new ID at most of its addresses', PORTS, { cluster: 'b', ports: [11, 12], leader: 11 }],
  ['a standalone server with a new ID', [11], { cluster: 'b', ports: [11], leader: 11 }],
])('a client follows %s', (_, known, script) => {
  const identity = identityOf(known)
  expect([admit(identity, script), identity.whyStaying]).toEqual([null, null])
})

test('a client refuses a new ID at half of its addresses, until its own cluster has a leader', () => {
  const identity = identityOf([11, 12])
  const second = { cluster: 'b', ports: [11, 21, 22], leader: 11 }
  expect(admit(identity, second)).toBe('belongs to cluster b')
  expect(identity.whyStaying).toMatch(/belongs to cluster a, but has found cluster b.*restart/)
  admit(identity, { ports: [11, 12], leader: 12 })
  expect(identity.whyStaying).toBeNull()
})

test('a server that was left out of a restore does not lead a client back', () => {
  const identity = identityOf(PORTS)
  expect(admit(identity, { cluster: 'b', ports: [11, 12], leader: 11 })).toBeNull()
  expect(admit(identity, { ports: PORTS, leader: null })).toBe('belongs to cluster a')
})

test('only an address that the client was given introduces a new ID', () => {
  const identity = identityOf(PORTS)
  const other = { cluster: 'b', ports: PORTS, leader: 11 }
  expect(admit(identity, other, LEARNED)).toBe('belongs to cluster b')
  expect(admit(identity, { ports: PORTS, leader: 12 }, LEARNED)).toBeNull()
  expect(admit(identity, other)).toBeNull()
})
