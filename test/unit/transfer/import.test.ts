/** What an import stores, where it stops, and where it resumes. */

import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { regularFilesOnly } from '../../../bin/lib/destination.ts'
import { StoreError } from '../../../src/client/errors.ts'
import { keyBytes } from '../../../src/client/key-strings.ts'
import type { DiskFile, Io } from '../../../src/io/io.ts'
import { FileError } from '../../../src/transfer/errors.ts'
import { type Imported, importFile } from '../../../src/transfer/import.ts'
import { exportLine, parseItemLine } from '../../../src/transfer/item-line.ts'
import { FakeClient } from '../../support/bin/client/fake-client.ts'
import { testDirectory } from '../../support/directories.ts'
import { io } from '../../support/processes.ts'

let client: FakeClient
let directory: string
let path: string
let notes: string[]

beforeEach(() => {
  client = new FakeClient()
  directory = testDirectory()
  path = join(directory, 'items.jsonl')
  notes = []
})

interface Setting {
  readonly io?: Io
  readonly cluster?: string
  readonly signal?: AbortSignal
}

async function importIt(setting: Setting = {}): Promise<Imported> {
  let byteCount = 0
  let expectedBytes = 0
  const imported = await importFile({
    client,
    io,
    checkpointDisk: regularFilesOnly(io.disk),
    path,
    cluster: 'c1',
    signal: new AbortController().signal,
    onBegin: (from, totalBytes) => {
      notes.push(`behind line ${from.lines}`)
      expectedBytes = totalBytes - from.bytes
    },
    onBytes: (count) => {
      byteCount += count
    },
    onWarning: (message) => notes.push(message),
    ...setting,
  })
  if (imported.isWhole) expect(byteCount).toBe(expectedBytes)
  return imported
}

function writeItems(...items: object[]): void {
  writeFileSync(path, items.map((item) => `${JSON.stringify(item)}\n`).join(''))
}

function numbered(count: number): object[] {
  return Array.from({ length: count }, (_, at) => ({ key: `k${at + 1}`, value: `v${at + 1}` }))
}

const progress = () => JSON.parse(readFileSync(`${path}.progress`, 'utf8'))
const files = () => io.disk.list(directory)
const storedValue = (key: string) => client.items.get(key)?.value.toString()

describe('a line', () => {
  test('round-trips an item with any bytes', () => {
    fc.assert(
      fc.property(
        fc.string({ minLength: 1 }),
        fc.oneof(fc.string().map(Buffer.from), fc.uint8Array().map(Buffer.from)),
        fc.nat(2 ** 31),
        fc.integer({ min: 0, max: 4_102_444_800_000 }),
        (key, value, flags, expiresAtMs) => {
          const bytes = Buffer.from(key).toString('latin1')
          const line = exportLine({ key: bytes, value, flags, expiresAtMs })
          expect(line).not.toContain('\n')
          const text = Buffer.from(key).toString()
          expect(parseItemLine(line)).toMatchObject({ key: text, value, flags, expiresAtMs })
        },
      ),
    )
  })

  test.each([
    ['\xff', '/w=='],
    ['a\tb', 'YQli'],
    ['\x7f', 'fw=='],
  ])('marks a key that is not text: %j', (key, keyBase64) => {
    const line = exportLine({ key, value: Buffer.from('v'), flags: 0, expiresAtMs: 0 })
    expect(line).toBe(JSON.stringify({ keyBase64, value: 'v' }))
    expect(keyBytes(parseItemLine(line).key)).toBe(key)
  })

  test.each([
    ['{', 'it is not JSON'],
    ['{"keyBase64":"?","value":""}', 'its keyBase64 is not base64'],
    ['{"keyBase64":"","value":""}', 'its keyBase64 must have 1 to 250 bytes'],
    ['{"key":"a","keyBase64":"Yg==","value":""}', 'its key and keyBase64 differ'],
    ['{"flags":NaN}', 'it is not JSON: Unexpected token'],
    ['{\0}\0', 'it looks like UTF-16'],
    ['{"key":"k","value":"v","flags":"7"}', 'not "7"'],
    ['[]', 'it is not an object'],
    ['null', 'it is not an object'],
    ['{"value":"v"}', 'it has no key'],
    ['{"key":9007199254740993,"value":"v"}', 'put it in quotes'],
    ['{"key":1.5,"value":"v"}', 'put it in quotes'],
    ['{"key":"k","value":null}', 'it needs either value or base64'],
    ['{"key":"k"}', 'it needs either value or base64'],
    ['{"key":"k","value":"v","base64":"dg=="}', 'it needs either value or base64'],
    ['{"key":"k","value":5}', 'its value is not a string'],
    ['{"key":"k","base64":"%"}', 'its base64 is not base64'],
    ['{"key":"k","value":"v","flags":-1}', 'flags must be a number from 0 to 4294967295'],
    ['{"key":"k","value":"v","expiresAt":"soon"}', 'expiresAt must be a time like'],
    ['{"key":"k","value":"v","expiresAt":"5"}', 'expiresAt must be a time like'],
    ['{"key":"k","value":"v","expiresAt":"in 2030"}', 'expiresAt must be a time like'],
    ['{"key":"k","value":"v","expiresAt":"2030-02-30T00:00:00Z"}', 'expiresAt must be a time like'],
    ['{"key":"k","value":"v","ttl":5}', 'no such field: ttl'],
    ['{"key":"k","value":"a\\ud83db"}', 'its value has \\ud83d, which is half of a character'],
    ['{"key":"\\udc00","value":"v"}', 'its key has \\udc00, which is half of a character'],
    ['{"key":"k","value":"\\\\\\":\\"","key" :"l"}', 'it has a field twice'],
  ])('%s: %s', (line, why) => {
    expect(() => parseItemLine(line)).toThrow(why)
  })
})

