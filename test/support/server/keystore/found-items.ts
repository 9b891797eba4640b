/** Builds items, and converts between key-item pairs and the `FoundItem`s that views yield. */
import { highWordOf, lowWordOf } from '../../../../src/protocol/cas-unique.ts'
import { viewOf } from '../../../../src/server/keystore/copier.ts'
import { FoundItem, type KeystoreItem } from '../../../../src/server/keystore/item.ts'
import type { ItemsToWrite } from '../../../../src/server/keystore/keystore-file.ts'

export type KeyedItem = readonly [key: string, item: KeystoreItem]

export function item(value: string | Buffer, fields: Partial<KeystoreItem> = {}): KeystoreItem {
  const bytes = typeof value === 'string' ? Buffer.from(value, 'latin1') : value
  return { flags: 0, expiresAtMs: 0, casUnique: 1, marks: 0, ...fields, value: bytes }
}

/** As in a view, each value follows its key, and is valid only until the next item is yielded. */
export function foundItems(pairs: readonly KeyedItem[]): ItemsToWrite {
  return { count: pairs.length, [Symbol.iterator]: () => generate(pairs) }
}

function* generate(pairs: readonly KeyedItem[]): Generator<FoundItem> {
  const found = new FoundItem()
  for (const [key, { flags, expiresAtMs, casUnique, marks, value }] of pairs) {
    found.flags = flags
    found.expiresAtMs = expiresAtMs
    found.marks = marks
    found.casLow = lowWordOf(casUnique)
    found.casHigh = highWordOf(casUnique)
    found.bytes = Buffer.concat([Buffer.from(key, 'latin1'), value])
    found.view = viewOf(found.bytes)
    found.valueStart = key.length
    found.valueEnd = found.bytes.length
    yield found
    found.bytes.fill('x')
  }
}

export function* keyedItems(items: Iterable<FoundItem>): Generator<KeyedItem> {
  for (const found of items) {
    const { key, flags, expiresAtMs, casUnique, marks, bytes, valueStart, valueEnd } = found
    const value = Buffer.from(bytes.subarray(valueStart, valueEnd))
    yield [key, { flags, expiresAtMs, casUnique, marks, value }]
  }
}
