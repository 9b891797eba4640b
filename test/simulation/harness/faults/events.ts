/** The moments at which a fault is most dangerous. Randomly timed faults rarely hit them. */
import { originOf } from '../../../../src/protocol/cluster/cluster-id.ts'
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
  fill: { delaysMs: [4], countMax: 6, detect: detectFills },
  'forwarded fill': { delaysMs: [0], countMax: 8, detect: detectForwardedFills },
  'migration step': { delaysMs: [3, 30], countMax: 30, detect: detectMigrationSteps },
  // Reported at a server of a batch's source, when the target has imported the batch.
  import: { delaysMs: [0], countMax: 30 },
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

/** A leader has acknowledged a fill that is not durable yet. */
function detectFills(context: FaultContext, notify: Notify): void {
  onLeaderProgress(context, ({ fills }) => fills.lastIndex, notify)
}

/** A leader sends a follower the early reply to a fill. */
function detectForwardedFills({ network, servers, isStopped }: FaultContext, notify: Notify): void {
  const { onSent } = network
  network.onSent = (bytes, to, stream) => {
    onSent?.(bytes, to, stream)
    if (!stream || isStopped()) return
    const leader = servers.find(({ host, isLeader }) => isLeader && host === stream.host)
    const sent = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    if (leader && sent.includes('isProvisional')) notify(leader)
  }
}

/** A shard has applied a configuration. Reports its leader, or the leader of its batch's target. */
function detectMigrationSteps(context: FaultContext, notify: Notify): void {
  const { world, servers } = context
  const onStep: Notify = (source) => {
    const to = source.replica?.machine.config.shard?.moves?.gift?.to
    const target = servers.find(({ isLeader, group }) => isLeader && originOf(group ?? '') === to)
    notify(target && world.chance(0.5) ? target : source)
  }
  onLeaderProgress(context, ({ machine }) => machine.configIndex, onStep)
}

/** Reports each leader at which a log index has grown. */
function onLeaderProgress(
  { servers, watch }: FaultContext,
  indexOf: (replica: Replica) => number,
  notify: Notify,
): void {
  const indexes = new WeakMap<Replica, number>()
  watch(() => {
    for (const server of servers) {
      const { replica } = server
      if (replica?.raft.role !== 'leader') continue
      const index = indexOf(replica)
      if (index > (indexes.get(replica) ?? index)) notify(server)
      indexes.set(replica, index)
    }
  })
}
