/**
 * Records a fingerprint of the data directory's location, so that a copy can be detected:
 *
 *     place 1 <file> <device> <boot> <machine> <settled> <repair term> <repair index> <crc32>\n
 *
 * `-` marks a value that the system does not provide. The line is stored twice; otherwise a single
 * corrupt bit would make the server wait for confirmation by all its peers.
 *
 * `file` is the ID of this file, which changes when it is copied. Device numbers can change on
 * reboot, so devices are compared within one `boot`, and machines otherwise. Whatever can change
 * without a move (owners, recreated containers, kernels) is ignored.
 *
 * `settled` is when this directory was last confirmed, or 0 if never. Of two directories of one
 * server, the later confirmed wins. The repair target is the end of the peers' log at that time.
 */
import { type Disk, type Io, isOutOfSpace } from '../../io/io.ts'
import { checkedLine, readCheckedLine } from '../../protocol/checked-line.ts'
import { NO_ENTRY } from '../raft/term-runs.ts'
import type { EntryId } from '../raft/types.ts'

const FORMAT = 1
export const FINGERPRINT_FILE = 'place'
const NONE = '-'
/** Replaces the file ID once superseded. It matches no file, so the directory counts as a copy. */
const ANOTHER = 'another'

export interface Fingerprint {
  /** Distinguishes this file from a copy; empty if the file system has no stable file IDs. */
  readonly file: string
  readonly device: string
  readonly boot: string
  readonly machine: string
}

/** The confirmation of a directory's location. */
export interface Settlement {
  /** Unix milliseconds; 0 if the directory has never moved. */
  readonly settledMs: number
  /** The last entry that the server may have acknowledged at another location. */
  readonly repairTarget: EntryId
}

export interface FingerprintRecord extends Fingerprint, Settlement {}

export const UNSETTLED: Settlement = { settledMs: 0, repairTarget: NO_ENTRY }

/** The result of checking the directory's location at startup. */
export interface Arrival {
  /** Why the directory may be a copy; null if it is not. */
  readonly why: string | null
  readonly settlement: Settlement
  /** A standalone server has accepted a directory that may be a copy, without any confirmation. */
  readonly isUnconfirmed?: boolean
  /** Whether the copy is on another machine than the original was. */
  readonly isElsewhere?: boolean
}

/** Checks whether the directory has moved. If not, updates the recorded boot and machine. */
export async function checkLocation(io: Io, directory: string): Promise<Arrival> {
  const bytes = await io.disk.readFile(`${directory}/${FINGERPRINT_FILE}`)
  if (bytes === null) {
    // An older version created this directory, without a fingerprint.
    await tryWriteFingerprint(io, directory, UNSETTLED)
    return { why: null, settlement: UNSETTLED }
  }
  const known = decodeFingerprint(bytes)
  if (!known) return { why: `${directory}/${FINGERPRINT_FILE} is damaged`, settlement: UNSETTLED }
  const now = await here(io, `${directory}/${FINGERPRINT_FILE}`)
  const why = whyMoved(known, now)
  // Record this boot's device number. A recreated container may also report another machine
  // name, which is compared after the next boot.
  const isChanged = known.boot !== now.boot || known.machine !== now.machine
  if (why === null && isChanged) await tryWriteFingerprint(io, directory, known)
  return {
    why,
    settlement: known,
    ...(why !== null && isElsewhere(known, now) && { isElsewhere: true }),
  }
}

/** Whether a start would treat the directory as a possible copy. Changes no file. */
export async function isDetectedCopy(io: Io, directory: string): Promise<boolean> {
  const path = `${directory}/${FINGERPRINT_FILE}`
  const bytes = await io.disk.readFile(path)
  if (bytes === null) return false
  const known = decodeFingerprint(bytes)
  return known === null || whyMoved(known, await here(io, path)) !== null
}

/** Like `writeFingerprint`, but a full disk must not prevent startup: the next start retries. */
async function tryWriteFingerprint(
  io: Io,
  directory: string,
  settlement: Settlement,
): Promise<void> {
  try {
    await writeFingerprint(io, directory, settlement)
  } catch (error) {
    if (!isOutOfSpace(error)) throw error
  }
}

