import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { ClusterKeys } from '../../../../src/auth/cluster-keys.ts'
import { seal, subkeyOf } from '../../../../src/auth/seal.ts'
import {
  ackOf,
  encodeDatagram,
  expandAck,
  type Report,
  withDetails,
} from '../../../../src/protocol/cluster/balancer.ts'
import {
  CONTENT_BYTES_MAX,
  DATAGRAM_BYTES_MAX,
  inParts,
  isPart,
  Reassembly,
} from '../../../../src/protocol/cluster/parts.ts'

/** Bytes that do not compress. */
function noise(bytes: number, seed = ''): Buffer {
  return createHash('shake256', { outputLength: bytes }).update(seed).digest()
}

test('a message that fits is sent as it is, and encryption keeps it within the limit', () => {
  const message = Buffer.alloc(CONTENT_BYTES_MAX, '{')
  expect(inParts(message)).toEqual([message])
  expect(isPart(message)).toBe(false)
  const key = new ClusterKeys(['key']).first
  const id = '00'.repeat(16)
  const head = { kind: 0xf8, keyId: key.id, sender: id, receiver: id, channel: 1, counter: 1 }
  expect(seal(subkeyOf(key, id), head, message)).toHaveLength(DATAGRAM_BYTES_MAX)
})

test.each([CONTENT_BYTES_MAX + 1, 200_000])('%i bytes arrive in any order', (bytes) => {
  const message = noise(bytes)
  const [last, ...others] = inParts(message) as [Buffer, ...Buffer[]]
  const reassembly = new Reassembly()
  for (const part of [...others.reverse(), ...others]) {
    expect(part.length).toBeLessThanOrEqual(CONTENT_BYTES_MAX)
    expect(reassembly.add(part, 'a')).toBe(null)
  }
  expect(reassembly.add(last, 'b')).toBe(null)
  expect(reassembly.add(last, 'a')?.equals(message)).toBe(true)
})

test('a corrupt part, or a message that inflates beyond 1 MiB, yields nothing', () => {
  const [part] = inParts(Buffer.alloc(5_000)) as [Buffer]
  expect(new Reassembly().add(part, 'a')).toHaveLength(5_000)
  for (let at = 1; at < part.length; at++) {
    const corrupt = Buffer.from(part)
    corrupt[at] = part.readUInt8(at) ^ 1
    expect(new Reassembly().add(corrupt, 'a')).toBe(null)
  }
  const reassembly = new Reassembly()
  const parts = inParts(Buffer.alloc(2 ** 20 + 1))
  expect(parts.map((each) => reassembly.add(each, 'a')).at(-1)).toBe(null)
})

test('the oldest incomplete messages are dropped', () => {
  const [first, second] = inParts(noise(2_000)) as [Buffer, Buffer]
  const reassembly = new Reassembly()
  for (let sender = 0; sender < 3_000; sender++) reassembly.add(first, `${sender}`)
  expect(reassembly.add(second, '0')).toBe(null)
  expect(reassembly.add(second, '2999')).toHaveLength(2_000)
})

const HOST = 'h'.repeat(253)
const ADDRESS = { id: 'a1b2c3d4', cip: HOST, cport: 65_535, sip: HOST, sport: 65_535 }
const REPORT: Report = {
  ...ADDRESS,
  cluster: '0123456789abcdef-15-01234567.1-a1b2c3d4',
  role: 'leader',
  voter: true,
  term: 1e6,
  leader: ADDRESS.id,
  lastTerm: 1e6,
  lastIndex: 1e12,
  commitIndex: 1e12,
  appliedIndex: 1e12,
  requestCount: 1e12,
  runsMs: 1e11,
  protocol: 18,
  life: '01234567',
  was: '01234567',
  hport: 65_535,
  shards: 16,
  reads: 'quorum',
  zone: 'z'.repeat(100),
  directory: 'd'.repeat(1_000),
  waits: 'w'.repeat(1_000),
  ranges: [[0, 1]],
  members: [{ ...ADDRESS, voter: true, note: null }],
}

test("a brief report keeps the same process's details, and a leader's members for its term", () => {
  const { zone, ranges, members, ...brief } = REPORT
  const after = (changes: Partial<Report>) =>
    withDetails({ ...brief, ...changes, isBrief: true }, REPORT)
  expect(after({ lastIndex: 7 })).toMatchObject({ lastIndex: 7, zone, ranges, members })
  expect(after({ role: 'follower' })).toMatchObject({ zone, members: undefined })
  expect(after({ life: 'another' }).zone).toBe(undefined)
})

test('an ack is short whatever the host names, and updates only the report of its process', () => {
  const next = { ...REPORT, commitIndex: 1e12 + 1, runsMs: 1e11 + 100 }
  const ack = ackOf(next)
  expect(encodeDatagram(ack).length).toBeLessThan(300)
  expect(expandAck(ack, REPORT)).toEqual({ type: 'lbHeartbeatResp', server: next })
  expect(expandAck(ack, { ...REPORT, life: 'another' })).toBe(null)
  expect(expandAck(ack, undefined)).toBe(null)
})
