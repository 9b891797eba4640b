/** What the log holds beyond the applied entries. */
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { itemToLoad } from '../../protocol/commands/migration-lines.ts'
import { victimsIn } from '../../protocol/commands/removal-lines.ts'
import { withoutNumber } from '../../protocol/commands/session-lines.ts'
import { hasVerb, verbAt } from '../../protocol/commands/table.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { makesRoom } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'

/** The lines without a key that change no live item. */
const HARMLESS_VERBS: readonly string[] = ['noop', 'time', 'open', 'by', 'void', 'sweep']
/** A follower's read examines at most about this much, and otherwise asks the leader. */
const EXAMINED_BYTES_MAX = 256 * 1024

/** Values that each belong to the last of some log entries. They may be added in any order. */
export class ByEntry<T> {
  readonly #indexes = new Map<T, number>()
  readonly #values = new Map<number, T[]>()
  /** The lowest key of `#values`. */
  #firstIndex = Number.POSITIVE_INFINITY

  get isEmpty(): boolean {
    return this.#indexes.size === 0
  }

  get size(): number {
    return this.#indexes.size
  }

  get values(): T[] {
    return [...this.#indexes.keys()]
  }

  add(value: T, index: number): void {
    if (index <= this.indexOf(value)) return
    this.#indexes.set(value, index)
    const values = this.#values.get(index)
    if (values) values.push(value)
    else this.#values.set(index, [value])
    this.#firstIndex = Math.min(this.#firstIndex, index)
  }

  /** @returns 0 if the value is absent. */
  indexOf(value: T): number {
    return this.#indexes.get(value) ?? 0
  }

  dropThrough(lastIndex: number): void {
    if (lastIndex < this.#firstIndex) return
    this.#firstIndex = Number.POSITIVE_INFINITY
    for (const [index, values] of this.#values) {
      if (index > lastIndex) {
        this.#firstIndex = Math.min(this.#firstIndex, index)
        continue
      }
      for (const value of values) if (this.indexOf(value) === index) this.#indexes.delete(value)
      this.#values.delete(index)
    }
  }
}

export interface UnappliedKeysOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
}

/** The hashes of the keys that unapplied entries write. Each command is parsed once, on demand. */
export class UnappliedKeys {
  readonly #options: UnappliedKeysOptions
  #hashes = new ByEntry<number>()
  /** The same, of logged gets only. */
  #getHashes = new ByEntry<number>()
  #term = 0
  /** The last entry that was read, and how much of its body; commands may still be added to it. */
  #index = 0
  #offset = 0
  /** The last entry with a command that may store an item. */
  #storeIndex = 0
  /** The last entry with a command that removes items. */
  #removalIndex = 0
  /** The last entry with a `flush_all`. */
  #flushIndex = 0
  /** At a follower, the last entry that may change any item. */
  #anyKeyIndex = 0

  constructor(options: UnappliedKeysOptions) {
    this.#options = options
  }

  /** Whether this server leads, and `hasAppliedTerm`. */
  get isSettled(): boolean {
    return this.#options.raft.role === 'leader' && this.hasAppliedTerm
  }

  /** Whether this server has applied an entry of its term, and the latest configuration. */
  get hasAppliedTerm(): boolean {
    const { raft, state } = this.#options
    const { appliedIndex } = state.machine
    if (raft.log.termAt(appliedIndex) !== raft.term) return false
    return (raft.log.config?.index ?? 0) <= appliedIndex
  }

  /** Valid only on the leader. */
  hasAny(hashes: readonly number[]): boolean {
    this.#update()
    return hashes.some((hash) => this.#hashes.indexOf(hash) > 0)
  }

  /**
   * Whether the commands of an unapplied entry may change this key's item. Valid only on a follower
   * that `hasAppliedTerm`, whose entries no append replaces.
   */
  mayChange(key: string): boolean {
    const { raft, state } = this.#options
    const { lastIndex } = raft.log
    if (!this.#hasRead(lastIndex)) this.#update(EXAMINED_BYTES_MAX)
    if (!this.#hasRead(lastIndex)) return true
    const changeIndex = Math.max(this.#anyKeyIndex, this.#hashes.indexOf(hashOf(key)))
    return changeIndex > state.machine.appliedIndex
  }

  #hasRead(index: number): boolean {
    return this.#term === this.#options.raft.term && this.#index === index && this.#offset > 0
  }

  /** Whether any unapplied entry returns this key's value. Valid only on the leader. */
  hasGetOf(hash: number): boolean {
    this.#update()
    return this.#getHashes.indexOf(hash) > 0
  }

  /** Whether any unapplied entry may store an item. Valid only on the leader. */
  get hasAnyStore(): boolean {
    this.#update()
    return this.#storeIndex > this.#options.state.machine.appliedIndex
  }

  /** Whether any unapplied entry removes items. Valid only on the leader. */
  get hasAnyRemoval(): boolean {
    this.#update()
    return this.#removalIndex > this.#options.state.machine.appliedIndex
  }

  /** Whether any unapplied entry has a `flush_all`. Valid only on the leader. */
  get hasAnyFlush(): boolean {
    this.#update()
    return this.#flushIndex > this.#options.state.machine.appliedIndex
  }

  #update(bytesMax = Number.POSITIVE_INFINITY): void {
    const { raft, state } = this.#options
    const { machine } = state
    if (this.#term !== raft.term || this.#index <= machine.appliedIndex) {
      this.#hashes = new ByEntry()
      if (!this.#getHashes.isEmpty) this.#getHashes = new ByEntry()
      this.#term = raft.term
      this.#index = machine.appliedIndex + 1
      this.#offset = 0
      this.#storeIndex = this.#removalIndex = this.#flushIndex = this.#anyKeyIndex = 0
    }
    this.#hashes.dropThrough(machine.appliedIndex)
    this.#getHashes.dropThrough(machine.appliedIndex)
    const entries = raft.log.slice(this.#index, raft.log.lastIndex, bytesMax)
    for (const { index, body, config } of entries) {
      const unread = index === this.#index ? body.subarray(this.#offset) : body
      for (const line of config ? [] : commandsIn(unread)) {
        const command = withoutNumber(line)
        const hash = hasVerb(command, 'load')
          ? hashOf(itemToLoad(command).key)
          : hashOfCommand(command)
        if (raft.role !== 'leader') this.#noteOtherKeys(command, hash !== null, index)
        const removes = makesRoom(command)
        if (removes) this.#removalIndex = index
        if (hash === null && hasVerb(command, 'flush_all')) this.#flushIndex = index
        if (hash === null) continue
        this.#hashes.add(hash, index)
        if (hasVerb(command, 'get')) this.#getHashes.add(hash, index)
        if (!removes) this.#storeIndex = index
      }
      this.#index = index
      this.#offset = body.length
    }
  }

  /** Notes the items that a command changes apart from that of its own key. */
  #noteOtherKeys(command: Buffer, hasHash: boolean, index: number): void {
    if (hasVerb(command, 'evict')) {
      for (const { key } of victimsIn(command)) this.#hashes.add(hashOf(key), index)
    } else if (mayChangeAnyKey(command, hasHash)) this.#anyKeyIndex = index
  }
}

function mayChangeAnyKey(command: Buffer, hasHash: boolean): boolean {
  const verb = verbAt(command)
  if (verb === 'delete') return parseCommand(command).options.has('evict_all')
  return verb === 'flush_range' || (!hasHash && !HARMLESS_VERBS.includes(verb))
}
