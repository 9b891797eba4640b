/**
 * Sends a batch of requests for single items, and checks that each reply belongs to its request.
 *
 * Meta commands carry any key of up to 186 bytes in base64, and a longer one only verbatim. The
 * binary protocol carries the remaining keys, but knows no remaining lifetimes.
 */

import { StoreError } from '../../client/errors.ts'
import { NO_BYTES } from '../../protocol/bytes.ts'
import { printable } from '../../protocol/printable.ts'
import { withoutIds } from '../../protocol/programs/hidden-ids.ts'
import { type MemcachedLink, PassingError } from './link.ts'

export type ItemRequest =
  | { readonly kind: 'fetch' | 'inspect'; readonly key: string }
  | { readonly kind: 'delete'; readonly key: string; readonly casUnique?: string }
  | {
      readonly kind: 'store'
      readonly key: string
      readonly value: Buffer
      readonly flags: number
      readonly exptime: number
      /** Absent to add the item. */
      readonly casUnique?: string | undefined
      /** The CAS unique of the new item; absent to let the server choose. */
      readonly newUnique?: string | undefined
    }

export interface ItemAnswer {
  /** `done` includes a hit. `conflict`: the key has an item, or another one than expected. */
  readonly status: 'done' | 'missing' | 'conflict' | 'refused'
  readonly casUnique?: string | undefined
  readonly flags?: number | undefined
  /** -1 for an item that does not expire. */
  readonly secondsLeft?: number | undefined
  readonly value?: Buffer | undefined
  /** Given for `inspect`. */
  readonly valueBytes?: number | undefined
  /** The server's reason for a refusal. */
  readonly why?: string | undefined
}

const BASE64_KEY_BYTES_MAX = 186
const META_STATUSES: Readonly<Record<string, ItemAnswer['status']>> = {
  VA: 'done',
  HD: 'done',
  EN: 'missing',
  NF: 'missing',
  NS: 'conflict',
  EX: 'conflict',
}
/** Errors that concern one item, and leave the connection in order. */
const REFUSAL = /^SERVER_ERROR (object too large|out of memory|out of disk)/

export function needsPacket(key: string): boolean {
  return key.length > BASE64_KEY_BYTES_MAX && /[\0-\x20]/.test(key)
}

export async function askMeta(
  link: MemcachedLink,
  requests: readonly ItemRequest[],
): Promise<ItemAnswer[]> {
  link.send([...requests.flatMap(metaRequest), 'mn\r\n'])
  const answers: ItemAnswer[] = []
  for (const at of requests.keys()) answers.push(await readMeta(link, at))
  // Misses and errors have no opaque token in some versions, so their number is checked here.
  const last = await link.line()
  if (last !== 'MN') throw mismatch(link, last)
  return answers
}

/** The flag `u` keeps the reads of a copy from promoting items in the LRU. */
function metaRequest(request: ItemRequest, at: number): (Buffer | string)[] {
  const isPlain = request.key.length > BASE64_KEY_BYTES_MAX || /^[!-~]+$/.test(request.key)
  const key = isPlain ? request.key : Buffer.from(request.key, 'latin1').toString('base64')
  const end = `${isPlain ? '' : ' b'} O${at}\r\n`
  switch (request.kind) {
    case 'fetch':
      return [`mg ${key} u c t f v${end}`]
    case 'inspect':
      return [`mg ${key} u c t f s${end}`]
    case 'delete':
      return [`md ${key}${request.casUnique ? ` C${request.casUnique}` : ''}${end}`]
    case 'store': {
      const { value, flags, exptime, casUnique, newUnique } = request
      const condition = `${casUnique ? `C${casUnique}` : 'ME'}${newUnique ? ` E${newUnique}` : ''}`
      return [`ms ${key} ${value.length} F${flags} T${exptime} c ${condition}${end}`, value, '\r\n']
    }
  }
}

async function readMeta(link: MemcachedLink, at: number): Promise<ItemAnswer> {
  const line = await link.line()
  if (REFUSAL.test(line)) return { status: 'refused', why: line }
  if (line.startsWith('SERVER_ERROR'))
    throw new PassingError(`${link.name}: ${shownReply(line)}`, 'unknown')
  const [code = '', ...words] = line.split(' ')
  const status = META_STATUSES[code]
  const field = (flag: string) => words.find((word) => word[0] === flag)?.slice(1)
  const isOwn = field('O') === `${at}` || (status === 'missing' && field('O') === undefined)
  if (!status || !isOwn) throw mismatch(link, line)
  const value = code === 'VA' ? (await link.bytes(Number(words[0]) + 2)).subarray(0, -2) : undefined
  // An invalidated item, or a placeholder, would pass for a valid value in the copy.
  if (words.includes('X') || (words.includes('Z') && value?.length === 0))
    return { status: 'missing' }
  const [flags, secondsLeft, valueBytes] = [field('f'), field('t'), field('s')].map((text) =>
    text ? Number(text) : undefined,
  )
  return { status, casUnique: field('c'), flags, secondsLeft, value, valueBytes }
}

const HEADER_BYTES = 24
const OPCODES = { fetch: 0, inspect: 0, set: 1, add: 2, delete: 4 } as const
const PACKET_STATUSES: readonly ItemAnswer['status'][] = ['done', 'missing', 'conflict']

export async function askPackets(
  link: MemcachedLink,
  requests: readonly ItemRequest[],
): Promise<ItemAnswer[]> {
  link.send(requests.flatMap(packetRequest))
  const answers: ItemAnswer[] = []
  for (const at of requests.keys()) {
    const header = await link.bytes(HEADER_BYTES)
    if (header[0] !== 0x81 || header.readUInt32BE(12) !== at)
      throw mismatch(link, header.toString('latin1'))
    const body = await link.bytes(header.readUInt32BE(8))
    const value = body.subarray(header.readUInt8(4) + header.readUInt16BE(2))
    const status = PACKET_STATUSES[header.readUInt16BE(6)] ?? 'refused'
    const flags = header[4] === 4 ? body.readUInt32BE(0) : undefined
    const casUnique = String(header.readBigUInt64BE(16))
    answers.push(
      status === 'refused'
        ? { status, why: shownReply(value.toString('latin1')) }
        : { status, casUnique, flags, value },
    )
  }
  return answers
}

function packetRequest(request: ItemRequest, at: number): (Buffer | string)[] {
  const casUnique = 'casUnique' in request ? request.casUnique : undefined
  const isStore = request.kind === 'store'
  const head = Buffer.alloc(HEADER_BYTES + (isStore ? 8 : 0))
  const value = isStore ? request.value : NO_BYTES
  head[0] = 0x80
  head[1] = OPCODES[isStore ? (casUnique ? 'set' : 'add') : request.kind]
  head.writeUInt16BE(request.key.length, 2)
  head[4] = head.length - HEADER_BYTES
  head.writeUInt32BE(head[4] + request.key.length + value.length, 8)
  head.writeUInt32BE(at, 12)
  head.writeBigUInt64BE(BigInt(casUnique ?? 0), 16)
  if (isStore) {
    head.writeUInt32BE(request.flags, HEADER_BYTES)
    head.writeUInt32BE(request.exptime, HEADER_BYTES + 4)
  }
  return [head, request.key, value]
}

export function shownReply(line: string): string {
  return printable(Buffer.from(withoutIds(line.slice(0, 200)), 'latin1'))
}

function mismatch(link: MemcachedLink, reply: string): StoreError {
  const message = `${link.name} sent a reply that does not belong to its request, so the copy has stopped: ${shownReply(reply)}`
  return new StoreError('protocol', message, false)
}
