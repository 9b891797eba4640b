/**
 * Carries the use of the items (keystore/item-use.ts) across a restart, in the file `use`.
 *
 * An application may only read the session of an active user. Judged by its last write, that session
 * would be the first that a full store evicts after a restart. The file is advice: if it is missing,
 * old or corrupt, items are ranked by their last write or touch, until other members tell more
 * (use-exchange.ts).
 *
 * It consists of the blocks of keystore/use-blocks.ts.
 */
import { asError, type Io } from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import { replaceFile } from '../../../io/replace-file.ts'
import { HASHES } from '../../../protocol/cluster/hash-ranges.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import type { ItemStore } from '../../keystore/item-store.ts'
import { type ItemUse, usedMsOf } from '../../keystore/item-use.ts'
import { blocksIn, decodeUses, encodeUses, USE_ENTRY_BYTES } from '../../keystore/use-blocks.ts'
import type { DiskWatch } from '../../limits/disk-watch.ts'
import type { FileWatch } from '../../log/file-watch.ts'
import { groupDirectory } from '../../log/group-directory.ts'
import type { LogEntry } from '../../log/record.ts'
import type { Raft } from '../../raft/raft.ts'
import type { RestoreOptions } from '../../snapshots/restore.ts'
import type { SnapshotExchange } from '../../snapshots/snapshot-exchange.ts'

const NAME = 'use'
const BLOCK_ITEMS = 4_096
/** The interval between saves grows with the items, so that a quiet server writes 12 kB a second at most. */
const INTERVAL_MS_MIN = 1_000
const INTERVAL_MS_PER_ITEM = 1
/** The file is saved sooner once this share of the items is new, unless those are few. */
const NEW_SHARE = 1 / 8
const NEW_ITEMS_MIN = 256
/** Bounds `TailUses`, which also includes every item that was read after the last write. */
const TAIL_USES_MAX = 65_536

type SaveContext = Pick<RestoreOptions, 'io' | 'logger'>

/** By hash, the saved use of the items that the unapplied end of the log may create. */
export type TailUses = ReadonlyMap<number, ItemUse>

export interface UseFileOptions {
  readonly io: Io
  readonly logger: Logger
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly disk: DiskWatch
  readonly files: FileWatch
  readonly snapshots: SnapshotExchange
  /** The group's directory. */
  readonly directory: string
}

export class UseFile {
  readonly #options: UseFileOptions
  #saving: Promise<void> | null = null
  readonly #cancelled = new AbortController()
  #isRequested = false
  #tail: { readonly uses: TailUses; readonly lastIndex: number } | null
  #last: { readonly atMs: number; readonly useCount: number; readonly createdCount: number }

  constructor(options: UseFileOptions, tailUses: TailUses) {
    this.#options = options
    const { io, raft, state } = options
    const { useCount, createdCount } = state.machine.items.uses
    this.#tail = { uses: tailUses, lastIndex: raft.log.lastIndex }
    this.#last = { atMs: io.clock.monotonicMs(), useCount, createdCount }
  }

  /** After a crash, the last entries are applied only once a leader has committed them again. */
  maybeRestoreTail(): void {
    const { snapshots, state } = this.#options
    const { machine } = state
    if (!this.#tail || machine.appliedIndex < this.#tail.lastIndex || snapshots.isLoading) return
    for (const [hash, use] of this.#tail.uses) machine.items.uses.restore(hash, use)
    this.#tail = null
  }

  /** Makes a save due, whatever the interval and the size of the store. */
  requestSave(): void {
    this.#isRequested = true
  }

  /** @param isPeriodic Whether to save an outdated file without a request. */
  saveIfDue(nowMs: number, isPeriodic: boolean): void {
    const { snapshots, state } = this.#options
    const { uses } = state.machine.items
    const isDue = this.#isRequested || (isPeriodic && this.#isOutdated(nowMs))
    if (!isDue || this.#saving || snapshots.isLoading) return
    this.#isRequested = false
    this.#last = { atMs: nowMs, useCount: uses.useCount, createdCount: uses.createdCount }
    this.#saving = this.#save().finally(() => {
      this.#saving = null
    })
  }

  async saveNow(): Promise<void> {
    await this.#saving
    this.requestSave()
    this.saveIfDue(this.#options.io.clock.monotonicMs(), false)
    await this.#saving
  }

  /** Ends the save in flight, and begins no other. */
  cancel(): void {
    this.#cancelled.abort()
  }

  /** @param isWanted Whether to save the file once more. */
  async close(isWanted: boolean): Promise<void> {
    await this.#saving
    if (isWanted) await this.#save()
  }

  #isOutdated(nowMs: number): boolean {
    const { uses, count } = this.#options.state.machine.items
    const { atMs, useCount, createdCount } = this.#last
    if (uses.useCount === useCount) return false
    const isOld = nowMs - atMs >= Math.max(INTERVAL_MS_MIN, INTERVAL_MS_PER_ITEM * count)
    return isOld || uses.createdCount - createdCount >= Math.max(NEW_ITEMS_MIN, NEW_SHARE * count)
  }

  async #save(): Promise<void> {
    const { disk: space, files, io, logger, directory, state } = this.#options
    const { machine } = state
    const { items } = machine
    if (files.loss !== null || space.room !== 'enough' || this.#cancelled.signal.aborted) return
    if (space.isTightAfter(USE_ENTRY_BYTES * items.count)) return
    await saveUses({ io, logger }, directory, items, this.#cancelled.signal)
  }
}

/** A failure is only logged. */
async function saveUses(
  { io, logger }: SaveContext,
  directory: string,
  items: ItemStore,
  signal?: AbortSignal,
): Promise<void> {
  try {
    await replaceFile(io.disk, directory, NAME, blocksOf(items, signal))
  } catch (error) {
    logger.debug?.({}, `the use of the items was not saved: ${asError(error).message}`)
    await io.disk.remove(`${directory}/${NAME}.tmp`).catch(() => {})
  }
}

function* blocksOf(items: ItemStore, signal?: AbortSignal): Generator<Buffer> {
  for (let first = 0; first < HASHES;) {
    signal?.throwIfAborted()
    const { block, last } = encodeUses(items, first, BLOCK_ITEMS)
    first = last + 1
    yield block
  }
}

/** Applies the intact blocks of the file, if there is one, to items that have just been loaded. */
export async function restoreUses(
  { disk, timers }: Pick<Io, 'disk' | 'timers'>,
  directory: string,
  items: ItemStore,
): Promise<TailUses> {
  const { uses } = items
  const tailUses = new Map<number, ItemUse>()
  const bytes = await disk.readFile(`${directory}/${NAME}`).catch(() => null)
  if (!bytes) return tailUses
  const restore = (hash: number, use: ItemUse): void => {
    uses.restore(hash, use)
    if (usedMsOf(use) >= uses.nowMs && tailUses.size < TAIL_USES_MAX) tailUses.set(hash, use)
  }
  let blockCount = 0
  for (const block of blocksIn(bytes)) {
    // A member relays its clients' requests meanwhile.
    if (blockCount++ > 0) await new Promise<void>((resolve) => timers.soon(resolve))
    if (!decodeUses(block, restore, uses)) break
  }
  items.rerank()
  return tailUses
}

/** Carries the use of a survivor's items over to the group directory of the recovered cluster. */
export async function carryUses(
  survivor: RestoreOptions,
  newClusterId: string,
  items: ItemStore,
): Promise<void> {
  const { io, directory, group, clusterId } = survivor
  await restoreUses(io, groupDirectory(directory, group, clusterId), items)
  await saveUses(survivor, groupDirectory(directory, group, newClusterId), items)
}
