/** The wait of `connect` for the cluster's first reply. */
import type { Io, Timer } from '../io/io.ts'
import { quickBackoffMs } from './backoff.ts'
import { StoreError } from './errors.ts'
import { LoginError } from './login.ts'
import { onAbort } from './on-abort.ts'

/** An internal option of `connect`: a command reports at once that the store is down. */
export const TRIES_ONCE = Symbol('triesOnce')

/** A limit that suits calls may be too short to open a connection. */
const ATTEMPT_MS_MIN = 1_100

/**
 * Repeats `discover` until it succeeds. After a failure, the caller must cancel a running attempt.
 * @param timeoutMs No attempt begins after this time. With 0, the only attempt takes its own time.
 * @throws StoreError `unreachable`, `login` or `aborted`
 */
export function untilDiscovered(
  { clock, timers, random }: Io,
  discover: () => Promise<Error | null>,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const aborted = () => new StoreError('aborted', 'connect: aborted by its signal', true)
  if (signal?.aborted) return Promise.reject(aborted())
  const endMs = clock.monotonicMs() + timeoutMs
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  let why = `no address answered within ${timeoutMs} ms: check the addresses, or raise timeoutMs`
  let pause: Timer | undefined
  let isOver = false
  const giveUp = () => reject(new StoreError('unreachable', `connect: ${why}`))
  const attempt = async (count: number) => {
    const error = await discover()
    if (isOver) return
    if (!error) return resolve()
    why = error.message
    if (error instanceof LoginError && error.isFinal) {
      return reject(new StoreError('login', `connect: ${why}`))
    }
    const leftMs = endMs - clock.monotonicMs()
    if (leftMs <= 0) return giveUp()
    pause = timers.after(
      Math.min(leftMs, quickBackoffMs(count, random)),
      () => void attempt(count + 1),
    )
  }
  const limit = timeoutMs > 0 ? timers.after(Math.max(timeoutMs, ATTEMPT_MS_MIN), giveUp) : null
  const forgetSignal = signal && onAbort(signal, () => reject(aborted()))
  void attempt(1)
  return promise.finally(() => {
    isOver = true
    pause?.cancel()
    limit?.cancel()
    forgetSignal?.()
  })
}
