/**
 * The leader's admission control: decides whether a write is logged, waits or is refused. It checks
 * the shard's hash ranges, disk space and memory, and evicts to make room.
 *
 * An eviction precedes its write, and stands even if that write is never applied: the leader may crash
 * in between, or defer a forwarded batch after evicting for its first commands. The retry finds the
 * freed memory, so at most one batch and one victim too many are freed. Planning a whole batch first
 * would not remove the case of the crash.
 */
import type { Clock } from '../../io/io.ts'
import { Loan } from '../../protocol/buffer-pool.ts'
import { acceptsHash } from '../../protocol/cluster/shard-map.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import { hasAbsoluteTime } from '../../protocol/commands/absolute-times.ts'
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { isCanonical, parseCommand } from '../../protocol/commands/commands.ts'
import { MOVED } from '../../protocol/commands/migration-lines.ts'
import { EVICT_ALL, type RefusalName, refusedSet } from '../../protocol/commands/refused-sets.ts'
import {
  isOnceAt,
  isOpen,
  isVoid,
  type Run,
  readOnce,
  runLine,
  VOID,
} from '../../protocol/commands/session-lines.ts'
import { hasVerb, specAt, verbAt } from '../../protocol/commands/table.ts'
import type { DetachedItems } from '../cache/detached-items.ts'
import { LastResort } from '../cache/eviction/last-resort.ts'
import { PendingWrites } from '../cache/eviction/pending-writes.ts'
import { evictableItem, type Fit, Reclaimer } from '../cache/eviction/reclaimer.ts'
import type { StaleCache } from '../cache/stale-cache.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { itemBytes, SMALL_BYTES_MAX } from '../keystore/item-store.ts'
import { costBound, definitelyFit, makesRoom } from '../limits/capacity-rules.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { CatchingUp } from '../members/catching-up.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import {
  lackOutcome,
  MOVED_OUTCOME,
  NOTHING_TO_EVICT,
  WHY_COUNTING,
  WHY_RECOVERING,
  WHY_UNAWARE,
  whyNotOpen,
} from '../peers/refusals.ts'
import { configProtocol } from '../raft/config.ts'
import type { Raft, Refusal } from '../raft/raft.ts'
import type { EntryId, Pace } from '../raft/types.ts'
import type { UnappliedKeys } from '../requests/unapplied.ts'
import type { DiskAdmission } from './disk-admission.ts'
import type { Proposals } from './proposals.ts'
import { mayHaveSecret, withoutSecret } from './secret-writes.ts'

/** The write has to wait, and is sent again. */
const BUSY: Refusal = { refused: 'busy' }

/** A forwarded batch (`Run`), as it may be logged. */
export interface AdmittedRun {
  /** A refused command is replaced by `void`. */
  readonly commands: readonly Buffer[]
  /** For each command: null, or why it was left out. */
  readonly refusals: readonly (WriteOutcome | null)[]
}

export interface ProposerOptions {
  readonly clock: Clock
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly proposals: Proposals
  readonly clocks: GroupClocks
  readonly catchingUp: CatchingUp
  readonly conditions: DiskConditions
  readonly disk: DiskWatch
  readonly diskAdmission: DiskAdmission
  readonly files: FileWatch
  readonly detached: DetachedItems
  readonly staleCache: StaleCache
  readonly wake: () => void
}

export class Proposer {
  /** The memory limit for items. */
  memoryLimitBytes: number
  /** While it is set, no item is evicted merely because the items exceed a limit. */
  isTrimmingPaused = false
  readonly reclaimer: Reclaimer
  readonly lastResort: LastResort
  readonly #options: ProposerOptions
  readonly #diskAdmission: DiskAdmission
  readonly #raft: Raft<LogEntry>
  readonly #pendingWrites: PendingWrites
  /** The commands accepted so far by `admitRun`, and the most memory that they can take. */
  #runCommands: Buffer[] = []
  #runBytes = 0

  constructor(options: ProposerOptions, memoryLimitBytes: number) {
    this.#options = options
    const { raft, state, unapplied } = options
    const reclaimer = new Reclaimer({
      raft,
      state,
      propose: (command) => this.#proposeOwn(command, 'any'),
    })
    const pendingWrites = new PendingWrites({
      raft,
      state,
      isChosen: (hash) => reclaimer.isChosen(hash),
    })
    const limitBytes = (): number => this.#limitBytes
    this.memoryLimitBytes = memoryLimitBytes
    this.reclaimer = reclaimer
    this.lastResort = new LastResort({
      raft,
      state,
      unapplied,
      reclaimer,
      pendingWrites,
      limitBytes,
    })
    this.#raft = raft
    this.#diskAdmission = options.diskAdmission
    this.#pendingWrites = pendingWrites
  }

