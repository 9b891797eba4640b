/** The tables of the fill policy. Each row names what differs from a plain fill at an idle leader. */
import { expect, test } from 'vitest'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { ClientState, type Waiter, waiterOf } from '../../../../src/server/requests/writes.ts'
import {
  acceptsEarlyReply,
  type FillFacts,
  fillOf,
  fillsOfRun,
  logAdmitsFills,
} from '../../../../src/server/write/fill-policy.ts'

const APPLIED = 10
const EPOCH = 3
/** The name of a key says what is special about the key. */
const IDLE: FillFacts = {
  isSettled: true,
  unappliedMs: null,
  unappliedBytes: 0,
  appliedIndex: APPLIED,
  logTimeMs: 1_700_000_000_000,
  acceptsHash: (hash, epoch) => hash !== hashOf('migrated') && epoch === EPOCH,
  isEvictableKey: (key) => key !== 'kept',
  hasItem: (key) => key === 'present',
  isAnyInFlight: (hashes) => hashes.includes(hashOf('in-flight')),
  willBeApplied: ({ number }) => number === 1,
}

function setOf(key: string): string {
  return `set ${key} 0 0 1\r\nx\r\n`
}

function hashesOfFill(commands: string, loggedIndex = 0): readonly number[] | null {
  const waiter = waiterOf(new ClientState(), () => {})
  waiter.client.loggedIndex = loggedIndex
  return fillOf(IDLE, Buffer.from(commands), waiter, EPOCH)?.hashes ?? null
}

function fillsOfForwarded(commands: readonly string[]): boolean[] {
  const run = commands.map((command) => Buffer.from(command))
  return fillsOfRun(IDLE, run, EPOCH).map((hash) => hash !== null)
}

test.each<[Partial<Waiter>, boolean, boolean]>([
  [{ mayBeProvisional: true }, true, true],
  [{ mayBeProvisional: true }, false, false],
  [{ mayBeProvisional: true, hasPinnedReads: true }, true, false],
  [{}, true, false],
])('a waiter with %j, with cache mode %s, accepts an early reply: %s', (row, isOn, accepts) => {
  const waiter = { ...waiterOf(new ClientState(), () => {}), ...row }
  expect(acceptsEarlyReply(waiter, isOn)).toBe(accepts)
})

test.each<[Partial<FillFacts>, boolean]>([
  [{}, true],
  [{ isSettled: false }, false],
  [{ unappliedMs: 500, unappliedBytes: 4 * MIB }, true],
  [{ unappliedMs: 501 }, false],
  [{ unappliedMs: 0, unappliedBytes: 4 * MIB + 1 }, false],
])('a log with %j admits fills: %s', (facts, admits) => {
  expect(logAdmitsFills({ ...IDLE, ...facts })).toBe(admits)
})

test.each([
  [setOf('page'), true],
  ['add page 0 60 1\r\nx\r\n', true],
  ['set page 0 -1 1\r\nx\r\n', false],
  ['set page 0 1600000000 1\r\nx\r\n', false],
  ['add page 0 60 1 pin\r\nx\r\n', false],
  ['replace page 0 0 1\r\nx\r\n', false],
  ['append page 0 0 1\r\nx\r\n', false],
  ['delete page\r\n', false],
  ['flush_all\r\n', false],
  [setOf('kept'), false],
  [setOf('present'), false],
  [setOf('in-flight'), false],
  [setOf('migrated'), false],
])('%j is a fill, whether it is forwarded or not: %s', (command, isFill) => {
  expect(hashesOfFill(command)).toEqual(isFill ? [hashOf('page')] : null)
  expect(fillsOfForwarded([command])).toEqual([isFill])
})

test.each([
  ['', APPLIED, true],
  ['', APPLIED + 1, false],
  ['once 7 1 0\r\n', APPLIED + 1, true],
  ['once 7 2 0\r\n', APPLIED, false],
])('a set numbered %j, after a write in entry %i, is a fill: %s', (number, index, isFill) => {
  expect(hashesOfFill(number + setOf('page'), index) !== null).toBe(isFill)
})

test.each([
  ['other', true],
  ['page', false],
  ['kept', false],
  ['in-flight', false],
])('a second set of %s decides for a local batch, but not for a forwarded batch', (key, isFill) => {
  const sets = [setOf('page'), setOf(key)]
  expect(hashesOfFill(sets.join(''))).toEqual(isFill ? [hashOf('page'), hashOf(key)] : null)
  expect(fillsOfForwarded(sets)).toEqual([true, isFill])
})

test('a forwarded set is no fill after another write of its key in the batch', () => {
  expect(fillsOfForwarded(['delete page\r\n', setOf('page')])).toEqual([false, false])
})
