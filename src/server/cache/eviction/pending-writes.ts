/**
 * Projects the leader's memory use after the entries that are not applied yet. The log is parsed
 * only on demand, when memory is scarce, and only once between two applied entries.
 */
import { commandsIn } from '../../../protocol/commands/commands.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import { MemoryProjection } from '../../limits/memory-projection.ts'
import type { LogEntry } from '../../log/record.ts'
import type { Raft } from '../../raft/raft.ts'

/** A projection, and the part of the log that it covers. */
interface Progress {
  readonly projection: MemoryProjection
  readonly term: number
  readonly appliedIndex: number
  /** The last entry that was read, and how much of its body; commands may still be added to it. */
  index: number
  offset: number
  /** The growth by the log alone, and how many commands of the current batch were added to it. */
  loggedBytes: number
  batchCount: number
}

export interface PendingWritesOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  /** Whether an item's eviction is in flight, so that its memory counts as free. */
  readonly isChosen: (hash: number) => boolean
}

export class PendingWrites {
  readonly #options: PendingWritesOptions
  #progress: Progress | null = null

  constructor(options: PendingWritesOptions) {
    this.#options = options
  }

  /** A projection from the applied state alone. */
  withoutLog(): MemoryProjection {
    const { raft, state } = this.#options
    const { machine } = state
    return new MemoryProjection({
      bytes: machine.items.bytes,
      isCacheMode: (machine.config.cacheMode ?? raft.config.cacheMode) === 'on',
      lookUp: (key) =>
        machine.evictsKept && this.#options.isChosen(hashOf(key))
          ? undefined
          : machine.look(key)?.value,
      isEvictable: machine.evictsKept ? (key) => machine.items.isEvictableKey(key) : undefined,
    })
  }

  /**
   * @param batch The accepted commands of a batch that is not proposed yet; see `endBatch`.
   * @returns the projection after the log and the batch, and the batch's share of its growth.
   */
  after(batch: readonly Buffer[]): { projection: MemoryProjection; batchBytes: number } {
    const progress = this.#current()
    const { projection } = progress
    if (progress.batchCount === 0) this.#readLog(progress)
    for (const command of batch.slice(progress.batchCount)) projection.add(command)
    progress.batchCount = batch.length
    return { projection, batchBytes: projection.growthBytes - progress.loggedBytes }
  }

  /** Forgets the batch's commands: they are now in the log, or were refused. */
  endBatch(): void {
    if (this.#progress?.batchCount) this.#progress = null
  }

  #current(): Progress {
    const { term } = this.#options.raft
    const { appliedIndex } = this.#options.state.machine
    if (this.#progress?.term !== term || this.#progress.appliedIndex !== appliedIndex) {
      this.#progress = {
        projection: this.withoutLog(),
        term,
        appliedIndex,
        index: appliedIndex + 1,
        offset: 0,
        loggedBytes: 0,
        batchCount: 0,
      }
    }
    return this.#progress
  }

  #readLog(progress: Progress): void {
    const { log } = this.#options.raft
    const { projection } = progress
    for (const entry of log.slice(progress.index, log.lastIndex, Number.POSITIVE_INFINITY)) {
      const { index, body, config } = entry
      const unread = index === progress.index ? body.subarray(progress.offset) : body
      if (!config) for (const line of commandsIn(unread)) projection.add(line)
      progress.index = index
      progress.offset = body.length
    }
    progress.loggedBytes = projection.growthBytes
  }
}
