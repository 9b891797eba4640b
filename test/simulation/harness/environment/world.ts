/**
 * The simulation's event queue and its single random number generator.
 *
 * Each event, and every promise that it settles, completes before the next starts. A seed is
 * deterministic, because no simulated code reads a real clock or real randomness.
 */
import { seededRandom } from '../../../support/random.ts'

interface Event {
  readonly timeMs: number
  readonly order: number
  readonly run: () => void
}

/** More pending events than this mean that messages are multiplying, and time no longer advances. */
const EVENTS_MAX = 300_000

/** Receives a line for each traced event; null disables tracing. */
export type OnTrace = ((line: string) => void) | null

export class World {
  readonly random: () => number
  nowMs = 0
  /** Set by code that may settle promises, so that they run before the next event. */
  hasPromises = false
  onTrace: OnTrace
  /** Called after each event. */
  onEvent: () => void = () => {}
  eventCount = 0
  readonly #heap: Event[] = []
  /** Callbacks due at the current time, in order. */
  #soon: (() => void)[] = []
  #order = 0

  constructor(seed: number, onTrace: OnTrace = null) {
    this.onTrace = onTrace
    this.random = seededRandom(seed)
  }

  trace(who: string, what: () => string): void {
    this.onTrace?.(`${this.nowMs.toFixed(3).padStart(10)} ${who.padEnd(4)} ${what()}`)
  }

  after(delayMs: number, run: () => void): void {
    const event = { timeMs: this.nowMs + Math.max(0, delayMs), order: this.#order++, run }
    if (this.#heap.length >= EVENTS_MAX) throw new Error('messages multiply without bound')
    this.#heap.push(event)
    this.#siftUp(this.#heap.length - 1)
  }

  /** Runs a callback at the current time, after the current event. */
  soon(run: () => void): void {
    this.#soon.push(run)
  }

  /** Lets promises run regularly, because timers by themselves do not. */
  settlePromisesEvery(ms: number): void {
    this.hasPromises = true
    this.after(ms, () => this.settlePromisesEvery(ms))
  }

  /** Runs events until `untilMs`, or until `isDone` returns true. */
  async runUntil(untilMs: number, isDone: () => boolean = () => false): Promise<void> {
    while (!isDone()) {
      if (this.#soon.length > 0) {
        const runs = this.#soon
        this.#soon = []
        for (const run of runs) {
          const settling = this.#run(run)
          if (settling) await settling
        }
        continue
      }
      const first = this.#heap[0]
      if (!first || first.timeMs > untilMs) {
        this.nowMs = untilMs
        return
      }
      this.#pop()
      this.nowMs = first.timeMs
      const settling = this.#run(first.run)
      if (settling) await settling
    }
  }

  /** Runs events for `ms`, or until `isDone` returns true. */
  runFor(ms: number, isDone?: () => boolean): Promise<void> {
    return this.runUntil(this.nowMs + ms, isDone)
  }

  /** @returns a promise only if promises must settle, which most events do not need. */
  #run(run: () => void): Promise<void> | null {
    this.eventCount++
    run()
    if (!this.hasPromises) {
      this.onEvent()
      return null
    }
    this.hasPromises = false
    // A tick queued by a microtask runs after all microtasks, and is cheaper than setImmediate.
    return new Promise<void>((resolve) => {
      queueMicrotask(() => process.nextTick(resolve))
    }).then(() => this.onEvent())
  }

  // ---------------------------------------------------------------- randomness

  chance(ratio: number): boolean {
    return this.random() < ratio
  }

  between(low: number, high: number): number {
    return low + this.random() * (high - low)
  }

  integer(low: number, high: number): number {
    return low + Math.floor(this.random() * (high - low + 1))
  }

  pick<T>(list: readonly T[]): T {
    const found = list[Math.floor(this.random() * list.length)]
    if (found === undefined) throw new Error('nothing to pick from')
    return found
  }

  shuffle<T>(list: readonly T[]): T[] {
    const keyed = list.map((item) => ({ item, key: this.random() }))
    return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item)
  }

  // ---------------------------------------------------------------- heap

  #before(a: Event, b: Event): boolean {
    return a.timeMs < b.timeMs || (a.timeMs === b.timeMs && a.order < b.order)
  }

  #siftUp(at: number): void {
    const heap = this.#heap
    const event = heap[at] as Event
    let child = at
    while (child > 0) {
      const parent = (child - 1) >> 1
      const above = heap[parent] as Event
      if (!this.#before(event, above)) break
      heap[child] = above
      child = parent
    }
    heap[child] = event
  }

  #pop(): void {
    const heap = this.#heap
    const last = heap.pop() as Event
    if (heap.length === 0) return
    let parent = 0
    for (;;) {
      let child = 2 * parent + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && this.#before(heap[child + 1] as Event, heap[child] as Event)) {
        child++
      }
      if (!this.#before(heap[child] as Event, last)) break
      heap[parent] = heap[child] as Event
      parent = child
    }
    heap[parent] = last
  }
}
