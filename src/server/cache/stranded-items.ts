/**
 * Evicts the items that a stalled disk would leave without an owner, at a server that is the only
 * member. PHP takes a session's lock with `add` and releases the lock with `delete`. If the `add`
 * times out or the `delete` is refused, nobody releases the lock, and the user is shut out.
 *
 * Both removals are logged evictions, so kept items and the store's own locks are not affected.
 * A client that reads its value back may conclude that it holds the lock. So the item of an `add` is
 * hidden from reads until it is evicted, which another member would not know to do.
 */
import { commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { refusedSet } from '../../protocol/commands/refused-sets.ts'
import { evictLine } from '../../protocol/commands/removal-lines.ts'
import { withoutNumber } from '../../protocol/commands/session-lines.ts'
import { hasVerb } from '../../protocol/commands/table.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { expiryOf } from '../keystore/expiry.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import type { EntryId } from '../raft/types.ts'
import { ByEntry, type UnappliedKeys } from '../requests/unapplied.ts'
import type { Waiter } from '../requests/writes.ts'

/** How many refused deletes of one stall lead to an eviction. */
const RELEASED_MAX = 10_000

export interface StrandedItemsOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly files: FileWatch
  readonly isStopped: () => boolean
  /** Logs a line that no client waits for. @returns false if that is refused. */
  readonly propose: (line: Buffer) => boolean
}

export class StrandedItems {
  readonly #options: StrandedItemsOptions
  /** The CAS uniques that timed-out adds assign, each with the entry of its eviction. */
  readonly #hidden = new ByEntry<number>()
  /** The keys of refused deletes, likewise. */
  readonly #released = new ByEntry<string>()

  constructor(options: StrandedItemsOptions) {
    this.#options = options
  }

  /** Call it when the write at this position of an unapplied entry times out. */
  timedOut(waiter: Waiter, { index, term }: EntryId, position: number): void {
    // A client that has asked for no reply takes its write for done.
    if (waiter.isUnanswered || !this.#mayEvict) return
    const { raft, unapplied, state } = this.#options
    const { machine } = state
    // The log may have let go of an entry that it has handed out to be applied.
    if (term !== raft.term || index <= raft.log.appliedIndex) return
    const [{ body, timeMs }] = raft.log.slice(index, index, 0) as [LogEntry]
    const command = commandsIn(body).filter((line) => !hasVerb(line, 'by'))[position] as Buffer
    // A numbered add does not match: its sender will ask for the outcome again.
    if (!hasVerb(command, 'add')) return
    const { key, exptime, options } = parseCommand(command)
    if (options.has('pin') || options.has('unique') || !machine.items.isEvictableKey(key)) return
    // A logged get would return the item, and its client could conclude that it holds the lock.
    if (unapplied.hasGetOf(hashOf(key))) return
    // The add may find another client's lock, so only the unique that the log assigns is evicted.
    const casUnique = machine.sequenceOf(index, position)
    const line = evictLine([{ key, casUnique, expiresAtMs: expiryOf(exptime, timeMs) }])
    if (this.#options.propose(line)) this.#hidden.add(casUnique, raft.log.lastIndex)
  }

  /** Call it when a write is refused because the log has stalled. */
  refused(bytes: Buffer): void {
    const command = withoutNumber(bytes)
    if (!hasVerb(command, 'delete') || !this.#mayEvict) return
    const { raft, unapplied, state } = this.#options
    const { machine } = state
    const { key, options } = parseCommand(command)
    // A conditional delete may be meant to spare the lock of another client.
    if (options.has('compare') || !machine.items.isEvictableKey(key)) return
    if (!machine.look(key) && !unapplied.hasAny([hashOf(key)])) return
    this.#released.dropThrough(machine.appliedIndex)
    if (this.#released.indexOf(key) > 0 || this.#released.size >= RELEASED_MAX) return
    if (this.#options.propose(refusedSet(key, 'no_disk')))
      this.#released.add(key, raft.log.lastIndex)
  }

  /** Whether any item is hidden, or will be. */
  get mayHide(): boolean {
    this.#hidden.dropThrough(this.#options.state.machine.appliedIndex)
    return !this.#hidden.isEmpty
  }

  /** Whether the key's applied item awaits its eviction, and must not be read. */
  hides(key: string): boolean {
    if (!this.mayHide) return false
    const casUnique = this.#options.state.machine.look(key)?.casUnique
    return typeof casUnique === 'number' && this.#hidden.indexOf(casUnique) > 0
  }

  get #mayEvict(): boolean {
    const { raft, files, isStopped, unapplied } = this.#options
    if (isStopped() || files.loss !== null) return false
    return raft.config.members.length === 1 && unapplied.isSettled
  }
}
