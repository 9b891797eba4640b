/**
 * The decoder follows every rule of the memcached binary protocol, however the input is chunked,
 * and uses no more memory than one request may. Each case runs whole, byte by byte, and split in
 * two at every byte.
 */
import { describe, expect, test } from 'vitest'
import {
  commandsIn,
  ITEM_SIZE_MAX,
  isCanonical,
  parseCommand,
} from '../../../../src/protocol/commands/commands.ts'
import { BinaryDecoder } from '../../../../src/protocol/memcached/binary.ts'
import type { Packet } from '../../../../src/protocol/memcached/binary-replies.ts'
import type { Request } from '../../../../src/protocol/memcached/requests.ts'
import {
  longWord,
  type RequestFields,
  replyPackets,
  requestPacket,
  word,
} from '../../../support/protocol/packets.ts'

const MIB = ITEM_SIZE_MAX
const UINT64_MAX = 2n ** 64n - 1n
const OPEN = { itemSizeMax: MIB, needsAuth: false }
const GUARDED = { itemSizeMax: MIB, needsAuth: true }
const BLANK186 = `${'k'.repeat(185)} `
const K250 = 'k'.repeat(250)
const K251 = 'k'.repeat(251)
const NOOP = requestPacket(0x0a)
const UNKNOWN = '81 Unknown command'
const INVALID = '4 Invalid arguments'
const TOO_LONG = '4 Key too long: at most 186 bytes if it has a space or line feed'
const STRANGER = '20 Auth failure.'
const refusedSet = (reason: string) => escaped(`delete a compare=0 ${reason}\r\n`)

interface Case {
  readonly title: string
  readonly input: string
  readonly requests: readonly string[]
}

function cases(rows: readonly [string, string, ...string[]][]): Case[] {
  return rows.map(([title, input, ...requests]) => ({ title, input, requests }))
}

function stored(flags: number, exptime: number): string {
  return word(flags) + word(exptime)
}

function set(key: string, value: string, more: RequestFields = {}): string {
  return requestPacket(0x01, { key, value, extras: stored(0, 0), ...more })
}

function sum(delta: number | bigint, initial: number | bigint, exptime: number): string {
  return longWord(delta) + longWord(initial) + word(exptime)
}

/** What these opcodes have to have. */
const EXTRAS: Readonly<Record<number, string>> = { 5: sum(1, 0, 0), 29: word(0) }

/** Each opcode with its quiet one, a request that it takes, and what comes of that. */
const PAIRS: readonly [string, number, number, RequestFields, string][] = [
  ['get', 0x00, 0x09, { key: 'a' }, 'get a'],
  ['get with key', 0x0c, 0x0d, { key: 'a' }, 'get a'],
  ['set', 0x01, 0x11, { key: 'a', extras: stored(5, 60), value: 'x' }, 'set a 5 60 1\\r\\nx\\r\\n'],
  ['add', 0x02, 0x12, { key: 'a', extras: stored(5, 60), value: 'x' }, 'add a 5 60 1\\r\\nx\\r\\n'],
  [
    'replace',
    0x03,
    0x13,
    { key: 'a', extras: stored(5, 60), value: 'x' },
    'replace a 5 60 1\\r\\nx\\r\\n',
  ],
  ['append', 0x0e, 0x19, { key: 'a', value: 'x' }, 'append a 0 0 1\\r\\nx\\r\\n'],
  ['prepend', 0x0f, 0x1a, { key: 'a', value: 'x' }, 'prepend a 0 0 1\\r\\nx\\r\\n'],
  ['delete', 0x04, 0x14, { key: 'a' }, 'delete a\\r\\n'],
  [
    'increment',
    0x05,
    0x15,
    { key: 'a', extras: sum(3, 7, 60) },
    'incr a 3 vivify=60 initial=7\\r\\n',
  ],
  [
    'decrement',
    0x06,
    0x16,
    { key: 'a', extras: sum(3, 7, 0) },
    'decr a 3 vivify=0 initial=7\\r\\n',
  ],
  ['get and touch', 0x1d, 0x1e, { key: 'a', extras: word(60) }, 'touch a 60'],
  ['get and touch with key', 0x23, 0x24, { key: 'a', extras: word(60) }, 'touch a 60'],
  ['flush', 0x08, 0x18, {}, 'flush_all 0\\r\\n'],
  ['flush later', 0x08, 0x18, { extras: word(60) }, 'flush_all 60\\r\\n'],
]

