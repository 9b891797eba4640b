/** Manually fired timers with their clock, and a helper that flushes pending promises. */
import type { Clock, Timer, Timers } from '../../../src/io/io.ts'

export class ManualTimers implements Timers {
  nowMs: number
  readonly clock: Clock = {
    monotonicMs: () => this.nowMs,
    passedMs: () => this.nowMs,
    wallMs: () => this.nowMs,
  }
  #due: { readonly dueMs: number; readonly fn: () => void }[] = []

  constructor(nowMs = 0) {
    this.nowMs = nowMs
  }

  after(delayMs: number, fn: () => void): Timer {
    const timer = { dueMs: this.nowMs + delayMs, fn }
    this.#due.push(timer)
    return {
      cancel: () => {
        this.#due = this.#due.filter((other) => other !== timer)
      },
    }
  }

  soon(fn: () => void): void {
    this.after(0, fn)
  }

  get waitingCount(): number {
    return this.#due.length
  }

  /** Fires all pending timers, earliest first. */
  fire(): void {
    const due = this.#due.sort((a, b) => a.dueMs - b.dueMs)
    this.#due = []
    for (const { fn } of due) fn()
  }

  /** Advances the clock to the next timer and fires it. If none is due by `untilMs`, stops there and returns false. */
  fireNext(untilMs: number): boolean {
    const [next] = this.#due.sort((a, b) => a.dueMs - b.dueMs)
    if (!next || next.dueMs > untilMs) {
      this.nowMs = untilMs
      return false
    }
    this.#due.shift()
    this.nowMs = Math.max(this.nowMs, next.dueMs)
    next.fn()
    return true
  }

  /** Like `advance`, but fires each timer at its own time, and also those that are set meanwhile. */
  pass(ms = 0): void {
    const untilMs = this.nowMs + ms
    while (this.fireNext(untilMs));
  }

  /** Advances the clock and fires the timers that are due. */
  advance(ms: number): void {
    this.nowMs += ms
    const due = this.#due.filter(({ dueMs }) => dueMs <= this.nowMs)
    this.#due = this.#due.filter(({ dueMs }) => dueMs > this.nowMs)
    for (const { fn } of due.sort((a, b) => a.dueMs - b.dueMs)) fn()
  }
}

/** Resolves once the microtask queue is empty. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
