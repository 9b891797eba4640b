/**
 * Carries the use of the items (keystore/item-use.ts) across a restart, in the file `use`.
 *
 * An application may only read the session of an active user. Judged by its last write, that session
 * would be the first that a full store evicts after a restart. The file is advice: if it is missing,
 * old or corrupt, items are ranked by their last write or touch.
 *
 * It consists of the blocks of keystore/use-blocks.ts.
 */
import type { Disk } from '../../io/io.ts'
import { asError } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { HASHES } from '../../protocol/cluster/hash-ranges.ts'
import type { ItemStore } from '../keystore/item-store.ts'
import { decodeUses, encodeUses, USE_ENTRY_BYTES } from '../keystore/use-blocks.ts'
import type { Parts } from './parts.ts'

const NAME = 'use'
const BLOCK_ITEMS = 4_096
/** The interval between saves grows with the items, so that a quiet server writes 12 kB a second at most. */
const INTERVAL_MS_MIN = 1_000
const INTERVAL_MS_PER_ITEM = 1
/** The file is saved sooner once this share of the items is new, unless those are few. */
const NEW_SHARE = 1 / 8
const NEW_ITEMS_MIN = 256

type UseFileParts = Pick<Parts, 'machine' | 'disk' | 'files' | 'options'>

export class UseFile {
  readonly #parts: UseFileParts
  readonly #directory: string
  #saving: Promise<void> | null = null
  #last: { readonly atMs: number; readonly useCount: number; readonly createdCount: number }

  constructor(parts: UseFileParts, directory: string) {
    const { useCount, createdCount } = parts.machine.items.uses
    this.#parts = parts
    this.#directory = directory
    this.#last = { atMs: parts.options.io.clock.monotonicMs(), useCount, createdCount }
  }

  saveIfDue(nowMs: number): void {
    const { uses, count } = this.#parts.machine.items
    const { atMs, useCount, createdCount } = this.#last
    if (this.#saving || uses.useCount === useCount) return
    const isOld = nowMs - atMs >= Math.max(INTERVAL_MS_MIN, INTERVAL_MS_PER_ITEM * count)
    if (!isOld && uses.createdCount - createdCount < Math.max(NEW_ITEMS_MIN, NEW_SHARE * count))
      return
    this.#last = { atMs: nowMs, useCount: uses.useCount, createdCount: uses.createdCount }
    this.#saving = this.#save().finally(() => {
      this.#saving = null
    })
  }

  /** @param isWanted Whether to save the file once more. */
  async close(isWanted: boolean): Promise<void> {
    await this.#saving
    if (isWanted) await this.#save()
  }

  async #save(): Promise<void> {
    const { machine, disk: space, files, options } = this.#parts
    const { disk } = options.io
    const { items } = machine
    if (files.loss !== null || space.room !== 'enough') return
    if (space.isTightAfter(USE_ENTRY_BYTES * items.count)) return
    try {
      await replaceFile(disk, this.#directory, NAME, blocksOf(items))
    } catch (error) {
      options.logger.debug?.({}, `the use of the items was not saved: ${asError(error).message}`)
      await disk.remove(`${this.#directory}/${NAME}.tmp`).catch(() => {})
    }
  }
}

function* blocksOf(items: ItemStore): Generator<Buffer> {
  for (let first = 0; first < HASHES; ) {
    const { block, last } = encodeUses(items, first, BLOCK_ITEMS)
    first = last + 1
    yield block
  }
}

/** Applies the intact blocks of the file, if there is one, to items that have just been loaded. */
export async function restoreUses(disk: Disk, directory: string, items: ItemStore): Promise<void> {
  const bytes = await disk.readFile(`${directory}/${NAME}`).catch(() => null)
  if (!bytes) return
  decodeUses(bytes, (hash, use) => items.uses.restore(hash, use))
  items.rerank()
}
