/** The iterators that `client.watch` returns. */
import type { WatchTarget } from '../../protocol/memcached/follow.ts'
import type { KeyWatchOptions, WatchEvent, WatchedItem } from '../api.ts'
import { keyString } from '../key-strings.ts'
import { onAbort } from '../on-abort.ts'
import { keyText } from '../requests.ts'
import type { Watch } from './watch.ts'

/** @returns the value to yield for an event; undefined for none. May throw. */
type Translate<T> = (event: WatchEvent) => T | undefined

/** @throws StoreError `invalid` */
export function targetOf(what: string | { readonly prefix: string }): WatchTarget {
  const isPrefix = typeof what !== 'string'
  const key = isPrefix ? what?.prefix : what
  return { key: isPrefix && key === '' ? '' : keyText('watch', key), isPrefix }
}

/**
 * Starts the watch at the first `next`, so an unused iterator holds nothing. Unlike a generator's,
 * its `return` also ends a `next` that is waiting.
 * @param start May throw a StoreError.
 */
export function iterate<T>(
  start: () => Watch,
  signal: AbortSignal | undefined,
  translate: Translate<T>,
): AsyncIterableIterator<T> {
  let watch: Watch | null = null
  let isEnded = false
  let forgetSignal: (() => void) | undefined
  const end = () => {
    isEnded = true
    watch?.end()
    forgetSignal?.()
    return { done: true, value: undefined } as const
  }
  return {
    async next() {
      if (isEnded || signal?.aborted) return end()
      try {
        if (!watch) {
          watch = start()
          forgetSignal = signal && onAbort(signal, end)
        }
        for (let step = await watch.next(); !step.done; step = await watch.next()) {
          const value = translate(step.value)
          if (value !== undefined) return { done: false, value }
        }
      } catch (error) {
        end()
        throw error
      }
      return end()
    },
    return: async () => end(),
    [Symbol.asyncIterator]() {
      return this
    },
  }
}

/** @param shownKeyOf Returns the key to yield for a stored key; null to leave its events out. */
export function prefixEvents(shownKeyOf: (stored: string) => string | null): Translate<WatchEvent> {
  return (event) => {
    if (!('key' in event)) return event
    const key = shownKeyOf(keyString(event.key))
    return key === null ? undefined : { ...event, key }
  }
}

/** Translates the events of one key into its states. */
export function keyStates({ onStale, onSynced }: KeyWatchOptions): Translate<WatchedItem | null> {
  let isFirst = true
  return (event) => {
    if (event.type === 'stale') {
      if (!onStale) throw event.error
      return void onStale(event.error)
    }
    const wasFirst = isFirst
    isFirst = false
    if (event.type !== 'synced') return event.type === 'put' ? event.item : null
    onSynced?.()
    return wasFirst ? null : undefined
  }
}
