/**
 * Joins the keystore files of all shards into one, as if the cluster had not been divided.
 *
 * Each shard has a log time of its own. In the joined file, log time is what people's clocks said, and
 * the times of all items are converted to that. Its index is the highest of all, as CAS uniques above
 * it were never given. Sessions are left out: they belong to the logs that the files came from.
 *
 * The files are read a piece at a time, however large they are.
 */
import { crc32 } from 'node:zlib'
import type { Disk } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { ITEM_SIZE_MAX } from '../../protocol/commands/commands.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import {
  firstLine,
  formatFor,
  indexOfUniques,
  itemLine,
  type KeystoreHeader,
  lastLine,
  readKeystore,
  wallTimeOf,
} from './keystore-file.ts'

const PIECE_BYTES = 256 * 1024
const LINE_END = '\r\n'

/** A keystore file that was read to its end before. */
export interface KeystorePart {
  readonly path: string
  readonly header: KeystoreHeader
  readonly itemCount: number
}

/** A part of which only some items are taken. */
export interface CountedPart extends KeystorePart {
  readonly isOwn: (key: string) => boolean
  /** How many those are. */
  readonly itemCount: number
}

/**
 * @param parts One of each shard at least. Each is removed once its items are in the new file.
 * @returns the new file's size in bytes.
 */
export async function joinKeystores(
  disk: Disk,
  parts: readonly CountedPart[],
  path: string,
): Promise<number> {
  const joined = joinedHeader(parts.map(({ header }) => header))
  const itemCount = parts.reduce((sum, part) => sum + part.itemCount, 0)
  const file = await disk.open(path, { create: true })
  const piece = new Piece()
  let offset = 0
  let crc = 0
  const write = async (bytes: Buffer) => {
    if (bytes.length === 0) return
    crc = crc32(bytes, crc)
    await file.write([bytes], offset)
    offset += bytes.length
  }
  const flush = () => write(piece.take())
  try {
    await write(firstLine(joined, itemCount))
    for (const part of parts) {
      // Each read waits until the items from the one before are written.
      await readKeystore(readOnlyDisk(disk, flush), part.path, (key, item, header) => {
        if (!part.isOwn(key)) return
        const expiresAtMs = expiryOf(item.expiresAtMs, header, joined)
        piece.add(itemLine(key, { ...item, expiresAtMs }), item.value)
      })
      await flush()
      await disk.remove(part.path)
    }
    await write(Buffer.from(lastLine(crc)))
    await file.datasync()
    return offset
  } finally {
    await file.close()
  }
}

/** Items on their way into the file, in memory that is used again and again. */
class Piece {
  #memory = Buffer.allocUnsafe(PIECE_BYTES)
  #length = 0

  add(line: string, value: Buffer): void {
    const end = this.#length + line.length + value.length + LINE_END.length
    if (end > this.#memory.length) {
      const memory = Buffer.allocUnsafe(Math.max(end, 2 * this.#memory.length))
      this.#memory.copy(memory, 0, 0, this.#length)
      this.#memory = memory
    }
    const valueStart = this.#length + this.#memory.write(line, this.#length, 'latin1')
    value.copy(this.#memory, valueStart)
    this.#memory.write(LINE_END, valueStart + value.length, 'latin1')
    this.#length = end
  }

  /** @returns all that was added, good until more is. */
  take(): Buffer {
    const bytes = this.#memory.subarray(0, this.#length)
    this.#length = 0
    return bytes
  }
}

function joinedHeader(headers: readonly KeystoreHeader[]): KeystoreHeader {
  const [first] = headers
  if (!first) throw new Error('there are no files to join')
  const config = joinedConfig(headers.map((header) => header.config))
  const flushes = headers.map((header) => wallFlushOf(header))
  return {
    format: formatFor(config),
    clusterId: first.clusterId,
    group: first.group,
    index: Math.max(...headers.map(indexOfUniques)),
    term: Math.max(...headers.map(({ term }) => term)),
    timeMs: Math.max(...headers.map((header) => wallTimeOf(header, header.timeMs))),
    flushAtMs: flushes.includes(0) ? 0 : Math.max(...flushes),
    config,
  }
}

/** When a pending flush happens, in the time that people see; 0 if none is pending. */
function wallFlushOf(header: KeystoreHeader): number {
  return header.flushAtMs === 0 ? 0 : wallTimeOf(header, header.flushAtMs)
}

function joinedConfig(configs: readonly Config[]): Config {
  const isLeased = configs.every(({ reads }) => reads === 'lease')
  const isSized = configs.some(({ itemSizeMax }) => itemSizeMax !== undefined)
  return {
    members: configs.flatMap(({ members }) => members),
    floor: Math.max(...configs.map(({ floor }) => floor)),
    protocol: Math.max(...configs.map(configProtocol)),
    ...(isSized
      ? { itemSizeMax: Math.max(...configs.map((each) => each.itemSizeMax ?? ITEM_SIZE_MAX)) }
      : {}),
    ...(isLeased ? { reads: 'lease' } : {}),
  }
}

/**
 * When an item expires, in the joined file. A flush that is pending in some shards only has happened in
 * the others: there is none in the joined file, so it is when the items of those shards expire.
 */
function expiryOf(expiresAtMs: number, own: KeystoreHeader, joined: KeystoreHeader): number {
  const wallMs = expiresAtMs === 0 ? 0 : wallTimeOf(own, expiresAtMs)
  const flushMs = joined.flushAtMs === 0 ? wallFlushOf(own) : 0
  if (wallMs === 0 || flushMs === 0) return Math.max(wallMs, flushMs)
  return Math.min(wallMs, flushMs)
}
