/**
 * Checks the item store's contents and memory use against a Map, through random phases of writes,
 * deletes, expiry, clearing and views.
 *
 * The store may hold 1.3 times the size of its items and open view, plus a constant. Memory that
 * is freed may be held until the store has been idle for a while, as it is between phases.
 */
import { strictEqual } from 'node:assert/strict'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import {
  ItemStore,
  type ItemsView,
  itemBytes,
  SLICES,
} from '../../../../src/server/keystore/item-store.ts'
import { seededRandom } from '../../random.ts'

const MIB = 1024 * 1024
const RATIO = 1.3
const FLOOR_BYTES = 24 * MIB
const EXPIRED_MS = 1000

const PATTERN = Buffer.from(
  Uint32Array.from({ length: MIB / 2 }, (_, at) => at * 2654435761).buffer,
)

/** The value is a slice of `PATTERN`. */
interface Expected {
  readonly start: number
  readonly length: number
  readonly expiresAtMs: number
}

type Model = Map<string, Expected>

interface ModelView {
  readonly view: ItemsView
  readonly items: Model
  readonly bytes: number
}

export class Trial {
  readonly #store = new ItemStore()
  readonly #random: () => number
  readonly #itemsBytes: number
  #model: Model = new Map()
  readonly #views: ModelView[] = []
  #viewBytes = 0
  /** The most that the items and the view have needed since the store was idle. */
  #neededBytes = 0
  #nowMs = 0
  #casUnique = 0
  worstRatio = 0

  /** @param itemsBytes Maximum total size of the items. */
  constructor(seed: number, itemsBytes: number) {
    this.#random = seededRandom(seed)
    this.#itemsBytes = itemsBytes
  }

  run(phaseCount: number): void {
    for (let phase = 0; phase < phaseCount; phase++) {
      this.#phase()
      this.#idle()
      this.#checkSome()
    }
    while (this.#views.length > 0) this.#closeView()
    checkAll(this.#store, this.#model)
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit)
  }

  #phase(): void {
    const kind = this.#below(12)
    if (kind < 6) this.#write()
    else if (kind === 6) this.#grow()
    else if (kind === 7) this.#delete()
    else if (kind === 8) this.#expire()
    else if (kind === 9) this.#clear()
    else if (kind === 10 && this.#views.length === 0) this.#openView()
    else if (this.#views.length > 0) this.#closeView()
    else this.#write()
  }

  /** Writes a random key range, sequentially or at random, with random value lengths. */
  #write(): void {
    const mean = [10, 100, 100, 1_000, 1_000, 10_000, 60_000, 66_000, 500_000][this.#below(9)] ?? 0
    const spread = [0, 0.2, 1][this.#below(3)] ?? 0
    const keyCount =
      1 + Math.floor((this.#random() * this.#itemsBytes) / (mean * (1 + spread) + 50))
    const isInOrder = this.#random() < 0.3
    const expiresAtMs = this.#random() < 0.3 ? EXPIRED_MS : 0
    const count = Math.min(2 * keyCount * this.#random(), this.#itemsBytes / 150)
    for (let at = 0; at < count; at++) {
      const key = isInOrder ? at % keyCount : this.#below(keyCount)
      const length = Math.floor(mean * (1 + spread * (2 * this.#random() - 1)))
      this.#set(`k${key}`, length, expiresAtMs)
    }
  }

  /** Grows values as `append` does. */
  #grow(): void {
    const keyCount = 1 + this.#below(this.#itemsBytes / 70_000)
    const step = 1 + this.#below(5_000)
    for (let length = 0; length < 70_000; length += Math.max(step, length / 8)) {
      for (let key = 0; key < keyCount; key++) this.#set(`k${key}`, Math.floor(length), 0)
    }
  }

  #delete(): void {
    const share = [0.3, 0.7, 1][this.#below(3)] ?? 0
    for (const key of [...this.#model.keys()]) {
      if (this.#random() >= share) continue
      if (!this.#store.delete(key)) throw new Error(`${key} was not there`)
      this.#model.delete(key)
      this.#checkMemory()
    }
  }

  #expire(): void {
    const slices: string[][] = Array.from({ length: SLICES }, () => [])
    for (const [key, { expiresAtMs }] of this.#model) {
      if (expiresAtMs !== 0) slices[Math.floor((hashOf(key) / 2 ** 32) * SLICES)]?.push(key)
    }
    for (const [slice, keys] of slices.entries()) {
      this.#store.sweep(slice, EXPIRED_MS)
      for (const key of keys) if (this.#model.get(key)?.expiresAtMs) this.#model.delete(key)
      this.#set(`k${this.#below(1_000)}`, 100, 0)
    }
  }

  #clear(): void {
    this.#store.clear()
    this.#model = new Map()
  }

  #openView(): void {
    const { bytes } = this.#store
    this.#views.push({ view: this.#store.view(), items: new Map(this.#model), bytes })
    this.#viewBytes += bytes
  }

  #closeView(): void {
    const [closed] = this.#views.splice(this.#below(this.#views.length), 1)
    if (!closed) return
    strictEqual(closed.view.count, closed.items.size)
    for (const found of closed.view) {
      const value = found.bytes.subarray(found.valueStart, found.valueEnd)
      checkOne(found.key, value, closed.items)
    }
    closed.view.close()
    this.#viewBytes -= closed.bytes
  }

  #set(key: string, length: number, expiresAtMs: number): void {
    const start = this.#below(PATTERN.length - length)
    const value = PATTERN.subarray(start, start + length)
    const casUnique = ++this.#casUnique
    const fields = { flags: 0, expiresAtMs, casUnique, marks: 0, isFetched: false, accessedS: 0 }
    this.#store.set(key, { ...fields, value })
    this.#model.set(key, { start, length, expiresAtMs })
    this.#checkMemory()
  }

  #idle(): void {
    for (const endMs = this.#nowMs + 10_000; this.#nowMs < endMs;) {
      if (!this.#store.shrink(this.#nowMs)) this.#nowMs += 250
    }
    if (this.#views.length === 0) this.#neededBytes = 0
    this.#checkMemory()
  }

  #checkMemory(): void {
    const { heldBytes, bytes } = this.#store
    this.#neededBytes = Math.max(this.#neededBytes, bytes + this.#viewBytes)
    const ratio = (heldBytes - FLOOR_BYTES) / this.#neededBytes
    if (ratio > this.worstRatio) this.worstRatio = ratio
    if (ratio > RATIO) throw new Error(`${heldBytes} bytes are held for ${this.#neededBytes}`)
  }

  #checkSome(): void {
    strictEqual(this.#store.count, this.#model.size)
    for (let at = 0; at < 1_000; at++) {
      const key = `k${this.#below(2 * this.#model.size)}`
      const value = this.#store.get(key)?.value
      if (value) checkOne(key, value, this.#model)
      else strictEqual(this.#model.has(key), false)
    }
  }
}

function checkAll(store: ItemStore, model: Model): void {
  strictEqual(store.count, model.size)
  let bytes = 0
  for (const [key, { value }] of store) {
    checkOne(key, value, model)
    bytes += itemBytes(key.length, value.length)
  }
  strictEqual(store.bytes, bytes)
}

function checkOne(key: string, value: Buffer, model: Model): void {
  const { start, length } = model.get(key) ?? { start: 0, length: -1 }
  if (length !== value.length || PATTERN.compare(value, 0, length, start, start + length) !== 0) {
    throw new Error(`${key} is not what was written`)
  }
}
