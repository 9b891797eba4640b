/**
 * The replicated state machine: applies log entries to the items, and returns the replies.
 *
 * It is deterministic: its state and its replies depend only on the entries that were applied, in
 * order. So replicas that have applied the same index are equal. It never refuses a command for a
 * local reason. Its clock is log time, which is the time of the newest entry applied, and items
 * expire by that alone.
 *
 * Whether and when this server's own clients last read an item is not a part of that state, and is
 * in no file.
 *
 * Source of the rules: memcached's doc/protocol.txt and the behaviour of 1.6.45.
 */

import { ALL_HASHES } from '../../protocol/cluster/hash-ranges.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import {
  type Command,
  commandEnd,
  GROUP_COMMANDS_MAX,
  ITEM_SIZE_MAX,
  type Options,
  parseCommand,
} from '../../protocol/commands/commands.ts'
import {
  itemToLoad,
  MOVED_NUMBER,
  MOVED_REPLY,
  rangeToWipe,
  WIPED_MAX,
} from '../../protocol/commands/migration-lines.ts'
import { PlainCommand } from '../../protocol/commands/plain-commands.ts'
import {
  isOnceAt,
  isOpen,
  isVoid,
  OPEN,
  ownerIn,
  type Run,
  readOnce,
  readRun,
  SESSION_REPLY,
  shardToOpenIn,
  VOIDED,
} from '../../protocol/commands/session-lines.ts'
import { hasVerb, type StoreVerb, verbAt } from '../../protocol/commands/table.ts'
import { hashOfBytes } from '../../protocol/key-hash.ts'
import type { CommandReply, ItemReply } from '../../protocol/memcached/replies.ts'
import { configProtocol, EMPTY_CONFIG, mayGroup } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import { type FoundItem, type Item, STALE, type StoredItem } from './arena.ts'
import { addDelta, mayBeNumber, parseNumber } from './arithmetic.ts'
import { type GetResult, getItem } from './changing-get.ts'
import { expiryOf, isExpired, secondsLeft } from './expiry.ts'
import { ItemStore, PREFETCH_MAX, SLICES } from './item-store.ts'
import { type Outcome, Sessions } from './sessions.ts'

/** What the state machine needs to know of a log entry. */
export interface AppliedEntry {
  readonly index: number
  readonly timeMs: number
  /** The buffer that has the entry's body from `bodyStart` to `end`. */
  readonly memory: Buffer
  readonly bodyStart: number
  readonly end: number
  readonly config?: Config | undefined
}

/**
 * A part of a walk over all items. Nothing is held for a walk between two parts: it may take any
 * time, and go on at another server. An item that is there from the first part to the last is in
 * exactly one, whatever is written meanwhile. One that comes or goes may be in one or not.
 */
export interface ItemsPart {
  /** Live items. They are good only as long as nothing is applied. */
  readonly items: readonly (readonly [key: string, item: StoredItem])[]
  /** The key behind which the next part begins; null if this part is the last. */
  readonly last: string | null
}

/** What a keystore file says of the state besides the items. */
export interface MachineState {
  readonly index: number
  readonly timeMs: number
  readonly flushAtMs: number
  readonly flushes?: Flushes | undefined
  readonly config: Config
}

/** Where there are shards each `flush_all` has a number, and counts once in each of them. */
export interface Flushes {
  /** That of the newest one that was carried out. */
  readonly done: number
  /** That of the one that is pending, or that has cancelled it, so that no piece brings it back; else 0. */
  readonly next: number
}

/**
 * Applying an entry sweeps at most this many parts of the items, however much log time has passed
 * since the last one. Parts that are left out are swept when their turn comes again.
 */
const SWEEPS_MAX = 2

/** Entries that Raft writes itself. They have no commands. */
const RAFT_VERBS = ['noop', 'time', 'config']

