/** Encodes the items that reads return, in all three protocols, whether their replies wait or not. */
import { NO_BYTES } from '../../protocol/bytes.ts'
import { missPacket, OPCODE, type Packet } from '../../protocol/memcached/binary-replies.ts'
import { type AccessHistory, type MetaGet, writeMetaGet } from '../../protocol/memcached/meta.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import { FoundItem } from '../keystore/item.ts'
import type { ReplyBuffer } from './reply-buffer.ts'

/**
 * A long get reply is built and written in parts of at most this many bytes or keys. Between parts,
 * other clients are served and this client must read what was written.
 */
export const PART_BYTES = 256 * 1024
export const PART_KEYS = 250
export const END_REPLY = 'END\r\n'

/** How a read other than `mg` is answered: with its packet, or as text with or without CAS uniques. */
export type GetFormat = Packet | 'get' | 'gets'

/** @param isLast Whether the key ends a text request. */
export function addItem(
  out: ReplyBuffer,
  format: GetFormat,
  key: string,
  found: FoundItem | null,
  isLast: boolean,
): void {
  out.makeRoom(found)
  if (typeof format === 'string') {
    if (!found) return out.addText(isLast ? END_REPLY : '')
    out.addItemLine(key, found, format === 'gets')
    out.addValue(found, isLast ? '\r\nEND\r\n' : '\r\n')
  } else if (!found) out.addText(missPacket(format))
  else if (format.opcode === OPCODE.touch) out.addPacketHead(format, found, 0)
  else {
    out.addPacketHead(format, found, found.valueBytes)
    out.addValue(found, '')
  }
}

/** @param found Has the value of `item`. */
export function addMetaItem(
  out: ReplyBuffer,
  get: MetaGet,
  item: ItemReply | null,
  found: FoundItem | null,
  usage: AccessHistory,
): void {
  out.makeRoom(found)
  if (writeMetaGet(out, get, item, usage) && found) out.addValue(found, '\r\n')
}

const alone = new FoundItem()

/** The item of a preview or an outcome. Valid until the next call. */
export function foundIn(key: string, reply: ItemReply | null): FoundItem | null {
  if (!reply) return null
  const { flags, casUnique, value = NO_BYTES } = reply
  alone.setAlone(key, { flags, casUnique, value, expiresAtMs: 0, marks: 0 })
  return alone
}
