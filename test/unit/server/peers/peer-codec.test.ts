import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { encodeFrame, type Frame, FrameDecoder } from '../../../../src/protocol/cluster/frames.ts'
import { parseObject } from '../../../../src/protocol/cluster/shape.ts'
import type { ItemReply } from '../../../../src/protocol/memcached/replies.ts'
import { LogEntry, RecordReader, RecordWriter } from '../../../../src/server/log/record.ts'
import { isDatagram, PeerCodec } from '../../../../src/server/peers/peer-codec.ts'
import { lineOf, messageIn } from '../../../../src/server/peers/peer-lines.ts'
import type {
  ForwardResp,
  Notice,
  PeerMessage,
} from '../../../../src/server/peers/peer-messages.ts'
import { encodeOutcome } from '../../../../src/server/peers/peer-outcomes.ts'
import { type Append, PENDING_KEYS_MAX } from '../../../../src/server/raft/messages.ts'
import type { Config } from '../../../../src/server/raft/types.ts'

const CLUSTER = 'c0ffee'
const GROUP = 0

/** Can also encode frames as the releases do until they have their peer's hello: all in JSON. */
class TestCodec extends PeerCodec {
  readonly #envelope: object

  constructor(cluster: string, group: number) {
    super(cluster, group, new RecordReader(cluster))
    this.#envelope = { cluster, group }
  }

