/**
 * Keeps log time current without writing to an idle disk. The leader logs the time only when that
 * has an effect, and otherwise reports it to its followers in messages.
 */
import type { Clock } from '../../io/io.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { ConditionReport } from '../peers/peer-messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'

/** How often the leader logs the time while any item is due, and while items can merely expire. */
const DUE_MS = 1_000
const IDLE_MS = 600_000

export interface TimekeeperOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly conditions: DiskConditions
  readonly files: FileWatch
  readonly snapshots: SnapshotExchange
  readonly tick: () => void
  /** Removes all evictable items. */
  readonly emptyCache: () => void
}

export class Timekeeper {
  readonly #options: TimekeeperOptions
  /** What a leader has reported last. */
  #isLeaderStopped = false

  constructor(options: TimekeeperOptions) {
    this.#options = options
  }

  /** Whether the leader cannot log even the time. */
  get isStopped(): boolean {
    const { raft, conditions, files } = this.#options
    if (raft.role === 'leader') return conditions.isLogFull || files.loss !== null
    return this.#isLeaderStopped
  }

  /** Call it in each turn. */
  runDue(): void {
    const { raft, snapshots, state } = this.#options
    const { machine } = state
    const { logTimeMs } = raft
    const ageMs = logTimeMs - raft.log.lastTimeMs
    const isFlushUnlogged =
      machine.isFlushDue(logTimeMs) && !machine.isFlushDue(raft.log.lastTimeMs)
    if ((ageMs < DUE_MS && !isFlushUnlogged) || !machine.hasExpiring || snapshots.isLoading) return
    // Followers ask too, because the search corrects the bounds that their reads consult.
    const isDue = machine.isAnyDue(logTimeMs)
    if (raft.role !== 'leader' || this.#options.files.loss !== null) return
    if (this.isStopped) {
      if (isDue) this.#options.emptyCache() // reads of its expired items would fail
      return
    }
    if (isDue || ageMs >= IDLE_MS) raft.propose({ kind: 'time' })
  }

  /** The leader's report. */
  get report(): Pick<ConditionReport, 'time'> {
    const { term, logTimeMs } = this.#options.raft
    return { time: { term, logTimeMs, isStopped: this.isStopped } }
  }

  receive({ from, time }: ConditionReport): void {
    const { raft } = this.#options
    if (!time || from !== raft.leaderId || time.term !== raft.term) return
    this.#options.tick()
    raft.timeReported(time.logTimeMs)
    this.#isLeaderStopped = time.isStopped
  }
}

/** Advances the Raft clock. A leader that was paused steps down here, before any decision. */
export function tickRaft(raft: Raft<LogEntry>, clock: Clock): void {
  const monotonicMs = clock.monotonicMs()
  const wallMs = clock.wallMs()
  raft.tick(monotonicMs, wallMs, clock.passedMs(monotonicMs, wallMs))
}
