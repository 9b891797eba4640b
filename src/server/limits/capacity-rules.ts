/**
 * Admission rules for memory, disk space and slow disks, and when to snapshot early. Pure.
 *
 * The leader checks limits before proposing a command, so a refused command is never applied;
 * applying an entry never refuses. Disk space is checked in advance against a reserve, because a
 * write that runs out of space midway has an unknown outcome. A disk is slow if it is still writing
 * entries that other servers stored long ago. Each server reports its `DiskHealth` to the leader.
 */

import { MIB } from '../../protocol/bytes.ts'
import type { ConditionCode, HealthCondition } from '../../protocol/cluster/conditions.ts'
import { isBoolean, isCount, oneOf, optional, type Shaped } from '../../protocol/cluster/shape.ts'
import { quorumSize } from '../../protocol/cluster/status.ts'
import { commandsIn } from '../../protocol/commands/commands.ts'
import { EVICT_ALL } from '../../protocol/commands/refused-sets.ts'
import { withoutNumber } from '../../protocol/commands/session-lines.ts'
import { specAt, verbAt } from '../../protocol/commands/table.ts'
import { sizeText } from '../../protocol/words.ts'
import { itemBytes } from '../keystore/item-store.ts'

export interface Limits {
  /** Memory limit for items, by their accounted size. */
  readonly memoryBytes: number
  /** Disk space reserved in addition to the next snapshot; 0 for none, null for the default. */
  readonly diskReserveBytes: number | null
}

export const DEFAULT_LIMITS: Limits = {
  memoryBytes: Number.POSITIVE_INFINITY,
  diskReserveBytes: null,
}

const RESERVE_BYTES = { min: 8 * MIB, max: 256 * MIB } as const
const RESERVE_RATIO = 1 / 8

/**
 * With the default reserve, a store of up to this size is paced: its reserve is too small to absorb
 * a burst of writes, but its snapshot is so quick that writes can wait for the log to be compacted.
 */
export const PACED_BYTES_MAX = 128 * MIB

/** The fraction of the reserve that the log may use before the next snapshot compacts it. */
const FILE_ROOM_RATIO = 3 / 4

/** The largest default reserve; on a small disk, a fraction of the disk's size. */
export function largestReserveBytes(diskBytes: number): number {
  return Math.min(RESERVE_BYTES.max, Math.floor(diskBytes * RESERVE_RATIO))
}

/** The reserve holds the log while a snapshot is written, so its default grows with the items. */
export function defaultReserveBytes(dataBytes: number, largestBytes: number): number {
  return Math.min(largestBytes, Math.max(RESERVE_BYTES.min, Math.floor(dataBytes / 2)))
}

/** The size of the reserve file, which is deleted when a write runs out of space. */
const FILE_BYTES = 8 * MIB
const FILE_RATIO = 1 / 32
/** After deletion, the reserve counts as this multiple of the file's size: `scarce` initially. */
export const FILE_SHARES = 4

export function reserveFileBytes(reserveBytes: number): number {
  return Math.min(FILE_BYTES, Math.floor(reserveBytes * FILE_RATIO))
}

// ---------------------------------------------------------------- disk space

/**
 * Free space levels. `low`: a leader refuses writes or transfers leadership; a follower continues.
 * `scarce`: a follower soon accepts only deletes. `none`: only essential data is written.
 */
export const ROOMS = ['enough', 'low', 'scarce', 'none'] as const
export type Room = (typeof ROOMS)[number]

export interface Space {
  readonly freeBytes: number
  readonly reserveBytes: number
  /** The size of the items, and thus of the next snapshot, which coexists with the previous one. */
  readonly dataBytes: number
  /** Whether that snapshot is being written, and its size so far. */
  readonly isFileUnderWay: boolean
  readonly fileBytes: number
  /** The free space that this server's own files hold, so that no other program can take it. */
  readonly certainBytes?: number
  /** The size of the log's files, if the store is paced; see `PACED_BYTES_MAX`. */
  readonly pacedLogBytes?: number | undefined
}

