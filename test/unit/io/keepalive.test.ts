/** TCP keepalive detects clients that vanish, as it does in memcached. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import net from 'node:net'
import { afterEach, expect, test } from 'vitest'
import type { Listener } from '../../../src/io/io.ts'
import { createNodeIo } from '../../../src/io/node-js.ts'

/** In the system's table of sockets: the timer that runs is the one that asks for a silent peer. */
const KEEPALIVE_TIMER = '02'
const CLOCK_HZ = 100

const closing: (() => void)[] = []
afterEach(() => {
  for (const close of closing.splice(0)) close()
})

/** The timer that runs for the connection from `remotePort` to `port`, and when it is over. */
function timerOf(port: number, remotePort: number): { kind: string; seconds: number } {
  const hex = (number: number) => number.toString(16).toUpperCase().padStart(4, '0')
  const rows = readFileSync('/proc/net/tcp', 'latin1').split('\n')
  const columns = rows.map((row) => row.trim().split(/\s+/))
  const row = columns.find(([, local = '', remote = '']) => {
    return local.endsWith(`:${hex(port)}`) && remote.endsWith(`:${hex(remotePort)}`)
  })
  const [kind = '', when = ''] = row?.[5]?.split(':') ?? []
  return { kind, seconds: Number.parseInt(when, 16) / CLOCK_HZ }
}

test.runIf(process.platform === 'linux')(
  'the system probes an idle client after its default interval, in any read mode',
  async () => {
    const afterS = Number(readFileSync('/proc/sys/net/ipv4/tcp_keepalive_time', 'latin1'))
    for (const hasSharedReads of [false, true]) {
      const { port } = await freePort()
      let isHandled = false
      const listener: Listener = await createNodeIo().network.listen(
        { host: '127.0.0.1', port },
        (stream) => {
          closing.push(() => stream.destroy())
          stream.handle({ onData: () => {}, onEnd: () => {}, onClose: () => {} })
          isHandled = true
        },
        hasSharedReads,
      )
      closing.push(() => void listener.close())
      const socket = net.connect({ port, host: '127.0.0.1' })
      closing.push(() => socket.destroy())
      await once(socket, 'connect')
      while (!isHandled) await new Promise((resolve) => setTimeout(resolve, 2))
      const { kind, seconds } = timerOf(port, (socket.address() as net.AddressInfo).port)
      expect(kind).toBe(KEEPALIVE_TIMER)
      expect(seconds).toBeGreaterThan(afterS - 10)
      expect(seconds).toBeLessThanOrEqual(afterS)
    }
  },
)

async function freePort(): Promise<net.AddressInfo> {
  const server = net.createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address() as net.AddressInfo
  server.close()
  return address
}
