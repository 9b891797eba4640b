import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { readOnlyDisk } from '../../../../src/io/read-only-disk.ts'
import { checkedLine, crcHex } from '../../../../src/protocol/checked-line.ts'
import { keyWord } from '../../../../src/protocol/commands/commands.ts'
import {
  ItemStore,
  type KeystoreItem,
  STALE,
  type StoredItem,
  WON,
} from '../../../../src/server/keystore/item-store.ts'
import {
  KeystoreCorruptError,
  type KeystoreHeader,
  readKeystore,
  readKeystoreHeader,
  writeKeystore,
} from '../../../../src/server/keystore/keystore-file.ts'
import {
  CRASH_POLICIES,
  emptyDisk,
  KEEP,
  LOSE,
  MemoryDisk,
} from '../../../support/io/memory-disk.ts'
import { foundItems, item, type KeyedItem } from '../../../support/server/keystore/found-items.ts'

const DIRECTORY = 'data/groups/0'
const PATH = `${DIRECTORY}/keystore`

const UNUSED = { isFetched: false, accessedS: 0 }

type Items = readonly KeyedItem[]

const HEADER: KeystoreHeader = {
  format: 3,
  clusterId: 'cluster-1',
  group: 0,
  index: 42,
  term: 3,
  timeMs: 1_700_000_000_123,
  flushAtMs: 1_700_000_005_000,
  config: {
    members: [
      { id: 'aé', voter: true, cip: '10.0.0.1', cport: 7001, sip: 'a b', sport: 6001 },
      { id: 'b', voter: false, cip: '::1', cport: 7002, sip: '::1', sport: 6002 },
    ],
    floor: 2,
  },
}

function write(disk: MemoryDisk, header: KeystoreHeader, items: Items): Promise<number> {
  return writeKeystore(disk, DIRECTORY, header, foundItems(items))
}

async function written(items: Items, header = HEADER): Promise<MemoryDisk> {
  const disk = await emptyDisk(DIRECTORY)
  await write(disk, header, items)
  return disk
}

async function read(disk: MemoryDisk) {
  const items: [string, KeystoreItem][] = []
  const header = await readKeystore(disk, PATH, (key, item) => items.push([key, item]))
  return header && { header, items }
}

const SMALL: Items = [
  ['key', item('hello', { flags: 7, casUnique: 41 })],
  ['empty', item('', { expiresAtMs: 1_700_000_009_000, marks: STALE | WON })],
  ['other', item('end 00000000\n', { flags: 2 ** 32 - 1, casUnique: 2n ** 64n - 1n })],
]

test('a missing file reads as null', async () => {
  expect(await read(await emptyDisk(DIRECTORY))).toBeNull()
  expect(await read(new MemoryDisk())).toBeNull()
})