const GROUPS: readonly [string, readonly Case[]][] = [
  [
    'opcodes',
    PAIRS.flatMap(([title, loud, quiet, fields, shown]) => [
      { title, input: requestPacket(loud, fields) + NOOP, requests: [shown, '0'] },
      {
        title: `quiet ${title}`,
        input: requestPacket(quiet, fields) + NOOP,
        requests: [`quiet ${shown}`, '0'],
      },
    ]),
  ],
  [
    'other opcodes',
    cases([
      ['touch', requestPacket(0x1c, { key: 'a', extras: word(9) }) + NOOP, 'touch a 9', '0'],
      ['noop', NOOP + NOOP, '0', '0'],
      ['version', requestPacket(0x0b) + NOOP, '0 1.6.45', '0'],
      ['quit: later requests are ignored', requestPacket(0x07) + NOOP, '0', 'quit'],
      ['quiet quit has no reply', requestPacket(0x17) + NOOP, 'silence', 'quit'],
      ['stats', requestPacket(0x10) + NOOP, 'stats', '0'],
      ['stats of a kind', requestPacket(0x10, { key: 'settings' }), 'stats settings'],
      ['stats in two words', requestPacket(0x10, { key: 'detail on' }), 'stats detail,on'],
      [
        'an unknown one is skipped with all that it has',
        requestPacket(0x55, { key: 'abc', extras: 'de', value: set('a', 'x') }) + NOOP,
        UNKNOWN,
        '0',
      ],
      ['login mechanisms without authentication', requestPacket(0x20) + NOOP, UNKNOWN, '0'],
      [
        'a login without authentication',
        requestPacket(0x21, { key: 'PLAIN', value: '\0a\0b' }) + NOOP,
        UNKNOWN,
        '0',
      ],
    ]),
  ],
  [
    'keys',
    cases([
      ['250 bytes', requestPacket(0, { key: K250 }) + NOOP, `get ${K250}`, '0'],
      ['251 bytes end the connection', requestPacket(0, { key: K251 }) + NOOP, INVALID, 'quit'],
      ['251 bytes in a set', set(K251, 'x') + NOOP, INVALID, 'quit'],
      ['none', requestPacket(0) + NOOP, INVALID, 'quit'],
      ['a set without one', set('', 'x') + NOOP, INVALID, 'quit'],
      [
        'blanks and line ends of a set are written in base64',
        set('a b\r\n', 'x') + NOOP,
        'set YSBiDQo= 0 0 1 base64\\r\\nx\\r\\n',
        '0',
      ],
      [
        'and behind the options',
        requestPacket(0x05, { key: '\n', extras: sum(1, 0, 0), cas: 7 }),
        'incr Cg== 1 compare=7 vivify=0 initial=0 base64\\r\\n',
      ],
      [
        'in a delete',
        requestPacket(0x04, { key: ' ', cas: 7 }),
        'delete IA== compare=7 base64\\r\\n',
      ],
      ['in a get', requestPacket(0, { key: 'a b\n' }), 'get a b\\n'],
      [
        '186 bytes that need base64',
        set(BLANK186, 'x'),
        `set ${base64(BLANK186)} 0 0 1 base64\\r\\nx\\r\\n`,
      ],
      // What is longer in base64 than a key may be fits neither into the log nor into a keystore file.
      ['187 bytes that need base64', set(` ${BLANK186}`, 'x') + NOOP, TOO_LONG, '0'],
      [
        'in an incr',
        requestPacket(0x05, { key: ` ${BLANK186}`, extras: sum(1, 0, 0) }) + NOOP,
        TOO_LONG,
        '0',
      ],
      ['in a quiet delete', requestPacket(0x14, { key: ` ${BLANK186}` }) + NOOP, TOO_LONG, '0'],
      ['in a get', requestPacket(0, { key: ` ${BLANK186}` }) + NOOP, `get  ${BLANK186}`, '0'],
    ]),
  ],
  [
    'numbers',
    cases([
      [
        'the largest flags and exptime',
        set('a', 'x', { extras: stored(0xffff_ffff, 0xffff_ffff) }),
        'set a 4294967295 4294967295 1\\r\\nx\\r\\n',
      ],
      [
        'all bits set are an exptime of their own in an incr: it makes no item',
        requestPacket(0x05, { key: 'a', extras: sum(1, 5, 0xffff_ffff) }),
        'incr a 1\\r\\n',
      ],
      [
        'the largest of an incr',
        requestPacket(0x05, { key: 'a', extras: sum(UINT64_MAX, UINT64_MAX, 0), cas: UINT64_MAX }),
        `incr a ${UINT64_MAX} compare=${UINT64_MAX} vivify=0 initial=${UINT64_MAX}\\r\\n`,
      ],
      ['a set with a CAS unique', set('a', 'x', { cas: 9 }), 'cas a 0 0 1 9\\r\\nx\\r\\n'],
      [
        'a CAS unique beyond what a double holds',
        set('a', 'x', { cas: UINT64_MAX - 1n }),
        `cas a 0 0 1 ${UINT64_MAX - 1n}\\r\\nx\\r\\n`,
      ],
      ...[0x02, 0x03].map((opcode): [string, string, string] => [
        `opcode ${opcode} with a CAS unique compares, as a set does`,
        requestPacket(opcode, { key: 'a', extras: stored(0, 0), value: 'x', cas: 2 ** 32 }),
        'cas a 0 0 1 4294967296\\r\\nx\\r\\n',
      ]),
      [
        'an append with a CAS unique',
        requestPacket(0x0e, { key: 'a', value: 'x', cas: 9 }),
        'append a 0 0 1 compare=9\\r\\nx\\r\\n',
      ],
    ]),
  ],
  [
    'values',
    cases([
      ['none', set('a', ''), 'set a 0 0 0\\r\\n\\r\\n'],
      ['with line ends', set('a', '\r\n\r\n'), 'set a 0 0 4\\r\\n\\r\\n\\r\\n\\r\\n'],
      [
        'that looks like requests',
        set('a', NOOP.slice(0, 2)) + NOOP,
        'set a 0 0 2\\r\\n\x80\\n\\r\\n',
        '0',
      ],
    ]),
  ],
  [
    'lengths that make no sense end the connection',
    cases([
      [
        'a body shorter than its key',
        withBody(requestPacket(0, { key: 'abc' }), 2),
        UNKNOWN,
        'quit',
      ],
      ['a body shorter than its extras', withBody(set('a', ''), 3), UNKNOWN, 'quit'],
      ['a body of 4 GiB', withBody(set('a', 'x'), 2 ** 32 - 1), INVALID, 'quit'],
      ['a body above 1 GiB', withBody(set('a', 'x'), 2 ** 30 + 1), INVALID, 'quit'],
      ...[0x01, 0x02, 0x03].flatMap((opcode): [string, string, string, string][] =>
        ['', word(0), 'x'.repeat(9)].map((extras) => [
          `opcode ${opcode} with extras of ${extras.length} bytes`,
          requestPacket(opcode, { key: 'a', extras, value: 'x'.repeat(8) }) + NOOP,
          INVALID,
          'quit',
        ]),
      ),
      ...[0x00, 0x0c, 0x04, 0x0e, 0x10].map((opcode): [string, string, string, string] => [
        `opcode ${opcode} with extras`,
        requestPacket(opcode, { key: 'a', extras: word(0) }) + NOOP,
        INVALID,
        'quit',
      ]),
      ...[0x05, 0x06, 0x1c, 0x1d, 0x23].map((opcode): [string, string, string, string] => [
        `opcode ${opcode} without extras`,
        requestPacket(opcode, { key: 'a' }) + NOOP,
        INVALID,
        'quit',
      ]),
      ...[0x00, 0x04, 0x05, 0x10, 0x1d].map((opcode): [string, string, string, string] => [
        `opcode ${opcode} with a value`,
        requestPacket(opcode, { key: 'a', extras: EXTRAS[opcode] ?? '', value: 'x' }) + NOOP,
        INVALID,
        'quit',
      ]),
      ...[0x07, 0x08, 0x0a, 0x0b].map((opcode): [string, string, string, string] => [
        `opcode ${opcode} with a key`,
        requestPacket(opcode, { key: 'a' }) + NOOP,
        INVALID,
        'quit',
      ]),
      ['a flush with wrong extras', requestPacket(0x08, { extras: 'abc' }), INVALID, 'quit'],
      ['another first byte: no reply', `x${NOOP.slice(1)}`, 'quit'],
      ['text behind a request', `${NOOP}get a\r\n${NOOP}`, '0', 'quit'],
    ]),
  ],
]

