/** The moments at which a fault is most dangerous. Randomly timed faults rarely hit them. */
import type { Replica } from '../../../../src/server/replica/replica.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { FaultContext, FaultEvent } from './context.ts'

type Notify = (server: ServerProcess) => void

interface EventRules {
  /** A fault follows within one of these times. */
  readonly delaysMs: readonly number[]
  /** The limit per run, so that these faults do not crowd out everything else. */
  readonly countMax: number
  /** Watches for the event until the faults stop. Without it, a run or a client reports the event. */
  readonly detect?: (context: FaultContext, notify: Notify) => void
}

export const EVENTS: Readonly<Record<FaultEvent, EventRules>> = {
  // At once, during the write, just after the send, or during a slow sync.
  transition: { delaysMs: [1, 8, 8, 500], countMax: 30, detect: detectTransitions },
}

interface RaftState {
  readonly term: number
  readonly role: string
  readonly lastIndex: number
  readonly lastTerm: number
  readonly configIndex: number
}

/** A new term, role or configuration, or a truncation of the log. The driver reports the votes. */
function detectTransitions({ servers, watch }: FaultContext, notify: Notify): void {
  const states = new WeakMap<Replica, RaftState>()
  watch(() => {
    for (const server of servers) {
      const { replica } = server
      if (!replica) continue
      const { log, term, role } = replica.raft
      const { lastIndex } = log
      const seen = states.get(replica)
      if (seen?.term === term && seen.role === role && seen.lastIndex === lastIndex) continue
      const configIndex = log.config?.index ?? 0
      states.set(replica, { term, role, lastIndex, lastTerm: log.last.term, configIndex })
      if (!seen) continue
      if (seen.term !== term) notify(server)
      if (seen.role !== role) notify(server)
      if (lastIndex < seen.lastIndex || log.termAt(seen.lastIndex) !== seen.lastTerm) notify(server)
      if (seen.configIndex !== configIndex) notify(server)
    }
  })
}