test.each([
  '2030-12-31',
  '2030-12-31T23:59Z',
  '2030-12-31 23:59:59.123456+01:00',
  '+275760-09-13T00:00:00.000Z',
  'Tue, 31 Dec 2030 23:59:59 GMT',
])('expiresAt may be %s', (expiresAt) => {
  const line = JSON.stringify({ key: 'k', value: 'v":"', expiresAt })
  expect(parseItemLine(line).expiresAtMs).toBe(Date.parse(expiresAt))
})

test.each([
  ['2030-03-04 10:30:00+00', '10:30:00.000'],
  ['2030-03-04 10:30:00.25-05', '15:30:00.250'],
  ['2030-03-04T10:30:00,5+0530', '05:00:00.500'],
  ['2030-03-04 10:30:00 UTC', '10:30:00.000'],
])('expiresAt %s is %s in UTC', (expiresAt, time) => {
  const line = JSON.stringify({ key: 'k', value: 'v', expiresAt })
  const { expiresAtMs } = parseItemLine(line, () => expect.unreachable())
  expect(expiresAtMs).toBe(Date.parse(`2030-03-04T${time}Z`))
})

test('times without a zone are UTC in any local zone, with one warning', async () => {
  vi.stubEnv('TZ', 'Asia/Tokyo')
  onTestFinished(() => void vi.unstubAllEnvs())
  const times = ['2130-03-04T00:00Z', '2130-03-04 00:00:00', '2130-03-04', '2130-03-04T00:00']
  writeItems(...times.map((expiresAt, key) => ({ key: `${key}`, value: 'v', expiresAt })))
  await importIt()
  const stored = [...client.items.values()].map(({ expiresAt }) => expiresAt?.toISOString())
  expect(stored).toEqual(times.map(() => '2130-03-04T00:00:00.000Z'))
  expect(notes.slice(1)).toEqual([expect.stringMatching(/line 2: expiresAt has no time zone.*UTC/)])
})

test('null counts as missing, and an integer is a key', () => {
  const line = '{"key":17,"value":"v","base64":null,"flags":null,"expiresAt":null}'
  expect(parseItemLine(line)).toEqual({
    key: '17',
    value: Buffer.from('v'),
    flags: 0,
    expiresAtMs: 0,
  })
})

test('pretty-printed objects are imported, and the import resumes after an error', async () => {
  const items = [...numbered(2), { key: 'bad' }, { key: 'last', value: '}\n{' }]
  const text = items.map((item) => `${JSON.stringify(item, null, 2)}\r\n`).join('')
  writeFileSync(path, text)
  await expect(importIt()).rejects.toThrow('line 9, item 3: it needs either value or base64')
  const repaired = text.replace('"bad"', '"good", "value": ""')
  writeFileSync(path, repaired.slice(0, -3))
  await expect(importIt()).rejects.toThrow('line 12: the object that begins here has no end')
  writeFileSync(path, repaired)
  expect(await importIt()).toMatchObject({ lines: 4, isWhole: true })
  expect(notes).toEqual(['behind line 0', 'behind line 2', 'behind line 3'])
  expect([...client.items.keys()]).toEqual(['k1', 'k2', 'good', 'last'])
  expect(storedValue('last')).toBe('}\n{')
})