const NO_FLUSHES: Flushes = { done: 0, next: 0 }
const EMPTY = Buffer.alloc(0)
const NOTHING: CommandReply = { line: '' }
const END: CommandReply = { line: 'END' }
const OK: CommandReply = { line: 'OK' }
const STORED: CommandReply = { line: 'STORED' }
const REPLACED: CommandReply = { line: 'REPLACED' }
const NOT_STORED: CommandReply = { line: 'NOT_STORED' }
const EXISTS: CommandReply = { line: 'EXISTS' }
const NOT_FOUND: CommandReply = { line: 'NOT_FOUND' }
const DELETED: CommandReply = { line: 'DELETED' }
const TOUCHED: CommandReply = { line: 'TOUCHED' }
const MOVED_AWAY: CommandReply = { line: MOVED_REPLY }
const OPENED: CommandReply = { line: 'OPEN' }
const TOO_MANY_SESSIONS: CommandReply = { line: 'SERVER_ERROR too many sessions' }
const VOID_REPLY: CommandReply = { line: VOIDED }
const NOT_A_COMMAND: CommandReply = { line: 'SERVER_ERROR not stored: not a command' }
const NOT_A_NUMBER: CommandReply = {
  line: 'CLIENT_ERROR cannot increment or decrement non-numeric value',
}

/** The run of a session whose commands are being applied. */
interface CurrentRun extends Run {
  /** Whether it is applied now, and not told what came of it before. */
  readonly isNew: boolean
  readonly outcomes: Outcome[] | string
  /** How many of its commands are done. */
  done: number
}

export class StateMachine {
  readonly #items: ItemStore
  readonly sessions = new Sessions()
  /** Whose commands are being applied; null if they belong to no session. */
  #run: CurrentRun | null = null
  /** The plain commands that are applied next; the same objects are used again and again. */
  readonly #plains = Array.from({ length: PREFETCH_MAX }, () => new PlainCommand())
  #appliedIndex = 0
  #timeMs = 0
  /** `#timeMs` in whole seconds. */
  #timeS = 0
  /** Log time at which all items stored before it are removed; 0 if no flush is pending. */
  #flushAtMs = 0
  #flushes: Flushes = NO_FLUSHES
  #config = EMPTY_CONFIG
  #configIndex = 0
  #itemSizeMax = ITEM_SIZE_MAX
  /** Whether an entry may have more than one command. */
  #hasGroups = false
  /** Is added to all places, so that they are above the CAS uniques of items that came from other shards. */
  #firstPlace = 0

