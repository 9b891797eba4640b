/** Runs the tasks that have the same name one at a time, in order of arrival. */
import { onAbort } from './on-abort.ts'

interface Waiter {
  readonly start: () => void
  readonly fail: (error: unknown) => void
}

export class WaitingLines {
  /** The waiters behind each running task. */
  readonly #lines = new Map<string, Set<Waiter>>()

  has(name: string): boolean {
    return this.#lines.has(name)
  }

  /**
   * A task that fails without being stopped also fails its waiters. Otherwise each of them would
   * need a timeout of its own to notice the same outage.
   * @param stop Ends the wait with its reason. It must not be aborted yet.
   */
  async run<T>(name: string, stop: AbortSignal, task: () => Promise<T>): Promise<T> {
    const existing = this.#lines.get(name)
    const line = existing ?? new Set()
    if (existing) await waitIn(line, stop)
    else this.#lines.set(name, line)
    try {
      return await task()
    } catch (error) {
      if (!stop.aborted) for (const waiter of line) waiter.fail(error)
      throw error
    } finally {
      const [next] = line
      if (next) next.start()
      else this.#lines.delete(name)
    }
  }
}

function waitIn(line: Set<Waiter>, stop: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const leave = () => {
      line.delete(waiter)
      forget()
    }
    const waiter: Waiter = {
      start() {
        leave()
        resolve()
      },
      fail(error) {
        leave()
        reject(error)
      },
    }
    const forget = onAbort(stop, () => waiter.fail(stop.reason))
    line.add(waiter)
  })
}