test('stores the items and skips expired ones', async () => {
  const soon = new Date(io.clock.wallMs() + 100_000).toISOString()
  writeItems(
    { key: 'a', value: 'ä' },
    { key: 'b', base64: '/w==', flags: 7, expiresAt: soon },
    { key: 'old', value: 'x', expiresAt: '2001-01-01T00:00:00Z' },
  )
  writeFileSync(path, `\r\n  \n{"key":"last","value":""}`, { flag: 'a' })
  expect(await importIt()).toMatchObject({ lines: 6, expired: 1, isWhole: true })
  expect([...client.items.keys()]).toEqual(['a', 'b', 'last'])
  expect(storedValue('a')).toBe('ä')
  expect(client.items.get('b')).toMatchObject({ value: Buffer.from([0xff]), flags: 7 })
  expect(client.items.get('b')?.expiresAt?.toISOString()).toBe(soon)
  expect(await files()).toEqual(['items.jsonl'])
})

test.each([200, 2_000])(
  'with %i keys, sets run concurrently but stay in order for each key',
  async (keys) => {
    writeItems(
      ...Array.from({ length: 2_000 }, (_, at) => ({ key: `k${at % keys}`, value: `${at}` })),
    )
    const inFlight = new Set<string>()
    let most = 0
    client.onWrite = async (key) => {
      expect(inFlight).not.toContain(key)
      inFlight.add(key)
      most = Math.max(most, inFlight.size)
      await new Promise(setImmediate)
      inFlight.delete(key)
    }
    expect(await importIt()).toMatchObject({ lines: 2_000, isWhole: true })
    expect(most).toBeGreaterThan(100)
    expect(most).toBeLessThanOrEqual(256)
    for (let at = 0; at < keys; at++) expect(storedValue(`k${at}`)).toBe(`${2_000 - keys + at}`)
  },
)

test('an interrupt within a long line stops reading it', async () => {
  const interrupt = new AbortController()
  let readBytes = 0
  const endless = {
    read: async (offset: number, length: number) => {
      if (offset === 0) return Buffer.from('{"key":"k","value":"v"}\n')
      readBytes += length
      if (readBytes > 1_000_000) interrupt.abort()
      return Buffer.alloc(length, 'x')
    },
    size: async () => 2 ** 40,
    close: async () => {},
  }
  const open: Io['disk']['open'] = async (name, options) =>
    name === path ? (endless as unknown as DiskFile) : io.disk.open(name, options)
  const setting = { io: { ...io, disk: { ...io.disk, open } }, signal: interrupt.signal }
  expect(await importIt(setting)).toMatchObject({ lines: 1, isWhole: false })
  expect(readBytes).toBeLessThan(1_500_000)
})

test('one array of objects is imported, and an error names line and item', async () => {
  const items = numbered(300)
  const text = JSON.stringify([...items, { key: 'bad' }, { key: 'last', value: 'v' }], null, 2)
  writeFileSync(path, text)
  const bad = 'line 1202, item 301: it needs either value or base64'
  await expect(importIt()).rejects.toThrow(`${path}: ${bad}`)
  await expect(importIt()).rejects.toThrow(bad)
  expect(client.items.size).toBe(300)
  expect(notes).toEqual(['behind line 0', 'behind line 300'])
  writeFileSync(path, text.replace('"bad"', '"good", "value": ""'))
  expect(await importIt()).toMatchObject({ lines: 302, isWhole: true })
  expect(client.items.size).toBe(302)
  expect(await files()).toEqual(['items.jsonl'])
})

test('an array is imported after a version that knew only lines has refused it', async () => {
  writeFileSync(path, '\n[{"key":"k","value":"v"}]')
  const checkpoint = { cluster: 'c1', lines: 1, bytes: 1, crc: crc32('\n'), expired: 0 }
  writeFileSync(`${path}.progress`, JSON.stringify(checkpoint))
  expect(await importIt()).toMatchObject({ lines: 1, isWhole: true })
  expect(storedValue('k')).toBe('v')
})

test('a file that Windows wrote in UTF-16 is imported, and resumes', async () => {
  const lines = ['ä', '🙂'].map((value, at) => `${JSON.stringify({ key: `k${at}`, value })}\r\n`)
  writeFileSync(path, `\ufeff${lines.join('')}{"key":"k"}\r\n`, 'utf16le')
  for (const _ of [1, 2])
    await expect(importIt()).rejects.toThrow('line 3: it needs either value or base64')
  expect(notes).toEqual(['behind line 0', 'behind line 2'])
  expect([storedValue('k0'), storedValue('k1')]).toEqual(['ä', '🙂'])
})