/** Why the directory is no longer at `known`; null if it has not moved. Pure. */
export function whyMoved(known: Fingerprint, now: Fingerprint): string | null {
  if (known.file === ANOTHER) return 'another process has run with its id'
  if (known.file !== '' && known.file !== now.file) return 'its files were copied'
  if (known.boot !== '' && known.boot === now.boot) {
    return known.device === now.device ? null : 'it is on another device'
  }
  return isElsewhere(known, now) ? 'it is on another machine' : null
}

function isElsewhere(known: Fingerprint, now: Fingerprint): boolean {
  return known.machine !== '' && now.machine !== '' && known.machine !== now.machine
}

/** Records the directory's current location as its confirmed one. */
export async function writeFingerprint(
  io: Io,
  directory: string,
  settlement: Settlement,
): Promise<void> {
  const fingerprint = await write(io, directory, settlement)
  // If the ID changed right after the write, file IDs are unreliable on this file system.
  const { file } = await here(io, `${directory}/${FINGERPRINT_FILE}`)
  if (file !== fingerprint.file) await write(io, directory, settlement, '')
}

/** Records that another process owns this server ID: the next start waits for confirmation. */
export async function markSuperseded(
  io: Io,
  directory: string,
  settlement: Settlement,
): Promise<void> {
  await write(io, directory, settlement, ANOTHER)
}

/** Deletes the fingerprint: the next start accepts any location, with no repair target. */
export async function deleteFingerprint(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.list(directory)).includes(FINGERPRINT_FILE)) return
  await disk.remove(`${directory}/${FINGERPRINT_FILE}`)
  await disk.syncDirectory(directory)
}

/** @param fileId Defaults to the ID of the file being written. */
async function write(
  io: Io,
  directory: string,
  { settledMs, repairTarget }: Settlement,
  fileId?: string,
): Promise<Fingerprint> {
  const { disk } = io
  const path = `${directory}/${FINGERPRINT_FILE}`
  const file = await disk.open(`${path}.tmp`, { create: true })
  const found = await here(io, `${path}.tmp`)
  const fingerprint = { ...found, file: fileId ?? found.file }
  try {
    await file.write([encodeFingerprint({ ...fingerprint, settledMs, repairTarget })], 0)
    await file.datasync()
  } finally {
    await file.close()
  }
  await disk.rename(`${path}.tmp`, path)
  await disk.syncDirectory(directory)
  return fingerprint
}

async function here({ disk, process }: Io, path: string): Promise<Fingerprint> {
  const id = await disk.fileId(path)
  const { boot, machine } = process
  return { file: id?.file ?? '', device: id?.device ?? '', boot, machine }
}

function encodeFingerprint(record: FingerprintRecord): Buffer {
  const { file, device, boot, machine, settledMs, repairTarget } = record
  const words = [file, device, boot, machine].map((word) => encodeURIComponent(word) || NONE)
  const text = [
    FINGERPRINT_FILE,
    FORMAT,
    ...words,
    settledMs,
    repairTarget.term,
    repairTarget.index,
  ].join(' ')
  return Buffer.from(checkedLine(text).repeat(2))
}

/** @returns null if neither of the two lines verifies. */
export function decodeFingerprint(bytes: Buffer): FingerprintRecord | null {
  const half = Math.floor(bytes.length / 2)
  return decodeCopy(bytes.subarray(0, half)) ?? decodeCopy(bytes.subarray(half))
}

function decodeCopy(bytes: Buffer): FingerprintRecord | null {
  const words = readCheckedLine(bytes.toString('latin1'))?.split(' ') ?? []
  const [name, format, file = '', device = '', boot = '', machine = '', ...counts] = words
  const [settledMs = 0, term = 0, index = 0] = counts.map(Number)
  if (name !== FINGERPRINT_FILE || Number(format) !== FORMAT) return null
  const textOf = (word: string) => (word === NONE ? '' : decodeURIComponent(word))
  return {
    file: textOf(file),
    device: textOf(device),
    boot: textOf(boot),
    machine: textOf(machine),
    settledMs,
    repairTarget: { term, index },
  }
}