export function keptBytes({
  reserveBytes,
  dataBytes,
}: Pick<Space, 'reserveBytes' | 'dataBytes'>): number {
  return reserveBytes === 0 ? 0 : reserveBytes + dataBytes
}

/** How much can be written before the reserved space is used; may be negative. */
export function spareBytes(space: Space): number {
  if (space.reserveBytes === 0) return Number.POSITIVE_INFINITY
  return space.freeBytes + space.fileBytes - keptBytes(space)
}

/**
 * How much the log may grow before a snapshot is due: by the size of the last snapshot
 * (`fullBytes`), or until it has used half of its space. An eighth of the reserve is always
 * allowed; otherwise a nearly full disk would trigger a useless snapshot every few entries.
 */
export function growthUntilFile(space: Space, fullBytes: number): number {
  return Math.min(fullBytes, Math.max(spareBytes(space), space.reserveBytes / 8))
}

/** Whether the log can grow and still leave space for the snapshot needed to compact it. */
export function leavesFileRoom(space: Space): boolean {
  return spareBytes(space) >= -space.reserveBytes * FILE_ROOM_RATIO
}

/**
 * The free space level. While a snapshot is being written, the log may use half of the reserve,
 * because it is compacted right afterwards.
 * @param before The previous level, for hysteresis: returning to `enough` takes extra free space.
 */
export function roomOf(space: Space, before: Room): Room {
  const { freeBytes, reserveBytes } = space
  if (freeBytes < reserveBytes / 16) return 'none'
  if (freeBytes < reserveBytes / 2) return 'scarce'
  const margin = before === 'enough' ? 0 : reserveBytes / 4
  return spareBytes(space) + lentBytes(space) < margin ? 'low' : 'enough'
}

function lentBytes(space: Space): number {
  return Math.max(space.isFileUnderWay ? space.reserveBytes / 2 : 0, compactableBytes(space))
}

/** The log of a paced store counts as free, as long as the snapshot that compacts it fits. */
function compactableBytes(space: Space): number {
  const { freeBytes, fileBytes, dataBytes, reserveBytes, pacedLogBytes = 0 } = space
  return freeBytes + fileBytes - dataBytes >= reserveBytes / 16 ? pacedLogBytes : 0
}

/** Whether the log may grow by this much more without coming near the reserved space. */
export function hasRoomToSpare(space: Space, bytes = 0): boolean {
  return spareBytes(space) - bytes > space.reserveBytes / 2
}

/** Whether a paced store has to compact its log before it takes further writes. */
export function needsCompaction(space: Space): boolean {
  return !hasRoomToSpare(space) && compactableBytes(space) > space.reserveBytes / 8
}

/** Whether a paced store has to finish the writes in flight, which may also enlarge its snapshot. */
export function hasTooMuchInFlight(space: Space, bytes: number): boolean {
  return bytes > space.reserveBytes / 8 && !hasRoomToSpare(space, 2 * bytes)
}

/** Whether stores of evictable items are refused, so that the rest of the space is for kept ones. */
export function isTight(space: Space): boolean {
  return spareBytes(space) + lentBytes(space) < space.reserveBytes / 4
}

/** The disk space that items of this size need: for two snapshots, a log, and the reserve. */
export function diskBytesFor(itemBytes: number, reserveBytes: number): number {
  return 3 * itemBytes + (3 / 2) * reserveBytes
}

/**
 * The size to which eviction has to limit the items, for the sake of the disk.
 * @param filesBytes The size of the log and the snapshot.
 * @returns 0 if writes would be refused even after all evictable items were gone.
 */
