/**
 * Keeps log time current without writing to an idle disk. The leader logs the time only when that
 * has an effect, and otherwise reports it to its followers in messages.
 */
import { SINCE } from '../../protocol/cluster/versions.ts'
import type { ConditionReport } from '../peers/peer-messages.ts'
import { configProtocol } from '../raft/config.ts'
import type { Parts } from '../replica/parts.ts'

type UsedParts = Pick<Parts, 'conditions' | 'files' | 'machine' | 'raft' | 'snapshots' | 'tick'>

/** How often the leader logs the time while any item is due, and while items can merely expire. */
const DUE_MS = 1_000
const IDLE_MS = 600_000

export class Timekeeper {
  readonly #parts: UsedParts
  readonly #emptyCache: () => void
  /** What a leader has reported last. */
  #isLeaderStopped = false

  constructor(parts: UsedParts, emptyCache: () => void) {
    this.#emptyCache = emptyCache
    this.#parts = parts
  }

  /** Whether the leader cannot log even the time. */
  get isStopped(): boolean {
    const { raft, conditions, files, machine } = this.#parts
    if (raft.role === 'leader') return conditions.isLogFull || files.loss !== null
    // Earlier leaders report nothing, and instead delay the reads of followers themselves.
    return this.#isLeaderStopped || configProtocol(machine.config) < SINCE.timeReports
  }

  /** Call it in each turn. */
  runDue(): void {
    const { raft, machine, snapshots } = this.#parts
    const { logTimeMs } = raft
    const ageMs = logTimeMs - raft.log.lastTimeMs
    if (ageMs < DUE_MS || !machine.hasExpiring || snapshots.isLoading) return
    // Followers ask too, because the search corrects the bounds that their reads consult.
    const isDue = machine.isAnyDue(logTimeMs)
    if (raft.role !== 'leader' || this.#parts.files.loss !== null) return
    if (this.isStopped) {
      if (isDue) this.#emptyCache() // its items would be served after their expiry
      return
    }
    const needsEntries = configProtocol(raft.config) < SINCE.timeReports
    if (isDue || needsEntries || ageMs >= IDLE_MS) raft.propose({ kind: 'time' })
  }

  /** The leader's report. */
  get report(): Pick<ConditionReport, 'time'> {
    const { term, logTimeMs, config } = this.#parts.raft
    if (configProtocol(config) < SINCE.timeReports) return {}
    return { time: { term, logTimeMs, isStopped: this.isStopped } }
  }

  receive({ from, time }: ConditionReport): void {
    const { raft } = this.#parts
    if (!time || from !== raft.leaderId || time.term !== raft.term) return
    this.#parts.tick()
    raft.timeReported(time.logTimeMs)
    this.#isLeaderStopped = time.isStopped
  }
}
