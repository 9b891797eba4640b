/** Clients that read large values with `gat`, as stores of sessions do, while keystore files are written. */
import { expect, test } from 'vitest'
import { CLIENT_PORT, type ServerProcess } from '../cluster.ts'
import { Host } from '../host.ts'
import { SmallCluster } from '../small-cluster.ts'

test('servers keep serving gat of large values while they write keystore files', async () => {
  const cluster = new SmallCluster(() => {}, { requestTimeoutMs: 10_000 })
  await cluster.settle()
  await cluster.pass(3_000)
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
