/**
 * Opens a connection, sends one request and reads its reply. The caller then closes the stream, as
 * after a query, or keeps using it, as after a login.
 */
import type { Address, Io, Stream, StreamHandler } from '../io/io.ts'

export interface ExchangeOptions {
  readonly request: Uint8Array | string
  /** Matches what ends the reply. */
  readonly terminator: RegExp
  readonly replyBytesMax: number
  /** Set if `network` may first check the peer, which must not get the request unless it passes. */
  readonly waitsForOpen?: boolean
  /** The connection is open, and the reply is awaited. */
  onConnected?(): void
  /**
   * @param reply As latin1, without the terminator; null if it exceeds `replyBytesMax`.
   * @returns an error with which the stream closes; nothing to pass the stream to the handler.
   */
  onReply(reply: string | null): Error | undefined
}

/** @param handler Its `onOpen` is called once the reply is accepted, and it gets the later data. */
export function exchange(
  { network }: Io,
  address: Address,
  options: ExchangeOptions,
  handler: StreamHandler,
): Stream {
  let state: 'awaitingReply' | 'open' | Error = 'awaitingReply'
  let received = ''
  const collect = (chunk: Buffer): void => {
    received += chunk.toString('latin1')
    const end = options.terminator.exec(received)
    if (!end && received.length <= options.replyBytesMax) return
    const rest = end ? received.slice(end.index + end[0].length) : ''
    state = options.onReply(end && received.slice(0, end.index)) ?? 'open'
    received = ''
    if (state !== 'open') return stream.destroy()
    handler.onOpen?.()
    if (rest !== '') handler.onData(Buffer.from(rest, 'latin1'))
  }
  const stream = network.connect(address, {
    onOpen() {
      if (options.waitsForOpen) stream.write(options.request)
      options.onConnected?.()
    },
    onData(chunk) {
      if (state === 'open') handler.onData(chunk)
      else if (state === 'awaitingReply') collect(chunk)
    },
    onEnd: () => handler.onEnd(),
    onDrain: () => handler.onDrain?.(),
    onClose: (error) => handler.onClose(state instanceof Error ? state : error),
  })
  if (!options.waitsForOpen) stream.write(options.request)
  return stream
}
