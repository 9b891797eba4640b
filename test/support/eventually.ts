/** Polls for a condition in real time. */
import { setTimeout as delay } from 'node:timers/promises'

/** Waits until `test` returns a truthy value. @throws Error after `timeoutMs`. */
export async function eventually<T>(
  what: string,
  test: () => Promise<T | null | false | undefined> | T | null | false | undefined,
  timeoutMs = 15_000,
): Promise<T> {
  const deadlineMs = Date.now() + timeoutMs
  let lastError: unknown
  while (Date.now() < deadlineMs) {
    try {
      const found = await test()
      if (found) return found
    } catch (error) {
      lastError = error
    }
    await delay(20)
  }
  throw new Error(`not within ${timeoutMs} ms: ${what}${lastError ? ` (${lastError})` : ''}`)
}
