/**
 * Encodes and decodes sealed (encrypted and authenticated) datagrams. Pure.
 *
 *     kind 1 | key id 4 | sender 16 | receiver 16 | channel 6 | counter 6 | content | tag 16
 *
 * The content is encrypted with AES-256-GCM, and the tag also covers the header. Sender and
 * receiver are random IDs chosen at startup. The sender ID determines the subkey, and channel and
 * counter form the nonce, so a nonce is never reused with a subkey although nothing is persisted.
 */
import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject } from 'node:crypto'
import { type ClusterKey, derive, KEY_ID_BYTES } from './cluster-keys.ts'

/** These bytes never start UTF-8 text, so they never start a plaintext datagram. */
export const KINDS = { message: 0xf8, probe: 0xf9, question: 0xfa } as const

export const ID_BYTES = 16
export const NUMBER_BYTES = 6
const TAG_BYTES = 16
const SENDER_AT = 1 + KEY_ID_BYTES
const RECEIVER_AT = SENDER_AT + ID_BYTES
const NONCE_AT = RECEIVER_AT + ID_BYTES
const HEAD_BYTES = NONCE_AT + 2 * NUMBER_BYTES
const CIPHER = 'aes-256-gcm'
const OPTIONS = { authTagLength: TAG_BYTES }

/** IDs are hexadecimal. */
export interface Head {
  readonly kind: number
  readonly keyId: string
  readonly sender: string
  readonly receiver: string
  readonly channel: number
  readonly counter: number
}

export function subkeyOf(key: ClusterKey, sender: string): KeyObject {
  return createSecretKey(derive(key.forDatagrams, sender))
}

export function seal(subkey: KeyObject, head: Head, content: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + content.length + TAG_BYTES)
  bytes[0] = head.kind
  bytes.write(head.keyId + head.sender + head.receiver, 1, 'hex')
  bytes.writeUIntBE(head.channel, NONCE_AT, NUMBER_BYTES)
  bytes.writeUIntBE(head.counter, NONCE_AT + NUMBER_BYTES, NUMBER_BYTES)
  const cipher = createCipheriv(CIPHER, subkey, bytes.subarray(NONCE_AT, HEAD_BYTES), OPTIONS)
  cipher.setAAD(bytes.subarray(0, HEAD_BYTES))
  bytes.set(cipher.update(content), HEAD_BYTES)
  cipher.final()
  bytes.set(cipher.getAuthTag(), HEAD_BYTES + content.length)
  return bytes
}

/** @returns null if the datagram is not sealed. The header is untrusted until `unseal` succeeds. */
export function headOf(bytes: Buffer): Head | null {
  const kind = bytes[0] ?? 0
  const isSealed = kind >= KINDS.message && kind <= KINDS.question
  if (!isSealed || bytes.length < HEAD_BYTES + TAG_BYTES) return null
  return {
    kind,
    keyId: bytes.toString('hex', 1, SENDER_AT),
    sender: bytes.toString('hex', SENDER_AT, RECEIVER_AT),
    receiver: bytes.toString('hex', RECEIVER_AT, NONCE_AT),
    channel: bytes.readUIntBE(NONCE_AT, NUMBER_BYTES),
    counter: bytes.readUIntBE(NONCE_AT + NUMBER_BYTES, NUMBER_BYTES),
  }
}

/** @returns the content; null if it was sealed with another subkey or has been modified. */
export function unseal(subkey: KeyObject, bytes: Buffer): Buffer | null {
  const decipher = createDecipheriv(CIPHER, subkey, bytes.subarray(NONCE_AT, HEAD_BYTES), OPTIONS)
  decipher.setAAD(bytes.subarray(0, HEAD_BYTES))
  decipher.setAuthTag(bytes.subarray(-TAG_BYTES))
  const content = decipher.update(bytes.subarray(HEAD_BYTES, -TAG_BYTES))
  try {
    decipher.final()
    return content
  } catch {
    return null
  }
}