describe.each(GROUPS)('%s', (_, rows) => {
  test.each(rows)('$title', ({ input, requests }) => expectOf(input, requests))
})

test('several requests in a chunk come one after the other', () => {
  const input = set('a', 'x') + set('b', 'y', { cas: 1 }) + requestPacket(0, { key: 'a' }) + NOOP
  const requests = ['set a 0 0 1\\r\\nx\\r\\n', 'cas b 0 0 1 1\\r\\ny\\r\\n', 'get a', '0']
  expectOf(input, requests)
})

test('every byte that a key may have, in a set, a delete and a get', () => {
  const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)).toString('latin1')
  for (const key of [bytes.slice(0, 128), bytes.slice(128), ...bytes]) {
    const requests = [
      set(key, 'x'),
      requestPacket(0x04, { key }),
      requestPacket(0x02, { key, extras: stored(0, 0) }),
    ]
    const [one, two, three] = taken(new BinaryDecoder(OPEN), requests.join(''))
    for (const request of [one, two, three]) {
      const command = commandOf(request as Request)
      expect(isCanonical(command)).toBe(true)
      expect(parseCommand(command)).toMatchObject({ key })
    }
  }
})

describe('sets that arrive together', () => {
  const sets = ['a', 'b', 'c', 'd'].map((key, at) =>
    requestPacket(at % 2 === 0 ? 0x11 : 0x01, {
      key,
      value: key.repeat(at),
      extras: stored(at, 0),
      opaque: 0xffff_fff0 + at,
    }),
  )

  test('are one request, in which each has its own packet', () => {
    const decoder = new BinaryDecoder(OPEN)
    decoder.push(bytesOf(sets.join('') + NOOP))
    const request = decoder.next(64)
    expect(request).toMatchObject({
      kind: 'sets',
      count: 4,
      packets: [
        { sentOpcode: 0x11, opcode: 1, isQuiet: true, opaque: -16 },
        { sentOpcode: 0x01, opcode: 1, isQuiet: false, opaque: -15 },
        { sentOpcode: 0x11, opcode: 1, isQuiet: true, opaque: -14 },
        { sentOpcode: 0x01, opcode: 1, isQuiet: false, opaque: -13 },
      ],
    })
    expect(request?.kind === 'sets' && request.commands.toString()).toBe(
      'set a 0 0 0\r\n\r\nset b 1 0 1\r\nb\r\nset c 2 0 2\r\ncc\r\nset d 3 0 3\r\nddd\r\n',
    )
    expect(show(decoder.next(64) as Request)).toEqual(['0'])
  })

  test('are no more than the requested number', () => {
    const decoder = new BinaryDecoder(OPEN)
    decoder.push(bytesOf(sets.join('')))
    expect(decoder.next(3)).toMatchObject({ kind: 'sets', count: 3 })
    expect(decoder.next(3)).toMatchObject({ kind: 'sets', count: 1 })
    expect(decoder.next(3)).toBeNull()
  })

  test.each([
    ['a set that compares', set('x', 'x', { cas: 1 })],
    ['a key with a blank', set('x x', 'x')],
    ['one that is not complete', set('x', 'x').slice(0, -1)],
    ['one that is too long', set('x', 'x'.repeat(2_000))],
    ['another request', NOOP],
  ])('end before %s', (_, next) => {
    const decoder = new BinaryDecoder({ itemSizeMax: 1_024, needsAuth: false })
    decoder.push(bytesOf(sets.join('') + next))
    expect(decoder.next(64)).toMatchObject({ kind: 'sets', count: 4 })
    expect(decoder.next(64)?.kind).not.toBe('sets')
  })

  test('fit into an entry of the log', () => {
    const decoder = new BinaryDecoder(OPEN)
    decoder.push(bytesOf(set('a', 'x'.repeat(5_000)).repeat(10)))
    for (let left = 10; left > 0;) {
      const request = decoder.next(64)
      if (request?.kind !== 'sets') throw new Error('no sets')
      expect(request.commands.length).toBeLessThanOrEqual(16 * 1024)
      expect(commandsIn(request.commands)).toHaveLength(request.count)
      left -= request.count
    }
  })

  test('values of all lengths around the thresholds of the copy methods', () => {
    for (const length of [0, 1, 9, 10, 99, 100, 127, 128, 129, 999, 1_000, 60_000, 70_000, MIB]) {
      const value = 'xyz'.repeat(length).slice(0, length)
      const [request] = taken(new BinaryDecoder(OPEN), set('a', value))
      expect(commandOf(request as Request).toString()).toBe(`set a 0 0 ${length}\r\n${value}\r\n`)
    }
  })
})