test.each([
  ['half a character', Buffer.from('\ufeff{"key":"k","value":"\ud800"}', 'utf16le')],
  [
    'its last byte missing',
    Buffer.from('\ufeff{"key":"k","value":"v"}\n', 'utf16le').subarray(0, -1),
  ],
])('UTF-16 with %s is refused', async (_, bytes) => {
  writeFileSync(path, bytes)
  await expect(importIt()).rejects.toThrow(`${path} is not text in UTF-8`)
  expect(client.items.size).toBe(0)
})

test('an interrupt waits only briefly if no server answers', async () => {
  writeItems(...numbered(2))
  const interrupt = new AbortController()
  client.onWrite = (_key, { signal }) =>
    new Promise((_, reject) => {
      signal?.addEventListener('abort', () => reject(new StoreError('aborted', 'ended')))
      interrupt.abort()
    })
  expect(await importIt({ signal: interrupt.signal })).toMatchObject({ lines: 0, isWhole: false })
  expect(progress().lines).toBe(0)
})

test('an interrupt waits for writes in flight, and the next import resumes from there', async () => {
  writeItems(...numbered(1_000))
  const interrupt = new AbortController()
  client.onWrite = async (key) => {
    if (key === 'k300') interrupt.abort()
    await new Promise(setImmediate)
  }
  const { lines, isWhole } = await importIt({ signal: interrupt.signal })
  expect(isWhole).toBe(false)
  expect(lines).toBeGreaterThanOrEqual(300)
  expect(lines).toBeLessThan(1_000)
  expect(client.items.size).toBe(lines)
  expect(progress()).toMatchObject({ cluster: 'c1', lines })

  client.items.clear()
  expect(await importIt()).toMatchObject({ lines: 1_000, isWhole: true })
  expect(notes).toEqual(['behind line 0', `behind line ${lines}`])
  expect([...client.items.keys()][0]).toBe(`k${lines + 1}`)
  expect(client.items.size).toBe(1_000 - lines)
  expect(await files()).toEqual(['items.jsonl'])
})

test('a failed line is named, and no line after a gap counts as stored', async () => {
  writeItems(...numbered(1_000))
  client.onWrite = (key) => {
    if (key === 'k500') throw new StoreError('tooLarge', 'too large')
  }
  await expect(importIt()).rejects.toMatchObject({
    code: 'tooLarge',
    message: `${path}: line 500: too large`,
  })
  expect(progress()).toMatchObject({ lines: 499 })
  client.onWrite = () => {}
  expect(await importIt()).toMatchObject({ lines: 1_000 })
  expect(client.items.size).toBe(1_000)
})

test('an unparsable line is named, and all earlier lines are stored', async () => {
  writeItems(...numbered(20))
  const whole = readFileSync(path, 'utf8')
  writeFileSync(path, whole.replace('"value":"v15"', '"value":15'))
  await expect(importIt()).rejects.toThrow(`${path}: line 15: its value is not a string`)
  expect(client.items.size).toBe(14)
  expect(progress()).toMatchObject({ lines: 14 })
  // The line may be mended: what counts as stored is unchanged.
  writeFileSync(path, whole)
  expect(await importIt()).toMatchObject({ lines: 20 })
  expect(notes.at(-1)).toBe('behind line 14')
})

/** Its pauses are over at once, and its clock says so. */
function withoutWaiting(): Io {
  let nowMs = 0
  return {
    ...io,
    clock: { ...io.clock, monotonicMs: () => nowMs },
    timers: {
      ...io.timers,
      after(delayMs, fn) {
        nowMs += delayMs
        setImmediate(fn)
        return { cancel() {} }
      },
    },
  }
}

test('a line with invalid UTF-8 is not stored as a different item', async () => {
  writeItems(...numbered(3))
  writeFileSync(
    path,
    readFileSync(path).map((byte) => (byte === 0x32 ? 0xff : byte)),
  )
  await expect(importIt()).rejects.toThrow(`${path}: line 2: it is not UTF-8`)
  expect([...client.items.keys()]).toEqual(['k1'])
})

test('transient failures are retried for a bounded time', async () => {
  writeItems(...numbered(10))
  const waiting = withoutWaiting()
  let failures = 0
  client.onWrite = (key) => {
    if (key === 'k3' && failures++ < 5) throw new StoreError('unknown', 'outcome unknown')
  }
  expect(await importIt({ io: waiting })).toMatchObject({ lines: 10 })
  expect(failures).toBe(6)
  client.onWrite = (key) => {
    if (key === 'k3') throw new StoreError('unreachable', 'nobody')
  }
  await expect(importIt({ io: waiting })).rejects.toMatchObject({ code: 'unreachable' })
  expect(waiting.clock.monotonicMs()).toBeGreaterThan(30_000)
})

