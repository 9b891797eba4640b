/** `gat` at a follower returns its value although the leader is killed. */
import { expect, test } from 'vitest'
import { CLIENT_PORT, type ServerProcess } from '../harness/clusters/processes.ts'
import { started } from '../harness/clusters/with-library.ts'
import { Host } from '../harness/environment/host.ts'

test.each([10_000, 300_000, 1_000_000])(
  'gat returns values of %d bytes while the leader dies',
  async (bytes) => {
    const cluster = await started({ requestTimeoutMs: 20_000, segmentBytes: 1e9 })
    const value = 'x'.repeat(bytes)
    await cluster.ask(`set k 0 0 ${bytes}\r\n${value}\r\n`)
    const follower = cluster.servers.find((server) => server !== cluster.leader) as ServerProcess
    const { network } = new Host(cluster.world, cluster.network, 'clients').boot()
    const errors: string[] = []
    let count = 0
    for (let nth = 0; nth < 20; nth++) {
      let tail = ''
      const ask = () => stream.write(`gat ${1_000 + count++} k\r\n`)
      const stream = network.connect(
        { host: follower.host.name, port: CLIENT_PORT },
        {
          onData: (chunk) => {
            tail = (tail + chunk.subarray(-200).toString('latin1')).slice(-200)
            if (!tail.endsWith('\r\n')) return
            if (tail.includes('ERROR')) errors.push(tail.trim())
            else if (!tail.endsWith('END\r\n')) return
            tail = ''
            if (errors.length === 0 && count < 400) ask()
          },
          onEnd: () => {},
          onClose: () => {},
        },
      )
      ask()
    }
    await cluster.pass(20)
    cluster.leader?.kill(1_000)
    await cluster.pass(4_000)
    expect(errors).toEqual([])
  },
)
