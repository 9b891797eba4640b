import { acceptsHash } from '../../protocol/cluster/shard-map.ts'
import { PROTOCOL, SINCE } from '../../protocol/cluster/versions.ts'
import { hasAbsoluteTime } from '../../protocol/commands/absolute-times.ts'
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { isCanonical, protocolFor } from '../../protocol/commands/commands.ts'
import { MOVED } from '../../protocol/commands/migration-lines.ts'
import {
  isOnceAt,
  isOpen,
  isVoid,
  type Run,
  readOnce,
  runLine,
  VOID,
} from '../../protocol/commands/session-lines.ts'
import { itemBytes, SMALL_BYTES_MAX } from '../keystore/item-store.ts'
import { DEFAULT_LIMITS, definitelyFit, lacksMemory, makesRoom } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import type { Lack, WriteOutcome } from '../peers/peer-messages.ts'
import {
  lackOutcome,
  MOVED_OUTCOME,
  WHY_OLDER,
  WHY_RECOVERING,
  WHY_UNAWARE,
  whyNotOpen,
} from '../peers/refusals.ts'
import { configProtocol, mayGroup } from '../raft/config.ts'
import type { Raft, Refusal } from '../raft/raft.ts'
import type { EntryId } from '../raft/types.ts'
import type { ProposedRun } from '../requests/forward-server.ts'
import type { Parts } from './parts.ts'

export class Proposer {
  /** The memory limit for items. */
  memoryLimitBytes: number
  readonly #parts: Parts
  readonly #proposedCount: () => number
  readonly #raft: Raft<LogEntry>

  /** @param proposedCount Returns how many proposed commands have no outcome yet. */
  constructor(parts: Parts, proposedCount: () => number) {
    this.memoryLimitBytes = (parts.options.limits ?? DEFAULT_LIMITS).memoryBytes
    this.#proposedCount = proposedCount
    this.#parts = parts
    this.#raft = parts.raft
  }

