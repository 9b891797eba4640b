/**
 * Reads that may change the item: they set its expiry time, mark that this client is to refresh it,
 * or create it. A look at the item shows whether it would change. If so, the change is logged, and
 * the reply is made from its outcome.
 */

import { canonicalGet, NO_OPTIONS, type Options } from '../../protocol/commands/commands.ts'
import {
  missPacket,
  OPCODE,
  type Packet,
  valueHeadPacket,
} from '../../protocol/memcached/binary-replies.ts'
import {
  type MetaGet,
  metaDebugReply,
  metaGetReply,
  type Usage,
} from '../../protocol/memcached/meta.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import type { StoredItem } from '../keystore/arena.ts'
import { itemBytes } from '../keystore/item-store.ts'
import type { ClientStore } from '../service/client-store.ts'
import type { Items, ReadView } from '../service/read-view.ts'
import { PART_KEYS, Values } from './get-reply.ts'
import type { Keys } from './keys.ts'
import type { ReplyBuffer } from './reply-buffer.ts'
import type { Reply } from './slots.ts'

/** One key of a read that may change items. */
export interface Part {
  readonly key: string
  reply: ItemReply | null
  /** The command to log; null if nothing changes. */
  readonly change: Buffer | null
}

/** Takes out the next keys: as many as are answered together, with values up to `bytesMax`. */
export function touchingParts(
  store: ClientStore,
  view: ReadView,
  keys: Keys,
  options: Options,
  nowS: number,
  bytesMax: number,
): Part[] {
  let bytes = 0
  const parts: Part[] = []
  while (keys.next !== undefined && parts.length < PART_KEYS) {
    const key = keys.next
    const items = view.itemsFor(key)
    if (!items) break
    const item = items.get(key, nowS)
    const { reply, after } = store.preview(item, options)
    bytes += reply?.valueBytes ?? 0
    if (bytes > bytesMax && parts.length > 0) break
    store.stats.touched(key, item !== undefined)
    parts.push({ key, reply, change: after === undefined ? null : canonicalGet(key, options) })
    keys.advance()
  }
  return parts
}

/** @param buffer Empty, and used by nobody else until the reply is taken. */
export function valuesOf(parts: readonly Part[], buffer: ReplyBuffer, withCas: boolean): Values {
  const values = new Values(buffer, withCas)
  for (const { key, reply } of parts) if (reply?.value) values.add(key, reply, reply.value)
  return values
}

/** The reply to a binary touch, or get and touch. */
export function touchPacket(packet: Packet, [part]: readonly Part[]): Reply {
  const reply = part?.reply
  if (!reply) return missPacket(packet)
  const value = packet.opcode === OPCODE.touch ? undefined : reply.value
  const head = valueHeadPacket(packet, reply, value?.length ?? 0)
  return value ? [head, value] : head
}

export function metaRead(
  store: ClientStore,
  items: Items,
  get: MetaGet,
  nowS: number,
): { readonly part: Part; readonly makeReply: () => Reply } {
  const { meta, command, options, isUnnoticed } = get
  const { key } = meta
  const { stats } = store
  const item = items.get(key, isUnnoticed ? undefined : nowS)
  if (options.has('exptime')) stats.touched(key, item !== undefined)
  else stats.read(key, item !== undefined)
  const { reply, after } = store.preview(item, options)
  const usage = usageOf(item, nowS)
  const part: Part = { key, reply, change: after === undefined ? null : command }
  const makeReply = () => {
    // An item that this get has just created counts as read.
    if (!item && !isUnnoticed) store.localView.itemsFor(key)?.get(key, nowS)
    const { line, hasValue } = metaGetReply(get, part.reply, usage)
    const value = part.reply?.value
    return hasValue && value ? [line, value, '\r\n'] : line
  }
  return { part, makeReply }
}

export function debugReply(
  store: ClientStore,
  items: Items,
  key: string,
  keyText: string,
  nowS: number,
): Reply {
  store.stats.add('cmd_meta')
  const item = items.get(key)
  const { reply } = store.preview(item, NO_OPTIONS)
  const bytes = itemBytes(key.length, reply?.valueBytes ?? 0)
  return metaDebugReply(keyText, reply, usageOf(item, nowS), bytes)
}

/** How an item was used before this request. */
function usageOf(item: StoredItem | undefined, nowS: number): Usage {
  if (!item) return { isFetched: false, idleS: 0 }
  return { isFetched: item.isFetched, idleS: Math.max(0, nowS - item.accessedS) }
}