describe('logins', () => {
  const plain = requestPacket(0x21, { key: 'PLAIN', value: '\0anna\0secret' })

  test.each([
    ['a login', plain, ['auth anna secret']],
    [
      'on behalf of another user',
      requestPacket(0x21, { key: 'PLAIN', value: 'x\0anna\0secret' }),
      ['auth anna secret'],
    ],
    ['with an empty password', requestPacket(0x21, { key: 'PLAIN', value: '\0a\0' }), ['auth a ']],
    ['without a password', requestPacket(0x21, { key: 'PLAIN', value: '\0anna' }), ['auth  ']],
    ['with nothing', requestPacket(0x21, { key: 'PLAIN' }), ['auth  ']],
    ['in another way', requestPacket(0x21, { key: 'CRAM-MD5', value: '\0a\0b' }), ['auth  ']],
    ['a second step', requestPacket(0x22, { key: 'PLAIN', value: '\0a\0b' }), ['auth  ']],
    ['without a way', requestPacket(0x21, { value: '\0a\0b' }), [INVALID, 'quit']],
    [
      'too long',
      requestPacket(0x21, { key: 'PLAIN', value: 'x'.repeat(16_385) }),
      [INVALID, 'quit'],
    ],
    ['which ways there are', requestPacket(0x20) + plain, ['0 PLAIN', 'auth anna secret']],
    ['the version is no secret', requestPacket(0x0b) + plain, ['0 1.6.45', 'auth anna secret']],
    ['a get before it', requestPacket(0, { key: 'a' }) + plain, [STRANGER, 'quit']],
    ['a set before it', set('a', 'x') + plain, [STRANGER, 'quit']],
    [
      'a quiet set before it',
      requestPacket(0x11, { key: 'a', extras: stored(0, 0) }),
      [STRANGER, 'quit'],
    ],
    ['a noop before it', NOOP, [STRANGER, 'quit']],
    ['an unknown request before it', requestPacket(0x55), [STRANGER, 'quit']],
  ])('%s', (_, input, requests) => {
    if (input.length < 1_000) return expectOf(input, requests, GUARDED)
    expect(decode([input], GUARDED)).toEqual(requests)
  })

  test('requests are accepted after a login', () => {
    const decoder = new BinaryDecoder(GUARDED)
    expect(taken(decoder, plain).flatMap(show)).toEqual(['auth anna secret'])
    decoder.needsAuth = false
    expect(taken(decoder, set('a', 'x')).flatMap(show)).toEqual(['set a 0 0 1\\r\\nx\\r\\n'])
  })
})

