/**
 * Copies items from a backup into a running cluster (`raftcached restore --live`).
 *
 * The file is read twice: its checksum is at the end, and nothing may be stored before that is
 * verified. An existing key is left alone by `add`, so a concurrent write always wins.
 */

import type { WriteOptions } from '../client/api.ts'
import { StoreError } from '../client/errors.ts'
import { INSPECT } from '../client/inspect.ts'
import { keyBytes, keyString } from '../client/key-strings.ts'
import { isLibraryKey } from '../client/requests.ts'
import type { Io } from '../io/io.ts'
import { readOnlyDisk } from '../io/read-only-disk.ts'
import { bytesOf } from '../protocol/latin1.ts'
import { printableKey } from '../protocol/printable.ts'
import { withoutIds } from '../protocol/programs/hidden-ids.ts'
import { type OnItem, readKeystore, wallTimeOf } from '../server/keystore/keystore-file.ts'
import type { TransferItem } from './item-line.ts'
import { overwrite, type TransferClient } from './overwrite.ts'
import { Sender } from './sender.ts'
import { isTransient } from './transient.ts'

/** The latest time that a Date can have. */
const TIME_MS_MAX = 8.64e15

export type Pass = 'verifying' | 'restoring'

/** Why an item that the user may expect was not restored. */
export type Skip = 'unsupported' | 'oversized' | 'locked'

export interface LiveRestore {
  readonly io: Io
  readonly client: TransferClient
  /** The cluster's limit on the size of a value. */
  readonly itemSizeMax: number
  readonly path: string
  /** The items to restore: these keys, and those with these prefixes. Without either, all. */
  readonly keys: readonly string[]
  readonly prefixes: readonly string[]
  readonly overwrites: boolean
  readonly isDryRun: boolean
  /** Called after each read. The next read waits for it. */
  readonly onRead: (pass: Pass, byteCount: number) => Promise<void> | void
  /** Called with a printable key: in a dry run for each change, and for each skipped item. */
  readonly onKey: (what: 'create' | 'overwrite' | Skip, key: string) => void
}

/** Numbers of selected items. In a dry run, what they would be. */
export interface LiveCounts {
  restored: number
  /** Left alone because the key has a value. */
  existing: number
  expired: number
  /** Skipped because the client library cannot send the key. */
  unsupported: number
  /** Skipped because the value exceeds the cluster's limit. */
  oversized: number
  /** Not overwritten because the key is a held lock. */
  locked: number
  /** Locks, placeholders and invalidated items in the backup. */
  transient: number
}

/** @throws Error if the file is corrupt or lacks a selected key; nothing is changed then. */
export async function restoreLive(task: LiveRestore): Promise<LiveCounts> {
  const { io, path, onKey } = task
  const selection = new Selection(task)
  await read(task, 'verifying', (key) => selection.has(key))
  selection.assertAllFound(path)
  const counts: LiveCounts = {
    restored: 0,
    existing: 0,
    expired: 0,
    unsupported: 0,
    oversized: 0,
    locked: 0,
    transient: 0,
  }
  const sender = new Sender({ io, path })
  const batch: TransferItem[] = []
  const skip = (why: Skip, bytes: string): void => {
    counts[why]++
    onKey(why, printableKey(bytes))
  }
  const onItem: OnItem = (bytes, item, header) => {
    if (!selection.has(bytes)) return
    const { value, flags, expiresAtMs: logMs } = item
    const key = keyString(bytes)
    const expiresAtMs = logMs === 0 ? 0 : Math.min(wallTimeOf(header, logMs), TIME_MS_MAX)
    if (logMs !== 0 && expiresAtMs <= io.clock.wallMs()) counts.expired++
    else if (isTransient(item)) counts.transient++
    else if (!isLibraryKey(key)) skip('unsupported', bytes)
    else if (value.length > task.itemSizeMax) skip('oversized', bytes)
    else batch.push({ key, value, flags, expiresAtMs })
  }
  const sendBatch = async (): Promise<void> => {
    for (const item of batch.splice(0)) {
      while (!sender.hasRoomFor(item) && !sender.isEnding) await sender.change()
      if (sender.isEnding) throw new Error('the restore has failed') // `run` returns the cause
      void sender.send(item, `key ${withoutIds(item.key)}`, async (options) => {
        const outcome = await restoreItem(task, item, options).catch(asOversized)
        if (outcome === 'restored' || outcome === 'existing') counts[outcome]++
        else skip(outcome, keyBytes(item.key))
      })
    }
  }
  const failure = await sender.run(() => read(task, 'restoring', onItem, sendBatch).then(sendBatch))
  if (failure && !task.isDryRun) {
    failure.message += `; items restored so far: ${counts.restored}; run the same command to finish`
  }
  if (failure) throw failure
  return counts
}

async function read(
  { io, path, onRead }: LiveRestore,
  pass: Pass,
  onItem: OnItem,
  afterRead?: () => Promise<void>,
): Promise<void> {
  const disk = readOnlyDisk(io.disk, async (byteCount) => {
    await afterRead?.()
    await onRead(pass, byteCount)
  })
  if (!(await readKeystore(disk, path, onItem))) throw new Error(`${path}: there is no such file`)
}

/** @returns what happened to the item, or what would. */
async function restoreItem(
  { client, overwrites, isDryRun, onKey }: LiveRestore,
  item: TransferItem,
  options: WriteOptions,
): Promise<'restored' | 'existing' | 'locked'> {
  const { key, value } = item
  if (isDryRun) {
    const occupant = await client[INSPECT](key)
    if (occupant && !overwrites) return 'existing'
    if (occupant?.isLock) return 'locked'
    onKey(occupant ? 'overwrite' : 'create', printableKey(keyBytes(key)))
    return 'restored'
  }
  if (overwrites) return (await overwrite(client, item, options)) ? 'restored' : 'locked'
  return (await client.add(key, value, options)) ? 'restored' : 'existing'
}

/** The limit may have been lowered since the restore began. */
function asOversized(error: unknown): 'oversized' {
  if (error instanceof StoreError && error.code === 'tooLarge') return 'oversized'
  throw error
}

/** Matches keys as they are in a file: latin1 text with one character for each byte. */
class Selection {
  readonly #keys: ReadonlySet<string>
  readonly #prefixes: readonly string[]
  readonly #missingKeys: Set<string>
  readonly #missingPrefixes: Set<string>

  constructor({ keys, prefixes }: LiveRestore) {
    this.#keys = new Set(keys.map(bytesOf))
    this.#prefixes = prefixes.map(bytesOf)
    this.#missingKeys = new Set(this.#keys)
    this.#missingPrefixes = new Set(this.#prefixes)
  }

  has(key: string): boolean {
    if (this.#keys.size + this.#prefixes.length === 0) return true
    const matching = this.#prefixes.filter((prefix) => key.startsWith(prefix))
    for (const prefix of matching) this.#missingPrefixes.delete(prefix)
    this.#missingKeys.delete(key)
    return matching.length > 0 || this.#keys.has(key)
  }

  /** @throws Error if a key or prefix has matched nothing, which suggests a typo. */
  assertAllFound(path: string): void {
    const missing = [
      ...[...this.#missingKeys].map((key) => `no key ${printableKey(key)}`),
      ...[...this.#missingPrefixes].map((prefix) => `no key with prefix ${printableKey(prefix)}`),
    ]
    if (missing.length === 0) return
    throw new Error(
      `${path} has ${missing.join(' and ')}, so nothing was restored: raftcached keystore lists its keys; in cache mode, a backup has cached keys only if it was taken with --with-cache`,
    )
  }
}
