/**
 * The checksums of the blocks of a keystore file, which itself has only one. They tell
 * `raftcached recover` which items of a damaged file are intact, and are written only for the only
 * copy of the data. Pure.
 *
 *     <the first line of the keystore file>
 *     <offset> <bytes> <items> <crc32>\n      for each block
 *
 * The last block has the sessions, and is the only one without items.
 */
import { crc32 } from 'node:zlib'
import { crcHex } from '../../protocol/checked-line.ts'

export const BLOCK_SUMS = 'keystore.sums'
/** A block ends with the item that brings it to this share of the bytes before it. */
const BLOCK_SHARE = 1 / 1_024

export interface KeystoreBlock {
  readonly offset: number
  readonly bytes: number
  readonly itemCount: number
  readonly crc: string
}

export class BlockSums {
  readonly #lines: string[] = []
  /** Where the current block begins, in the file and in the current chunk. */
  #offset = 0
  #start = 0
  #itemCount = 0

  get file(): Buffer {
    return Buffer.from(this.#lines.join(''))
  }

  begin(firstLine: Buffer): void {
    this.#lines.push(firstLine.toString())
    this.#offset = firstLine.length
  }

  endItem(chunk: Buffer, end: number): void {
    this.#itemCount++
    if (end - this.#start >= BLOCK_SHARE * this.#offset) this.#endBlock(chunk, end)
  }

  endChunk(chunk: Buffer, end: number): void {
    if (end > this.#start) this.#endBlock(chunk, end)
    this.#start = 0
  }

  end(sessions: Buffer): void {
    this.#endBlock(sessions, sessions.length)
  }

  #endBlock(chunk: Buffer, end: number): void {
    const block = chunk.subarray(this.#start, end)
    this.#lines.push(`${this.#offset} ${block.length} ${this.#itemCount} ${crcHex(crc32(block))}\n`)
    this.#offset += block.length
    this.#start = end
    this.#itemCount = 0
  }
}

export function parseBlockSums(file: Buffer): { firstLine: string; blocks: KeystoreBlock[] } {
  const text = file.toString()
  const blocks = [...text.matchAll(/^(\d+) (\d{1,9}) (\d+) (\w{8})$/gm)].map(
    ([, offset, bytes, itemCount, crc = '']) => {
      return { offset: Number(offset), bytes: Number(bytes), itemCount: Number(itemCount), crc }
    },
  )
  return { firstLine: text.slice(0, text.indexOf('\n') + 1), blocks }
}