describe('memory', () => {
  const long = set('a', 'x'.repeat(100_000))
  const small = { itemSizeMax: 1_024, needsAuth: false }

  test('a value that is too long is discarded as it arrives', () => {
    const decoder = new BinaryDecoder(small)
    expect(taken(decoder, long.slice(0, 50_000))).toEqual([])
    expect(decoder.heldBytes).toBe(0)
    expect(decoder.awaitedBytes).toBe(0)
    expect(taken(decoder, long.slice(50_000) + NOOP).flatMap(show)).toEqual([
      refusedSet('too_large'),
      '0',
    ])
  })

  test('a quiet request with too long a value is answered too', () => {
    const quiet = requestPacket(0x19, { key: 'a', value: 'x'.repeat(2_000), opaque: 7 })
    const [request] = taken(new BinaryDecoder(small), quiet)
    expect(replyPackets(repliesOf(request as Request))).toMatchObject([
      { opcode: 0x19, opaque: 7, status: 3 },
    ])
  })

  test.each([24, 30, 33, 99_999])(
    'reports the full length of a request of which %i bytes have arrived',
    (bytes) => {
      const decoder = new BinaryDecoder(OPEN)
      expect(taken(decoder, long.slice(0, bytes))).toEqual([])
      expect(decoder.heldBytes).toBe(bytes)
      expect(decoder.awaitedBytes).toBe(long.length)
    },
  )

  test('reports no length for a short request, or before the header is complete', () => {
    const decoder = new BinaryDecoder(OPEN)
    expect(taken(decoder, long.slice(0, 23))).toEqual([])
    expect(decoder.awaitedBytes).toBe(0)
    expect(taken(new BinaryDecoder(OPEN), set('a', 'x'.repeat(10_000)).slice(0, 99))).toEqual([])
    expect(decoder.awaitedBytes).toBe(0)
  })

  test.each([24, 30, 33, 99_999])('refuses a request of which %i bytes have arrived', (bytes) => {
    const decoder = new BinaryDecoder(OPEN)
    taken(decoder, long.slice(0, bytes))
    decoder.refuse()
    expect(decoder.heldBytes).toBe(bytes < 33 ? bytes : 0) // until the key has arrived
    expect(decoder.awaitedBytes).toBe(0)
    expect(taken(decoder, long.slice(bytes) + NOOP).flatMap(show)).toEqual([
      refusedSet('no_memory'),
      '0',
    ])
  })

  test('allocates nothing for data that will be discarded', () => {
    for (const bodyBytes of [2 * MIB, 2 ** 30, 2 ** 32 - 1]) {
      const decoder = new BinaryDecoder(OPEN)
      // Nobody asks for the next request while earlier ones are unanswered.
      decoder.push(bytesOf(withBody(set('a', ''), bodyBytes).slice(0, 24)))
      expect(decoder.awaitedBytes).toBe(0)
      decoder.settle()
      decoder.push(bytesOf('x'))
      expect(decoder.heldBytes).toBe(25)
    }
  })

  test('allocates nothing for a client that has not logged in', () => {
    const decoder = new BinaryDecoder(GUARDED)
    expect(taken(decoder, long.slice(0, 24))).toEqual([])
    expect(decoder.awaitedBytes).toBe(0)
  })

  test.each([true, false])(
    'the remainder of a chunk is copied (space for all of it: %s)',
    (hasRoom) => {
      const decoder = new BinaryDecoder(OPEN)
      const chunk = bytesOf(NOOP + long.slice(0, 1_000))
      decoder.push(chunk)
      expect(show(decoder.next() as Request)).toEqual(['0'])
      expect(decoder.next()).toBeNull()
      decoder.settle(hasRoom)
      chunk.fill(0)
      const [request] = taken(decoder, long.slice(1_000))
      expect(commandOf(request as Request).toString()).toBe(
        `set a 0 0 100000\r\n${'x'.repeat(100_000)}\r\n`,
      )
      expect(decoder.heldBytes).toBe(0)
    },
  )

  test('chunks are never written to', () => {
    const chunks = [long.slice(0, 500), long.slice(500, 900), long.slice(900)].map(bytesOf)
    const decoder = new BinaryDecoder(OPEN)
    for (const chunk of chunks) {
      decoder.push(chunk)
      while (decoder.next());
    }
    expect(Buffer.concat(chunks).toString('latin1') === long).toBe(true)
  })

  test('nothing is kept once the connection ends', () => {
    const decoder = new BinaryDecoder(OPEN)
    expect(taken(decoder, requestPacket(0x07)).flatMap(show)).toEqual(['0', 'quit'])
    decoder.push(bytesOf(long))
    expect(decoder.heldBytes).toBe(0)
    expect(decoder.next()).toBeNull()
  })
})

