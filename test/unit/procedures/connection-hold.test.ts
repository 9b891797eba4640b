import { expect, test } from 'vitest'
import { ConnectionHold } from '../../../src/procedures/holds/connections.ts'
import type { RunningMemcached } from '../../../src/procedures/memcached.ts'
import type { ProcedureRun } from '../../../src/procedures/run.ts'

/**
 * A busy memcached counts a new connection only when a worker thread gets to it.
 * @param lateCount How many of the command's idle connections it has yet to count.
 */
function whyImpossible(clientCount: number, lateCount: number) {
  let idleCount = 2
  const peer = {
    get linkCount() {
      return 1 + idleCount
    },
    close() {
      idleCount = 0
    },
    async openLinks() {
      idleCount = 2
      return ['text', 'packets', 'listing']
    },
    async stats() {
      const count = clientCount + 1 + Math.max(0, idleCount - lateCount)
      return new Map([['curr_connections', `${count}`]])
    },
  }
  const run = {
    io: { timers: { after: (_: number, callback: () => void) => setImmediate(callback) } },
    askStats: async () => new Map(Object.entries({ maxconns_fast: 'yes', maxconns: '1024' })),
  }
  const memcached = { peer, listeners: [{ host: '127.0.0.1', port: 11211 }] }
  return new ConnectionHold(
    run as unknown as ProcedureRun,
    memcached as unknown as RunningMemcached,
  ).whyImpossible()
}

test.each([0, 1, 2])(
  'a connected client is noticed with %i uncounted connections',
  async (late) => {
    for (const clientCount of [1, 2])
      expect(await whyImpossible(clientCount, late)).toMatch(/without a working nftables/)
  },
)

test('a memcached without clients can be held', async () => {
  expect(await whyImpossible(0, 0)).toBeNull()
})
