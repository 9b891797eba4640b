/**
 * Rules for memory, disk space and slow disks: what is refused, and how early a keystore file is
 * due. Pure: sizes, positions and times in, decisions out.
 *
 * A leader asks before it proposes a command. What it refuses then certainly never happens;
 * applying an entry never refuses. Disk space is judged ahead, by a reserve, because a write that
 * runs out of space half-way may have happened. A disk is slow if the others have long had what it
 * is still writing. Each server tells the leader what it knows of its own disk, as its `Condition`.
 */

import type { ConditionCode, HealthCondition } from '../../protocol/cluster/conditions.ts'
import { commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { withoutNumber } from '../../protocol/commands/session-lines.ts'
import { hasVerb, specAt, verbAt } from '../../protocol/commands/table.ts'
import { itemBytes } from '../keystore/item-store.ts'
import { quorumSize } from '../raft/config.ts'

export interface Limits {
  /** How much memory items may take, by their accounted size. */
  readonly memoryBytes: number
  /**
   * What is kept free on the disk besides the size of the next keystore file; 0 for nothing, null
   * for the default.
   */
  readonly diskReserveBytes: number | null
}

export const DEFAULT_LIMITS: Limits = {
  memoryBytes: Number.POSITIVE_INFINITY,
  diskReserveBytes: null,
}

const RESERVE_BYTES = 256 * 1024 * 1024
const RESERVE_RATIO = 1 / 8

/**
 * The share of the reserve that the log may take while the next keystore file, after which it is
 * cut, is still to be written.
 */
const FILE_ROOM_RATIO = 3 / 4

/** The default reserve, which on a small disk is a share of its size. */
export function defaultReserveBytes(diskBytes: number): number {
  return Math.min(RESERVE_BYTES, Math.floor(diskBytes * RESERVE_RATIO))
}

/** The size of the reserve file, which is deleted when a write finds no space. */
const FILE_BYTES = 8 * 1024 * 1024
const FILE_RATIO = 1 / 32
/**
 * Once that file is deleted, the space that it took is judged as if the reserve were this many
 * times as large. So the room is `scarce` at first.
 */
export const FILE_SHARES = 4

export function reserveFileBytes(reserveBytes: number): number {
  return Math.min(FILE_BYTES, Math.floor(reserveBytes * FILE_RATIO))
}

// ---------------------------------------------------------------- disk space

/**
 * `low`: a leader refuses writes or hands over, and a follower goes on. `scarce`: soon a follower
 * takes no more writes from its leader. `none`: only what can't be left out is written.
 */
export const ROOMS = ['enough', 'low', 'scarce', 'none'] as const
export type Room = (typeof ROOMS)[number]

export interface Space {
  readonly freeBytes: number
  readonly reserveBytes: number
  /** The size of the items, and so of the next keystore file, which is written beside the last. */
  readonly dataBytes: number
  /** Whether that file is being written, after which the log is cut, and its size so far. */
  readonly isFileUnderWay: boolean
  readonly fileBytes: number
}

export function keptBytes({
  reserveBytes,
  dataBytes,
}: Pick<Space, 'reserveBytes' | 'dataBytes'>): number {
  return reserveBytes === 0 ? 0 : reserveBytes + dataBytes
}

/** How much may still be written before the space to be kept free is touched; may be negative. */
export function spareBytes(space: Space): number {
  if (space.reserveBytes === 0) return Number.POSITIVE_INFINITY
  return space.freeBytes + space.fileBytes - keptBytes(space)
}

/**
 * By how much the log may grow until a keystore file is due, after which it can be cut: by the size
 * of the last file (`fullBytes`), or until it has taken half of its room. An eighth of the reserve
 * is always allowed. Otherwise, with hardly any room left, a file would be written in vain every
 * few entries.
 */
export function growthUntilFile(space: Space, fullBytes: number): number {
  return Math.min(fullBytes, Math.max(spareBytes(space), space.reserveBytes / 8))
}

/**
 * Whether the log can grow and the next keystore file still has room. Without that file the log
 * could never be cut again.
 */
export function leavesFileRoom(space: Space): boolean {
  return spareBytes(space) >= -space.reserveBytes * FILE_ROOM_RATIO
}

/**
 * How much room there is. While a keystore file is being written the log may take half of the
 * reserve, because it is cut right after.
 * @param before The room so far. To have enough again, more has to be free than when it became too
 * little.
 */
export function roomOf(space: Space, before: Room): Room {
  const { freeBytes, reserveBytes } = space
  if (freeBytes < reserveBytes / 16) return 'none'
  if (freeBytes < reserveBytes / 2) return 'scarce'
  const margin = before === 'enough' ? 0 : reserveBytes / 4
  const lentBytes = space.isFileUnderWay ? reserveBytes / 2 : 0
  return spareBytes(space) < margin - lentBytes ? 'low' : 'enough'
}

interface EntryLike {
  readonly config?: object | undefined
  readonly body: Buffer
}

/** Lines that change no item. */
const BOOKKEEPING = ['noop', 'time', 'open', 'by', 'void']

/**
 * Whether a follower takes these entries from its leader. If not, it acts as if they were lost on
 * the way. Entries without commands are taken as long as there is any room: they are small, and
 * without them nobody could lead. If only the next keystore file would lack room, deletes and
 * flushes are taken as well.
 * @param takenBytes What was taken since the room became scarce. An eighth of the reserve is
 * allowed, for entries that were on their way by then: without them this server could not serve
 * reads when nobody writes any more.
 */
export function takesEntries(
  room: Room,
  space: Space,
  takenBytes: number,
  entries: readonly EntryLike[],
): boolean {
  if (room === 'none') return entries.length === 0
  const isScarce = room === 'scarce'
  if ((!isScarce && leavesFileRoom(space)) || takenBytes < space.reserveBytes / 8) return true
  return entries.every(({ config, body }) => {
    const command = !config && commandsIn(body).find((part) => !BOOKKEEPING.includes(verbAt(part)))
    return !command || (!isScarce && makesRoom(withoutNumber(command)))
  })
}

export interface VoterRoom {
  /** null if it has not told lately. */
  readonly room: Room | null
  readonly isLive: boolean
}

/** Whether nothing can be committed, as too many voters' disks are in one of these `rooms`. */
export function lacksQuorum(voters: readonly VoterRoom[], rooms: readonly Room[]): boolean {
  const isOut = ({ room }: VoterRoom) => room !== null && rooms.includes(room)
  const able = voters.filter((voter) => voter.isLive && !isOut(voter))
  return voters.some(isOut) && able.length < quorumSize(voters.length)
}

/** Whether this command removes items, so that later keystore files and the log are smaller. */
export function makesRoom(command: Buffer): boolean {
  return specAt(command)?.effect === 'removes' || hasVerb(command, 'wipe')
}

// ---------------------------------------------------------------- memory

/** How many digits an unsigned number of 64 bits can have. */
const NUMBER_BYTES_MAX = 20

export interface Memory {
  /** The memory that is left besides the items held and what is proposed and not applied yet. */
  readonly roomBytes: number
  readonly isAnyInFlight: boolean
  /** The length of the value that `key` has now; undefined if it has none. */
  readonly valueBytes: (key: string) => number | undefined
}

/** Whether `count` commands fit in any case, judged only by their length. */
export function surelyFit(commands: Buffer, count: number, roomBytes: number): boolean {
  return itemBytes(commands.length, 0) + (count - 1) * itemBytes(0, 0) <= roomBytes
}

/**
 * Whether a command would take the items past the limit. A command that does not make its item
 * larger is let through, or nobody could shrink what is there.
 */
export function lacksMemory(command: Buffer, memory: Memory): boolean {
  const { key, options, value } = parseCommand(command)
  const effect = specAt(command)?.effect
  if (effect === 'removes' || (effect === 'keeps' && !options.has('vivify'))) return false
  const before = memory.valueBytes(key)
  let after = value.length
  if (effect === 'extends') after += before ?? 0
  if (effect === 'counts') after = Math.max(before ?? 0, NUMBER_BYTES_MAX)
  const cost = itemBytes(key.length, after)
  if (cost <= memory.roomBytes) return false
  if (before !== undefined) return cost > itemBytes(key.length, before)
  // An earlier write in flight may create the item. Otherwise the commands right behind the first
  // write of a key would meet no limit.
  return effect === 'creates' || options.has('vivify') || memory.isAnyInFlight
}

// ---------------------------------------------------------------- slow disks

export interface SlownessRules {
  /** An entry is late if it takes this much longer than it should. */
  readonly lateMs: number
  /** A disk is slow if for this long one entry after the other was late. */
  readonly slowMs: number
  /** A new leader does not judge its own disk before this time. */
  readonly graceMs: number
  /** A server hands over for a slow disk only this often: if all are slow, nothing is gained. */
  readonly againMs: number
}

export const DEFAULT_SLOWNESS: SlownessRules = {
  lateMs: 300,
  slowMs: 1_000,
  graceMs: 5_000,
  againMs: 30_000,
}

/** Measures for how long a position in the log has been behind where it should be. */
export class Lag {
  readonly #rules: SlownessRules
  /** The position that has to be reached next, and since when. */
  #mark: { readonly index: number; readonly sinceMs: number } | null = null
  /** From when to when one entry after the other was late. */
  #late: { readonly fromMs: number; readonly toMs: number } | null = null

  constructor(rules: SlownessRules) {
    this.#rules = rules
  }

  update(nowMs: number, wantedIndex: number, reachedIndex: number): void {
    if (this.#mark && wantedIndex < this.#mark.index) this.#mark = null // nobody waits for it now
    const mark = this.#mark
    if (mark) {
      if (nowMs - mark.sinceMs > this.#rules.lateMs) this.#noteLate(mark.sinceMs, nowMs)
      else if (reachedIndex >= mark.index) this.#late = null
    }
    if (mark && reachedIndex < mark.index) return
    this.#mark = wantedIndex > reachedIndex ? { index: wantedIndex, sinceMs: nowMs } : null
  }

  reset(): void {
    this.#mark = null
    this.#late = null
  }

  /** For how long one entry after the other has been late; 0 if the disk is not slow. */
  slowForMs(nowMs: number): number {
    const late = this.#late
    if (!late || nowMs - late.toMs > this.#rules.slowMs) return 0
    const forMs = late.toMs - late.fromMs
    return forMs >= this.#rules.slowMs ? forMs : 0
  }

  #noteLate(sinceMs: number, nowMs: number): void {
    const late = this.#late
    const goesOn = late && sinceMs - late.toMs <= this.#rules.slowMs
    this.#late = { fromMs: goesOn ? late.fromMs : sinceMs, toMs: nowMs }
  }
}

// ---------------------------------------------------------------- what a server says of itself

export interface Condition {
  readonly room: Room
  readonly freeBytes: number
  readonly keptBytes: number
  /** For how long its disk has been slow; 0 if it is not. */
  readonly slowForMs: number
  /** If its log is damaged: the index up to which it has to get entries again. Otherwise 0. */
  readonly owedIndex: number
  /** How many damaged places on its disk were replaced since its start. */
  readonly mendedCount: number
}

export function isWell({ room, slowForMs, owedIndex, mendedCount }: Condition): boolean {
  return room === 'enough' && slowForMs === 0 && owedIndex === 0 && mendedCount === 0
}

/** What is wrong with the disk; empty if it is healthy. */
export function diskFaults(condition: Condition): HealthCondition[] {
  const { room, freeBytes, keptBytes, slowForMs, owedIndex, mendedCount } = condition
  const faults: HealthCondition[] = []
  const add = (code: ConditionCode, text: string): void => void faults.push({ code, text })
  if (owedIndex > 0) add('logCorrupt', `log damaged: fetching entries up to ${owedIndex}`)
  if (mendedCount > 0) {
    add('diskCorrupt', `disk rots: ${mendedCount} corrupt regions repaired since startup`)
  }
  if (room !== 'enough') {
    add('diskFull', `out of disk space: ${sizeText(freeBytes)} free, ${sizeText(keptBytes)} kept`)
  }
  if (slowForMs > 0)
    add('diskSlow', `slow disk: writes late for ${(slowForMs / 1_000).toFixed(1)} s`)
  return faults
}

function sizeText(bytes: number): string {
  if (bytes >= 10 * 2 ** 30) return `${Math.floor(bytes / 2 ** 30)} GiB`
  if (bytes >= 10 * 2 ** 20) return `${Math.floor(bytes / 2 ** 20)} MiB`
  return `${Math.floor(bytes / 2 ** 10)} KiB`
}
