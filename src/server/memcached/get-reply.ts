/**
 * Builds the reply to a get of any number of keys, or a part of it. Short values are copied into its
 * text, and long ones are pieces of their own.
 */
import type { Item } from '../keystore/arena.ts'
import type { FoundItem } from '../keystore/item-store.ts'
import type { Items } from '../requests/read-view.ts'
import type { Piece, ReplyBuffer } from './reply-buffer.ts'

/**
 * Values up to this length are copied: that is cheaper than a piece of its own, and the reply
 * leaves in one write.
 */
const SHORT_BYTES_MAX = 2 * 1024
/**
 * A longer reply to a get is made and written in parts of this size, or of this many keys. In between
 * others have their turn, and the client has to take what was written.
 */
export const PART_BYTES = 256 * 1024
export const PART_KEYS = 250
export const END_REPLY = 'END\r\n'

export function isShort({ valueBytes }: FoundItem): boolean {
  return valueBytes <= SHORT_BYTES_MAX
}

export class Values {
  readonly #buffer: ReplyBuffer
  readonly #withCas: boolean
  readonly #pieces: Piece[] = []
  #bytes = 0

  /** @param buffer Empty, and used by nobody else until the reply is taken. */
  constructor(buffer: ReplyBuffer, withCas: boolean) {
    this.#buffer = buffer
    this.#withCas = withCas
  }

  /** Adds the item that `items` has just found. The item may change after the call. */
  addFound(items: Items, key: string, found: FoundItem): void {
    if (!isShort(found)) {
      const item = items.get(key)
      if (item) this.add(key, item, item.value)
      return
    }
    const buffer = this.#buffer
    if (!buffer.hasRoomForItem(found)) this.#pieces.push(buffer.takeText())
    const before = buffer.length
    buffer.addItem(key, found, this.#withCas)
    this.#bytes += buffer.length - before
  }

  add(key: string, { flags, casUnique }: Pick<Item, 'flags' | 'casUnique'>, value: Buffer): void {
    const cas = this.#withCas ? ` ${casUnique}` : ''
    const line = `VALUE ${key} ${flags} ${value.length}${cas}\r\n`
    this.#bytes += line.length + value.length
    this.#pieces.push(this.#buffer.takeText() + line, value)
    this.#buffer.addText('\r\n')
  }

  /** How long the reply is so far. */
  get bytes(): number {
    return this.#bytes
  }

  /** Returns what was added, without the end of the reply: other parts follow. */
  takePart(): readonly Piece[] {
    this.#pieces.push(this.#buffer.takeText())
    return this.#pieces
  }

  /** Finishes the reply; nothing can be added any more. */
  take(): string | readonly Piece[] {
    const text = this.#buffer.takeText()
    const end = text + END_REPLY
    if (this.#pieces.length === 0) return end
    this.#pieces.push(end)
    return this.#pieces
  }
}