describe('round trip', () => {
  test('no items', async () => {
    expect(await read(await written([]))).toEqual({ header: HEADER, items: [] })
  })

  test('a few items and the whole header, durably', async () => {
    const disk = await written(SMALL)
    expect(await read(disk)).toEqual({ header: HEADER, items: SMALL })
    expect(await disk.list(DIRECTORY)).toEqual(['keystore'])
    expect(await read(disk.crash(LOSE))).toEqual({ header: HEADER, items: SMALL })
  })

  test('arbitrary binary keys and values', async () => {
    // With a blank or a newline they are written in base64, as the command that had them.
    const key = fc
      .oneof(
        fc.uint8Array({ minLength: 1, maxLength: 250 }),
        fc.uint8Array({ minLength: 1, maxLength: 4 }),
      )
      .map((bytes) => Buffer.from(bytes).toString('latin1'))
      .filter((text) => keyWord(text)[0].length <= 250)
    const value = fc.uint8Array({ maxLength: 600 }).map((bytes) => Buffer.from(bytes))
    const casUnique = fc.oneof(fc.maxSafeNat(), fc.bigInt({ min: 2n ** 53n, max: 2n ** 64n - 1n }))
    const fields = fc.record({
      flags: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
      expiresAtMs: fc.maxSafeNat(),
      casUnique,
      marks: fc.constantFrom(0, STALE, WON, STALE | WON),
      value,
    })
    const property = fc.asyncProperty(fc.array(fc.tuple(key, fields)), async (items) => {
      const got = await read(await written(items))
      expect(got?.items).toEqual(items)
      expect(got?.header).toEqual(HEADER)
    })
    await fc.assert(property, { seed: 1, numRuns: 100 })
  })

  test('values that look like the file itself', async () => {
    const file = (await written(SMALL)).bytes(PATH)
    const items: Items = [
      ['a', item(file)],
      ['b', item('\r\n')],
      ['c', item(Buffer.concat([file, file]))],
    ]
    expect((await read(await written(items)))?.items).toEqual(items)
  })

  test.each([1, 100, 262_100, 1_048_400])(
    'items of about %d bytes across all buffer boundaries',
    async (size) => {
      const casUniqueOf = (at: number) => (at % 2 === 0 ? at : 2n ** 64n - BigInt(at))
      const count = Math.min(20_000, Math.ceil(3_000_000 / size))
      const items: Items = Array.from({ length: count }, (_, at) => [
        `key${at}`,
        item(Buffer.alloc(size + (at % 200), at), { casUnique: casUniqueOf(at) }),
      ])
      const got = await read(await written(items))
      expect(got?.items.length).toBe(count)
      const isSame = got?.items.every(([key, { casUnique, value }], at) => {
        const wanted = items[at]?.[1].value
        return key === `key${at}` && casUnique === casUniqueOf(at) && wanted && value.equals(wanted)
      })
      expect(isSame).toBe(true)
    },
  )

  test('a store survives a round trip through the file', async () => {
    const store = new ItemStore()
    for (let at = 0; at < 10_000; at++) {
      store.set(`key${at}`, { ...item(`value${at}`, { flags: at, marks: at % 4 }), ...UNUSED })
    }
    const disk = await emptyDisk(DIRECTORY)
    await writeKeystore(disk, DIRECTORY, HEADER, store.view())
    const loaded = new ItemStore()
    await readKeystore(disk, PATH, (key, each) => loaded.set(key, { ...each, ...UNUSED }))
    expect(new Map(loaded)).toEqual(new Map(store))
  })

  test('the file holds the state from when writing began', async () => {
    const store = new ItemStore()
    const [a, b] = ['a', 'b'].map((text) => ({ ...item(text.repeat(200)), ...UNUSED })) as [
      StoredItem,
      StoredItem,
    ]
    for (let at = 0; at < 5000; at++) store.set(`key${at}`, a)
    const disk = await emptyDisk(DIRECTORY)
    disk.onMutation = ({ kind }) => {
      if (kind !== 'write') return
      for (let at = 0; at < 5000; at++) store.set(`key${at}`, b)
      store.set(`new${disk.mutationCount}`, b)
      store.delete(`key${disk.mutationCount}`)
    }
    await writeKeystore(disk, DIRECTORY, HEADER, store.view())
    const got = await read(disk)
    expect(new Set(got?.items.map(([key]) => key)).size).toBe(5000)
    const values = got?.items.map(([, { value }]) => value.toString())
    expect(new Set(values)).toEqual(new Set(['a'.repeat(200)]))
  })

  test('values of any size', async () => {
    const items: Items = [
      ['a', item(Buffer.alloc(1_000_000, 'a'))],
      ['b', item('b')],
      ['c', item(Buffer.alloc(5_000_000, 'c'))],
    ]
    const got = await read(await written(items))
    const isSame = items.map(([, { value }], at) => got?.items[at]?.[1].value.equals(value))
    expect(isSame).toEqual([true, true, true])
  })

  test('long values are written in few calls, and synced every few megabytes', async () => {
    const disk = await emptyDisk(DIRECTORY)
    let writeCount = 0
    const unsynced = [0]
    disk.onMutation = ({ kind, bytes }) => {
      if (kind === 'datasync') unsynced.unshift(0)
      if (!bytes) return
      writeCount++
      unsynced[0] = (unsynced[0] ?? 0) + bytes.length
    }
    const items: Items = Array.from({ length: 400 }, (_, at) => [
      `k${at}`,
      item(Buffer.alloc(at % 2 === 0 ? 65_536 : at, `${at},`)),
    ])
    await write(disk, HEADER, items)
    expect(writeCount).toBeLessThan(20)
    expect(Math.max(...unsynced)).toBeLessThanOrEqual(5 * 1024 * 1024)
    const got = await read(disk)
    expect(items.every(([, { value }], at) => got?.items[at]?.[1].value.equals(value))).toBe(true)
  })

  test('write buffers are bounded for any content', async () => {
    const disk = await emptyDisk(DIRECTORY)
    const lengths: number[] = []
    disk.onMutation = ({ bytes }) => lengths.push(bytes?.length ?? 0)
    const items: Items = Array.from({ length: 20_000 }, (_, at) => [`k${at}`, item('x'.repeat(99))])
    await write(disk, HEADER, items)
    expect(lengths.length).toBeGreaterThan(10)
    expect(Math.max(...lengths)).toBeLessThanOrEqual(256 * 1024)

    lengths.length = 0
    await write(disk, HEADER, [['large', item('x'.repeat(1_000_000))], ...items])
    expect(lengths.filter((length) => length > 256 * 1024)).toHaveLength(1)
  })
})