  /** @param items Empty. A store that was cleared reuses its memory. */
  constructor(items = new ItemStore()) {
    this.#items = items
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  /** Log time: that of the newest entry applied. */
  get timeMs(): number {
    return this.#timeMs
  }

  get flushAtMs(): number {
    return this.#flushAtMs
  }

  get flushes(): Flushes {
    return this.#flushes
  }

  /**
   * The configuration in force at the newest entry applied. The log may have newer ones, and may no
   * longer have this one.
   */
  get config(): Config {
    return this.#config
  }

  /** An entry from which on that configuration is in force. */
  get configIndex(): number {
    return this.#configIndex
  }

  get items(): ItemStore {
    return this.#items
  }

  /** Whether anything can change only because time passes. */
  get hasExpiring(): boolean {
    return this.#items.hasExpiring || this.#flushAtMs !== 0
  }

  /**
   * The live item under `key`, as of the newest entry applied.
   * @param nowS If given, notes that a client has read the item at this time, in Unix seconds. What
   *   is returned is from before.
   */
  get(key: string, nowS?: number): StoredItem | undefined {
    return this.#ifLive(this.#items.get(key, nowS))
  }

  /** Like `get`; the value is good only until the next entry is applied. */
  look(key: string, nowS?: number): StoredItem | undefined {
    return this.#ifLive(this.#items.look(key, nowS))
  }

  /**
   * Like `look`, for answers to clients. The same object is returned each time, so it is good only
   * until the next call or entry.
   */
  find(key: string, nowS: number): FoundItem | null {
    const found = this.#items.find(key, nowS)
    return found && isExpired(found.expiresAtMs, this.#timeMs) ? null : found
  }

  /**
   * The next part of a walk over all items.
   * @param after The `last` of the part before; null for the first part.
   * @param looksMax How many items in memory to look at: for some minutes all may be expired.
   * @param range Only keys with such hashes are looked at.
   */
  itemsAfter(after: string | null, looksMax: number, range = ALL_HASHES): ItemsPart {
    const looked = this.#items.itemsAfter(after, looksMax, range)
    return {
      items: looked.filter(([, { expiresAtMs }]) => !isExpired(expiresAtMs, this.#timeMs)),
      last: looked.length < looksMax ? null : (looked.at(-1)?.[0] ?? null),
    }
  }

  /** What a `get` with these options would do now. Changes nothing. */
  preview(item: Item | undefined, options: Options): GetResult {
    return getItem(item, options, 0, this.#timeMs)
  }

  /** Takes over the state of a keystore file, except for the items: see `restoreItem`. */
  restore({ index, timeMs, flushAtMs, flushes, config }: MachineState): void {
    this.#appliedIndex = index
    this.#timeMs = timeMs
    this.#timeS = Math.floor(timeMs / 1000)
    this.#flushAtMs = flushAtMs
    this.#flushes = flushes ?? NO_FLUSHES
    this.#configure(config, index)
  }

  /** @param accessedS The time to note as the item's last use, in Unix seconds. */
  restoreItem(key: string, item: Item, accessedS = 0): void {
    const { flags, expiresAtMs, casUnique, marks, value } = item
    const stored = { flags, expiresAtMs, casUnique, marks, value, isFetched: false, accessedS }
    this.#items.set(key, stored)
  }

  /**
   * Applies the next entry of the log.
   * @param onReply Is called for each command of the entry, in order, with the reply and the
   *   command's place in the log, which is the CAS unique that it gives.
   * @returns the last reply.
   */
  apply(entry: AppliedEntry, onReply?: (reply: CommandReply, place: number) => void): CommandReply {
    if (entry.index !== this.#appliedIndex + 1) {
      throw new Error(`entry ${entry.index} applied after ${this.#appliedIndex}`)
    }
    if (entry.timeMs !== this.#timeMs) this.#advanceTime(entry.timeMs)
    if (entry.config) this.#configure(entry.config, entry.index)
    const { memory, bodyStart, end } = entry
    let reply = NOTHING
    let replyPlace = 0
    let count = 0
    for (let at = bodyStart; at < end; ) {
      if (hasVerb(memory, 'by', at)) {
        const run = readRun(memory, at)
        at = run.end
        const begun = this.sessions.begin(run)
        if (run.count > 0) this.#run = { ...run, ...begun, done: 0 }
        continue
      }
      if (this.#run && !this.#run.isNew) {
        at = commandEnd(memory, at, end)
        const before = this.#outcomeBefore(this.#run, this.#placeOf(entry.index, count++))
        reply = before.reply
        onReply?.(reply, before.place)
        this.#endCommand()
        continue
      }
      const plainCount = this.#readPlain(memory, at, end)
      for (let each = 0; each < plainCount; each++) {
        const plain = this.#plains[each] as PlainCommand
        const place = this.#placeOf(entry.index, count++)
        reply = this.#applyPlain(plain, place)
        at = plain.end
        this.#noteInRun(reply, place)
        onReply?.(reply, place)
        this.#endCommand()
      }
      if (plainCount > 0) continue
      replyPlace = this.#placeOf(entry.index, count)
      if (count === 0 && RAFT_VERBS.includes(verbAt(memory, at))) {
        at = end
      } else {
        const commandStart = at
        at = commandEnd(memory, at, end)
        if (at === -1) throw new Error(`entry ${entry.index} does not end with a command`)
        const command = memory.subarray(commandStart, at)
        if (isOnceAt(command, 0)) {
          const outcome = this.#applyOnce(command, replyPlace)
          reply = outcome.reply
          replyPlace = outcome.place
        } else reply = this.#applyOther(command, replyPlace)
        this.#noteInRun(reply, replyPlace)
      }
      count++
      onReply?.(reply, replyPlace)
      this.#endCommand()
    }
    this.#appliedIndex = entry.index // set last, so that no read sees a part of the entry
    return reply
  }

  /** The highest place that any command applied so far can have. */
  get appliedPlace(): number {
    return this.#placeOf(this.#appliedIndex + 1, 0) - 1
  }

  /**
   * The place of a command in the log: a number of its own, higher for later commands. While there
   * are members of earlier versions, each entry has only one command, and its index is the place.
   */
  #placeOf(index: number, count: number): number {
    return this.#firstPlace + (this.#hasGroups ? index * GROUP_COMMANDS_MAX + count : index)
  }

  /** Reads plain commands into `#plains`, up to the first other command. @returns how many. */
  #readPlain(memory: Buffer, start: number, end: number): number {
    let count = 0
    for (let at = start; at < end && count < PREFETCH_MAX; count++) {
      const plain = this.#plains[count] as PlainCommand
      if (!plain.readFirst(memory, at, end)) break
      plain.hash = hashOfBytes(memory, plain.keyStart, plain.keyEnd)
      at = plain.end
    }
    this.#items.prefetch(this.#plains, count)
    return count
  }

  /** Does the same as `#applyCommand` for a plain command, directly from the entry's bytes. */
  #applyPlain(command: PlainCommand, place: number): CommandReply {
    if (command.isDelete) {
      const expiredAtMs = this.#items.deleteAt(command)
      const wasLive = expiredAtMs !== null && !isExpired(expiredAtMs, this.#timeMs)
      return wasLive ? DELETED : NOT_FOUND
    }
    const { flags, exptime } = command
    const expiresAtMs = expiryOf(exptime, this.#timeMs)
    if (isExpired(expiresAtMs, this.#timeMs)) this.#items.deleteAt(command)
    else {
      // Without a spread: V8 may copy that field by field, which took a fifth of a follower's time.
      this.#items.setAt(command, {
        flags,
        expiresAtMs,
        casUnique: place,
        marks: 0,
        isFetched: false,
        accessedS: this.#timeS,
      })
    }
    return STORED
  }

  /** While `apply` reports a reply: to which run it belongs, and where in it; null if to none. */
  get run(): Pick<CurrentRun, 'session' | 'run' | 'done' | 'isNew'> | null {
    return this.#run
  }

  #noteInRun(reply: CommandReply, place: number): void {
    const run = this.#run
    if (run && typeof run.outcomes !== 'string') {
      this.sessions.note(run.session, run.outcomes, reply, place)
    }
  }

  #endCommand(): void {
    if (this.#run && ++this.#run.done === this.#run.count) this.#run = null
  }

  /** What came of the next command of a run that is not applied now. */
  #outcomeBefore({ outcomes, done }: CurrentRun, place: number): Outcome {
    const known = typeof outcomes === 'string' ? undefined : outcomes[done]
    return known ?? { reply: { line: String(outcomes) }, place }
  }

  #applyOther(command: Buffer, place: number): CommandReply {
    switch (verbAt(command)) {
      case 'void':
        return VOID_REPLY
      case 'moved':
        return MOVED_AWAY
      case 'wipe':
        for (const key of this.#items.keysIn(rangeToWipe(command), WIPED_MAX))
          this.#items.delete(key)
        return OK
      case 'load':
        return this.#applyLoad(command)
      case 'open':
        return this.#applyOpen(command, place)
    }
    return this.#applyCommand(parseCommand(command), place)
  }

  #applyOpen(command: Buffer, place: number): CommandReply {
    if (command.length === OPEN.length) {
      return this.sessions.open(place) ? OPENED : TOO_MANY_SESSIONS
    }
    // A cluster that is not divided may be later: its sessions are the first shard's then.
    const shard = shardToOpenIn(command) ?? (this.#knowsShards ? { index: 0, count: 1 } : null)
    const id = this.sessions.openForClient(this.#timeMs, shard, ownerIn(command))
    return id === null ? TOO_MANY_SESSIONS : { line: `${SESSION_REPLY} ${id}` }
  }

  /** Applies a client's numbered write, unless that was done before. @returns its outcome. */
  #applyOnce(bytes: Buffer, place: number): Outcome {
    const once = readOnce(bytes, 0)
    const before = this.sessions.beginOnce(once)
    if (typeof before === 'string') return { reply: { line: before }, place }
    if (before) return before
    const command = bytes.subarray(once.end)
    if (isOpen(command) || isVoid(command)) return { reply: NOT_A_COMMAND, place }
    const reply = this.#applyNumbered(command, place)
    this.sessions.noteOnce(once, { reply, place })
    return { reply, place }
  }

  #applyNumbered(command: Buffer, place: number): CommandReply {
    if (hasVerb(command, 'moved')) return { line: MOVED_NUMBER }
    const isPlain = this.#readPlain(command, 0, command.length) === 1
    return isPlain
      ? this.#applyPlain(this.#plains[0] as PlainCommand, place)
      : this.#applyCommand(parseCommand(command), place)
  }

  /** Adds an item that migrates from another shard. */
  #applyLoad(command: Buffer): CommandReply {
    const { key, flush, leftMs, flags, casUnique, marks, value } = itemToLoad(command)
    if (flush < this.#flushes.done) return NOT_STORED // it would have been flushed here
    const expiresAtMs = leftMs === 0 ? 0 : this.#timeMs + leftMs
    this.#put(key, { flags, expiresAtMs, casUnique, marks, value })
    return STORED
  }

  #applyCommand(command: Command, place: number): CommandReply {
    switch (command.verb) {
      case 'delete':
        return this.#applyDelete(command, place)
      case 'incr':
      case 'decr':
        return this.#applyArithmetic(command, place)
      case 'get':
        return this.#applyGet(command.key, command.options, place)
      case 'touch': {
        const options: Options = new Map([['exptime', command.exptime]])
        return this.#applyGet(command.key, options, place) === END ? NOT_FOUND : TOUCHED
      }
      case 'flush_all':
        return this.#applyFlush(command, place)
      default:
        command.verb satisfies StoreVerb // any other verb of the table needs a case
        return this.#applyStore(command, place)
    }
  }

  #applyStore(command: Command, place: number): CommandReply {
    const { verb, key, flags, exptime, options, value } = command
    const casUnique = options.get('unique') ?? place
    const kept = options.has('keep') ? this.look(key) : undefined
    const expiresAtMs = kept ? kept.expiresAtMs : expiryOf(exptime, this.#timeMs)
    const item: Item = { flags, expiresAtMs, casUnique, marks: 0, value }
    switch (verb) {
      case 'add':
        if (this.look(key)) return NOT_STORED
        break
      case 'replace':
        if (!this.look(key)) return NOT_STORED
        break
      case 'cas':
        return this.#applyCas(command, item)
      case 'append':
      case 'prepend':
        return this.#applyJoin(command, item)
    }
    const reply = options.has('replaced') && this.look(key) ? REPLACED : STORED
    this.#put(key, item)
    return reply
  }

  #applyCas({ key, casUnique: expected, options }: Command, item: Item): CommandReply {
    const current = this.look(key)
    if (!current) return NOT_FOUND
    if (current.casUnique === expected) {
      this.#put(key, item)
      return STORED
    }
    // With `stale`, a value that comes late is still stored, but marked as out of date. If a client
    // was told to bring a new value, that stays so.
    const isLate = options.has('stale') && expected !== 0 && expected < current.casUnique
    if (!isLate) return EXISTS
    const { expiresAtMs, marks } = current
    this.#put(key, { ...item, expiresAtMs, marks: marks | STALE })
    return STORED
  }

