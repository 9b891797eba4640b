import { keepAdviceFor } from '../../protocol/cluster/unprotected-keys.ts'
import { sizeText } from '../../protocol/words.ts'
import { unprotectedIn } from '../keystore/merged-items.ts'
import { diskBytesFor } from '../limits/capacity-rules.ts'
import type { Parts } from '../replica/parts.ts'
import { MemoryReturn } from './memory-return.ts'
import type { Timekeeper } from './timekeeper.ts'

type UsedParts = Pick<
  Parts,
  | 'catchingUp'
  | 'clocks'
  | 'conditions'
  | 'detached'
  | 'disk'
  | 'files'
  | 'keystore'
  | 'logDistance'
  | 'machine'
  | 'members'
  | 'options'
  | 'raft'
  | 'snapshots'
  | 'stores'
  | 'wake'
>

/** How often a leader checks whether the members should change. */
const MEMBERSHIP_MS = 100
/** How often log time is compared with the wall clocks. */
const CLOCKS_MS = 250
/** How often a leader sends its followers a `condition` message. */
const CONDITION_MS = 1_000
/** How often a leader warns that it evicts for lack of disk space. */
const WARNING_MS = 600_000
/** How often a server checks whether it has found further unprotected keys. */
const UNPROTECTED_MS = 5_000

export class Maintenance {
  readonly #parts: UsedParts
  readonly #memoryReturn: MemoryReturn
  readonly #timekeeper: Timekeeper
  #membershipAtMs = 0
  #clocksAtMs = 0
  #conditionAtMs = 0
  #warningAtMs = 0
  #unprotectedAtMs = 0
  #hadUnprotected = false
  /** The warning about unprotected keys that was logged last, while it applies. */
  #unprotectedWarning: string | null = null

  constructor(parts: UsedParts, timekeeper: Timekeeper) {
    this.#parts = parts
    this.#timekeeper = timekeeper
    this.#memoryReturn = new MemoryReturn(parts)
  }

