/** The output of the Raft core. */
import type { Message } from './messages.ts'
import type { Entry, HardState, LogRead, ReadState, ServerId, Snapshot } from './types.ts'

/**
 * One batch of work that the driver must do, in this order:
 *
 * 1. If `install` is set, durably install that snapshot as the state and as the base of the log.
 * 2. Start to make `entries` durable. An entry may replace others at its index and after.
 * 3. Make `hardState` durable.
 * 4. Send `messages`. Without `hardState`, they may be sent before step 2.
 * 5. Apply `committed`. That may precede step 3.
 * 6. Serve the reads of `readStates`.
 * 7. Perform `logReads`, and pass the results to `entriesRead`.
 * 8. Send a snapshot to each peer in `snapshots`.
 */
export interface Ready<E extends Entry> {
  readonly hardState: HardState | null
  readonly entries: readonly E[]
  readonly messages: readonly Message<E>[]
  readonly committed: readonly E[]
  readonly readStates: readonly ReadState[]
  readonly logReads: readonly LogRead[]
  /** Peers that need entries that have been compacted. */
  readonly snapshots: readonly ServerId[]
  readonly install: Snapshot | null
}
