import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { encodeFrame, FrameDecoder } from '../../../../src/protocol/cluster/frames.ts'

const HEADER_MAX = 1024 * 1024
const PAYLOAD_MAX = 64 * 1024 * 1024

interface Plain {
  readonly header: string
  readonly payload: string
}

test('a frame is two lengths, the header and the payload', () => {
  const bytes = Buffer.concat(encodeFrame('hé', [Buffer.from('ab'), Buffer.from('c')]))
  expect(bytes.toString('latin1')).toBe('\0\0\0\x03\0\0\0\x03h\xc3\xa9abc')
})

test('the payload goes out without a copy', () => {
  const piece = Buffer.from('abc')
  expect(encodeFrame('h', [piece])[1]).toBe(piece)
})

test('frames round-trip byte by byte and split anywhere', () => {
  const frame = fc.record({
    header: fc.string({ unit: 'grapheme', maxLength: 40 }),
    pieces: fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 3 }),
  })
  const sizes = fc.iterator(fc.integer({ min: 0, max: 30 }), { minLength: Infinity })
  fc.assert(
    fc.property(fc.array(frame, { maxLength: 5 }), sizes, (frames, cuts) => {
      const bytes = Buffer.concat(
        frames.flatMap(({ header, pieces }) => encodeFrame(header, pieces.map(Buffer.from))),
      )
      const plain = frames.map(({ header, pieces }) => ({
        header,
        payload: Buffer.concat(pieces).toString('latin1'),
      }))
      expect(decode([bytes])).toEqual(plain)
      expect(decode(Array.from(bytes, (byte) => Buffer.from([byte])))).toEqual(plain)
      const chunks: Buffer[] = []
      for (let at = 0; at < bytes.length;) {
        const size: number = cuts.next().value ?? 1
        chunks.push(Buffer.from(bytes.subarray(at, at + size)))
        at += size
      }
      expect(decode(chunks)).toEqual(plain)
    }),
    { numRuns: 300 },
  )
})

test('an unfinished frame waits', () => {
  const bytes = Buffer.concat(encodeFrame('header', [Buffer.from('payload')]))
  for (let end = 0; end < bytes.length; end++) {
    const decoder = new FrameDecoder()
    decoder.push(bytes.subarray(0, end))
    expect(decoder.next()).toBeNull()
    expect(decoder.next()).toBeNull()
    decoder.push(bytes.subarray(end))
    expect(decoder.next()).toMatchObject({ header: 'header' })
  }
})

describe('impossible lengths', () => {
  test.each([
    ['header one too long', HEADER_MAX + 1, 0],
    ['payload one too long', 0, PAYLOAD_MAX + 1],
    ['both as long as they can be', 0xffffffff, 0xffffffff],
  ])('%s: throws as soon as the lengths have arrived', (_title, header, payload) => {
    const decoder = new FrameDecoder()
    const bytes = lengths(header, payload)
    decoder.push(bytes.subarray(0, 7))
    expect(decoder.next()).toBeNull()
    decoder.push(bytes.subarray(7))
    expect(() => decoder.next()).toThrow(`frame too large: ${header} + ${payload} bytes`)
  })

  test('the longest valid lengths wait for more data', () => {
    const decoder = new FrameDecoder()
    decoder.push(lengths(HEADER_MAX, PAYLOAD_MAX))
    expect(decoder.next()).toBeNull()
  })

  test('the longest header round-trips', () => {
    const header = 'h'.repeat(HEADER_MAX)
    expect(decode(encodeFrame(header))).toEqual([{ header, payload: '' }])
  })

  test('another protocol’s first bytes throw', () => {
    const decoder = new FrameDecoder()
    decoder.push(Buffer.from('GET / HTTP/1.1\r\n'))
    expect(() => decoder.next()).toThrow('frame too large')
  })
})

function lengths(header: number, payload: number): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeUInt32BE(header, 0)
  bytes.writeUInt32BE(payload, 4)
  return bytes
}

/** Takes what there is after each chunk, whose memory is then used for the next. */
function decode(chunks: readonly Buffer[]): Plain[] {
  const decoder = new FrameDecoder()
  const memory = Buffer.alloc(Math.max(0, ...chunks.map(({ length }) => length)))
  return chunks.flatMap((chunk) => {
    decoder.push(memory.subarray(0, chunk.copy(memory)))
    const frames = [...take(decoder)]
    decoder.settle()
    memory.fill('x')
    return frames
  })
}

function* take(decoder: FrameDecoder): Generator<Plain> {
  for (let frame = decoder.next(); frame; frame = decoder.next()) {
    yield { header: frame.header, payload: frame.payload.toString('latin1') }
  }
}

test('long and short frames that come in parts follow one another', () => {
  const decoder = new FrameDecoder()
  const long = Buffer.concat(encodeFrame('long', [Buffer.alloc(1_000_000, 'v')]))
  const short = Buffer.concat(encodeFrame('short', [Buffer.from('v')]))
  for (const bytes of [long, short, short, long]) {
    const frames: string[] = []
    for (let at = 0; at < bytes.length; at += 1_000) {
      decoder.push(Buffer.from(bytes.subarray(at, at + 1_000)))
      for (const { header, payload } of take(decoder)) frames.push(`${header} ${payload.length}`)
      decoder.settle()
    }
    expect(frames).toEqual([bytes === long ? 'long 1000000' : 'short 1'])
  }
})
