/** The location fingerprint of a data directory, and what counts as a move. */
import { expect, test } from 'vitest'
import type { Io } from '../../../../src/io/io.ts'
import { confirmMoved } from '../../../../src/server/discovery/relocation/moved.ts'
import {
  checkLocation,
  decodeFingerprint,
  deleteFingerprint,
  type Fingerprint,
  UNSETTLED,
  whyMoved,
  writeFingerprint,
} from '../../../../src/server/log/fingerprint.ts'
import { loadIdentity, saveIdentity } from '../../../../src/server/log/identity.ts'
import { VoteFile } from '../../../../src/server/log/vote-file.ts'
import { emptyDisk, type MemoryDisk } from '../../../support/io/memory-disk.ts'
import { Machine } from '../../../support/server/node-harness.ts'

const DATA = 'data'
const PLACE: Fingerprint = { file: 'f', device: 'd', boot: 'b', machine: 'm' }
const OWED = { term: 7, index: 41 }

test.each<[string, Partial<Fingerprint>, Partial<Fingerprint>, boolean]>([
  ['nothing has changed', {}, {}, false],
  [
    'the machine was started again, and numbers its devices anew',
    {},
    { boot: 'x', device: 'x' },
    false,
  ],
  ['a container with another installation in it', {}, { machine: 'x' }, false],
  ['the file is a copy', {}, { file: 'x' }, true],
  ['the device is a clone, in the same start of the machine', {}, { device: 'x' }, true],
  ['the device, or a clone of it, is in another machine', {}, { boot: 'x', machine: 'x' }, true],
  ['a system without names, started again', { boot: '', machine: '' }, { device: 'x' }, false],
  ['a machine that has no name here', {}, { boot: 'x', machine: '' }, false],
  ['a file system whose ids do not last', { file: '' }, { file: 'x' }, false],
])('%s', (_, known, now, isMoved) => {
  const before = { ...PLACE, ...known }
  expect(whyMoved(before, { ...before, ...now }) !== null).toBe(isMoved)
})

function ioOf(disk: MemoryDisk, facts: Partial<Io['process']> = {}): Io {
  const { io } = new Machine()
  return { ...io, disk, process: { ...io.process, ...facts } }
}

test('a directory without a fingerprint is trusted, and later copies are detected', async () => {
  const disk = await emptyDisk(DATA)
  const io = ioOf(disk)
  expect((await checkLocation(io, DATA)).why).toBe(null)
  expect((await checkLocation(io, DATA)).why).toBe(null)
  const copied = (isClone: boolean, machine = 'm') =>
    checkLocation(ioOf(disk.copied({}, isClone), { machine }), DATA)
  expect((await copied(false)).why).toBe('its files were copied')
  expect((await copied(true)).why).toBe('it is on another device')
})

test('a full disk does not prevent startup', async () => {
  const disk = await emptyDisk(DATA)
  disk.isFull = true
  expect((await checkLocation(ioOf(disk), DATA)).why).toBe(null)
  disk.isFull = false
  await checkLocation(ioOf(disk), DATA)
  disk.isFull = true
  expect((await checkLocation(ioOf(disk, { boot: 'second' }), DATA)).why).toBe(null)
})

test('after a reboot, the device number is recorded again', async () => {
  const disk = await emptyDisk(DATA)
  await checkLocation(ioOf(disk), DATA)
  const clone = disk.copied({}, true)
  const io = ioOf(clone, { boot: 'second' })
  expect((await checkLocation(io, DATA)).why).toBe(null) // as the docs say, it can't tell
  const again = ioOf(clone.copied({}, true), { boot: 'second' })
  expect((await checkLocation(again, DATA)).why).toBe('it is on another device')
})

test('a re-created container with another machine ID is not a move, even after a reboot', async () => {
  const disk = await emptyDisk(DATA)
  await checkLocation(ioOf(disk, { boot: 'first', machine: 'old image' }), DATA)
  for (const boot of ['first', 'second']) {
    expect((await checkLocation(ioOf(disk, { boot, machine: 'new image' }), DATA)).why).toBe(null)
  }
})

test('other records are kept, one flipped bit is tolerated, and a corrupt file proves nothing', async () => {
  const disk = await emptyDisk(DATA)
  const io = ioOf(disk)
  const settlement = { settledMs: 17, repairTarget: OWED }
  await writeFingerprint(io, DATA, settlement)
  expect(await checkLocation(io, DATA)).toMatchObject({ why: null, settlement })
  const other = ioOf(disk.copied({}, false))
  await deleteFingerprint(other.disk, DATA) // as a recovery does
  expect(await checkLocation(other, DATA)).toEqual({ why: null, settlement: UNSETTLED })
  for (let at = 0; at < disk.bytes(`${DATA}/place`).length; at++) {
    disk.flipBit(`${DATA}/place`, at)
    expect(decodeFingerprint(disk.bytes(`${DATA}/place`))).toMatchObject(settlement)
    disk.flipBit(`${DATA}/place`, at)
  }
  disk.flipBit(`${DATA}/place`, 9)
  disk.flipBit(`${DATA}/place`, disk.bytes(`${DATA}/place`).length - 9)
  expect((await checkLocation(io, DATA)).why).toContain('is damaged')
})

test('a copy confirmed by an operator cannot vote again in its term', async () => {
  const disk = await emptyDisk(DATA)
  const io = ioOf(disk)
  await loadIdentity(disk, DATA, io.random)
  await saveIdentity(disk, DATA, { serverId: 'a', clusterId: 'c' })
  await VoteFile.create(disk, DATA, 'a', { term: 3, vote: '' })
  await checkLocation(io, DATA)
  expect((await confirmMoved(io, DATA)).why).toBe(null)

  const there = ioOf(disk.copied({}, false))
  expect((await confirmMoved(there, DATA)).why).toBe('its files were copied')
  const { why, settlement } = await checkLocation(there, DATA)
  expect(why).toBe(null)
  expect(settlement.settledMs).toBeGreaterThan(0)
  const { hardState } = await VoteFile.open(there.disk, DATA, 'a')
  expect(hardState).toEqual({ term: 3, vote: 'a' })
  await expect(confirmMoved(there, 'elsewhere')).rejects.toThrow('not a data directory')
})