describe('a line that was retried after an unknown outcome', () => {
  test('keeps the same command from setting a later line of its key', async () => {
    writeItems(...numbered(3), { key: 'k2', value: 'later' }, { key: 'k5', value: 'v5' })
    let failures = 0
    client.onWrite = (key) => {
      if (key === 'k2' && failures++ < 1) throw new StoreError('unknown', 'outcome unknown')
    }
    await expect(importIt({ io: withoutWaiting() })).rejects.toMatchObject({
      code: 'unknown',
      definite: false,
      message: `${path}: line 4: not set: line 2 has the same key and was sent again after an attempt with an unknown outcome, which may still take effect: when raftcached status shows no unresponsive server, run the same command to resume`,
    })
    expect(storedValue('k2')).toBe('v2')
    expect(progress()).toMatchObject({ lines: 3 })
    expect(await importIt()).toMatchObject({ lines: 5, isWhole: true })
    expect(storedValue('k2')).toBe('later')
  })

  test('fails with an unknown outcome, whatever the last error was', async () => {
    writeItems(...numbered(3))
    let failures = 0
    client.onWrite = (key) => {
      if (key !== 'k2') return
      if (failures++ === 0) throw new StoreError('timeout', 'no answer')
      throw new StoreError('noRoom', 'no room')
    }
    await expect(importIt({ io: withoutWaiting() })).rejects.toMatchObject({
      code: 'unknown',
      definite: false,
      message: `${path}: line 2: no room; an earlier attempt may have taken effect`,
    })
  })

  test('is not affected if the first attempt definitely failed', async () => {
    writeItems(...numbered(3), { key: 'k2', value: 'later' })
    let failures = 0
    client.onWrite = (key) => {
      if (key === 'k2' && failures++ < 1) throw new StoreError('timeout', 'not sent', true)
    }
    expect(await importIt({ io: withoutWaiting() })).toMatchObject({ lines: 4, isWhole: true })
    expect(storedValue('k2')).toBe('later')
  })
})

describe('a checkpoint is refused', () => {
  beforeEach(async () => {
    writeItems(...numbered(20))
    client.onWrite = (key) => {
      if (key === 'k11') throw new StoreError('noRoom', 'no room')
    }
    await expect(importIt()).rejects.toThrow('no room')
    client.onWrite = () => {}
  })

  test('for another cluster', async () => {
    await expect(importIt({ cluster: 'c2' })).rejects.toThrow('.progress belongs to cluster c1')
  })

  test('for a file whose lines before it changed, or are gone', async () => {
    const whole = readFileSync(path, 'utf8')
    writeFileSync(path, whole.replace('v3', 'v4'))
    await expect(importIt()).rejects.toThrow('has changed since')
    writeFileSync(path, whole.slice(0, 50))
    await expect(importIt()).rejects.toThrow('has changed since')
  })

  test('if it is corrupt', async () => {
    writeFileSync(`${path}.progress`, '{"lines":')
    await expect(importIt()).rejects.toThrow('is corrupt: remove it')
  })
})

test('a held lock is left alone, with a warning', async () => {
  writeItems(...numbered(2))
  for (const key of ['k1', 'k2']) await client.set(key, 'before')
  client.locks = new Set(['k1'])
  expect(await importIt()).toMatchObject({ lines: 2, isWhole: true })
  expect([storedValue('k1'), storedValue('k2')]).toEqual(['before', 'v2'])
  expect(notes).toContain(`${path}: line 1: skipped, because k1 is a held lock`)
})

test('a checkpoint does not replace a device', async () => {
  writeItems(...numbered(2))
  symlinkSync('/dev/null', `${path}.progress`)
  await expect(importIt()).rejects.toThrow(`${path}.progress is not a regular file`)
})

test('a missing file', async () => {
  await expect(importIt()).rejects.toThrow(`${path} does not exist`)
})

test('an expiry thousands of years ahead is preserved', async () => {
  const expiresAt = '+200000-01-01T00:00:00.000Z'
  writeItems({ key: 'k', value: 'v', expiresAt })
  await importIt()
  expect(client.items.get('k')?.expiresAt?.toISOString()).toBe(expiresAt)
})

test('a directory is refused as such, and nothing is written beside it', async () => {
  path = join(directory, 'folder')
  await io.disk.makeDirectory(path)
  await expect(importIt()).rejects.toThrow(FileError)
  expect(await files()).toEqual(['folder'])
})