const configJson = JSON.stringify(HEADER.config)

/** A file of such a first line and such lines of items. */
function fileOf(first: string, lines: string): Buffer {
  const text = Buffer.concat([Buffer.from(checkedLine(first)), Buffer.from(lines, 'latin1')])
  return Buffer.concat([text, Buffer.from(`end ${crcHex(crc32(text))}\n`)])
}

const FORMAT_1 = fileOf(
  `keystore 1 cluster-1 0 42 3 1700000000123 2 ${configJson}`,
  'key 7 0 41 5\r\nhello\r\nb 0 1700000009000 1 0\r\n\r\n',
)
const MARKED_LINES = 'key 7 0 41 3 5\r\nhello\r\nb 0 1700000009000 18446744073709551615 0 0\r\n\r\n'
const [FORMAT_2, FORMAT_3] = [2, 3].map((format) =>
  fileOf(
    `keystore ${format} cluster-1 0 42 3 1700000000123 1700000005000 2 ${configJson}`,
    MARKED_LINES,
  ),
) as [Buffer, Buffer]

async function withFile(file: Buffer): Promise<MemoryDisk> {
  const disk = await emptyDisk(DIRECTORY)
  disk.put(PATH, file)
  return disk
}

describe('formats', () => {
  const MARKED: Items = [
    ['key', item('hello', { flags: 7, casUnique: 41, marks: STALE | WON })],
    ['b', item('', { expiresAtMs: 1_700_000_009_000, casUnique: 2n ** 64n - 1n })],
  ]

  test('format 3 is written, even under a header that was read in another format', async () => {
    const disk = await written(MARKED, { ...HEADER, format: 2 })
    expect(disk.bytes(PATH).toString()).toBe(FORMAT_3.toString())
  })

  test('format 2 is read with its pending flush, item state bits and 64-bit CAS uniques', async () => {
    const header = { ...HEADER, format: 2 }
    expect(await read(await withFile(FORMAT_2))).toEqual({ header, items: MARKED })
  })

  test('format 1 is read with no state bits and no pending flush', async () => {
    const header = { ...HEADER, format: 1, flushAtMs: 0 }
    const items = [
      ['key', item('hello', { flags: 7, casUnique: 41 })],
      ['b', item('', { expiresAtMs: 1_700_000_009_000 })],
    ]
    const disk = await withFile(FORMAT_1)
    expect(await read(disk)).toEqual({ header, items })
    expect(await readKeystoreHeader(disk, PATH)).toEqual(header)
  })

  test.each([
    ['an unknown format', `keystore 4 cluster-1 0 42 3 5 0 0 ${configJson}`, ''],
    ['a number too few', `keystore 2 cluster-1 0 42 3 5 0 ${configJson}`, ''],
    ['a number too many', `keystore 1 cluster-1 0 42 3 5 0 0 ${configJson}`, ''],
    ['a first line of other words', 'keystore 2 cluster-1', ''],
    ['invalid state bits', `keystore 2 c 0 42 3 5 0 1 ${configJson}`, 'k 0 0 1 256 0\r\n\r\n'],
    ['an invalid base64 key', `keystore 2 c 0 42 3 5 0 1 ${configJson}`, 'k 0 0 1 128 0\r\n\r\n'],
    [
      'a key in base64 that needs none',
      `keystore 2 c 0 42 3 5 0 1 ${configJson}`,
      'YWI= 0 0 1 128 0\r\n\r\n',
    ],
    [
      'a CAS unique past 2^64',
      `keystore 2 c 0 42 3 5 0 1 ${configJson}`,
      `k 0 0 ${2n ** 64n} 0 0\r\n\r\n`,
    ],
  ])('a file with %s is corrupt', async (_, first, lines) => {
    const disk = await emptyDisk(DIRECTORY)
    disk.put(PATH, fileOf(first, lines))
    await expect(read(disk)).rejects.toThrow(KeystoreCorruptError)
  })

  test('the header comes with each item', async () => {
    const headers: KeystoreHeader[] = []
    await readKeystore(await written(SMALL), PATH, (_key, _item, header) => headers.push(header))
    expect(headers).toEqual([HEADER, HEADER, HEADER])
  })
})

