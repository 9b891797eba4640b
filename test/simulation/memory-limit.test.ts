/** A write that fits into the memory limit is stored, wherever it arrives. */
import { describe, expect, test } from 'vitest'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const LIMIT = 45_000
const SIZE = 10_000
const KEYS = ['a', 'b', 'c', 'd']
const FULL = 'SERVER_ERROR out of memory storing object'

function store(verb: string, key: string, bytes: number): string {
  return `${verb} ${key} 0 0 ${bytes}\r\n${'x'.repeat(bytes)}\r\n`
}

/** A cluster with four items and about 4,800 bytes free. */
async function start(role: string, evict: string | null) {
  const cluster = new SmallCluster(() => {}, {
    limits: { memoryBytes: LIMIT, diskReserveBytes: 0 },
  })
  await cluster.settle()
  const leader = cluster.leader as ServerProcess
  await cluster.pass(2_000)
  if (evict !== null) await cluster.ask(`eviction evict ${evict}\r\n`, leader, 'end\r\n')
  await cluster.pass(500)
  expect(leader.replica?.machine.items.evictable !== null).toBe(evict !== null)
  const server = cluster.servers.find((each) => (each === leader) === (role === 'leader'))
  const client = cluster.connect(server as ServerProcess)
  /** Pipelines the requests. @returns the start of each one-line reply. */
  const send = async (...requests: string[]): Promise<string[]> => {
    client.replies = ''
    client.send(requests.join(''))
    const lines = () => client.replies.split('\r\n').slice(0, -1)
    await cluster.world.runFor(5_000, () => lines().length >= requests.length)
    expect(leader.replica?.machine.items.bytes).toBeLessThanOrEqual(LIMIT)
    return lines().map((line) => line.slice(0, FULL.length))
  }
  for (const key of KEYS) expect(await send(store('set', key, SIZE))).toEqual(['STORED'])
  return send
}

describe.each(['leader', 'follower'])('at the %s', (role) => {
  test.each([null, 'other:'])(
    'with the evict list %s, a write needs only its growth',
    async (evict) => {
      const send = await start(role, evict)
      const growing = [
        store('set', 'a', SIZE + 500),
        store('replace', 'b', SIZE + 500),
        store('append', 'c', 500),
        store('prepend', 'd', 500),
      ]
      expect(await send(...growing)).toEqual(['STORED', 'STORED', 'STORED', 'STORED'])
      expect(await send(`ms a ${SIZE + 600}\r\n${'x'.repeat(SIZE + 600)}\r\n`)).toEqual(['HD'])
      const [first, second] = [store('append', 'a', 2_000), store('append', 'b', 2_000)]
      expect(await send(first, second)).toEqual(['STORED', FULL])
      const swap = ['delete a\r\n', store('set', 'e', SIZE), store('set', 'a', SIZE)]
      expect(await send(...swap)).toEqual(['DELETED', 'STORED', FULL])
    },
  )

  test('an append does not evict its own item', async () => {
    const send = await start(role, 'all')
    await send('mg b\r\n', 'mg c\r\n', 'mg d\r\n')
    expect(await send(store('append', 'a', 3 * SIZE))).toEqual(['STORED'])
    expect(await send(store('append', 'a', SIZE), 'mg a s\r\n')).toEqual([FULL, `HD s${4 * SIZE}`])
  })
})
