/** Notices a change of the role, the term, the leader or the configuration, and tells the parts that depend on them. */
import type { Clock } from '../../io/io.ts'
import type { Role } from '../../protocol/cluster/status.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { LogEntry } from '../log/record.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { CatchingUp } from '../members/catching-up.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, ServerId } from '../raft/types.ts'
import type { Reads } from '../read/reads.ts'
import type { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'
import type { Forwarder } from '../write/forwarder.ts'
import type { Admin } from './admin.ts'
import type { ReplicaInfo } from './info.ts'

/** What `onChange` reported last. */
interface Announced {
  readonly appliedConfig: Config
  readonly role: Role
  readonly term: number
  readonly leaderId: ServerId | null
  readonly configIndex: number
}

export interface RoleChangesOptions {
  readonly clock: Clock
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly info: ReplicaInfo
  readonly admin: Admin
  readonly maintenance: Maintenance
  readonly conditions: DiskConditions
  readonly catchingUp: CatchingUp
  readonly snapshots: SnapshotExchange
  readonly reads: Reads
  readonly forwarder: Forwarder
  readonly wake: () => void
  readonly onChange: () => void
}

export class RoleChanges {
  readonly #options: RoleChangesOptions
  #announced: Announced | null = null

  constructor(options: RoleChangesOptions) {
    this.#options = options
  }

  /** Call it in each turn. */
  announce(): void {
    const { raft, state, info } = this.#options
    const { role, term, leaderId, log } = raft
    info.recordLeader()
    const configIndex = log.config?.index ?? 0
    const appliedConfig = state.machine.config
    const before = this.#announced
    if (
      before?.appliedConfig === appliedConfig &&
      before.role === role &&
      before.term === term &&
      before.leaderId === leaderId &&
      before.configIndex === configIndex
    ) {
      return
    }
    this.#announced = { appliedConfig, role, term, leaderId, configIndex }
    this.#notify(role)
  }

  #notify(role: Role): void {
    const { clock, admin, maintenance, conditions, catchingUp } = this.#options
    const { snapshots, reads, forwarder, wake, onChange } = this.#options
    maintenance.checkClocks(clock.monotonicMs())
    reads.reconsider()
    reads.forgetAsked()
    forwarder.retrySoon()
    conditions.refresh()
    if (reads.mayAsk || forwarder.retryAtMs <= clock.monotonicMs()) wake()
    if (role !== 'leader') {
      snapshots.stopSending()
      catchingUp.stop()
      admin.deposed()
    }
    onChange()
  }
}