describe('the first line alone', () => {
  test('is read without the rest', async () => {
    const disk = await written(SMALL)
    const bytes = disk.bytes(PATH)
    disk.put(PATH, bytes.subarray(0, bytes.indexOf('\n') + 1))
    expect(await readKeystoreHeader(disk, PATH)).toEqual(HEADER)
  })

  test('is null for a missing file', async () => {
    expect(await readKeystoreHeader(await emptyDisk(DIRECTORY), PATH)).toBeNull()
  })

  test('is an error if corrupt or truncated', async () => {
    const disk = await written(SMALL)
    const bytes = disk.bytes(PATH)
    disk.put(PATH, bytes.subarray(0, bytes.indexOf('\n')))
    await expect(readKeystoreHeader(disk, PATH)).rejects.toThrow(KeystoreCorruptError)
    disk.put(PATH, bytes)
    disk.flipBit(PATH, 12)
    await expect(readKeystoreHeader(disk, PATH)).rejects.toThrow(KeystoreCorruptError)
  })
})

describe('corruption', () => {
  test.each([
    [1, () => withFile(FORMAT_1)],
    [2, () => withFile(FORMAT_2)],
    [3, () => written(SMALL)],
  ])('of any bit of format %d is detected', async (_, create) => {
    const disk = await create()
    const { length } = disk.bytes(PATH)
    for (let offset = 0; offset < length; offset++) {
      for (let bit = 0; bit < 8; bit++) {
        const damaged = disk.crash(KEEP)
        damaged.flipBit(PATH, offset, bit)
        await expect(read(damaged)).rejects.toThrow(KeystoreCorruptError)
      }
    }
  })

  test('of any significant byte is detected', async () => {
    const disk = await written(SMALL)
    const bytes = disk.bytes(PATH)
    for (let offset = 0; offset < bytes.length; offset++) {
      for (const value of Buffer.from('\0\n\r 09-e\xff', 'latin1')) {
        if (bytes[offset] === value) continue
        const damaged = Buffer.from(bytes)
        damaged[offset] = value
        disk.put(PATH, damaged)
        await expect(read(disk)).rejects.toThrow(KeystoreCorruptError)
      }
    }
  })

  test('by truncation at any point is detected, and the error names the file', async () => {
    const disk = await written(SMALL)
    const bytes = disk.bytes(PATH)
    for (let length = 0; length < bytes.length; length++) {
      disk.put(PATH, bytes.subarray(0, length))
      await expect(read(disk)).rejects.toThrow(KeystoreCorruptError)
      await expect(read(disk)).rejects.toThrow(PATH)
    }
  })

  test('by trailing bytes is detected and reported', async () => {
    const disk = await written(SMALL)
    const bytes = disk.bytes(PATH)
    const { length } = bytes
    for (const [more, byteCount] of [
      [Buffer.from('\n'), '1 byte'],
      [bytes, `${length} bytes`],
      [Buffer.alloc(300_000), '300000 bytes'],
    ] as const) {
      disk.put(PATH, Buffer.concat([bytes, more]))
      await expect(read(disk)).rejects.toThrow(KeystoreCorruptError)
      await expect(read(disk)).rejects.toThrow(
        `${PATH}: ${byteCount} after its end at byte ${length}`,
      )
    }
  })

  test('two items swapped, one missing, one twice', async () => {
    const text = (await written(SMALL)).bytes(PATH).toString('latin1')
    const lines = text.split('\n')
    // Header, then a line and a value an item.
    const [header = '', a = '', av = '', b = '', bv = ''] = lines
    const rest = lines.slice(5)
    for (const changed of [
      [header, b, bv, a, av, ...rest],
      [header, b, bv, ...rest],
      [header, a, av, a, av, b, bv, ...rest],
      [header, a, av, a, av, ...rest],
    ]) {
      const disk = await emptyDisk(DIRECTORY)
      disk.put(PATH, Buffer.from(changed.join('\n'), 'latin1'))
      await expect(read(disk)).rejects.toThrow(KeystoreCorruptError)
    }
  })

  test('in the middle of a large file', async () => {
    const items: Items = Array.from({ length: 3000 }, (_, at) => [
      `key${at}`,
      item(Buffer.alloc(1000, at)),
    ])
    const disk = await written(items)
    const { length } = disk.bytes(PATH)
    for (let at = 1; at < 20; at++) {
      const offset = Math.floor((length * at) / 20)
      disk.flipBit(PATH, offset)
      await expect(read(disk)).rejects.toThrow(KeystoreCorruptError)
      disk.flipBit(PATH, offset)
    }
    expect((await read(disk))?.items).toHaveLength(3000)
  })

  test('of a line ending does not make the rest of the file one line', async () => {
    const bytes = (await written([])).bytes(PATH)
    const zeros = Buffer.alloc(4 * 1024 * 1024)
    for (const start of [0, bytes.indexOf('end ')]) {
      const disk = await emptyDisk(DIRECTORY)
      disk.put(PATH, Buffer.concat([bytes.subarray(0, start), zeros]))
      let readBytes = 0
      const counting = readOnlyDisk(disk, (byteCount) => {
        readBytes += byteCount
      })
      const reading = readKeystore(counting, PATH, () => {})
      await expect(reading).rejects.toThrow(KeystoreCorruptError)
      expect(readBytes).toBeLessThanOrEqual(512 * 1024)
    }
  })
})

