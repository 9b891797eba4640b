/** Clients that read large values with `gat`, as stores of sessions do, while keystore files are written. */
import { expect, test } from 'vitest'
import { CLIENT_PORT, type ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Host } from '../harness/environment/host.ts'

test('servers keep serving gat of large values while they write keystore files', async () => {
  const cluster = await new SmallCluster(() => {}, { requestTimeoutMs: 10_000 }).ready(3_000)
  const follower = cluster.servers.find((server) => server !== cluster.leader) as ServerProcess
  const value = 'x'.repeat(1_000_000)
  await cluster.ask(`set k 0 0 ${value.length}\r\n${value}\r\n`)

  const { network } = new Host(cluster.world, cluster.network, 'clients').boot()
  let count = 0
  /** Sends a request, and the next one when the end of its reply is there. */
  const keepAsking = (request: () => string, end: string) => {
    let tail = ''
    const stream = network.connect(
      { host: follower.host.name, port: CLIENT_PORT },
      {
        onData: (chunk) => {
          tail = (tail + chunk.subarray(-end.length).toString('latin1')).slice(-end.length)
          if (tail !== end) return
          tail = ''
          count++
          stream.write(request())
        },
        onEnd: () => {},
        onClose: () => {},
      },
    )
    stream.write(request())
  }
  for (let nth = 0; nth < 8; nth++) keepAsking(() => `gat ${1_000 + count} k\r\n`, 'END\r\n')
  keepAsking(() => `set n 0 0 50000\r\n${'y'.repeat(50_000)}\r\n`, 'STORED\r\n')
  await cluster.pass(500)
  expect(count).toBeGreaterThan(100)
  expect(cluster.servers.map(({ lastFailure }) => lastFailure)).toEqual(['', '', ''])
})

const MANY_KEYS = Array.from({ length: 1_000 }, (_, nth) => `k${nth}`)

/** Sends a `gat` whose reply is streamed, and more requests. @returns the replies, up to `MN`. */
async function afterStreamedGat(requests: string): Promise<string> {
  const cluster = new SmallCluster()
  await cluster.settle()
  const leader = cluster.leader as ServerProcess
  const sets = MANY_KEYS.map((key) => `set ${key} 0 0 3\r\nold\r\n`).join('')
  await cluster.ask(`${sets}mn\r\n`, leader, 'MN\r\n')
  return cluster.ask(`gat 1000 ${MANY_KEYS.join(' ')}\r\n${requests}mn\r\n`, leader, 'MN\r\n')
}

test('a streamed gat does not see the write that follows it', async () => {
  const replies = await afterStreamedGat('set k999 0 0 3\r\nnew\r\n')
  expect(replies).toMatch(/VALUE k999 0 3\r\nold\r\nEND\r\nSTORED\r\nMN\r\n$/)
})

test('the reads that follow a streamed gat are answered', async () => {
  const replies = await afterStreamedGat(`gat 5 k0\r\nget ${MANY_KEYS.slice(0, 600).join(' ')}\r\n`)
  expect([replies.match(/VALUE/g)?.length, replies.match(/END/g)?.length]).toEqual([1_601, 3])
})
