import { expect, test } from 'vitest'
import { ask } from '../../../src/client/balancer-client.ts'
import type { Io, Stream, StreamHandler } from '../../../src/io/io.ts'
import { ManualTimers } from '../../support/io/manual-timers.ts'

const ADDRESS = { host: 'lb', port: 5002 }

/** Asks a load balancer that answers so. */
function asked(answer: string): Promise<string[]> {
  const connect = (_: unknown, handler: StreamHandler) => {
    queueMicrotask(() => handler.onData(Buffer.from(answer)))
    return { write: () => true, destroy() {} } as unknown as Stream
  }
  const io = { timers: new ManualTimers(), network: { connect } } as unknown as Io
  return ask(io, ADDRESS, 'status', 'load balancer', 1_000)
}

test('a refused client gets the reason', async () => {
  expect(await asked('{}\r\nend\r\n')).toEqual(['{}'])
  await expect(asked('ERROR Too many open connections\r\nend\r\n')).rejects.toThrow(
    'load balancer lb:5002 answered ERROR Too many open connections',
  )
})

test.each([
  ['load balancer', 'h', 5002, /is it running, .*\(5002 by default\)\?$/],
  ['server', 'h', 7002, /is it running, and is that the right port\?$/],
  ['server', 'h', 11_211, /is it running, and does it listen on that address\?$/],
  ['server', 'localhost', 11_211, /is it running\? start one with: raftcached serve$/],
] as const)('an unreachable %s at %s:%i says what to check', async (whom, host, port, hint) => {
  const connect = (_: unknown, handler: StreamHandler) => {
    queueMicrotask(() => handler.onClose(new Error('refused')))
    return { write: () => true, destroy() {} } as unknown as Stream
  }
  const io = { timers: new ManualTimers(), network: { connect } } as unknown as Io
  await expect(ask(io, { host, port }, 'status', whom, 1_000)).rejects.toThrow(hint)
})
