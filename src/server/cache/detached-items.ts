/**
 * Keeps a standalone server from serving outdated items while its data directory is gone.
 *
 * Nothing can be logged then, so items are removed from memory alone: those that expire, and the evictable
 * items that a refused write would have changed. If the directory returns, the log catches up.
 * After a failure of the disk it never does, and the removals only keep outdated items out of backups.
 */
import { hasKey } from '../../protocol/commands/command-shard.ts'
import { commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { EVICT_ALL, refusedSet } from '../../protocol/commands/refused-sets.ts'
import { withoutNumber } from '../../protocol/commands/session-lines.ts'
import { hasVerb } from '../../protocol/commands/table.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { BUCKETS } from '../keystore/expiry-bounds.ts'
import { rejectionOf } from '../keystore/rejections.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'

/** Beyond this many keys, the log removes all evictable items instead. */
const KEYS_MAX = 100_000

export class DetachedItems {
  readonly #state: AppliedState
  /** The removals that the log lacks. */
  #keys: Set<string> | 'all' = new Set()

  constructor(state: AppliedState) {
    this.#state = state
  }

  refused(bytes: Buffer): void {
    const { machine } = this.#state
    const line = withoutNumber(bytes)
    if (hasVerb(line, 'flush_all') || line.equals(EVICT_ALL)) return this.#removeAll()
    if (!hasKey(line, 0)) return
    const command = parseCommand(line)
    const { key, verb } = command
    const item = machine.look(key)
    if (!item || verb === 'touch' || verb === 'get' || rejectionOf(command, item)) return
    if (!machine.items.evictable?.rule.allowsKey(key, item.marks)) return
    machine.items.delete(key)
    if (this.#keys !== 'all' && this.#keys.add(key).size > KEYS_MAX) this.#keys = 'all'
  }

  /** Whether a refused write of this key has removed an item that the log still has. */
  hasRemoved(key: string): boolean {
    return this.#keys !== 'all' && this.#keys.has(key)
  }

  /** Treats the writes that a failed log will never store as refused. */
  abandoned({ log }: Raft<LogEntry>): void {
    const firstIndex = Math.max(log.stableIndex, log.appliedIndex) + 1
    if (firstIndex > log.lastIndex) return
    for (const { config, body } of log.slice(firstIndex, log.lastIndex, Number.POSITIVE_INFINITY)) {
      if (!config) for (const command of commandsIn(body)) this.refused(command)
    }
  }

  expire(timeMs: number): void {
    const { machine } = this.#state
    if (machine.isFlushDue(timeMs)) machine.items.evictAll()
    machine.items.sweepBuckets(0, BUCKETS, timeMs)
  }

  /** Returns the commands that repeat the removals in the log. */
  takeCommands(): Buffer[] {
    const keys = this.#keys
    this.#keys = new Set()
    return keys === 'all' ? [EVICT_ALL] : [...keys].map((key) => refusedSet(key, 'no_disk'))
  }

  #removeAll(): void {
    this.#state.machine.items.evictAll()
    this.#keys = 'all'
  }
}