// ---------------------------------------------------------------- decoding

function expectOf(input: string, requests: readonly string[], limits = OPEN): void {
  expect(decode([input], limits)).toEqual(requests)
  expect(decode([...input], limits)).toEqual(requests)
  for (let at = 1; at < input.length; at++) {
    expect(decode([input.slice(0, at), input.slice(at)], limits)).toEqual(requests)
  }
}

function decode(chunks: readonly string[], limits = OPEN): string[] {
  const decoder = new BinaryDecoder(limits)
  return chunks.flatMap((chunk) => {
    const requests = taken(decoder, chunk).flatMap(show)
    decoder.settle()
    return requests
  })
}

/** Each set alone: the bytes of one are valid until the next is taken, so they are copied. */
function taken(decoder: BinaryDecoder, chunk: string): Request[] {
  const requests: Request[] = []
  decoder.push(bytesOf(chunk))
  for (let request = decoder.next(); request; request = decoder.next()) {
    if (request.kind !== 'sets') requests.push(request)
    else requests.push({ ...request, commands: Buffer.from(request.commands) })
  }
  return requests
}

function commandOf(request: Request): Buffer {
  if (request.kind === 'write') return request.command
  if (request.kind === 'sets') return request.commands
  throw new Error(`${request.kind} is no write`)
}

