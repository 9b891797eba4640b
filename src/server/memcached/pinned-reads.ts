/**
 * The rules for reads that overlap with writes of their connection.
 *
 * A write need not wait for earlier reads if they are *pinned* to it: executed just before this
 * server applies the write. The write was submitted after they arrived, so its commit is also their
 * barrier; the connection's earlier writes are applied by then, and its later ones are not.
 *
 * A pinned read cannot wait at that point. So memory for its reply is reserved before the write is
 * submitted, and the write waits instead if that fails. A read that still cannot be executed at its
 * point fails: at any other point it could return a wrong value.
 *
 * A retried numbered write can pin reads too, because the position is that of its new copy in the log.
 */
import { WIN } from '../../protocol/memcached/meta.ts'
import type { Request } from '../../protocol/memcached/requests.ts'
import { STALE } from '../keystore/item.ts'
import type { OverlapView, ReadView } from '../read/read-view.ts'
import type { Context } from './context.ts'
import { addItem, PART_KEYS } from './get-reply.ts'
import type { Keys } from './keys.ts'
import type { Reply } from './slots.ts'

/** `meta`: a plain `mg`, which changes an item only if it is stale. null: the read must wait. */
export type Pinning = 'plain' | 'meta' | null

interface Read {
  readonly key: string
  readonly keys: Keys | undefined
  readonly pinning: Pinning
}

/** A value may always grow to this size: its request is charged as much. */
const FREE_BYTES = 1_024

const PREFIX = 'the read could not be executed before a later write on this connection'
export const WHY_SKIPPED = `${PREFIX}, because this server fell behind or the key moved: try again`
const WHY_GROWN = `${PREFIX}, because the value outgrew the memory for replies: try again`
const WHY_INVALIDATED = `${PREFIX}, because the item was just marked as stale: try again`

export function pinningOf(request: Request): Pinning {
  switch (request.kind) {
    case 'get':
      return !request.more && request.keys.length <= PART_KEYS ? 'plain' : null
    case 'packetGet':
      return 'plain'
    case 'metaGet':
      return request.get.options.size === 1 ? 'meta' : null // it always has `win`
  }
  return null
}

/** @returns the reply memory to reserve for the read; null if it cannot be pinned. */
export function bytesToPin({ writes }: Context, view: OverlapView, read: Read): number | null {
  const { pinning } = read
  if (pinning === null) return null
  if (pinning === 'meta' && (view.hasInvalidated || writes.hasInvalidated)) return null
  let bytes = 0
  for (const key of keysOf(read)) {
    if (!view.admits(key)) return null
    const item = view.itemsFor(key)?.find(key)
    if (pinning === 'meta' && item && item.marks & STALE) return null
    bytes += writes.sizeAfter(item?.valueBytes ?? 0)
  }
  return bytes
}

/** Why a pinned read cannot be executed now; null if it can. */
export function whyNotNow(
  context: Context,
  view: OverlapView,
  read: Read,
  reservedBytes: number,
): string | null {
  const { shared, store } = context
  if (read.keys?.isBatch) return null // `pinnedBatchReply` checks each get
  if (read.keys === undefined && read.pinning === 'plain' && shared.replies.isAmple) {
    return view.itemsFor(read.key) ? null : WHY_SKIPPED
  }
  let bytes = 0
  for (const key of keysOf(read)) {
    const items = view.itemsFor(key)
    if (!items) return WHY_SKIPPED
    if (read.pinning === 'meta' && store.preview(items.look(key), WIN).after !== undefined) {
      return WHY_INVALIDATED
    }
    bytes += items.find(key)?.valueBytes ?? 0
  }
  return fits(context, bytes, reservedBytes) ? null : WHY_GROWN
}

function fits({ budget }: Context, bytes: number, reservedBytes: number): boolean {
  return bytes <= reservedBytes + FREE_BYTES || budget.hasRoomToGrow(bytes)
}

/** Executes a batch of pinned gets. Each succeeds or fails by itself. */
export function pinnedBatchReply(
  context: Context,
  view: ReadView,
  keys: readonly string[],
  reservedBytes: number,
): Reply {
  const { scratch } = context.shared.flushes
  const nowS = context.nowS()
  let bytes = 0
  for (const key of keys) {
    const items = view.itemsFor(key)
    const found = items?.find(key, nowS)
    const valueBytes = found?.valueBytes ?? 0
    if (items && (valueBytes <= FREE_BYTES || fits(context, bytes + valueBytes, reservedBytes))) {
      bytes += valueBytes
      context.store.stats.read(key, found !== null)
      addItem(scratch, 'get', key, found ?? null, true)
    } else {
      context.deadlines.noteFailure()
      scratch.addLine(`SERVER_ERROR ${items ? WHY_GROWN : WHY_SKIPPED}\r\n`)
    }
  }
  return scratch.take()
}

export function keysOf({ key, keys }: Read): readonly string[] {
  return keys?.upcoming ?? [key]
}