  /** Applies append and prepend. The flags and exptime given count only if a new item is made. */
  #applyJoin({ verb, key, options, value }: Command, item: Item): CommandReply {
    const current = this.look(key)
    if (!current) {
      if (!options.has('vivify')) return NOT_STORED
      const made = { ...item, expiresAtMs: this.#expiryIn(options, 'vivify', 0) }
      this.#put(key, made)
      return { line: 'STORED', item: this.#replyOf(made, made.expiresAtMs) }
    }
    const expected = options.get('compare')
    if (expected !== undefined && expected !== current.casUnique) return EXISTS
    if (current.value.length + value.length > this.#itemSizeMax) return NOT_STORED
    const parts = verb === 'append' ? [current.value, value] : [value, current.value]
    const { flags, expiresAtMs } = current
    const joined = { ...item, flags, expiresAtMs, value: Buffer.concat(parts) }
    this.#put(key, joined)
    return { line: 'STORED', item: this.#replyOf(joined, expiresAtMs) }
  }

  #applyDelete({ key, options }: Command, place: number): CommandReply {
    const current = this.look(key)
    if (!current) {
      this.#items.delete(key)
      return NOT_FOUND
    }
    const expected = options.get('compare')
    if (expected !== undefined && expected !== current.casUnique) return EXISTS
    const isCleared = options.has('clear')
    if (!isCleared && !options.has('stale')) {
      this.#items.delete(key)
      return DELETED
    }
    const flags = Number(options.get('flags') ?? 0)
    const kept: Item = isCleared
      ? { flags, expiresAtMs: 0, casUnique: current.casUnique, marks: 0, value: EMPTY }
      : current
    const expiresAtMs = this.#expiryIn(options, 'exptime', kept.expiresAtMs)
    const isStale = options.has('stale')
    const casUnique = options.get('unique') ?? (isStale ? place : kept.casUnique)
    const after = { ...kept, expiresAtMs, casUnique, marks: isStale ? STALE : 0 }
    this.#put(key, after, isCleared ? undefined : current)
    return DELETED
  }

  #applyArithmetic(command: Command, place: number): CommandReply {
    const { verb, key, delta, options } = command
    const current = this.look(key)
    const casUnique = options.get('unique') ?? place
    if (!current) {
      if (!options.has('vivify')) return NOT_FOUND
      const line = String(options.get('initial') ?? 0)
      const expiresAtMs = this.#lastExpiryIn(options)
      const value = Buffer.from(line)
      const made = { flags: 0, expiresAtMs, casUnique, marks: 0, value }
      this.#put(key, made)
      return { line, item: this.#replyOf(made, 0) }
    }
    const { value } = current
    if (!mayBeNumber(value)) return NOT_A_NUMBER
    const expected = options.get('compare')
    if (expected !== undefined && expected !== current.casUnique) return EXISTS
    const number = parseNumber(value)
    if (number === null) return NOT_A_NUMBER
    const line = String(addDelta(verb, number, delta))
    const isLonger = line.length > value.length
    const after: Item = {
      ...current,
      expiresAtMs: this.#expiryIn(options, 'exptime', current.expiresAtMs),
      casUnique,
      marks: isLonger ? 0 : current.marks,
      // A shorter number keeps the length of the old value: blanks follow it.
      value: Buffer.from(line.padEnd(value.length, ' ')),
    }
    this.#put(key, after, isLonger ? undefined : current)
    return { line, item: this.#replyOf(after, current.expiresAtMs) }
  }

  #applyGet(key: string, options: Options, place: number): CommandReply {
    const current = this.get(key)
    const { reply, after } = getItem(current, options, place, this.#timeMs)
    if (after !== undefined) this.#put(key, after, current)
    return reply ? { line: 'VALUE', item: reply } : END
  }

  /**
   * Replaces a pending flush. An exptime of 0 or less removes all items now. A time that is already
   * over does nothing more than to cancel the pending flush.
   */
  #applyFlush({ exptime, number: given }: Command, place: number): CommandReply {
    const { done, next } = this.#flushes
    const number = given || (this.#numbersFlushes ? place : 0)
    // It was here before, or a later one was.
    if (given > 0 && given <= (exptime <= 0 ? done : Math.max(done, next))) return OK
    if (exptime <= 0) {
      this.#flush(number)
      return OK
    }
    const atMs = expiryOf(exptime, this.#timeMs)
    this.#flushAtMs = atMs > this.#timeMs ? atMs : 0
    this.#flushes = { done, next: number }
    return OK
  }

  get #knowsShards(): boolean {
    return configProtocol(this.#config) >= SINCE.shards
  }

  /** Earlier versions sent a flush to all shards themselves: with a number those would carry it out again. */
  get #numbersFlushes(): boolean {
    return this.#config.shard?.index === 0 && this.#knowsShards
  }

  /** Removes all items. A pending flush stays if it is a later one. */
  #flush(number: number): void {
    const { done, next } = this.#flushes
    this.#items.clear()
    if (next <= number) this.#flushAtMs = 0
    this.#flushes = { done: Math.max(number, done), next: next <= number ? 0 : next }
  }

  // ---------------------------------------------------------------- helpers

  /**
   * Stores an item, or removes it if it is null or has expired.
   * @param before The old item, if the new one counts as the same. Then the new one keeps when, and
   *   whether, clients have read it.
   */
  #put(key: string, item: Item | null, before?: StoredItem): void {
    if (!item || isExpired(item.expiresAtMs, this.#timeMs)) {
      this.#items.delete(key)
      return
    }
    const { flags, expiresAtMs, casUnique, marks, value } = item
    const isFetched = before?.isFetched ?? false
    const accessedS = before?.accessedS ?? this.#timeS
    const stored = { flags, expiresAtMs, casUnique, marks, value, isFetched, accessedS }
    this.#items.set(key, stored)
  }

  #ifLive<T extends Item>(item: T | undefined): T | undefined {
    return item && isExpired(item.expiresAtMs, this.#timeMs) ? undefined : item
  }

  #expiryIn(options: Options, name: 'exptime' | 'vivify', otherwise: number): number {
    const seconds = options.get(name)
    return seconds === undefined ? otherwise : expiryOf(Number(seconds), this.#timeMs)
  }

  /** The expiry by `exptime` or `vivify`, whichever comes last in the options. */
  #lastExpiryIn(options: Options): number {
    let expiresAtMs = 0
    for (const [name, seconds] of options) {
      if (name === 'exptime' || name === 'vivify') {
        expiresAtMs = expiryOf(Number(seconds), this.#timeMs)
      }
    }
    return expiresAtMs
  }

  #replyOf(item: Item, expiredAtMs: number): ItemReply {
    return {
      flags: item.flags,
      ttlBeforeS: secondsLeft(expiredAtMs, this.#timeMs),
      ttlS: secondsLeft(item.expiresAtMs, this.#timeMs),
      casUnique: item.casUnique,
      valueBytes: item.value.length,
      marks: '',
    }
  }

  #configure(config: Config, index: number): void {
    this.#config = config
    this.#configIndex = index
    this.#itemSizeMax = config.itemSizeMax ?? ITEM_SIZE_MAX
    this.#hasGroups = mayGroup(config)
    const { plan, firstPlace = 0 } = config.shard?.moves ?? {}
    this.#firstPlace = firstPlace
    // One that was pending when the cluster was divided needs a number, to count for keys that leave.
    if (this.#numbersFlushes && this.#flushAtMs !== 0 && this.#flushes.next === 0) {
      this.#flushes = { done: this.#flushes.done, next: this.#placeOf(index, 0) }
    }
    // A shard that was founded later has heard of no flush before.
    if (plan && plan.flush > this.#flushes.done) this.#flush(plan.flush)
  }

  /**
   * Moves log time on. Expired items are hidden at once, but removed only later: with each second
   * one part of all hashes is swept. Which parts depends only on log time before and after, so
   * a replica that begins with a keystore file goes on exactly like the one that wrote it.
   */
  #advanceTime(timeMs: number): void {
    const fromSecond = this.#timeS
    this.sessions.pass(timeMs - this.#timeMs)
    const toSecond = Math.floor(timeMs / 1000)
    this.#timeMs = timeMs
    this.#timeS = toSecond
    if (this.#flushAtMs !== 0 && this.#flushAtMs <= timeMs) {
      this.#flush(this.#flushes.next)
    }
    if (toSecond !== fromSecond) this.sessions.expire()
    if (!this.#items.hasExpiring) return
    const first = Math.max(fromSecond + 1, toSecond - SWEEPS_MAX + 1)
    for (let second = first; second <= toSecond; second++) {
      this.#items.sweep(second % SLICES, timeMs)
    }
  }
}
