/**
 * A replica's periodic work: membership changes, clocks, disk space, help for returning followers, and
 * warnings. It needs no timer, because the loop asks in each turn what is due.
 */
import type { Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { keepAdviceFor } from '../../protocol/cluster/unprotected-keys.ts'
import { sizeText } from '../../protocol/words.ts'
import type { DetachedItems } from '../cache/detached-items.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { unprotectedIn } from '../keystore/merged-items.ts'
import { diskBytesFor } from '../limits/capacity-rules.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { CatchingUp } from '../members/catching-up.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import type { LogDistance } from '../members/log-distance.ts'
import type { Members } from '../members/members.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'
import type { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'
import type { MemoryReturn } from './memory-return.ts'
import type { Timekeeper } from './timekeeper.ts'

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

export interface MaintenanceOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly clocks: GroupClocks
  readonly members: Members
  readonly conditions: DiskConditions
  readonly catchingUp: CatchingUp
  readonly logDistance: LogDistance
  readonly disk: DiskWatch
  readonly files: FileWatch
  readonly detached: DetachedItems
  readonly keystore: KeystoreFiles
  readonly snapshots: SnapshotExchange
  readonly timekeeper: Timekeeper
  readonly send: (message: PeerMessage) => boolean
  readonly wake: () => void
  readonly memoryReturn: MemoryReturn
}

export class Maintenance {
  readonly #options: MaintenanceOptions
  #membershipAtMs = 0
  #clocksAtMs = 0
  #conditionAtMs = 0
  #warningAtMs = 0
  #unprotectedAtMs = 0
  #hadUnprotected = false
  /** The warning about unprotected keys that was logged last, while it applies. */
  #unprotectedWarning: string | null = null

  constructor(options: MaintenanceOptions) {
    this.#options = options
  }

  /** @param writtenIndex The last entry that was passed to the log. */
  runDue(nowMs: number, writtenIndex: number): void {
    const { raft, conditions, catchingUp, logDistance, members } = this.#options
    if (this.#options.files.loss !== null) return this.#options.detached.expire(raft.logTimeMs)
    conditions.watch(nowMs, writtenIndex)
    this.#options.memoryReturn.runDue(nowMs)
    if (nowMs >= this.#clocksAtMs) {
      this.checkClocks(nowMs)
      this.#reclaimSpace()
    }
    if (catchingUp.isDue(nowMs)) this.#helpReturning(nowMs, writtenIndex)
    this.#options.timekeeper.runDue()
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
    const { raft, disk, keystore, catchingUp, logDistance, snapshots } = this.#options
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
    const { clocks, raft, io, state } = this.#options
    clocks.poll()
    const aheadS = Math.round((raft.logTimeMs - io.clock.wallMs()) / 1_000)
    for (const { uses } of state.stores) uses.aheadS = aheadS
  }

  /**
   * Sends followers the time, because their backups record it and their own clocks may be wrong.
   * Followers that are low on disk space also learn which entries a quorum has stored.
   */
  #sendConditions(nowMs: number): void {
    this.#conditionAtMs = nowMs + CONDITION_MS
    const { raft, clocks, conditions, send } = this.#options
    const { config, id: from } = raft
    const report = { ...conditions.own, ...this.#options.timekeeper.report, wallMs: clocks.wallMs }
    for (const { id: to } of config.members) {
      const route = { type: 'condition', from, to } as const
      const held = conditions.heldWithout(to)
      if (to !== from) send({ ...route, ...report, held })
    }
  }

  /** If space is low and many items were deleted, a new snapshot frees the old one and the log. */
  #reclaimSpace(): void {
    const { disk, keystore, state } = this.#options
    const { bytes, grownBytes } = keystore
    if (disk.room !== 'enough') keystore.compactLog()
    const isLess = state.machine.items.bytes < bytes / 2
    const isWorthwhile = (disk.room !== 'enough' && isLess) || keystore.isFreeingCacheSpace
    if (isWorthwhile && grownBytes > 0) keystore.begin()
    else keystore.beginIfDue() // applying an entry does this too, but a full disk may prevent that
  }

  /** Call it once, at startup. */
  warnOfSmallDisk(memoryLimitBytes: number): void {
    const { disk, keystore, logger, directory } = this.#options
    const usableBytes = disk.freeBytes + keystore.bytes + keystore.logBytes
    const neededBytes = diskBytesFor(memoryLimitBytes, disk.reserveBytesFor(memoryLimitBytes))
    if (disk.reserveBytes === 0 || !Number.isFinite(neededBytes) || usableBytes >= neededBytes)
      return
    const [limit, needed, usable] = [memoryLimitBytes, neededBytes, usableBytes].map(sizeText)
    logger.warn(
      {},
      `the disk of ${directory} is too small for the memory limit of ${limit}, which needs ${needed} where ${usable} are available: items will be evicted, or writes refused, before the limit is reached`,
    )
  }

  #warnOfEvictions(nowMs: number): void {
    const { conditions, logger, state } = this.#options
    const { machine } = state
    const { itemLimitBytes } = conditions
    if (!machine.items.evictable || machine.items.bytes < 0.9 * itemLimitBytes) return
    this.#warningAtMs = nowMs + WARNING_MS
    logger.warn(
      {},
      `free disk space limits the items to ${sizeText(itemLimitBytes)}, so items are evicted: add disk space, or lower the memory limit`,
    )
  }

  /** Logs each change once. It waits for a second check, because a start may bring new settings. */
  #warnOfUnprotected(nowMs: number): void {
    this.#unprotectedAtMs = nowMs + UNPROTECTED_MS
    const { logger } = this.#options
    const advice = keepAdviceFor(unprotectedIn(this.#options.state))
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
    const { disk, keystore, conditions, wake, logger } = this.#options
    const { room, freeBytes, keptBytes } = disk
    const lack = disk.isOutOfInodes
      ? 'the disk has no inodes left: delete files'
      : 'running out of disk space'
    const what = room === 'enough' ? 'disk space is available again' : lack
    logger.warn({ room, freeBytes, keptBytes }, what)
    conditions.refresh()
    // A new snapshot lets the log be compacted, which frees space.
    if (room === 'low' && keystore.grownBytes > 0) keystore.begin()
    wake()
  }
}
