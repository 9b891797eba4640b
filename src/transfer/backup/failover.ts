/**
 * Decides when a backup asks the next server.
 *
 * A silent server may only be slow, so it is not given up: the next server is asked as well, and
 * whichever sends data cancels the other requests. At most one request therefore writes the file.
 */
import type { FetchEvents } from '../../client/backup-client.ts'
import { LoginError } from '../../client/login.ts'
import { type Address, asError } from '../../io/io.ts'

export interface Failover<T> {
  /** In order of preference. */
  readonly servers: readonly Address[]
  readonly fetch: (server: Address, events: FetchEvents) => Promise<T>
  /** Whether asking another server cannot help. */
  readonly isFatal: (error: Error) => boolean
  readonly signal: AbortSignal
}

interface Attempt {
  readonly server: Address
  readonly controller: AbortController
  isSilent: boolean
  hasData: boolean
}

/**
 * Settles only after all requests have ended.
 * @throws the fatal error, the signal's reason, or the combined errors of all servers.
 */
export async function fetchFromAny<T>(failover: Failover<T>): Promise<T> {
  const { servers, fetch, isFatal, signal } = failover
  const waiting = [...servers]
  const running = new Set<Attempt>()
  /** Servers whose transfer was cancelled. Each gets one more turn, so that the backup ends. */
  const interrupted = new Set<Address>()
  const failures: Error[] = []
  const endings = new Set<Promise<void>>()

  const cancel = (attempt: Attempt): void => {
    running.delete(attempt)
    attempt.controller.abort()
  }
  const cancelOthers = (active: Attempt): void => {
    for (const attempt of running) {
      if (attempt === active) continue
      cancel(attempt)
      if (!interrupted.has(attempt.server)) waiting.push(attempt.server)
      if (attempt.hasData) interrupted.add(attempt.server)
    }
  }

  let onAbort = (): void => {}
  const outcome = new Promise<T>((resolve, reject) => {
    const maybeAskNext = (): void => {
      if (signal.aborted) return reject(signal.reason)
      if ([...running].some(({ isSilent }) => !isSilent)) return
      const server = waiting.shift()
      if (server) ask(server)
      else if (running.size === 0) reject(combined(failures))
    }
    const ask = (server: Address): void => {
      const controller = new AbortController()
      const attempt: Attempt = { server, controller, isSilent: false, hasData: false }
      running.add(attempt)
      const events: FetchEvents = {
        signal: controller.signal,
        onData() {
          attempt.isSilent = false
          attempt.hasData = true
          cancelOthers(attempt)
        },
        onSilent() {
          attempt.isSilent = true
          maybeAskNext()
        },
      }
      const onFailure = (thrown: unknown): void => {
        if (!running.delete(attempt)) return
        const error = asError(thrown)
        if (isFatal(error)) return reject(error)
        failures.push(error)
        maybeAskNext()
      }
      const ending = fetch(server, events).then(resolve, onFailure)
      endings.add(ending)
      void ending.then(() => endings.delete(ending))
    }
    onAbort = maybeAskNext
    maybeAskNext()
  })

  signal.addEventListener('abort', onAbort)
  try {
    return await outcome
  } finally {
    signal.removeEventListener('abort', onAbort)
    for (const attempt of running) cancel(attempt)
    await Promise.all(endings)
  }
}

/** Combines errors. The result is a LoginError if any of them is: that has its own exit status. */
function combined(failures: readonly Error[]): Error {
  const words = failures.map(({ message }) => message).join('; ')
  const refusal = failures.find((failure) => failure instanceof LoginError)
  return refusal ? new LoginError(words, refusal.isFinal) : new Error(words)
}
