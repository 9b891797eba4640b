/** The hold that takes all connections of a real memcached. */

import { expect, onTestFinished, test } from 'vitest'
import { io } from '../../../bin/lib/io.ts'
import { ConnectionHold } from '../../../src/procedures/holds/connections.ts'
import type { ProcedureRun } from '../../../src/procedures/run.ts'
import { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { startRealMemcached } from './servers.ts'

async function heldMemcached() {
  const { port } = await startRealMemcached(['-c', '100'])
  const address = { host: '127.0.0.1', port }
  const [peer, client] = [new MemcachedPeer(io, address), new MemcachedPeer(io, address)]
  const hold = new ConnectionHold({ io } as ProcedureRun, { peer, listeners: [address] })
  onTestFinished(() => {
    for (const each of [hold, peer, client]) each.close()
  })
  const isAdmitted = () =>
    client.stats('').then(
      () => true,
      () => {
        client.close()
        return false
      },
    )
  // memcached counts a connection only when a worker thread gets to it.
  await peer.openLinks()
  await expect.poll(async () => (await peer.stats('')).get('curr_connections')).toBe('3')
  expect(await hold.begin(30_000)).toBeNull()
  return { peer, hold, isAdmitted }
}

test('a hold refuses clients from its beginning to its release', async () => {
  const { peer, hold, isAdmitted } = await heldMemcached()
  expect(await isAdmitted()).toBe(false)
  await peer.list([''], () => {})
  expect(await hold.extend()).toBe(true)
  expect(await isAdmitted()).toBe(false)
  await hold.release()
  await expect.poll(isAdmitted).toBe(true)
})

test('a hold has ended if a repeated pass has freed connections for clients', async () => {
  const { peer, hold, isAdmitted } = await heldMemcached()
  peer.close()
  await expect.poll(isAdmitted).toBe(true)
  expect(await hold.extend()).toBe(false)
})