export function itemLimitOf(space: Space, filesBytes: number, keptItemBytes: number): number {
  const { reserveBytes } = space
  if (reserveBytes === 0) return Number.POSITIVE_INFINITY
  const freeBytes = space.freeBytes + space.fileBytes
  const usableBytes = freeBytes + filesBytes
  if (usableBytes < 2 * keptItemBytes + (5 / 4) * reserveBytes) return 0
  if (freeBytes < keptItemBytes + reserveBytes / 16) return 0
  // On a very small disk, a share of whatever stores may use; see `isTight`.
  const leastBytes = (usableBytes - (5 / 4) * reserveBytes) / 4
  // The smallest stores need only two snapshots, and a log of the size of their reserve.
  const smallBytes = Math.min(2 * RESERVE_BYTES.min, usableBytes / 2 - reserveBytes)
  const lastingBytes = Math.max(
    leastBytes,
    space.pacedLogBytes === undefined ? 0 : smallBytes,
    (usableBytes - diskBytesFor(0, reserveBytes)) / 3,
  )
  // Only the next snapshot frees the space of evicted items, so it has to fit.
  const nextBytes = freeBytes - reserveBytes / 2
  return Math.floor(Math.max(1, keptItemBytes, Math.min(lastingBytes, nextBytes)))
}

interface EntryLike {
  readonly config?: object | undefined
  readonly body: Buffer
}

/** Commands that modify no item. */
export const BOOKKEEPING = ['noop', 'time', 'open', 'by', 'void']
/** A leader's own lines that remove items. */
const REMOVALS = ['wipe', 'evict', 'sweep', 'flush_range', 'flushed', 'empty', 'empty_step']

/**
 * Whether a follower accepts these entries; if not, it treats them as lost in transit. Entries
 * without commands are accepted while any space remains: they are small, and leaders need them. So
 * are deletes and `EVICT_ALL`. If only the next snapshot would lack space, all removals are accepted.
 * @param takenBytes Bytes accepted since space became scarce. An eighth of the reserve is allowed
 * for entries already in flight; without them this server could not serve reads once writes stop.
 */
export function acceptsEntries(
  room: Room,
  space: Space,
  takenBytes: number,
  entries: readonly EntryLike[],
): boolean {
  if (room === 'none' && !space.certainBytes) return entries.length === 0
  const isScarce = room === 'scarce' || room === 'none'
  if (!isScarce && leavesFileRoom(space)) return true
  if (room !== 'none' && takenBytes < space.reserveBytes / 8) return true
  return entries.every(({ config, body }) => {
    const command = !config && commandsIn(body).find((part) => !isEssential(part))
    return !command || (!isScarce && makesRoom(withoutNumber(command)))
  })
}

function isEssential(command: Buffer): boolean {
  if (BOOKKEEPING.includes(verbAt(command))) return true
  const line = withoutNumber(command)
  return isDelete(line) || line.equals(EVICT_ALL)
}

/** Whether the command removes the item of one key. */
export function isDelete(command: Buffer): boolean {
  const spec = specAt(command)
  return spec?.effect === 'removes' && spec.operands[0] === 'key'
}

export interface VoterRoom {
  /** null if the voter has not reported recently. */
  readonly room: Room | null
  readonly isLive: boolean
}

/** Whether nothing can be committed because too many voters are at one of the levels `rooms`. */
export function lacksQuorum(voters: readonly VoterRoom[], rooms: readonly Room[]): boolean {
  const isOut = ({ room }: VoterRoom) => room !== null && rooms.includes(room)
  const able = voters.filter((voter) => voter.isLive && !isOut(voter))
  return voters.some(isOut) && able.length < quorumSize(voters.length)
}

/** Whether the command removes items, which shrinks later snapshots and the log. */
export function makesRoom(command: Buffer): boolean {
  return specAt(command)?.effect === 'removes' || REMOVALS.includes(verbAt(command))
}

// ---------------------------------------------------------------- memory

/** The most memory that `count` commands can add, judging only by their length. */
export function costBound(commands: Buffer, count: number): number {
  return itemBytes(commands.length, 0) + (count - 1) * itemBytes(0, 0)
}

/** Whether `count` commands are certain to fit. */
export function definitelyFit(commands: Buffer, count: number, roomBytes: number): boolean {
  return costBound(commands, count) <= roomBytes
}

// ---------------------------------------------------------------- slow disks

export interface SlownessRules {
  /** An entry is late if it is delayed by more than this. */
  readonly lateMs: number
  /** A disk is slow if consecutive entries are late for this long. */
  readonly slowMs: number
  /** How long a new leader tolerates its own slow disk. */
  readonly graceMs: number
  /** Minimum interval between slow-disk leadership transfers, useless if all disks are slow. */
  readonly againMs: number
}

