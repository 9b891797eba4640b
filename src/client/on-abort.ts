/** Shares one AbortSignal listener among many calls: Node warns of a leak beyond ten listeners. */

interface Waiting {
  readonly all: Set<() => void>
  readonly call: () => void
}

const waiting = new WeakMap<AbortSignal, Waiting>()

/**
 * @param fn Called once, when the signal is aborted. The signal must not be aborted yet.
 * @returns a function that removes `fn`. Removing the last callback also removes the listener,
 * because Node retains composite signals as long as they have one.
 */
export function onAbort(signal: AbortSignal, fn: () => void): () => void {
  const { all, call } = waiting.get(signal) ?? listenTo(signal)
  all.add(fn)
  return () => {
    if (!all.delete(fn) || all.size > 0) return
    signal.removeEventListener('abort', call)
    waiting.delete(signal)
  }
}

function listenTo(signal: AbortSignal): Waiting {
  const all = new Set<() => void>()
  const call = () => {
    waiting.delete(signal)
    for (const fn of all) fn()
    all.clear()
  }
  const one = { all, call }
  waiting.set(signal, one)
  signal.addEventListener('abort', call, { once: true })
  return one
}
