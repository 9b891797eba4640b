/** TCP keepalive detects machines that vanish, and keeps firewalls from forgetting a connection. */
import { readFileSync } from 'node:fs'
import { afterEach, expect, test, vi } from 'vitest'
import type { Stream } from '../../../src/io/io.ts'
import { createNodeIo } from '../../../src/io/node-js.ts'
import { freePorts } from '../../support/ports.ts'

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

test.runIf(process.platform === 'linux').for([false, true])(
  'both ends probe an idle connection within 25 s (shared reads: %s)',
  async (hasSharedReads) => {
    const { network } = createNodeIo()
    const address = { host: '127.0.0.1', port: await freePorts(1) }
    const ignoring = { onData: () => {}, onEnd: () => {}, onClose: () => {} }
    const accepted: Stream[] = []
    const onStream = (stream: Stream) => {
      stream.handle(ignoring)
      accepted.push(stream)
    }
    const listener = await network.listen(address, onStream, hasSharedReads)
    closing.push(() => void listener.close())
    const onOpen = vi.fn()
    const near = network.connect(address, { ...ignoring, onOpen })
    await vi.waitUntil(() => accepted.length > 0 && onOpen.mock.calls.length > 0)
    const far = accepted[0] as Stream
    closing.push(
      () => near.destroy(),
      () => far.destroy(),
    )
    const ports = [address.port, far.remote.port] as const
    for (const { kind, seconds } of [timerOf(...ports), timerOf(ports[1], ports[0])]) {
      expect(kind).toBe(KEEPALIVE_TIMER)
      expect(seconds).toBeLessThanOrEqual(25)
    }
  },
)
