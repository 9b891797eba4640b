/** Implements `keys`: the initial scan of a prefix watch lists every key, in every shard. */
import type { Timer, Timers } from '../io/io.ts'
import { StoreError } from './errors.ts'
import { keyString } from './key-strings.ts'
import { onAbort } from './on-abort.ts'
import type { Watch } from './watch/watch.ts'

/**
 * An internal option for keys that other clients have stored with spaces or control characters.
 * With it, `keys` and `watch` yield them, and `set` and `delete` accept them.
 */
export const IS_LISTED = Symbol('isListed')

/**
 * @param start Starts the watch; may throw a StoreError.
 * @param timeoutMs How long a failed scan is retried without progress.
 */
export async function* listKeys(
  start: () => Watch,
  timers: Timers,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<string, void> {
  const aborted = () => new StoreError('aborted', 'keys: the call was aborted', true)
  if (signal?.aborted) throw aborted()
  const watch = start()
  const forget = signal && onAbort(signal, () => watch.end())
  const listed = new Set<string>()
  let timer: Timer | undefined
  // A scan that finds few keys is silent for long, so silence alone is no failure.
  const check = () => {
    if (watch.lastError) watch.end(watch.lastError)
    else timer = timers.after(timeoutMs, check)
  }
  try {
    for (;;) {
      timer = timers.after(timeoutMs, check)
      const { done, value: event } = await watch.next()
      timer.cancel()
      if (done) throw signal?.aborted ? aborted() : new StoreError('closed', 'keys: client closed')
      if (event.type === 'synced') return
      if (event.type !== 'put' || listed.has(event.key)) continue
      listed.add(event.key)
      yield keyString(event.key)
    }
  } finally {
    timer?.cancel()
    forget?.()
    watch.end()
  }
}
