/**
 * Binary protocol replies match memcached byte for byte. The test's parser shares no code with the
 * encoder. Statuses and messages are those that a real memcached gave for the same requests.
 */

import { assert, describe, expect, test } from 'vitest'
import {
  endPacket,
  errorPacket,
  failurePacket,
  missPacket,
  OPCODE,
  type Packet,
  STATUS,
  statPackets,
  statsPackets,
  storedPackets,
  successPacket,
  valueHeadPacket,
  writePacket,
} from '../../../../src/protocol/memcached/binary-replies.ts'
import {
  errorLine,
  type ReplyError,
  TOO_LARGE,
} from '../../../../src/protocol/memcached/replies.ts'
import { lackOutcome } from '../../../../src/server/peers/refusals.ts'
import { errorOf } from '../../../../src/server/service/outcome-lines.ts'
import { longWord, replyPackets, word } from '../../../support/protocol/packets.ts'

const UINT64_MAX = 2n ** 64n - 1n

function packet(opcode: number, more: Partial<Packet> = {}): Packet {
  return { sentOpcode: opcode, opcode, isQuiet: false, opaque: 7, key: 'key', ...more }
}

function quiet(opcode: number, sentOpcode: number): Packet {
  return packet(opcode, { sentOpcode, isQuiet: true })
}

/** A reply that has nothing but its status. */
const BARE = { opaque: 7, status: 0, cas: '0', extras: '', key: '', value: '' }

test('a header has each field in its place', () => {
  const reply = errorPacket(packet(OPCODE.set, { opaque: -2 }), STATUS.notDone, 'abc')
  expect(Buffer.from(reply, 'latin1').toString('hex')).toBe(
    `8101000000000086${'00000003'}${'fffffffe'}${'0'.repeat(16)}616263`,
  )
})

describe('the reply to a get', () => {
  const item = { flags: 0xdead_beef, casUnique: UINT64_MAX }

  test.each([
    [OPCODE.get, ''],
    [OPCODE.getAndTouch, ''],
    [OPCODE.touch, ''],
    [OPCODE.getKey, 'key'],
    [OPCODE.getKeyAndTouch, 'key'],
  ])('with opcode %i', (opcode, key) => {
    expect(replyPackets(`${valueHeadPacket(packet(opcode), item, 5)}value`)).toEqual([
      { ...BARE, opcode, key, cas: String(UINT64_MAX), extras: word(0xdead_beef), value: 'value' },
    ])
  })

  test('with the longest key, of any bytes', () => {
    const key = `${'\xff\0\n'.repeat(83)}k`
    const head = valueHeadPacket(packet(OPCODE.getKey, { key }), item, 0)
    expect(replyPackets(head)).toMatchObject([{ key, value: '' }])
  })

  test('that found nothing', () => {
    const missed = { ...BARE, status: 1 }
    const get = missPacket(packet(OPCODE.get))
    expect(replyPackets(get)).toEqual([{ ...missed, opcode: 0, value: 'Not found' }])
    const getKey = missPacket(packet(OPCODE.getKey))
    expect(replyPackets(getKey)).toEqual([{ ...missed, opcode: 0x0c, key: 'key' }])
    const touch = missPacket(packet(OPCODE.touch))
    expect(replyPackets(touch)).toEqual([{ ...missed, opcode: 0x1c, value: 'Not found' }])
    expect(missPacket(quiet(OPCODE.get, 0x09))).toBe('')
    expect(missPacket(quiet(OPCODE.getKey, 0x0d))).toBe('')
  })
})