  #proposeOwn(command: Buffer, pace?: Pace): EntryId | null {
    const id = this.#raft.propose({ kind: 'command', command, pace })
    if ('refused' in id) return null
    this.#options.proposals.track(id, { count: 1 })
    this.#options.wake()
    return id
  }

  /** Proposes lines that no client waits for. Returns false, with no effect, if Raft refuses them. */
  proposeInternal(lines: Buffer, count: number): boolean {
    const id = this.#raft.propose({ kind: 'command', command: lines, count })
    if ('refused' in id) return false
    this.#options.proposals.track(id, { count })
    this.#options.wake()
    return true
  }

  /** Removes all evictable items. @returns whether that was proposed. */
  readonly evictAll = (): boolean => {
    this.#options.staleCache.emptying()
    return this.#proposeOwn(EVICT_ALL) !== null
  }

  /** The fast path for plain sets. Returns null if they need the checks of `propose`. */
  proposeSets(commands: Buffer, count: number, areFills: boolean): EntryId | null {
    const { raft, clocks, files } = this.#options
    if (clocks.areApart && hasAbsoluteTime(commands)) return null
    if (mayHaveSecret(this.#options.state.machine, commands)) return null
    if (
      this.#isThrottled(commands.length / count) ||
      this.#diskAdmission.isRestricted ||
      files.loss !== null
    )
      return null
    if (this.#needsLastResort(commands, count)) return null
    if (this.#fitOf(commands, count, this.#cacheLimitBytes) !== 'now') return null
    const pace = areFills ? 'hold' : undefined
    const id = raft.propose({ kind: 'command', command: commands, count, pace })
    return 'refused' in id ? null : id
  }

  /** @returns the command to log now, which may be another; otherwise why none is logged. */
  admit(command: Buffer, epoch?: number): Buffer | Refusal | WriteOutcome {
    const ready = this.#prepare(command, false, epoch)
    if (!Buffer.isBuffer(ready)) return ready
    if (ready === MOVED) return MOVED_OUTCOME
    return this.#isThrottled(ready.length) ? BUSY : ready
  }

  propose(command: Buffer): EntryId | Refusal | WriteOutcome {
    const ready = this.admit(command)
    return Buffer.isBuffer(ready) ? this.#raft.propose({ kind: 'command', command: ready }) : ready
  }

  /** Like `admit`, for a forwarded batch. @returns null if the batch has to wait. */
  admitRun(commands: readonly Buffer[], epoch: number): AdmittedRun | null {
    if (this.#isThrottled(0)) return null
    const admitted: Buffer[] = []
    const refusals: (WriteOutcome | null)[] = []
    for (const command of commands) {
      const ready = this.#prepare(command, true, epoch)
      if ('refused' in ready) break
      const isRefused = 'kind' in ready
      admitted.push(isRefused ? VOID : ready)
      refusals.push(isRefused ? ready : null)
      if (isRefused) continue
      this.#runCommands.push(ready)
      this.#runBytes += costBound(ready, 1)
    }
    this.#pendingWrites.endBatch()
    this.#runCommands = []
    this.#runBytes = 0
    return refusals.length < commands.length ? null : { commands: admitted, refusals }
  }

  /** Proposes an admitted batch as one entry. */
  proposeRun(run: Run, commands: readonly Buffer[], pace?: Pace): EntryId | Refusal {
    const joined = Loan.join([Buffer.from(runLine(run)), ...commands])
    const count = Math.max(1, commands.length)
    const id = this.#raft.propose({ kind: 'command', command: joined.bytes, count, pace })
    joined.release() // the entry has a copy
    return id
  }

  /** Whether writes must wait for disk space, or so that a returning follower can catch up. */
  #isThrottled(ownBytes: number): boolean {
    if (this.#diskAdmission.mustWait) return true
    const { catchingUp, clock } = this.#options
    return catchingUp.isThrottling && catchingUp.mustWait(clock.monotonicMs(), ownBytes)
  }

  /**
   * @param epoch The version of the shard's hash ranges that the sender knew.
   * @returns the command to log, or the reason to refuse it.
   */
  #prepare(
    command: Buffer,
    isForwarded: boolean,
    epoch = Number.POSITIVE_INFINITY,
  ): Buffer | WriteOutcome | Refusal {
    if (this.#options.files.loss !== null) {
      this.#options.detached.refused(command)
      return { kind: 'notStored', why: this.#options.files.whyRefused }
    }
    if (verbAt(command) === '') return { kind: 'notStored', why: 'not a command' }
    if (isVoid(command)) return command
    if (isOpen(command)) {
      const why = whyNotOpen(command, this.#raft.config.shard?.count ?? 1)
      return why === null ? command : { kind: 'notStored', why }
    }
    if (isOnceAt(command, 0)) return this.#prepareOnce(command, isForwarded, epoch)
    // A flush that waited here would delay the other writes of its server.
    if (this.#isFlushEarly(command)) return { kind: 'notStored', why: WHY_COUNTING }
    const { shard } = this.#raft.config
    if (shard) {
      const hash = hashOfCommand(command)
      const hasMoved = hash !== null && !acceptsHash(shard, hash, epoch)
      const isFlush = hash === null
      // While shard 0 recovers, a flush could reuse a sequence number that other shards would skip.
      if (isFlush && shard.index === 0 && shard.moves?.isUnsure)
        return { kind: 'notStored', why: WHY_RECOVERING }
      // The sender may mistake this shard for the whole cluster, and would answer OK for all keys.
      if (isFlush && shard.index === 0 && epoch === 0 && shard.moves?.epoch)
        return { kind: 'notStored', why: WHY_UNAWARE }
      // The sender must learn this from the log: it may also have sent the write to another leader.
      if (hasMoved) return MOVED
    }
    const { clocks, state } = this.#options
    const timed = clocks.byLogTime(withoutSecret(state.machine, command))
    // During a leadership transfer, do not refuse for lack of space: the next leader may have some.
    return this.#raft.isTransferringLeadership
      ? timed
      : (this.#lackFor(timed, isForwarded) ?? timed)
  }

  #isFlushEarly(command: Buffer): boolean {
    const { config } = this.#raft
    if (!this.#options.state.machine.needsCount(command, config)) return false
    if (hasVerb(command, 'empty')) return true
    return hasVerb(command, 'flush_all') && configProtocol(config) >= SINCE.repeatedFlushes
  }

  /** Prepares an idempotent write. A duplicate of an applied write needs no space. */
  #prepareOnce(
    bytes: Buffer,
    isForwarded: boolean,
    epoch: number,
  ): Buffer | WriteOutcome | Refusal {
    if (!isCanonical(bytes)) return { kind: 'notStored', why: 'not a command' }
    const once = readOnce(bytes, 0)
    if (this.#options.state.machine.sessions.isApplied(once)) return bytes
    const command = bytes.subarray(once.end)
    const ready = this.#prepare(command, isForwarded, epoch)
    if (ready === command) return bytes
    return Buffer.isBuffer(ready) ? Buffer.concat([bytes.subarray(0, once.end), ready]) : ready
  }

  /**
   * Frees memory for this command if necessary.
   * @returns null if it may be proposed; otherwise its refusal, or the command to log in its place.
   */
  #lackFor(command: Buffer, isForwarded: boolean): Buffer | WriteOutcome | Refusal | null {
    const lack = this.#diskAdmission.isRestricted
      ? this.#diskAdmission.check(command, isForwarded)
      : null
    if (lack !== null) return lack === 'wait' ? BUSY : lack
    const limitBytes = this.#cacheLimitBytes
    if (definitelyFit(command, 1, this.#freeBytes(limitBytes)) || makesRoom(command)) return null
    const fit = this.#makeRoom(command, limitBytes)
    if (fit !== 'never') return fit === 'now' ? null : BUSY
    if (!this.#options.state.machine.items.evictable) return lackOutcome('memory')
    return this.#inPlaceOf(command, 'no_memory') ?? NOTHING_TO_EVICT
  }

  #makeRoom(command: Buffer, limitBytes: number): Fit {
    if (this.#needsLastResort(command, 1))
      return this.lastResort.makeRoom(command, this.#runCommands)
    const fit = this.#fitOfGrowth(command, limitBytes)
    // The disk's limit only causes evictions.
    const isOfDisk = fit === 'never' && limitBytes < this.#limitBytes
    return isOfDisk ? this.#fitOfGrowth(command, this.#limitBytes) : fit
  }

  /** Whether kept items may have to make room for these commands. */
  #needsLastResort(commands: Buffer, count: number): boolean {
    if (!this.lastResort.isOn) return false
    const costBytes = costBound(commands, count)
    if (costBytes <= this.#freeBytes(this.#limitBytes)) return false
    this.lastResort.restoreRetained()
    return this.lastResort.isCrowded(this.#inFlightBytes + costBytes)
  }

  /** The command that removes the old value of a refused `set`; null if that has to stay. */
  #inPlaceOf(command: Buffer, reason: RefusalName): Buffer | null {
    if (!hasVerb(command, 'set')) return null
    const { key } = parseCommand(command)
    return this.#options.state.machine.items.isEvictableKey(key) ? refusedSet(key, reason) : null
  }

  /**
   * Whether what the command adds to its item fits, after the writes before it. A command that adds
   * nothing always fits, so that clients can shrink existing items.
   */
  #fitOfGrowth(command: Buffer, limitBytes: number): Fit {
    const { machine } = this.#options.state
    const { items } = machine
    const { key } = parseCommand(command)
    const fitOf = (growthBytes: number, freeBytes: number, runBytes: number): Fit => {
      if (growthBytes <= Math.max(0, freeBytes)) return 'now'
      return this.reclaimer.makeRoom(growthBytes, freeBytes, limitBytes - runBytes, key)
    }
    // A cache is always full, so its sets first try to do without parsing the writes in flight.
    // That can underestimate the growth of an existing item, which must therefore be evictable.
    const isCacheSet = items.evictable !== null && specAt(command)?.effect === 'creates'
    if (isCacheSet && (!machine.look(key) || evictableItem(items, key))) {
      const growthBytes = this.#pendingWrites.withoutLog().growthOf(command)
      const fit = fitOf(growthBytes, this.#freeBytes(limitBytes), this.#runBytes)
      if (fit !== 'never') return fit
    }
    const { projection, batchBytes } = this.#pendingWrites.after(this.#runCommands)
    const usedBytes = items.bytes + projection.growthBytes - this.reclaimer.pendingBytes
    const freeBytes = limitBytes - usedBytes
    return fitOf(projection.growthOf(command), freeBytes, Math.max(0, batchBytes))
  }

  /**
   * Frees memory for items from another shard, and returns whether they may be imported. An import
   * cannot wait for the entries in flight, so it may exceed the limit by their size.
   */
  hasRoomFor(loads: Buffer, count: number): boolean {
    if (this.#diskAdmission.isShort) return false
    const fit = this.#fitOf(loads, count, this.#limitBytes)
    if (fit !== 'soon') return fit === 'now'
    // The search for expired items may be unfinished, and may find none.
    return this.#options.state.machine.items.keptBytes + costBound(loads, count) <= this.#limitBytes
  }

  /** Evicts while the items exceed the limit. The leader calls it in each turn. */
  trim(): void {
    const { conditions, files, state } = this.#options
    const { bytes, keptBytes } = state.machine.items
    const allowedBytes = Math.max(this.#limitBytes, keptBytes + this.lastResort.cacheFloorBytes)
    const excessBytes = bytes - Math.min(allowedBytes, conditions.itemLimitBytes)
    if (excessBytes <= 0 || this.isTrimmingPaused || files.loss !== null) return
    if (this.#diskAdmission.mayMakeRoom) return this.reclaimer.trim(excessBytes)
    if (bytes > conditions.itemLimitBytes) this.emptyCache()
  }

  /** Like `evictAll`, unless that is unnecessary, or has been proposed. */
  readonly emptyCache = (): void => {
    const hasAny = (this.#options.state.machine.items.evictable?.bytes ?? 0) > 0
    if (hasAny && !this.#options.staleCache.isSuspected) this.evictAll()
  }

  /** Whether these commands fit, whatever they replace. Frees memory for them if necessary. */
  #fitOf(commands: Buffer, count: number, limitBytes: number): Fit {
    const costBytes = costBound(commands, count)
    const freeBytes = this.#freeBytes(limitBytes)
    if (costBytes <= freeBytes) return 'now'
    return this.reclaimer.makeRoom(costBytes, freeBytes, limitBytes - this.#runBytes)
  }

  /** The memory left after stored items and in-flight proposals. */
  #freeBytes(limitBytes: number): number {
    const freeBytes =
      limitBytes - this.#options.state.machine.items.bytes - this.lastResort.reservedBytes
    return freeBytes - this.#inFlightBytes + this.reclaimer.pendingBytes
  }

  /** Like `limitBytes`, or less if eviction has to keep the items within the disk. */
  get #cacheLimitBytes(): number {
    const { conditions, disk, state } = this.#options
    if (!state.machine.items.evictable) return this.#limitBytes
    // Overwrites in flight can exceed a small store. If they do add items, `trim` evicts afterwards.
    const exemptBytes = disk.isPaced ? this.#inFlightBytes : 0
    return Math.min(this.#limitBytes, conditions.itemLimitBytes + exemptBytes)
  }

  /** The memory limit, or less if the small items would reach their own limit first. */
  get #limitBytes(): number {
    const { bytes, smallBytes } = this.#options.state.machine.items
    return Math.min(this.memoryLimitBytes, SMALL_BYTES_MAX + bytes - smallBytes)
  }

  /** The most memory that proposed commands can take once they are applied. */
  get #inFlightBytes(): number {
    const { raft, state } = this.#options
    // The records include keys and values. Each command may also create an item, at a fixed cost.
    const commandCount =
      this.#options.proposals.count + raft.log.lastIndex - state.machine.appliedIndex
    return raft.unappliedBytes + commandCount * itemBytes(0, 0) + this.#runBytes
  }
}
