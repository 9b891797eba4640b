/** Adds a client's operations to the history that is checked against model.ts. */

import type { World } from '../environment/world.ts'
import type { Operation, Reply } from './model.ts'
import type { HistoryEntry } from './search.ts'

/** Shorter than any network delay. Orders a request after a reply at the same instant. */
const SENDING_MS = 1e-6

export const FLUSH: Operation = { kind: 'flush_all', delay: 0 }

/** The model has no memory limit, but lets an item with an expiry vanish, as eviction does. */
export function setOf(value: number, isEvictable: boolean): Operation {
  return { kind: 'set', value: String(value), exptime: isEvictable ? 1 : 0 }
}

export class Recorder {
  readonly #world: World
  readonly #history: HistoryEntry[]
  readonly #client: string

  constructor(world: World, history: HistoryEntry[], client: string) {
    this.#world = world
    this.#history = history
    this.#client = client
  }

  /**
   * Records an operation that is being sent. Its outcome is unknown until `end` or `discard`.
   * @param after The operation that precedes it in a pipeline.
   */
  begin(key: string, operation: Operation, after?: HistoryEntry): HistoryEntry {
    const entry: HistoryEntry = {
      key,
      client: this.#client,
      operation,
      reply: undefined,
      startMs: this.#world.nowMs + SENDING_MS,
      endMs: Number.POSITIVE_INFINITY,
      after,
    }
    this.#history.push(entry)
    return entry
  }

  end(entry: HistoryEntry, reply: Reply): void {
    entry.reply = reply
    entry.endMs = this.#world.nowMs
  }

  /** Forgets an operation that had no effect. */
  discard(entry: HistoryEntry): void {
    this.#history.splice(this.#history.lastIndexOf(entry), 1)
  }

  /**
   * Records that a fault changed a key just before a request, which has ended, took effect.
   * @param fault Takes the place of the client's name in a report.
   */
  addFault(fault: string, request: HistoryEntry, operation: Operation): void {
    const reply = { status: operation.kind === 'set' ? 'STORED' : 'OK' }
    request.after = { ...request, client: fault, operation, reply }
    this.#history.push(request.after)
  }
}
