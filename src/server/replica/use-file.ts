/**
 * Carries the use of the items (keystore/item-use.ts) across a restart, in the file `use`.
 *
 * An application may only read the session of an active user. Judged by its last write, that session
 * would be the first that a full store evicts after a restart. The file is advice: if it is missing,
 * old or corrupt, items are ranked by their last write or touch.
 *
 * It consists of blocks: the length of the entries, u32 | their CRC-32, u32 | entries. An entry is a
 * key's hash, u32 | its use, double. All numbers are little-endian.
 */
import type { Disk } from '../../io/io.ts'
import { asError } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { crc32Of } from '../../protocol/crc32.ts'
import type { ItemStore } from '../keystore/item-store.ts'
import { hashSteps } from '../keystore/use-tracker.ts'
import type { Parts } from './parts.ts'

const NAME = 'use'
const HEADER_BYTES = 8
const ENTRY_BYTES = 12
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
    if (space.isTightAfter(ENTRY_BYTES * items.count)) return
    try {
      await replaceFile(disk, this.#directory, NAME, blocksOf(items))
    } catch (error) {
      options.logger.debug?.({}, `the use of the items was not saved: ${asError(error).message}`)
      await disk.remove(`${this.#directory}/${NAME}.tmp`).catch(() => {})
    }
  }
}

function* blocksOf({ uses, count }: ItemStore): Generator<Buffer> {
  for (const range of hashSteps(count, BLOCK_ITEMS)) {
    const numbers: number[] = []
    uses.forEachIn(range, (hash, use) => numbers.push(hash, use))
    if (numbers.length === 0) continue
    const block = Buffer.alloc(HEADER_BYTES + (ENTRY_BYTES * numbers.length) / 2)
    for (let at = 0, offset = HEADER_BYTES; at < numbers.length; at += 2) {
      offset = block.writeUInt32LE(numbers[at] as number, offset)
      offset = block.writeDoubleLE(numbers[at + 1] as number, offset)
    }
    block.writeUInt32LE(block.length - HEADER_BYTES, 0)
    block.writeUInt32LE(crc32Of(block, HEADER_BYTES, block.length) >>> 0, 4)
    yield block
  }
}

/** Applies the intact blocks of the file, if there is one, to items that have just been loaded. */
export async function restoreUses(disk: Disk, directory: string, items: ItemStore): Promise<void> {
  const bytes = await disk.readFile(`${directory}/${NAME}`).catch(() => null)
  if (!bytes) return
  for (let offset = 0; offset + HEADER_BYTES <= bytes.length; ) {
    const start = offset + HEADER_BYTES
    const end = start + bytes.readUInt32LE(offset)
    if (end > bytes.length || crc32Of(bytes, start, end) >>> 0 !== bytes.readUInt32LE(offset + 4))
      break
    for (let at = start; at + ENTRY_BYTES <= end; at += ENTRY_BYTES) {
      items.uses.restore(bytes.readUInt32LE(at), bytes.readDoubleLE(at + 4))
    }
    offset = end
  }
  items.rerank()
}
