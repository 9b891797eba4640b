/**
 * Builds and parses memcached binary protocol packets as latin1 strings. It is independent of src,
 * so that it does not repeat a mistake made there.
 */

const HEADER_BYTES = 24

export interface RequestFields {
  readonly key?: string
  readonly extras?: string
  readonly value?: string
  readonly cas?: number | bigint
  readonly opaque?: number
}

export function requestPacket(
  opcode: number,
  { key = '', extras = '', value = '', cas = 0, opaque = 0 }: RequestFields = {},
): string {
  const header = Buffer.alloc(HEADER_BYTES)
  header[0] = 0x80
  header[1] = opcode
  header.writeUInt16BE(key.length, 2)
  header[4] = extras.length
  header.writeUInt32BE(extras.length + key.length + value.length, 8)
  header.writeUInt32BE(opaque, 12)
  header.writeBigUInt64BE(BigInt(cas), 16)
  return header.toString('latin1') + extras + key + value
}

/** 32 bits. */
export function word(number: number | string): string {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(Number(number))
  return bytes.toString('latin1')
}

/** 64 bits. */
export function longWord(number: number | bigint | string): string {
  const bytes = Buffer.alloc(8)
  bytes.writeBigUInt64BE(BigInt(number))
  return bytes.toString('latin1')
}

export interface ReplyPacket {
  readonly opcode: number
  readonly status: number
  readonly opaque: number
  readonly cas: string
  readonly extras: string
  readonly key: string
  readonly value: string
}

/**
 * @returns the reply at `start` and its end offset, or null if the reply is incomplete.
 * @throws Error if the bytes are not a reply.
 */
export function readReplyPacket(
  text: string,
  start = 0,
): { readonly reply: ReplyPacket; readonly end: number } | null {
  if (text.length > start && text.charCodeAt(start) !== 0x81) {
    throw new Error(`no reply begins with ${JSON.stringify(text.slice(start, start + 40))}`)
  }
  if (text.length < start + HEADER_BYTES) return null
  const header = Buffer.from(text.slice(start, start + HEADER_BYTES), 'latin1')
  const extrasStart = start + HEADER_BYTES
  const keyStart = extrasStart + (header[4] as number)
  const valueStart = keyStart + header.readUInt16BE(2)
  const end = extrasStart + header.readUInt32BE(8)
  if (valueStart > end || header[5] !== 0) {
    throw new Error(`no reply has this header: ${header.toString('hex')}`)
  }
  if (text.length < end) return null
  const reply = {
    opcode: header[1] as number,
    status: header.readUInt16BE(6),
    opaque: header.readUInt32BE(12),
    cas: String(header.readBigUInt64BE(16)),
    extras: text.slice(extrasStart, keyStart),
    key: text.slice(keyStart, valueStart),
    value: text.slice(valueStart, end),
  }
  return { reply, end }
}

/** Parses a text that consists of complete replies. */
export function replyPackets(text: string): ReplyPacket[] {
  const replies: ReplyPacket[] = []
  for (let at = 0; at < text.length;) {
    const next = readReplyPacket(text, at)
    if (!next) throw new Error(`unfinished reply: ${JSON.stringify(text.slice(at, at + 100))}`)
    replies.push(next.reply)
    at = next.end
  }
  return replies
}
