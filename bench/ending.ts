/** Cleanup functions that run however the benchmark ends: normally, on an error or on a signal. */

const ends = new Set<() => Promise<void>>()

/** Registers a cleanup function. @returns a function that runs it now and unregisters it. */
export function atEnd(end: () => Promise<void>): () => Promise<void> {
  ends.add(end)
  return async () => {
    if (ends.delete(end)) await end()
  }
}

/** Runs the cleanup functions that are still registered. */
export async function endAll(): Promise<void> {
  await Promise.allSettled([...ends].map((end) => end()))
}

export function endOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, async () => {
      await endAll()
      process.exit(130)
    })
  }
}