describe('the reply to a write', () => {
  test('has the CAS unique of what was stored', () => {
    for (const cas of [1, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER, 2n ** 53n, UINT64_MAX]) {
      const reply = writePacket(packet(OPCODE.set), 'STORED', cas)
      expect(replyPackets(reply)).toEqual([{ ...BARE, opcode: 1, cas: String(cas) }])
    }
  })

  test.each([0, 41, 2 ** 32, UINT64_MAX])('has the sum %s as 64 bits', (sum) => {
    const reply = writePacket(packet(OPCODE.increment), String(sum), 9)
    expect(replyPackets(reply)).toEqual([{ ...BARE, opcode: 5, cas: '9', value: longWord(sum) }])
  })

  test.each([
    ['DELETED', OPCODE.delete],
    ['OK', OPCODE.flush],
  ])('%s has no CAS unique', (line, opcode) => {
    expect(replyPackets(writePacket(packet(opcode), line, 9))).toEqual([{ ...BARE, opcode }])
  })

  test('is left out if the request was quiet and succeeded', () => {
    expect(writePacket(quiet(OPCODE.set, 0x11), 'STORED', 9)).toBe('')
    expect(writePacket(quiet(OPCODE.increment, 0x15), '7', 9)).toBe('')
    expect(writePacket(quiet(OPCODE.delete, 0x14), 'DELETED', 9)).toBe('')
    expect(writePacket(quiet(OPCODE.flush, 0x18), 'OK', 9)).toBe('')
  })

  test.each([
    [OPCODE.set, 'EXISTS', 2, 'Data exists for key.'],
    [OPCODE.set, 'NOT_FOUND', 1, 'Not found'],
    [OPCODE.add, 'NOT_STORED', 2, 'Data exists for key.'],
    [OPCODE.replace, 'NOT_STORED', 1, 'Not found'],
    [OPCODE.append, 'NOT_STORED', 5, 'Not stored.'],
    [OPCODE.prepend, 'NOT_STORED', 5, 'Not stored.'],
    [OPCODE.append, 'EXISTS', 2, 'Data exists for key.'],
    [OPCODE.delete, 'NOT_FOUND', 1, 'Not found'],
    [OPCODE.increment, 'NOT_FOUND', 1, 'Not found'],
  ])('of opcode %i that failed: %s', (opcode, line, status, value) => {
    const failed = { ...BARE, status, value }
    expect(replyPackets(writePacket(packet(opcode), line, 9))).toEqual([{ ...failed, opcode }])
    expect(replyPackets(failurePacket(packet(opcode), line))).toEqual([{ ...failed, opcode }])
    const reply = writePacket(quiet(opcode, 0x7f), line, 9)
    expect(replyPackets(reply)).toEqual([{ ...failed, opcode: 0x7f }])
  })

  const NOT_A_NUMBER = 'CLIENT_ERROR cannot increment or decrement non-numeric value'
  test.each<[ReplyError | null, string, number, string]>([
    [
      errorOf({ kind: 'applied', reply: NOT_A_NUMBER, index: 9 }),
      NOT_A_NUMBER,
      6,
      'Non-numeric server-side value for incr or decr',
    ],
    [TOO_LARGE, 'SERVER_ERROR object too large for cache', 3, 'Too large.'],
    [
      errorOf(lackOutcome('memory')),
      'SERVER_ERROR out of memory storing object',
      0x82,
      'out of memory storing object',
    ],
    [errorOf(lackOutcome('disk')), 'SERVER_ERROR out of disk space', 0x82, 'out of disk space'],
    [
      errorOf({ kind: 'notStored', why: 'no leader' }),
      'SERVER_ERROR not stored: no leader',
      0x86,
      'not stored: no leader',
    ],
    [
      errorOf({ kind: 'unknown', why: 'late' }),
      'SERVER_ERROR outcome unknown: late',
      0x84,
      'outcome unknown: late',
    ],
    [{ code: 'notRead', message: 'no leader' }, 'SERVER_ERROR no leader', 0x86, 'no leader'],
    // The code decides, whatever the message begins with.
    [{ code: 'notRead', message: 'out of time' }, 'SERVER_ERROR out of time', 0x86, 'out of time'],
  ])('that ends in the error %j', (error, line, status, value) => {
    assert(error)
    expect(errorLine(error)).toBe(line)
    for (const request of [packet(OPCODE.set), quiet(OPCODE.set, 0x11)]) {
      const opcode = request.isQuiet ? 0x11 : OPCODE.set
      expect(replyPackets(failurePacket(request, error))).toEqual([
        { ...BARE, opcode, status, value },
      ])
    }
  })
})

test('sets logged together have consecutive CAS uniques, including quiet ones', () => {
  const sets = [packet(1, { opaque: 1 }), quiet(1, 0x11), packet(1, { opaque: 3 })]
  expect(replyPackets(storedPackets(sets, 2 ** 32 + 1))).toEqual([
    { ...BARE, opcode: 1, opaque: 1, cas: String(2 ** 32 - 1) },
    { ...BARE, opcode: 1, opaque: 3, cas: String(2 ** 32 + 1) },
  ])
  expect(storedPackets([quiet(1, 0x11)], 5)).toBe('')
})

test('a bare success reply', () => {
  expect(replyPackets(successPacket(packet(OPCODE.noop)))).toEqual([{ ...BARE, opcode: 0x0a }])
  const version = successPacket(packet(OPCODE.version), '1.6.45')
  expect(replyPackets(version)).toEqual([{ ...BARE, opcode: 0x0b, value: '1.6.45' }])
  expect(successPacket(quiet(OPCODE.quit, 0x17))).toBe('')
})

describe('statistics', () => {
  const stat = packet(OPCODE.stat)
  const end = { ...BARE, opcode: 0x10 }

  test('are one packet each, terminated by a packet without a key', () => {
    const text = 'STAT pid 1\r\nSTAT version 1.6.45 x\r\nSTAT empty \r\nEND\r\n'
    expect(replyPackets(statsPackets(stat, text))).toEqual([
      { ...end, key: 'pid', value: '1' },
      { ...end, key: 'version', value: '1.6.45 x' },
      { ...end, key: 'empty' },
      end,
    ])
  })

  test('in parts', () => {
    const parts = statPackets(stat, 'STAT a 1\r\n') + statPackets(stat, '') + endPacket(stat)
    expect(replyPackets(parts)).toEqual([{ ...end, key: 'a', value: '1' }, end])
  })

  test.each(['OK\r\n', 'RESET\r\n', 'END\r\n'])('%j terminates them', (text) => {
    expect(replyPackets(statsPackets(stat, text))).toEqual([end])
  })

  test('of prefixes are one packet', () => {
    const text = 'PREFIX a get 1 hit 0 set 0 del 0\r\nEND\r\n'
    const [detail, last] = replyPackets(statsPackets(stat, text))
    expect(detail).toMatchObject({ key: 'detailed', value: text })
    expect(last).toEqual(end)
  })

  test.each(['ERROR\r\n', 'CLIENT_ERROR usage: stats detail on|off|dump\r\n'])('%j', (text) => {
    const [reply] = replyPackets(statsPackets(stat, text))
    expect(reply).toEqual({ ...end, status: 1, value: 'Not found' })
  })
})
