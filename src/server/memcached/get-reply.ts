/**
 * Builds the reply to a get, or one part of it. Short values are copied into the reply's text, and
 * long values stay separate fragments.
 */
import { Loan } from '../../protocol/buffer-pool.ts'
import { isLarge, type KeystoreItem } from '../keystore/item.ts'
import type { FoundItem } from '../keystore/item-store.ts'
import type { Fragment, ReplyBuffer } from './reply-buffer.ts'

/** Shorter values are copied: that is cheaper than a fragment, and the reply needs one write. */
const SHORT_BYTES_MAX = 2 * 1024
/**
 * A long get reply is built and written in parts of at most this many bytes or keys. Between parts,
 * other clients are served and this client must read what was written.
 */
export const PART_BYTES = 256 * 1024
export const PART_KEYS = 250
export const END_REPLY = 'END\r\n'

export function isShort({ valueBytes }: FoundItem): boolean {
  return valueBytes <= SHORT_BYTES_MAX
}

/** A stored value, in memory that later changes to its item do not affect. */
export function stableValue(bytes: Buffer, start = 0, end = bytes.length): Fragment {
  return isLarge(end - start) ? bytes.subarray(start, end) : Loan.copyOf(bytes, start, end)
}

export class Values {
  /** What ends the reply. */
  lastLine = END_REPLY
  readonly #buffer: ReplyBuffer
  readonly #withCas: boolean
  readonly #fragments: Fragment[] = []
  #bytes = 0

  /** @param buffer Must be empty, and is used exclusively until the reply is taken. */
  constructor(buffer: ReplyBuffer, withCas: boolean) {
    this.#buffer = buffer
    this.#withCas = withCas
  }

  /** The item may change after the call. */
  addFound(key: string, found: FoundItem): void {
    if (!isShort(found)) {
      return this.add(key, found, stableValue(found.bytes, found.valueStart, found.valueEnd))
    }
    const buffer = this.#buffer
    if (!buffer.hasRoomForItem(found)) this.#fragments.push(buffer.takeText())
    const before = buffer.length
    buffer.addItem(key, found, this.#withCas)
    this.#bytes += buffer.length - before
  }

  add(
    key: string,
    { flags, casUnique }: Pick<KeystoreItem, 'flags' | 'casUnique'>,
    value: Fragment,
  ): void {
    const cas = this.#withCas ? ` ${casUnique}` : ''
    const line = `VALUE ${key} ${flags} ${value.length}${cas}\r\n`
    this.#bytes += line.length + value.length
    this.#fragments.push(this.#buffer.takeText() + line, value)
    this.#buffer.addText('\r\n')
  }

  /** Ends one get of a batch. */
  addLine(line: string): void {
    const buffer = this.#buffer
    if (!buffer.hasRoomFor(line)) this.#fragments.push(buffer.takeText())
    buffer.addText(line)
  }

  /** The length of the reply so far. */
  get bytes(): number {
    return this.#bytes
  }

  /** Returns the values added so far, without `END`, because more parts follow. */
  takePart(): readonly Fragment[] {
    this.#fragments.push(this.#buffer.takeText())
    return this.#fragments
  }

  /** Completes the reply. Nothing may be added afterwards. */
  take(lastLine = this.lastLine): string | readonly Fragment[] {
    const end = this.#buffer.takeText() + lastLine
    if (this.#fragments.length === 0) return end
    this.#fragments.push(end)
    return this.#fragments
  }
}