  /** @param writtenIndex The last entry that was passed to the log. */
  runDue(nowMs: number, writtenIndex: number): void {
    const { raft, conditions, catchingUp, logDistance, members } = this.#parts
    if (this.#parts.files.loss !== null) return this.#parts.detached.expire(raft.logTimeMs)
    conditions.watch(nowMs, writtenIndex)
    this.#memoryReturn.runDue(nowMs)
    if (nowMs >= this.#clocksAtMs) {
      this.checkClocks(nowMs)
      this.#reclaimSpace()
    }
    if (catchingUp.isDue(nowMs)) this.#helpReturning(nowMs, writtenIndex)
    this.#timekeeper.runDue()
    if (nowMs >= this.#unprotectedAtMs) this.#warnOfUnprotected(nowMs)
    if (raft.role !== 'leader') return
    if (nowMs >= this.#membershipAtMs) {
      this.#membershipAtMs = nowMs + MEMBERSHIP_MS
      logDistance.mark(writtenIndex)
      members.change()
    }
    if (nowMs >= this.#conditionAtMs) this.#sendConditions(nowMs)
    if (nowMs >= this.#warningAtMs) this.#warnOfEvictions(nowMs)
  }

  #helpReturning(nowMs: number, writtenIndex: number): void {
    const { raft, disk, keystore, catchingUp, logDistance, snapshots } = this.#parts
    const { config, id: self } = raft
    logDistance.mark(writtenIndex)
    const followers = config.members.flatMap(({ id }) => {
      const progress = raft.progressOf(id)
      if (id === self || !progress) return []
      const { matchIndex, contactMs, state } = progress
      const snapshotIndex = state === 'snapshot' ? snapshots.sentIndex(id) : null
      return [{ id, matchIndex, contactMs, snapshotIndex }]
    })
    catchingUp.poll(nowMs, followers, {
      bytesBehind: (index) => logDistance.behind(index),
      keystoreBytes: keystore.bytes,
      hasRoom: disk.hasRoomToSpare,
      keystoreIndex: keystore.index,
    })
    keystore.compactIfRetained()
  }

  checkClocks(nowMs: number): void {
    this.#clocksAtMs = nowMs + CLOCKS_MS
    const { clocks, raft, stores, options } = this.#parts
    clocks.poll()
    const aheadS = Math.round((raft.logTimeMs - options.io.clock.wallMs()) / 1_000)
    for (const { uses } of stores) uses.aheadS = aheadS
  }

  /**
   * Sends followers the time, because their backups record it and their own clocks may be wrong.
   * Followers that are low on disk space also learn which entries a quorum has stored.
   */
  #sendConditions(nowMs: number): void {
    this.#conditionAtMs = nowMs + CONDITION_MS
    const { raft, clocks, conditions, options } = this.#parts
    const { config, id: from } = raft
    const report = { ...conditions.own, ...this.#timekeeper.report, wallMs: clocks.wallMs }
    for (const { id: to } of config.members) {
      const route = { type: 'condition', from, to } as const
      const held = conditions.heldWithout(to)
      if (to !== from) options.send({ ...route, ...report, held })
    }
  }

  /** If space is low and many items were deleted, a new snapshot frees the old one and the log. */
  #reclaimSpace(): void {
    const { disk, keystore, machine } = this.#parts
    const { bytes, grownBytes } = keystore
    if (disk.room !== 'enough') keystore.compactLog()
    const isLess = machine.items.bytes < bytes / 2
    const isWorthwhile = (disk.room !== 'enough' && isLess) || keystore.isFreeingCacheSpace
    if (isWorthwhile && grownBytes > 0) keystore.begin()
    else keystore.beginIfDue() // applying an entry does this too, but a full disk may prevent that
  }

  /** Call it once, at startup. */
  warnOfSmallDisk(memoryLimitBytes: number): void {
    const { disk, keystore, options } = this.#parts
    const usableBytes = disk.freeBytes + keystore.bytes + keystore.logBytes
    const neededBytes = diskBytesFor(memoryLimitBytes, disk.reserveBytesFor(memoryLimitBytes))
    if (disk.reserveBytes === 0 || !Number.isFinite(neededBytes) || usableBytes >= neededBytes)
      return
    const [limit, needed, usable] = [memoryLimitBytes, neededBytes, usableBytes].map(sizeText)
    options.logger.warn(
      {},
      `the disk of ${options.directory} is too small for the memory limit of ${limit}, which needs ${needed} where ${usable} are available: items will be evicted, or writes refused, before the limit is reached`,
    )
  }

  #warnOfEvictions(nowMs: number): void {
    const { machine, conditions, options } = this.#parts
    const { itemLimitBytes } = conditions
    if (!machine.items.evictable || machine.items.bytes < 0.9 * itemLimitBytes) return
    this.#warningAtMs = nowMs + WARNING_MS
    options.logger.warn(
      {},
      `free disk space limits the items to ${sizeText(itemLimitBytes)}, so items are evicted: add disk space, or lower the memory limit`,
    )
  }

  /** Logs each change once. It waits for a second check, because a start may bring new settings. */
  #warnOfUnprotected(nowMs: number): void {
    this.#unprotectedAtMs = nowMs + UNPROTECTED_MS
    const { logger } = this.#parts.options
    const advice = keepAdviceFor(unprotectedIn(this.#parts))
    const isFirstCheck = advice !== null && !this.#hadUnprotected
    this.#hadUnprotected = advice !== null
    const warning =
      advice && [advice.text, ...advice.commands.map((line) => `\`${line}\``)].join('; ')
    if (isFirstCheck || warning === this.#unprotectedWarning) return
    this.#unprotectedWarning = warning
    if (warning) logger.warn({ namesKeys: true }, warning)
    else logger.info({}, 'the warning about keys that can be evicted no longer applies')
  }

  diskSpaceChanged(): void {
    const { disk, keystore, conditions, options, wake } = this.#parts
    const { room, freeBytes, keptBytes } = disk
    const lack = disk.isOutOfInodes
      ? 'the disk has no inodes left: delete files'
      : 'running out of disk space'
    const what = room === 'enough' ? 'disk space is available again' : lack
    options.logger.warn({ room, freeBytes, keptBytes }, what)
    conditions.refresh()
    // A new snapshot lets the log be compacted, which frees space.
    if (room === 'low' && keystore.grownBytes > 0) keystore.begin()
    wake()
  }
}