  frameOf(message: PeerMessage, hasLines: boolean): Buffer[] {
    const frame = this.encodeFrame(message)
    if (hasLines || lineOf(message) === null) return frame
    const header: Record<string, unknown> = { ...this.#envelope, ...message, entries: undefined }
    if (message.type === 'forward') {
      header.requests = message.requests.map(({ id, command }) => ({ id, bytes: command.length }))
    } else if (message.type === 'forwardResp') {
      header.results = message.results.map(({ id, outcome }) => ({
        id,
        outcome: encodeOutcome(outcome),
      }))
    }
    return encodeFrame(JSON.stringify(header), frame.slice(1))
  }
}

const codec = new TestCodec(CLUSTER, GROUP)
const writer = new RecordWriter(CLUSTER)

const CONFIG: Config = {
  floor: 2,
  members: [{ id: 'a', voter: true, cip: '::1', cport: 1, sip: 'hôte', sport: 2 }],
}

const SET = Buffer.from('set k 1 2 4\r\n\x00\xff\r\n\r\n', 'latin1')

const route = { from: 'a', to: 'b', term: 7 } as const
const last = { term: 6, index: 41 } as const
const holder = 2 ** 48 + 5

const LISTED = {
  key: 'k\n\xe9',
  flags: 2 ** 32 - 1,
  expiresAtMs: 1_750_000_000_000,
  cas: `${2n ** 64n - 1n}`,
  isFetched: true,
  accessedS: 1_750_000_000,
  bytes: 2 ** 20,
}

const DATAGRAMS: readonly PeerMessage[] = [
  { type: 'preVote', ...route, last },
  { type: 'preVoteResp', ...route, granted: true },
  { type: 'vote', ...route, last: { term: 0, index: 0 }, handover: true },
  { type: 'voteResp', ...route, granted: false, wallMs: 1_750_000_000_000 },
  { type: 'heartbeat', ...route, commitIndex: 41, round: 3 },
  { type: 'heartbeatResp', ...route, round: 3 },
  { type: 'quorumLost', ...route, silentMs: 1_020 },
  { type: 'stopping', from: 'a', to: 'b' },
  { type: 'stoppingResp', from: 'a', to: 'b', mayStop: true },
  {
    type: 'condition',
    from: 'a',
    to: 'b',
    room: 'scarce',
    freeBytes: 0,
    keptBytes: 2 ** 28,
    slowForMs: 12,
    owedIndex: 900,
    mendedCount: 1,
  },
]

const LIST = { id: 5, range: [0, 99] } as const
const LISTED_TO = { id: 5, end: 99 } as const
const PULLED = {
  nextFlush: 0,
  nextFlushMs: 0,
  giver: 'c-1',
  last: 'l',
  flush: 3,
  place: 9,
  lines: Buffer.from('load'),
}

const FRAMES: readonly PeerMessage[] = [
  {
    type: 'hello',
    from: 'a',
    to: 'b',
    protocol: 6,
    sip: '10.0.0.1',
    sport: 7_000,
    life: 'ab',
    stream: 3,
  },
  { type: 'append', ...route, prev: last, commitIndex: 40, entries: [] },
  { type: 'append', ...route, prev: last, commitIndex: 40, entries: entriesFrom(42, 3) },
  { type: 'append', ...route, prev: { term: 0, index: 0 }, commitIndex: 0, entries: allKinds() },
  { type: 'appendResp', ...route, matchIndex: 44 },
  { type: 'appendResp', ...route, matchIndex: 0, reject: { index: 41, hint: last } },
  { type: 'timeoutNow', ...route },
  { type: 'list', from: 'a', to: 'b', ...LIST, after: 'k\xff\0', looksMax: 128, isLocal: false },
  { type: 'list', from: 'a', to: 'b', ...LIST, after: null, looksMax: 1, isLocal: true },
  {
    type: 'listResp',
    from: 'a',
    to: 'b',
    ...LISTED_TO,
    failure: 'no leader',
    last: null,
    items: [],
  },
  {
    type: 'listResp',
    from: 'a',
    to: 'b',
    ...LISTED_TO,
    failure: null,
    last: 'k\n',
    items: [LISTED],
  },
  { type: 'uses', from: 'a', to: 'b', first: 7 },
  { type: 'usesResp', from: 'a', to: 'b', range: [7, 9], index: 41, block: Buffer.alloc(8) },
  { type: 'pull', from: 'a', to: 'b', gift: 7, after: null },
  { type: 'pullResp', from: 'a', to: 'b', gift: 7, after: 'k', failure: null, ...PULLED },
  { type: 'confirm', ...route, commitIndex: 41, round: 3 },
  { type: 'confirmResp', ...route, round: 3 },
  { type: 'readIndex', ...route, id: 9 },
  { type: 'readIndexResp', ...route, id: 9, index: 41 },
  { type: 'receipt', ...route, holder, index: 44 },
  { type: 'lease', ...route, holder, index: 44, id: 9 },
  { type: 'leaseResp', ...route, holder, id: 9, floorIndex: 41, ms: 200 },
  { type: 'leaseRecall', ...route, holder },
  { type: 'leaseReturn', ...route, holder },
  { type: 'forward', term: 3, from: 'b', to: 'a', requests: [] },
  {
    type: 'forward',
    term: 3,
    from: 'b',
    to: 'a',
    requests: [
      { id: 1, command: SET },
      { id: 2, command: Buffer.from('delete k\r\n') },
      { id: 3, command: Buffer.alloc(0) },
    ],
  },
  {
    type: 'forwardResp',
    from: 'a',
    to: 'b',
    results: [
      { id: 1, outcome: { kind: 'applied', reply: 'STORED', index: 42 } },
      { id: 2, outcome: { kind: 'notStored', why: 'the log says so' } },
      { id: 3, outcome: { kind: 'unknown', why: 'timed out' } },
      { id: 4, outcome: { kind: 'refused', why: '' } },
      { id: 5, outcome: { kind: 'notStored', why: 'out of disk space', lacks: 'disk' } },
    ],
  },
]

describe('the lines for fills at a follower', () => {
  const ends = { from: 'a', to: 'b' }
  const decode = (line: string) => messageIn(line, ends, Buffer.alloc(0))
  const index = { type: 'readIndexResp', ...route, id: 9, index: 41 } as const
  const pending = { last: { term: 7, index: 43 }, hashes: [0, 2 ** 32 - 1] }
  const forward = { type: 'forward', ...route, requests: [] } as const
  const session = { id: 5, heard: 3, isAgain: false, needsValues: false, epoch: 2 }
  const outcome = { kind: 'applied', reply: 'STORED', index: 42, isProvisional: true } as const

  test.each<[string, PeerMessage]>([
    ['readIndexResp 7 9 41', index],
    ['readIndexResp 7 9 41 43 0 4294967295', { ...index, pending }],
    ['runsAt 7 5 3 0 2', { ...forward, session }],
    ['runsAt 7 5 3 4 2', { ...forward, session: { ...session, acceptsFills: true } }],
    [
      'runsAt 7 5 3 6 2',
      { ...forward, session: { ...session, acceptsFills: true, needsValues: true } },
    ],
  ])('%s', (line, message) => {
    expect(lineOf(message)).toBe(line)
    expect(decode(line)).toEqual(message)
  })

  test('an early reply stays provisional', () => {
    const message: PeerMessage = {
      type: 'forwardResp',
      ...ends,
      session: 5,
      results: [{ id: 1, outcome }],
    }
    expect(decode(lineOf(message) ?? '')).toEqual(message)
  })

  test('a list of pending keys that is empty, malformed or too long is rejected', () => {
    const longest = ' 1'.repeat(PENDING_KEYS_MAX)
    expect(decode(`readIndexResp 7 9 41 43${longest}`)).not.toBeNull()
    for (const hashes of ['', ' x', ' -1', `${longest} 1`]) {
      expect(decode(`readIndexResp 7 9 41 43${hashes}`), hashes).toBeNull()
    }
  })
})

test('batches of a session, and their replies', () => {
  const session = { id: 25_600, heard: 3, isAgain: true, needsValues: true, epoch: 7 }
  const requests = [{ id: 1_024, command: SET }]
  const results = [{ id: 1_024, outcome: { kind: 'applied', reply: 'STORED', index: 42 } as const }]
  const messages: readonly PeerMessage[] = [
    { type: 'forward', term: 3, from: 'b', to: 'a', session, requests },
    {
      type: 'forward',
      term: 3,
      from: 'b',
      to: 'a',
      session: { ...session, isAgain: false },
      requests: [],
    },
    { type: 'forwardResp', from: 'b', to: 'a', session: 25_600, results },
  ]
  for (const message of messages) {
    const payload =
      message.type === 'forward'
        ? Buffer.concat(message.requests.map(({ command }) => command))
        : Buffer.alloc(0)
    expect(messageIn(lineOf(message) ?? '', { from: 'b', to: 'a' }, payload)).toEqual(message)
  }
  for (const line of ['runsAt 3 25600 3 1', 'runsAt 3 25600 x 1 0', 'runsResp x', 'runsResp 1 2']) {
    expect(messageIn(line, { from: 'b', to: 'a' }, Buffer.alloc(0))).toBeNull()
  }
})

describe.each([
  ['JSON', false],
  ['lines', true],
])('in %s', (_title, hasLines) => {
  describe('round trips', () => {
    test.each(DATAGRAMS)('datagram $type', (message) => {
      expect(isDatagram(message)).toBe(true)
      expect(decodeDatagram(codec.encodeDatagram(message, hasLines))).toMatchObject(plain(message))
    })

    test.each(FRAMES)('frame $type', (message) => {
      expect(isDatagram(message)).toBe(false)
      expect(plain(decodeFrame(codec.frameOf(message, hasLines)))).toMatchObject(plain(message))
    })

    test('entries come back byte for byte, with their configuration', () => {
      const entries = allKinds()
      const decoded = decodeFrame(codec.frameOf(append(entries), hasLines)) as Append<LogEntry>
      expect(decoded.entries.map((entry) => entry.record.toString('latin1'))).toEqual(
        entries.map((entry) => entry.record.toString('latin1')),
      )
      expect(decoded.entries.map((entry) => entry.body.toString('latin1'))).toEqual(
        entries.map((entry) => entry.body.toString('latin1')),
      )
      expect(decoded.entries.map((entry) => entry.config)).toEqual([
        undefined,
        CONFIG,
        undefined,
        undefined,
      ])
    })

    test('any commands are forwarded and come back in order', () => {
      const command = fc.uint8Array({ maxLength: 50 }).map((bytes) => Buffer.from(bytes))
      const requests = fc.array(fc.record({ id: fc.nat(), command }), { maxLength: 20 })
      fc.assert(
        fc.property(requests, (list) => {
          const message: PeerMessage = {
            type: 'forward',
            term: 3,
            from: 'b',
            to: 'a',
            requests: list,
          }
          expect(plain(decodeFrame(codec.frameOf(message, hasLines)))).toMatchObject(plain(message))
        }),
      )
    })
  })

  describe('outcomes that describe items', () => {
    const seconds = fc.oneof(fc.constant(-1), fc.nat())
    const item: fc.Arbitrary<ItemReply> = fc.record({
      flags: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
      ttlBeforeS: seconds,
      ttlS: seconds,
      casUnique: fc.oneof(fc.maxSafeNat(), fc.bigInt({ min: 2n ** 53n, max: 2n ** 64n - 1n })),
      valueBytes: fc.nat(),
      marks: fc.constantFrom('', 'W', 'ZX'),
    })
    const applied = fc.record({
      kind: fc.constant('applied' as const),
      reply: fc.constantFrom('VALUE', '18446744073709551615'),
      index: fc.nat(),
      item: fc.option(item, { nil: undefined }),
    })
    const failed = fc.constant({ kind: 'refused' as const, why: 'x' })

    test('come back in order', () => {
      const results = fc.array(fc.record({ id: fc.nat(), outcome: fc.oneof(applied, failed) }))
      fc.assert(
        fc.property(results, (list) => {
          const message: PeerMessage = { type: 'forwardResp', from: 'a', to: 'b', results: list }
          const decoded = decodeFrame(codec.frameOf(message, hasLines)) as ForwardResp
          expect(decoded.results).toEqual(list)
        }),
      )
    })

    const good = { flags: 1, ttlBeforeS: -1, ttlS: 5, casUnique: '7', valueBytes: 2, marks: '' }
    const frame = (items: unknown[]) => {
      const results = items.map((item) => {
        return { id: 1, outcome: { kind: 'applied', reply: 'VALUE', index: 1, item } }
      })
      const envelope = { cluster: CLUSTER, group: GROUP, type: 'forwardResp', from: 'a', to: 'b' }
      return { header: JSON.stringify({ ...envelope, results }), payload: Buffer.alloc(0) }
    }

    test.each([
      ['without a cas unique', { ...good, casUnique: undefined }],
      ['with a cas unique that is a number', { ...good, casUnique: 7 }],
      ['with a cas unique of 65 bits', { ...good, casUnique: '18446744073709551616' }],
      ['with invalid flags', { ...good, flags: -1 }],
      ['with less than no time', { ...good, ttlS: -2 }],
      ['without marks', { ...good, marks: undefined }],
      ['that is not an object', 7],
      ['that is null', null],
    ])('an item %s', (_, item) => {
      expect(decode(frame([good]))).not.toBeNull()
      expect(decode(frame([good, item]))).toBeNull()
    })

    test('include the value for servers of other shards, which support lines', () => {
      const item: ItemReply = { ...good, casUnique: 7, value: Buffer.from('ab') }
      const outcome = { kind: 'applied', reply: 'VALUE', index: 1, item } as const
      const results = [{ id: 1, outcome }]
      const message: PeerMessage = { type: 'forwardResp', from: 'a', to: 'b', results }
      const decoded = decodeFrame(codec.frameOf(message, hasLines)) as ForwardResp
      expect(decoded.results).toEqual([
        {
          id: 1,
          outcome: {
            ...outcome,
            item: hasLines ? item : { ...item, value: undefined },
          },
        },
      ])
    })
  })

  describe('misaddressed messages decode as null', () => {
    const isLine = (message: PeerMessage) => hasLines && lineOf(message) !== null
    const others: readonly [string, TestCodec][] = [
      ['another cluster', new TestCodec('decaf', GROUP)],
      ['another group', new TestCodec(CLUSTER, 1)],
    ]
    for (const [title, other] of others) {
      test.each(DATAGRAMS)(`${title}: datagram $type`, (message) => {
        expect(decodeDatagram(other.encodeDatagram(message, hasLines))).toBeNull()
      })
      // A line says nothing of it: the stream's hello has.
      test.each(FRAMES.filter((message) => !isLine(message)))(
        `${title}: frame $type`,
        (message) => {
          expect(decodeFrame(other.frameOf(message, hasLines))).toBeNull()
        },
      )
    }

    test('records of another cluster in an envelope of this one', () => {
      const entry = new RecordWriter('decaf').createEntry({ term: 6, index: 42 }, 5, {
        kind: 'noop',
      })
      expect(decodeFrame(codec.frameOf(append([entry], 41), hasLines))).toBeNull()
    })

    test.each(DATAGRAMS)('a datagram is not a frame: $type', (message) => {
      expect(decodeFrame(codec.frameOf(message, hasLines))).toBeNull()
    })

    test.each(FRAMES)('a frame is not a datagram: $type', (message) => {
      expect(decodeDatagram(codec.encodeDatagram(message, hasLines))).toBeNull()
    })
  })

  describe('corrupt messages decode as null', () => {
    test('a record with any byte changed', () => {
      const entries = entriesFrom(42, 2)
      const bytes = Buffer.concat(entries.map(({ record }) => record))
      const header = headerOf(append(entries, 41), hasLines)
      expect(decode({ header, payload: bytes })).not.toBeNull()
      for (let at = 0; at < bytes.length; at++) {
        const payload = Buffer.from(bytes)
        payload[at] = (payload[at] ?? 0) ^ 0x01
        expect(decode({ header, payload })).toBeNull()
      }
    })

    test('a payload truncated inside a record', () => {
      const entries = entriesFrom(42, 2)
      const bytes = Buffer.concat(entries.map(({ record }) => record))
      const firstEnd = entries[0]?.record.length ?? 0
      const header = headerOf(append(entries, 41), hasLines)
      for (let end = 0; end < bytes.length; end++) {
        const isBetween = end === 0 || end === firstEnd
        const message = decode({ header, payload: bytes.subarray(0, end) })
        expect(message === null).toBe(!isBetween)
      }
    })

    test('bytes after the last record', () => {
      const header = headerOf(append([], 41), hasLines)
      expect(decode({ header, payload: Buffer.from('x') })).toBeNull()
      expect(decode({ header, payload: Buffer.from('\n') })).toBeNull()
    })

    test('a seal among the records', () => {
      const payload = writer.seal({ index: 42, term: 1, commitIndex: 42, offset: 0 })
      expect(decode({ header: headerOf(append([], 41), hasLines), payload })).toBeNull()
    })

    test('a gap before the first entry', () => {
      expect(decodeFrame(codec.frameOf(append(entriesFrom(43, 1), 41), hasLines))).toBeNull()
    })

    test('a first entry that is not after prev', () => {
      expect(decodeFrame(codec.frameOf(append(entriesFrom(41, 1), 41), hasLines))).toBeNull()
    })

    test('a gap between entries', () => {
      const entries = [...entriesFrom(42, 2), ...entriesFrom(45, 1)]
      expect(decodeFrame(codec.frameOf(append(entries, 41), hasLines))).toBeNull()
    })

    test('a duplicate entry, and entries out of order', () => {
      const [first, second] = entriesFrom(42, 2) as [LogEntry, LogEntry]
      expect(decodeFrame(codec.frameOf(append([first, first], 41), hasLines))).toBeNull()
      expect(decodeFrame(codec.frameOf(append([second, first], 41), hasLines))).toBeNull()
    })

    test('more or fewer forwarded commands than announced', () => {
      const message: PeerMessage = {
        type: 'forward',
        term: 3,
        from: 'b',
        to: 'a',
        requests: [{ id: 1, command: SET }],
      }
      const header = headerOf(message, hasLines)
      expect(decode({ header, payload: SET })).not.toBeNull()
      expect(decode({ header, payload: SET.subarray(1) })).toBeNull()
      expect(decode({ header, payload: Buffer.concat([SET, SET]) })).toBeNull()
      expect(decode({ header, payload: Buffer.alloc(0) })).toBeNull()
    })
  })
})

describe('lines', () => {
  const lined = [...DATAGRAMS, ...FRAMES].filter((message) => lineOf(message) !== null)

  test('encode most messages', () => {
    const types = new Set(lined.map(({ type }) => type))
    expect([...types].sort()).toEqual(
      ['append', 'appendResp', 'confirm', 'confirmResp', 'forward', 'forwardResp'].concat([
        'heartbeat',
        'heartbeatResp',
        'readIndex',
        'readIndexResp',
        'receipt',
      ]),
    )
    for (const message of lined) expect(lineOf(message)).not.toContain('{"from')
  })

  test('a frame is read as a line only after the hello', () => {
    const frame = { header: 'readIndex 7 9', payload: Buffer.alloc(0) }
    expect(codec.decodeFrame(frame, { from: 'a', to: 'b' })).toEqual({
      type: 'readIndex',
      from: 'a',
      to: 'b',
      term: 7,
      id: 9,
    })
    expect(codec.decodeFrame(frame, null)).toBeNull()
  })

  test.each([true, false])('a heartbeat keeps its log time (as a line: %s)', (isLine) => {
    const timeMs = 1_800_000_000_000
    const message = { type: 'heartbeat', ...route, commitIndex: 41, round: 3, timeMs } as const
    const text = codec.encodeDatagram(message, isLine).toString()
    expect(codec.decodeDatagram(text)).toMatchObject(message)
    expect(codec.decodeDatagram(text.replace(`${timeMs}`, '-1'))).toBeNull()
  })

  test.each(lined)('$type with an extra, missing or mistyped word', (message) => {
    const isDatagramLine = isDatagram(message)
    const text = isDatagramLine
      ? codec.encodeDatagram(message, true).toString()
      : headerOf(message, true)
    const payload = Buffer.concat(isDatagramLine ? [] : codec.frameOf(message, true).slice(1))
    const take = (line: string) =>
      isDatagramLine ? codec.decodeDatagram(line) : decode({ header: line, payload })
    expect(take(text)).not.toBeNull()
    const words = text.split(' ')
    expect(take(`${text} x`)).toBeNull()
    expect(take(` ${text}`)).toBeNull()
    if (message.type === 'forwardResp') return
    const extra = message.type === 'heartbeat' ? '1 1' : '1'
    if (message.type !== 'appendResp') expect(take(`${text} ${extra}`)).toBeNull()
    const start = isDatagramLine ? 4 : 0
    for (let at = start; at < words.length; at++) {
      for (const word of ['', '-1', '1.5', 'x', '1e3', '99999999999999999999', ' 1']) {
        expect(take(words.toSpliced(at, 1, word).join(' '))).toBeNull()
      }
      const isOptional = message.type === 'appendResp' || message.type === 'forward'
      if (!isOptional) expect(take(words.slice(0, at).join(' '))).toBeNull()
    }
  })

  test.each([
    '1 2',
    '1',
    '',
    '1 ',
    'x 2 STORED',
    '1 x STORED',
    '1 {}',
    '1 {"kind":"refused"}',
    '-1 2 STORED',
    '1 {"kind":"applied","reply":"x"}',
  ])('an invalid outcome in a line: %j', (outcome) => {
    const good = '1 2 STORED\n2 {"kind":"refused","why":"x"}\n3 4 CLIENT_ERROR of several words'
    const header = (more: string) => ({ header: `forwardResp\n${more}`, payload: Buffer.alloc(0) })
    expect(decode(header(good))).toMatchObject({ results: [{ id: 1 }, { id: 2 }, { id: 3 }] })
    expect(decode(header(`${good}\n${outcome}`))).toBeNull()
    expect(decode(header(`${outcome}\n${good}`))).toBeNull()
  })

  test('random ones never throw', () => {
    const word = fc.oneof(fc.constantFrom(...lined.map(({ type }) => type)), fc.nat().map(String))
    const line = fc.array(fc.oneof(word, fc.string()), { maxLength: 8 }).map((all) => all.join(' '))
    fc.assert(
      fc.property(line, fc.uint8Array({ maxLength: 60 }), (header, bytes) => {
        decode({ header, payload: Buffer.from(bytes) })
        codec.decodeDatagram(`${CLUSTER} ${GROUP} a b ${header}`)
      }),
    )
  })
})

describe('invalid messages decode as null', () => {
  const hasLines = false

  for (const message of DATAGRAMS) {
    const object = parseObject(codec.encodeDatagram(message, hasLines).toString()) ?? {}
    test.each(Object.keys(object))(`datagram ${message.type} without %s`, (field) => {
      expect(codec.decodeDatagram(JSON.stringify(without(object, field)))).toBeNull()
    })
    test.each(Object.keys(object))(`datagram ${message.type}, %s of a wrong type`, (field) => {
      for (const value of [null, -1, 1.5, [], {}, '', 'a b', 'other']) {
        // `other` is as good a name as any.
        if (value === 'other' && (field === 'from' || field === 'to')) continue
        expect(codec.decodeDatagram(JSON.stringify({ ...object, [field]: value }))).toBeNull()
      }
    })
  }

  for (const message of FRAMES) {
    const object = parseObject(headerOf(message, hasLines)) ?? {}
    const payload = Buffer.concat(codec.frameOf(message, hasLines).slice(1))
    const needed = Object.keys(object).filter((field) => field !== 'reject')
    test.each(needed)(`frame ${message.type} without %s`, (field) => {
      const header = JSON.stringify(without(object, field))
      expect(decode({ header, payload })).toBeNull()
    })
  }

  const forwardResp = { cluster: CLUSTER, group: GROUP, type: 'forwardResp', from: 'a', to: 'b' }
  test.each([
    { id: 1 },
    { id: -1, outcome: { kind: 'refused', why: 'x' } },
    { id: 1, outcome: null },
    { id: 1, outcome: {} },
    { id: 1, outcome: { kind: 'bogus', why: 'x' } },
    { id: 1, outcome: { kind: 'refused' } },
    { id: 1, outcome: { kind: 'applied', reply: 'STORED' } },
    { id: 1, outcome: { kind: 'applied', reply: 7, index: 1 } },
    { id: 1, outcome: { kind: 'applied', reply: 'STORED', index: -1 } },
  ])('an invalid outcome: %j', (result) => {
    const good = { id: 1, outcome: { kind: 'applied', reply: 'STORED', index: 1 } }
    const frame = (results: unknown[]) => ({
      header: JSON.stringify({ ...forwardResp, results }),
      payload: Buffer.alloc(0),
    })
    expect(decode(frame([good]))).not.toBeNull()
    expect(decode(frame([good, result]))).toBeNull()
  })

  test.each([
    null,
    {},
    -1,
    { index: 1 },
    { index: 1, hint: { term: 1 } },
    { index: -1, hint: last },
  ])('an invalid rejection: %j', (reject) => {
    const object = {
      ...parseObject(headerOf({ type: 'appendResp', ...route, matchIndex: 1 }, hasLines)),
    }
    const payload = Buffer.alloc(0)
    expect(decode({ header: JSON.stringify(object), payload })).not.toBeNull()
    const header = JSON.stringify({ ...object, reject })
    expect(decode({ header, payload })).toBeNull()
  })

  test('unknown types', () => {
    const envelope = { cluster: CLUSTER, group: GROUP, ...route }
    for (const type of ['', 'bogus', 'toString', '__proto__', 'constructor', 7, null, ['vote']]) {
      const payload = Buffer.alloc(0)
      expect(codec.decodeDatagram(JSON.stringify({ ...envelope, type }))).toBeNull()
      expect(decode({ header: JSON.stringify({ ...envelope, type }), payload })).toBeNull()
    }
  })

  test('random headers and payloads never throw', () => {
    const header = fc.oneof(fc.string(), fc.json(), fc.constant(headerOf(append([], 41), hasLines)))
    fc.assert(
      fc.property(header, fc.uint8Array({ minLength: 1, maxLength: 60 }), (text, bytes) => {
        expect(decode({ header: text, payload: Buffer.from(bytes) })).toBeNull()
        expect(codec.decodeDatagram(text)).toBeNull()
      }),
    )
    expect(codec.decodeDatagram('null')).toBeNull()
  })
})

function append(
  entries: readonly LogEntry[],
  prevIndex = (entries[0]?.index ?? 1) - 1,
): PeerMessage {
  const prev = { term: prevIndex === 0 ? 0 : 6, index: prevIndex }
  return { type: 'append', ...route, prev, commitIndex: 0, entries }
}

function entriesFrom(index: number, count: number): LogEntry[] {
  return Array.from({ length: count }, (_, at) =>
    writer.createEntry({ term: 7, index: index + at }, 1_000 + at, {
      kind: 'command',
      command: SET,
    }),
  )
}

function allKinds(): LogEntry[] {
  return [
    writer.createEntry({ term: 1, index: 1 }, 0, { kind: 'noop' }),
    writer.createEntry({ term: 1, index: 2 }, 5, { kind: 'config', config: CONFIG }),
    writer.createEntry({ term: 2, index: 3 }, 5, { kind: 'command', command: SET }),
    writer.createEntry({ term: 7, index: 4 }, 6, { kind: 'time' }),
  ]
}

function headerOf(message: PeerMessage, hasLines: boolean): string {
  return new Frames(codec.frameOf(message, hasLines)).only().header
}

function decodeDatagram(bytes: Buffer): PeerMessage | Notice | null {
  return codec.decodeDatagram(bytes.toString())
}

/** As on a stream whose hello has said who speaks. */
function decodeFrame(pieces: readonly Buffer[]): PeerMessage | null {
  return decode(new Frames(pieces).only())
}

function decode(frame: Frame): PeerMessage | null {
  const { from, to } = frame.header.startsWith('forward ') ? { from: 'b', to: 'a' } : route
  return codec.decodeFrame(frame, { from, to })
}

/** The one frame in these pieces, as it comes off a stream. */
class Frames {
  readonly #decoder = new FrameDecoder()

  constructor(pieces: readonly Buffer[]) {
    this.#decoder.push(Buffer.concat(pieces))
  }

  only() {
    const frame = this.#decoder.next()
    if (!frame || this.#decoder.next()) throw new Error('not one frame')
    return frame
  }
}

/** Bytes as text and entries as their records, so that messages compare. */
function plain(message: PeerMessage | null): object {
  return JSON.parse(
    JSON.stringify(message, (_name, value) => {
      if (value instanceof LogEntry) {
        const { index, term, timeMs, record, config } = value
        return { index, term, timeMs, record, config }
      }
      if (value?.type === 'Buffer') return Buffer.from(value.data).toString('latin1')
      return value
    }),
  )
}

function without(object: object, field: string): Record<string, unknown> {
  const rest: Record<string, unknown> = { ...object }
  delete rest[field]
  return rest
}
