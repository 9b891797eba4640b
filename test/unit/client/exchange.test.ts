import { expect, test } from 'vitest'
import { exchange } from '../../../src/client/exchange.ts'
import type { Io, StreamHandler } from '../../../src/io/io.ts'

/** @returns what happened, in order, when the server sent these chunks. */
function eventsOf(chunks: readonly string[]): string[] {
  const events: string[] = []
  let server: StreamHandler | undefined
  let isDestroyed = false
  const connect = (_: unknown, handler: StreamHandler) => {
    server = handler
    const destroy = () => {
      isDestroyed = true
    }
    return { write: (request: string) => events.push(`sent ${request}`), destroy }
  }
  const onReply = (reply: string | null) => {
    events.push(`reply ${reply}`)
    return reply === 'yes' ? undefined : new Error('rejected')
  }
  exchange(
    { network: { connect } } as unknown as Io,
    { host: 'h', port: 1 },
    { request: 'ask', terminator: /\r\n/, replyBytesMax: 8, onReply },
    {
      onOpen: () => events.push('open'),
      onData: (chunk) => events.push(`data ${chunk.toString('latin1')}`),
      onEnd: () => {},
      onClose: (error) => events.push(`closed ${error?.message}`),
    },
  )
  for (const chunk of chunks) server?.onData(Buffer.from(chunk, 'latin1'))
  if (isDestroyed) server?.onClose(null)
  return events
}

test.each([[['yes\r\n\xff']], [['y', 'es\r', '\n', '\xff']]])(
  'the bytes after an accepted reply reach the handler unchanged: %j',
  (chunks) => expect(eventsOf(chunks)).toEqual(['sent ask', 'reply yes', 'open', 'data \xff']),
)

test('a rejected reply closes the stream, and hides the later bytes', () => {
  expect(eventsOf(['no\r\nmore', 'yes\r\n'])).toEqual(['sent ask', 'reply no', 'closed rejected'])
})

test('a reply without a terminator is bounded', () => {
  expect(eventsOf(['12345', '6789'])).toEqual(['sent ask', 'reply null', 'closed rejected'])
})
