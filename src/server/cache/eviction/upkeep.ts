/** Eviction's work in each turn of the loop: shares and saves the use of the items, and trims them to the limit. */
import type { AppliedState } from '../../keystore/applied-state.ts'
import type { LogEntry } from '../../log/record.ts'
import type { Raft } from '../../raft/raft.ts'
import type { AccessHints } from './access-hints.ts'
import type { UseExchange } from './use-exchange.ts'
import type { UseFile } from './use-file.ts'

export interface EvictionUpkeepOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly accessHints: AccessHints
  readonly useFile: UseFile
  readonly useExchange: UseExchange
  readonly wake: () => void
  /** Has the memory limit for items, which may change. */
  readonly limits: { readonly memoryLimitBytes: number }
  /** As the leader: evicts while the items exceed the limit. */
  readonly trim: () => void
}

export class EvictionUpkeep {
  readonly #options: EvictionUpkeepOptions

  constructor(options: EvictionUpkeepOptions) {
    this.#options = options
  }

  runDue(nowMs: number): void {
    const { raft, state, accessHints, useFile, useExchange, wake, limits, trim } = this.#options
    const { items, evictsKept } = state.machine
    if (!items.evictable && !evictsKept) return
    accessHints.sendDue(nowMs, this.ranksKept)
    useFile.maybeRestoreTail()
    if (this.ranksKept) useExchange.runDue(nowMs)
    // An emptier store evicts nothing soon after a crash, so it needs no periodic save.
    const isHalfFull = items.bytes > limits.memoryLimitBytes / 2
    if (evictsKept) useFile.saveIfDue(nowMs, isHalfFull)
    if (!items.evictable) return
    if (items.evictable.isCounting) {
      items.countEvictable()
      wake()
    } else if (raft.role === 'leader') trim()
  }

  /** Whether the use of kept items matters: they may be evicted, or status will soon advise that. */
  get ranksKept(): boolean {
    const { state, limits } = this.#options
    const { evictsKept, items } = state.machine
    return evictsKept || (items.evictable !== null && items.keptBytes > limits.memoryLimitBytes / 2)
  }
}
