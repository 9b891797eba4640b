/** Ends a client's connection without losing replies or waiting forever for the client. */
import type { Stream, Timer, Timers } from './io.ts'

/** A client that reads nothing for this long while replies are pending is disconnected. */
export const STALLED_MS = 60_000
/** Approximate time for a client to close its side after reading its last replies. */
export const LINGER_MS = 5_000

/**
 * Half-closes the stream, then destroys it soon after all data is sent, whether or not the client
 * has closed its side. Also destroys it if the client stops reading.
 * @returns a timer to cancel when the stream closes, because it retains the whole connection.
 */
export function endStream(stream: Stream, timers: Pick<Timers, 'after'>): Timer {
  stream.end()
  let leftBytes = Number.POSITIVE_INFINITY
  let stalledMs = 0
  const poll = () => {
    const { bufferedBytes } = stream
    stalledMs = bufferedBytes < leftBytes ? 0 : stalledMs + LINGER_MS
    leftBytes = bufferedBytes
    if (leftBytes === 0 || stalledMs >= STALLED_MS) stream.destroy()
    else timer = timers.after(LINGER_MS, poll)
  }
  let timer = timers.after(LINGER_MS, poll)
  return { cancel: () => timer.cancel() }
}
