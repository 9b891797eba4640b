/**
 * Splits a message that is too large for one datagram, and reassembles it. Pure.
 *
 *     0xfb | crc32 4 | index 1 | count 1 | a slice of the deflated message
 *
 * The checksum identifies the message, so a repeated message fills the gaps that loss left in an
 * earlier copy. Nothing is retransmitted: every such message is repeated by its sender.
 */
import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib'
import { MIB } from '../bytes.ts'

/** Fits the smallest IPv6 MTU even through a tunnel, so that IP never fragments a datagram. */
export const DATAGRAM_BYTES_MAX = 1_200
/** What is left after encryption with a cluster key (auth/seal.ts). */
export const CONTENT_BYTES_MAX = DATAGRAM_BYTES_MAX - 65

/** Starts neither UTF-8 text nor a sealed datagram. */
const MARKER = 0xfb
const HEAD_BYTES = 7
const SLICE_BYTES = CONTENT_BYTES_MAX - HEAD_BYTES
const PARTS_MAX = 255
const MESSAGE_BYTES_MAX = MIB
/** Above this number of parts of incomplete messages, the oldest message is dropped. */
const PENDING_MAX = 2_048

/** @returns the message itself if it fits in a datagram; nothing if it exceeds 255 parts. */
export function inParts(message: Buffer): Buffer[] {
  if (message.length <= CONTENT_BYTES_MAX) return [message]
  const deflated = deflateRawSync(message)
  const count = Math.ceil(deflated.length / SLICE_BYTES)
  const head = Buffer.from([MARKER, 0, 0, 0, 0, 0, count])
  head.writeUInt32BE(crc32(deflated), 1)
  return Array.from({ length: count > PARTS_MAX ? 0 : count }, (_, index) => {
    head[5] = index
    return Buffer.concat([head, deflated.subarray(index * SLICE_BYTES, (index + 1) * SLICE_BYTES)])
  })
}

export function isPart(datagram: Buffer): boolean {
  return datagram[0] === MARKER && datagram.length > HEAD_BYTES
}

export class Reassembly {
  /** The slices of each incomplete message, by index. */
  readonly #pending = new Map<string, Map<number, Buffer>>()
  #pendingCount = 0

  /** @returns the message that this part completes; null if parts are missing or invalid. */
  add(part: Buffer, sender: string): Buffer | null {
    const [checksum, index, count] = [part.readUInt32BE(1), part.readUInt8(5), part.readUInt8(6)]
    if (index >= count || part.length > CONTENT_BYTES_MAX) return null
    const key = `${sender} ${checksum} ${count}`
    const slices = this.#pending.get(key) ?? new Map<number, Buffer>()
    if (!slices.has(index)) this.#pendingCount++
    this.#pending.set(key, slices.set(index, Buffer.from(part.subarray(HEAD_BYTES))))
    if (slices.size < count) {
      const [oldest = key] = this.#pending.keys()
      if (this.#pendingCount > PENDING_MAX) this.#drop(oldest)
      return null
    }
    this.#drop(key)
    const deflated = Buffer.concat([...slices].sort(([a], [b]) => a - b).map(([, slice]) => slice))
    if (crc32(deflated) !== checksum) return null
    try {
      return inflateRawSync(deflated, { maxOutputLength: MESSAGE_BYTES_MAX })
    } catch {
      return null
    }
  }

  #drop(key: string): void {
    this.#pendingCount -= this.#pending.get(key)?.size ?? 0
    this.#pending.delete(key)
  }
}
