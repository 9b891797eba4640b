/**
 * Prepares connections for the next process, which takes them for new connections.
 *
 * Invariant: a connection is handed over only between two requests. Every byte that this process has
 * read belongs to a request that has ended, also with `noreply`, and every reply is written.
 * A deep pipeline may never pause at such a point, so the rest of its last request is read exactly.
 */
import { type DetachedStream, type Io, sleep } from '../../io/io.ts'
import type { ClientSocket } from './client-socket.ts'

const POLL_MS = 1
/** All other clients wait meanwhile, so a client gets only this long to send its request and read its replies. */
export const HURRIED_MS = 100

/**
 * @returns whether the connection is between two requests. Otherwise it has to be closed.
 * @param endMs The deadline, on the monotonic clock.
 */
export async function finishRequests(
  { clock, timers }: Pick<Io, 'clock' | 'timers'>,
  connection: ClientSocket,
  stream: DetachedStream,
  endMs: number,
): Promise<boolean> {
  // Polls are counted instead of time, so that a stall of this process is not blamed on the client.
  let pausedMs = 0
  while (connection.isStateless && pausedMs < HURRIED_MS && clock.monotonicMs() < endMs) {
    const { missingBytes } = connection
    if (missingBytes === 0) return true
    const chunk = missingBytes === null ? null : stream.read(missingBytes)
    if (chunk?.length === 0 || connection.isSending) pausedMs += POLL_MS
    if (chunk?.length) connection.onData(chunk)
    else await sleep(timers, POLL_MS)
  }
  return false
}