  /** The fast path for plain sets. Returns null if they need the checks of `propose`. */
  proposeSets(commands: Buffer, count: number): EntryId | null {
    const { raft, clocks } = this.#parts
    if (count > 1 && !mayGroup(raft.config)) return null
    if (clocks.areApart && hasAbsoluteTime(commands)) return null
    if (!this.hasRoomFor(commands, count) || this.#isThrottled()) return null
    const id = raft.propose({ kind: 'command', command: commands, count })
    return 'refused' in id ? null : id
  }

  propose(command: Buffer, epoch?: number): EntryId | Refusal | WriteOutcome {
    const ready = this.#prepare(command, epoch)
    if ('kind' in ready) return ready
    if (ready === MOVED) return MOVED_OUTCOME
    if (this.#isThrottled()) return { refused: 'busy' }
    return this.#raft.propose({ kind: 'command', command: ready })
  }

  /** Proposes a forwarded batch as one entry. A refused command is replaced by `void`. */
  proposeRun(run: Run, commands: readonly Buffer[], epoch: number): ProposedRun {
    if (this.#isThrottled()) return { id: { refused: 'busy' }, refusals: [] }
    const parts: Buffer[] = [Buffer.from(runLine(run))]
    const refusals: (WriteOutcome | null)[] = []
    for (const command of commands) {
      const ready = this.#prepare(command, epoch)
      const isRefused = 'kind' in ready
      parts.push(isRefused ? VOID : ready)
      refusals.push(isRefused ? ready : null)
    }
    const command = Buffer.concat(parts)
    const count = Math.max(1, commands.length)
    return { id: this.#raft.propose({ kind: 'command', command, count }), refusals }
  }

  /** Whether writes must wait so that a returning follower can catch up. */
  #isThrottled(): boolean {
    const { catchingUp, options } = this.#parts
    return catchingUp.isThrottling && catchingUp.mustWait(options.io.clock.monotonicMs())
  }

  /**
   * @param epoch The version of the shard's hash ranges that the sender knew.
   * @returns the command to log, or the reason to refuse it.
   */
  #prepare(command: Buffer, epoch = Number.POSITIVE_INFINITY): Buffer | WriteOutcome {
    const spoken = configProtocol(this.#raft.config)
    if (spoken < PROTOCOL && spoken < protocolFor(command)) {
      return { kind: 'notStored', why: WHY_OLDER }
    }
    if (isVoid(command)) return command
    if (isOpen(command)) {
      const why = whyNotOpen(command, this.#raft.config.shard?.count ?? 1)
      return why === null ? command : { kind: 'notStored', why }
    }
    if (isOnceAt(command, 0)) return this.#prepareOnce(command, epoch)
    const { shard } = this.#raft.config
    if (shard) {
      const hash = hashOfCommand(command)
      const hasMoved = hash !== null && !acceptsHash(shard, hash, epoch)
      const isFlush = hash === null
      if (spoken < SINCE.shards && (hasMoved || isFlush))
        return { kind: 'notStored', why: WHY_OLDER }
      // While shard 0 recovers, a flush could reuse a sequence number that other shards would skip.
      if (isFlush && shard.index === 0 && shard.moves?.isUnsure)
        return { kind: 'notStored', why: WHY_RECOVERING }
      // The sender may mistake this shard for the whole cluster, and would answer OK for all keys.
      if (isFlush && shard.index === 0 && epoch === 0 && shard.moves?.epoch)
        return { kind: 'notStored', why: WHY_UNAWARE }
      // The sender must learn this from the log: it may also have sent the write to another leader.
      if (hasMoved) return MOVED
    }
    const timed = this.#parts.clocks.byLogTime(command)
    // During a leadership transfer, do not refuse for lack of space: the next leader may have some.
    const lacks = this.#raft.isTransferringLeadership ? null : this.#lackFor(timed)
    return lacks ? lackOutcome(lacks) : timed
  }

  /** Prepares an idempotent write. A duplicate of an applied write needs no space. */
  #prepareOnce(bytes: Buffer, epoch: number): Buffer | WriteOutcome {
    if (!isCanonical(bytes)) return { kind: 'notStored', why: 'not a command' }
    const once = readOnce(bytes, 0)
    if (this.#parts.machine.sessions.isApplied(once)) return bytes
    const ready = this.#prepare(bytes.subarray(once.end), epoch)
    return 'kind' in ready ? ready : Buffer.concat([bytes.subarray(0, once.end), ready])
  }

  /** Returns the resource that is too low for this command; null if it may be proposed. */
  #lackFor(command: Buffer): Lack | null {
    if (this.#lacksDisk && !(makesRoom(command) && this.#mayMakeRoom)) return 'disk'
    const freeBytes = this.#freeBytes
    if (definitelyFit(command, 1, freeBytes)) return null
    const { machine } = this.#parts
    const isLacking = lacksMemory(command, {
      roomBytes: freeBytes,
      isAnyInFlight: this.#inFlightBytes > 0,
      valueBytes: (key) => machine.get(key)?.value.length,
    })
    return isLacking ? 'memory' : null
  }

  /** Whether there is enough memory and disk space for these plain sets, whatever they replace. */
  hasRoomFor(sets: Buffer, count: number): boolean {
    return !this.#lacksDisk && definitelyFit(sets, count, this.#freeBytes)
  }

  get #lacksDisk(): boolean {
    const { disk, conditions } = this.#parts
    return disk.room !== 'enough' || conditions.isQuorumShort
  }

  /** Whether commands that free space, such as deletes, may use the reserve. */
  get #mayMakeRoom(): boolean {
    const { disk, conditions } = this.#parts
    return (disk.room === 'enough' || disk.room === 'low') && !conditions.isQuorumScarce
  }

  /** The memory left after stored items and in-flight proposals. */
  get #freeBytes(): number {
    const { bytes, smallBytes } = this.#parts.machine.items
    const freeBytes = Math.min(this.memoryLimitBytes - bytes, SMALL_BYTES_MAX - smallBytes)
    return freeBytes - this.#inFlightBytes
  }

  /** The most memory that proposed commands can take once they are applied. */
  get #inFlightBytes(): number {
    const { raft, machine } = this.#parts
    // The records include keys and values. Each command may also create an item, at a fixed cost.
    const commandCount = this.#proposedCount() + raft.log.lastIndex - machine.appliedIndex
    return raft.unappliedBytes + commandCount * itemBytes(0, 0)
  }
}
