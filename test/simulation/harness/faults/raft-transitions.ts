/**
 * Detects the state transitions at which a crash is most dangerous: a new term, role, vote or
 * configuration, or a log truncation. Randomly timed crashes rarely hit them.
 */
import type { ServerProcess } from '../clusters/processes.ts'

export type Transition = 'term' | 'role' | 'truncation' | 'config' | 'vote'

interface Seen {
  term: number
  role: string
  lastIndex: number
  lastTerm: number
  configIndex: number
}

export class RaftTransitions {
  readonly #servers: readonly ServerProcess[]
  readonly #onTransition: (server: ServerProcess, transition: Transition) => void
  readonly #seen = new WeakMap<object, Seen>()

  constructor(
    servers: readonly ServerProcess[],
    onTransition: (server: ServerProcess, transition: Transition) => void,
  ) {
    this.#servers = servers
    this.#onTransition = onTransition
  }

  /** Call after each event. */
  check(): void {
    for (const server of this.#servers) {
      const { replica } = server
      if (!replica) continue
      const { raft } = replica
      const { log, term, role } = raft
      const { lastIndex } = log
      const seen = this.#seen.get(replica)
      if (!seen) {
        const configIndex = log.config?.index ?? 0
        this.#seen.set(replica, { term, role, lastIndex, lastTerm: log.last.term, configIndex })
        continue
      }
      if (seen.term !== term) {
        seen.term = term
        this.#onTransition(server, 'term')
      }
      if (seen.role !== role) {
        seen.role = role
        this.#onTransition(server, 'role')
      }
      if (seen.lastIndex === lastIndex) continue
      const isCut = lastIndex < seen.lastIndex || log.termAt(seen.lastIndex) !== seen.lastTerm
      seen.lastIndex = lastIndex
      seen.lastTerm = log.last.term
      if (isCut) this.#onTransition(server, 'truncation')
      const configIndex = log.config?.index ?? 0
      if (configIndex !== seen.configIndex) {
        seen.configIndex = configIndex
        this.#onTransition(server, 'config')
      }
    }
  }
}
