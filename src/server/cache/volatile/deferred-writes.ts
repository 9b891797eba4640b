/**
 * The writes to a volatile cache that wait for logged writes of their connections. Pure.
 *
 * A numbered one is overdue if the logged write that it follows has timed out. Its successors may be
 * in the log already, so it keeps its place: if it were refused, its retry would follow them.
 */
import type { Once } from '../../../protocol/commands/session-lines.ts'
import type { ClientState } from '../../requests/writes.ts'

interface Overdue {
  /** Their predecessor is applied by this entry, or not at all. */
  index: number
  readonly writes: (() => void)[]
}

export class DeferredWrites {
  readonly #countsByKey = new Map<string, number>()
  /** For each numbered write of a connection, the unapplied write that it follows; 0 if none. */
  readonly #predecessors = new WeakMap<ClientState, Map<string, number>>()
  /** By predecessor. */
  readonly #overdue = new Map<string, Overdue>()

  get isEmpty(): boolean {
    return this.#countsByKey.size === 0
  }

  get isAnyOverdue(): boolean {
    return this.#overdue.size > 0
  }

  has(key: string): boolean {
    return !this.isEmpty && this.#countsByKey.has(key)
  }

  /** @param once Its `after` names no deferred write of this connection. */
  add(key: string, once: Once | null, client: ClientState): void {
    this.#countsByKey.set(key, (this.#countsByKey.get(key) ?? 0) + 1)
    if (!once) return
    const predecessors = this.#predecessors.get(client) ?? new Map<string, number>()
    predecessors.set(idOf(once.session, once.number), once.after ?? 0)
    this.#predecessors.set(client, predecessors)
  }

  delete(key: string, once: Once | null, client: ClientState): void {
    const count = this.#countsByKey.get(key) ?? 0
    if (count > 1) this.#countsByKey.set(key, count - 1)
    else this.#countsByKey.delete(key)
    if (once) this.#predecessors.get(client)?.delete(idOf(once.session, once.number))
  }

  /** Follows `after` past the deferred writes of this connection. */
  predecessorOf({ session, after = 0 }: Once, client: ClientState): number {
    return this.#predecessors.get(client)?.get(idOf(session, after)) ?? after
  }

  /** Calls `write` once the predecessor is applied, or else the entry at `index`. */
  addOverdue({ session, after = 0 }: Once, index: number, write: () => void): void {
    const id = idOf(session, after)
    const overdue = this.#overdue.get(id) ?? { index, writes: [] }
    overdue.index = Math.max(overdue.index, index)
    overdue.writes.push(write)
    this.#overdue.set(id, overdue)
  }

  runOverdueAfter({ session, number }: Once): void {
    this.#runOverdue(idOf(session, number))
  }

  runOverdueThrough(appliedIndex: number): void {
    for (const [id, { index }] of this.#overdue) if (index <= appliedIndex) this.#runOverdue(id)
  }

  #runOverdue(id: string): void {
    const writes = this.#overdue.get(id)?.writes ?? []
    this.#overdue.delete(id)
    for (const write of writes) write()
  }
}

function idOf(session: number, number: number): string {
  return `${session} ${number}`
}
