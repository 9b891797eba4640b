// Goal: whatever bytes come, the decoders and a live server stay in step and within bounds.
// Method: a few thousand inputs; `npm run check -- fuzz` runs millions.

import { afterAll, beforeAll, expect, test } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { fuzzBinaryDecoder, fuzzEndlessPackets } from './binary.ts'
import { fuzzDecoder, fuzzEndlessStreams } from './decoder.ts'
import { fuzzLive } from './live.ts'
import { fuzzMembers } from './members.ts'
import { findMalformed, findMalformedPacket } from './replies.ts'

let cluster: TestCluster

beforeAll(async () => {
  cluster = await TestCluster.start(3)
})

afterAll(() => cluster.stop())

test('the text decoder keeps its framing however its input is fragmented', () => {
  fuzzDecoder(1, 20_000)
})

test('the binary decoder keeps its framing however its input is fragmented', () => {
  fuzzBinaryDecoder(1, 10_000)
})

test('the decoders hold no more of an endless stream than of one request', () => {
  fuzzEndlessStreams(4 * 1024 * 1024)
  fuzzEndlessPackets(4 * 1024 * 1024)
})

test('senders without the key change nothing, and faulty members crash no process', () =>
  fuzzMembers(1, 6_000))

test('a live server replies validly, closes when its client does, and keeps running', async () => {
  const { place, cport } = await cluster.leader()
  await fuzzLive({ host: place.cip, port: cport }, 1, 500, 8)
  await fuzzLive({ host: place.cip, port: cport }, 5_090, 1, 1) // begins like a packet
})

test('malformed replies are detected', () => {
  expect(findMalformed('VALUE a 0 3\r\nabc\r\nEND\r\nHD t-1 kab Oq W\r\n12\r\n')).toBeNull()
  expect(findMalformed('VALUE a 0 3\r\nabcd\r\nEND\r\n')).toMatch(/unfinished/)
  expect(findMalformed('VALUE a 0 3\r\nabc\r\n')).toMatch(/without its END/)
  expect(findMalformed('STAT a 1\r\nOK\r\n')).toMatch(/in a list/)
  expect(findMalformed('VA 2 v\r\nhi\r\n')).toMatch(/no reply/)
  expect(findMalformed('STORED\r\nundefined\r\n')).toMatch(/no reply/)
  expect(findMalformed('STORED')).toMatch(/unfinished/)
  const header = `\x81${'\0'.repeat(10)}\x02${'\0'.repeat(12)}`
  expect(findMalformedPacket(`${header}hi${header}ho`)).toBeNull()
  expect(findMalformedPacket(`${header}h`)).toMatch(/unfinished/)
  expect(findMalformedPacket(`${header}hiERROR\r\n`)).toMatch(/no packet/)
})