function repliesOf(request: Request): string {
  return request.kind === 'answer' ? (request.bytes ?? '') : ''
}

function show(request: Request): string[] {
  switch (request.kind) {
    case 'packetGet':
      return [`${quiet(request.packet)}get ${escaped(request.packet.key)}`]
    case 'packetTouch': {
      const { packet, options } = request
      return [`${quiet(packet)}touch ${escaped(packet.key)} ${options.get('exptime')}`]
    }
    case 'write':
      return [quiet(request.packet) + escaped(request.command.toString('latin1'))]
    case 'sets':
      return commandsIn(request.commands).map(
        (command, at) => quiet(request.packets?.[at]) + escaped(command.toString('latin1')),
      )
    case 'answer': {
      if (request.bytes === '') return ['silence']
      const [reply] = replyPackets(repliesOf(request))
      return [`${reply?.status.toString(16)} ${reply?.value}`.trimEnd()]
    }
    case 'stats':
      return [`stats ${request.words}`.trimEnd()]
    case 'auth':
      return [`auth ${request.user} ${request.password}`]
    default:
      return [request.kind]
  }
}

function quiet(packet: Packet | undefined): string {
  return packet?.isQuiet ? 'quiet ' : ''
}

function escaped(text: string): string {
  return JSON.stringify(text).slice(1, -1)
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

function base64(text: string): string {
  return bytesOf(text).toString('base64')
}

/** The packet with another length in its header. */
function withBody(packet: string, bodyBytes: number): string {
  return packet.slice(0, 8) + word(bodyBytes) + packet.slice(12)
}