/** A disk hangs, and neither `graceMs` nor `againMs` applies, if one entry is delayed this long. */
export function hungMs({ lateMs, slowMs }: SlownessRules): number {
  return lateMs + 2 * slowMs
}

export const DEFAULT_SLOWNESS: SlownessRules = {
  lateMs: 300,
  slowMs: 1_000,
  graceMs: 5_000,
  againMs: 30_000,
}

/** Measures how long a log position has lagged behind its target. */
export class PositionLag {
  readonly #rules: SlownessRules
  /** The next index to reach, and when it became the target. */
  #mark: { readonly index: number; readonly sinceMs: number } | null = null
  /** The period in which consecutive entries were late. */
  #late: { readonly fromMs: number; readonly toMs: number } | null = null

  constructor(rules: SlownessRules) {
    this.#rules = rules
  }

  update(nowMs: number, wantedIndex: number, reachedIndex: number): void {
    if (this.#mark && wantedIndex < this.#mark.index) this.#mark = null // no longer awaited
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

  /** How long consecutive entries have been late; 0 if the disk is not slow. */
  slowForMs(nowMs: number): number {
    const late = this.#late
    if (!late || nowMs - late.toMs > this.#rules.slowMs) return 0
    const forMs = late.toMs - late.fromMs
    return forMs >= this.#rules.slowMs ? forMs : 0
  }

  /** How long the position has failed to reach its current target; 0 if it has none. */
  stalledForMs(nowMs: number): number {
    return this.#mark ? nowMs - this.#mark.sinceMs : 0
  }

  #noteLate(sinceMs: number, nowMs: number): void {
    const late = this.#late
    const goesOn = late && sinceMs - late.toMs <= this.#rules.slowMs
    this.#late = { fromMs: goesOn ? late.fromMs : sinceMs, toMs: nowMs }
  }
}

// ---------------------------------------------------------------- disk health

export const DISK_HEALTH = {
  room: oneOf(...ROOMS),
  freeBytes: isCount,
  /** Reserved disk space. */
  keptBytes: isCount,
  /** How long the disk has been slow; 0 if it is not. */
  slowForMs: isCount,
  /** The index up to which a corrupt log needs repair; 0 if the log is intact. */
  owedIndex: isCount,
  /** The number of corrupt regions repaired since startup. */
  mendedCount: isCount,
  /** See `itemLimitOf`. Absent if the disk sets no limit. */
  itemLimitBytes: optional(isCount),
  isOutOfInodes: optional(isBoolean),
}
/** The health of a server's disk. The field names are part of the wire format. */
export type DiskHealth = Shaped<typeof DISK_HEALTH>

export function isHealthy({ room, slowForMs, owedIndex, mendedCount }: DiskHealth): boolean {
  return room === 'enough' && slowForMs === 0 && owedIndex === 0 && mendedCount === 0
}

/** What is wrong with the disk; empty if it is healthy. */
export function diskFaults(condition: DiskHealth): HealthCondition[] {
  const { room, freeBytes, keptBytes, slowForMs, owedIndex, mendedCount } = condition
  const faults: HealthCondition[] = []
  const add = (code: ConditionCode, text: string): void => void faults.push({ code, text })
  if (owedIndex > 0) add('logCorrupt', `log damaged: fetching entries up to ${owedIndex}`)
  if (mendedCount > 0) {
    add('diskCorrupt', `disk rots: ${mendedCount} corrupt regions repaired since startup`)
  }
  if (room !== 'enough') {
    const inodes = condition.isOutOfInodes ? ', no inodes left' : ''
    add(
      'diskFull',
      `out of disk space: ${sizeText(freeBytes)} free, ${sizeText(keptBytes)} kept${inodes}`,
    )
  }
  if (slowForMs > 0)
    add('diskSlow', `slow disk: writes late for ${(slowForMs / 1_000).toFixed(1)} s`)
  return faults
}
