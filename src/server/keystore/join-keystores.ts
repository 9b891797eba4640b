/**
 * Merges the keystore files of all shards into one unsharded file, streaming them in chunks.
 *
 * Each shard has its own log time, so all times are converted to wall-clock time. The merged index
 * is the highest of the inputs, since no CAS unique above it was issued. Sessions are omitted,
 * because they belong to the source logs.
 */

import { crc32 } from 'node:zlib'
import type { Disk } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { isNewer } from '../../protocol/cluster/eviction-settings.ts'
import { joinedSettings } from '../../protocol/cluster/settings.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import {
  firstLine,
  indexOfUniques,
  itemLine,
  type KeystoreHeader,
  lastLine,
  readKeystore,
  wallTimeOf,
} from './keystore-file.ts'

const CHUNK_BYTES = 256 * 1024
const CRLF = '\r\n'

/** A keystore file that has already been read in full. */
export interface KeystorePart {
  readonly path: string
  readonly header: KeystoreHeader
  readonly itemCount: number
}

/** An input file from which only the items that satisfy `isOwn` are taken. */
export interface CountedPart extends KeystorePart {
  readonly isOwn: (key: string) => boolean
  /** Number of items that satisfy `isOwn`. */
  readonly itemCount: number
}

/**
 * @param parts At least one per shard. Each is deleted once its items have been copied.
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
  const chunk = new Chunk()
  let offset = 0
  let crc = 0
  const write = async (bytes: Buffer) => {
    if (bytes.length === 0) return
    crc = crc32(bytes, crc)
    await file.write([bytes], offset)
    offset += bytes.length
  }
  const flush = () => write(chunk.take())
  try {
    await write(firstLine(joined, itemCount))
    for (const part of parts) {
      // Each read waits until the items of the previous read have been written.
      await readKeystore(readOnlyDisk(disk, flush), part.path, (key, item, header) => {
        if (!part.isOwn(key)) return
        const expiresAtMs = expiryOf(item.expiresAtMs, header, joined)
        chunk.add(itemLine(key, { ...item, expiresAtMs }), item.value)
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

/** A reusable output buffer. */
class Chunk {
  #memory = Buffer.allocUnsafe(CHUNK_BYTES)
  #length = 0

  add(line: string, value: Buffer): void {
    const end = this.#length + line.length + value.length + CRLF.length
    if (end > this.#memory.length) {
      const memory = Buffer.allocUnsafe(Math.max(end, 2 * this.#memory.length))
      this.#memory.copy(memory, 0, 0, this.#length)
      this.#memory = memory
    }
    const valueStart = this.#length + this.#memory.write(line, this.#length, 'latin1')
    value.copy(this.#memory, valueStart)
    this.#memory.write(CRLF, valueStart + value.length, 'latin1')
    this.#length = end
  }

  /** @returns the buffered bytes; valid until the next `add`. */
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
    clusterId: first.clusterId,
    group: first.group,
    index: Math.max(...headers.map(indexOfUniques)),
    term: Math.max(...headers.map(({ term }) => term)),
    timeMs: Math.max(...headers.map((header) => wallTimeOf(header, header.timeMs))),
    flushAtMs: flushes.includes(0) ? 0 : Math.max(...flushes),
    config,
  }
}

/** Wall-clock time of the pending flush; 0 if none is pending. */
function wallFlushOf(header: KeystoreHeader): number {
  return header.flushAtMs === 0 ? 0 : wallTimeOf(header, header.flushAtMs)
}

function joinedConfig(configs: readonly Config[]): Config {
  const eviction = configs
    .map((each) => each.eviction)
    .reduce((newest, each) => (isNewer(each, newest) ? each : newest), undefined)
  return {
    members: configs.flatMap(({ members }) => members),
    floor: Math.max(...configs.map(({ floor }) => floor)),
    protocol: Math.max(...configs.map(configProtocol)),
    ...joinedSettings(configs),
    ...(eviction ? { eviction } : {}),
  }
}

/**
 * An item's expiry in the merged file. A flush pending in only some shards has already run in the
 * others, so the merged file cannot carry it. It caps the expiry of those shards' items instead.
 */
function expiryOf(expiresAtMs: number, own: KeystoreHeader, joined: KeystoreHeader): number {
  const wallMs = expiresAtMs === 0 ? 0 : wallTimeOf(own, expiresAtMs)
  const flushMs = joined.flushAtMs === 0 ? wallFlushOf(own) : 0
  if (wallMs === 0 || flushMs === 0) return Math.max(wallMs, flushMs)
  return Math.min(wallMs, flushMs)
}