describe('replacing', () => {
  const newHeader = { ...HEADER, index: 50 }
  const newItems: Items = [['key', item('x'.repeat(1500), { casUnique: 50 })]]

  test('a crash at any step leaves the complete old or new file', async () => {
    const start = await written(SMALL)
    const found = new Set<number>()
    for (let haltAt = 1, isThrough = false; !isThrough; haltAt++) {
      const disk = start.crash(KEEP)
      disk.haltAt = haltAt
      const writing = write(disk, newHeader, newItems)
      await Promise.race([writing, disk.halted])
      isThrough = disk.mutationCount < haltAt
      for (const policy of [...CRASH_POLICIES, ...CRASH_POLICIES]) {
        const after = disk.crash(policy)
        const got = await read(after)
        if (isThrough) expect(got?.header.index).toBe(50)
        if (got?.header.index === 50) expect(got).toEqual({ header: newHeader, items: newItems })
        else expect(got).toEqual({ header: HEADER, items: SMALL })
        found.add(got?.header.index ?? 0)
        // What it left behind is in nobody's way.
        await write(after, newHeader, newItems)
        expect((await read(after.crash(LOSE)))?.header.index).toBe(50)
        expect(await after.crash(LOSE).list(DIRECTORY)).toEqual(['keystore'])
      }
    }
    expect(found).toEqual(new Set([42, 50]))
  })

  test('a crash at any step of the first write leaves no file or a complete one', async () => {
    const start = await emptyDisk(DIRECTORY)
    for (let haltAt = 1, isThrough = false; !isThrough; haltAt++) {
      const disk = start.crash(KEEP)
      disk.haltAt = haltAt
      const writing = write(disk, newHeader, newItems)
      await Promise.race([writing, disk.halted])
      isThrough = disk.mutationCount < haltAt
      for (const policy of CRASH_POLICIES) {
        const got = await read(disk.crash(policy))
        if (got || isThrough) expect(got).toEqual({ header: newHeader, items: newItems })
      }
    }
  })

  test.each(['create', 'write', 'datasync', 'rename', 'syncDirectory'] as const)(
    'a failed %s rejects and leaves a whole file',
    async (kind) => {
      const disk = await written(SMALL)
      disk.fail(kind)
      const writing = write(disk, newHeader, newItems)
      await expect(writing).rejects.toMatchObject({ code: 'EIO' })
      const got = await read(disk.crash(LOSE))
      expect(got).toEqual({ header: HEADER, items: SMALL })
    },
  )
})
