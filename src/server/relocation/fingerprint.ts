/**
 * Writes down where a data directory is, so that a copy of it can tell that it is one:
 *
 *     place 1 <file> <device> <boot> <machine> <settled> <owed term> <owed index> <crc32>\n
 *
 * A `-` stands for what this system does not tell. The line is there twice, as otherwise one
 * damaged bit would make the server wait for all others.
 *
 * `file` is the id of this very file; a copy of the file has another one. A device may have another
 * number each time that the machine starts, so it is compared only within one `boot`, and otherwise
 * the machine is. Things that can change while a directory stays where it is do not count: owners,
 * containers that are created again, kernels.
 *
 * `settled` is when it was last confirmed that this directory is the one that counts, and 0 if
 * nobody had to. Of two directories of one server, the one that was confirmed later counts. `owed`
 * is how far the other servers had the log then.
 */
import { type Disk, type Io, isOutOfSpace } from '../../io/io.ts'
import { checkedLine, readCheckedLine } from '../../protocol/checked-line.ts'
import { NO_ENTRY } from '../raft/term-runs.ts'
import type { EntryId } from '../raft/types.ts'

const FORMAT = 1
export const PLACE = 'place'
/** Stands for what this system does not tell. */
const NONE = '-'
/**
 * Stands for the file's id once another process is this server: it matches no file, so the
 * directory counts as a copy wherever it is.
 */
const ANOTHER = 'another'

export interface Place {
  /** Tells this file from a copy of it; empty if this file system does not keep such ids. */
  readonly file: string
  readonly device: string
  readonly boot: string
  readonly machine: string
}

/** How it was confirmed that a directory belongs where it is. */
export interface Settlement {
  /** Unix milliseconds; 0 if it is where it was created. */
  readonly settledMs: number
  /** How much of the log the server may have acknowledged in another place. */
  readonly owed: EntryId
}

export interface PlaceRecord extends Place, Settlement {}

export const UNSETTLED: Settlement = { settledMs: 0, owed: NO_ENTRY }

/** What a server learns about its directory when it starts. */
export interface Arrival {
  /** Why this may be a copy; null if it is none. */
  readonly why: string | null
  readonly settlement: Settlement
}

/**
 * Checks whether the directory is still where it was. If so, writes down the boot and the machine
 * if these have changed.
 */
export async function arrive(io: Io, directory: string): Promise<Arrival> {
  const bytes = await io.disk.readFile(`${directory}/${PLACE}`)
  if (bytes === null) {
    // An earlier version wrote this directory, and did not write down where it is.
    await settleIfRoom(io, directory, UNSETTLED)
    return { why: null, settlement: UNSETTLED }
  }
  const known = decodePlace(bytes)
  if (!known) return { why: `${directory}/${PLACE} is damaged`, settlement: UNSETTLED }
  const now = await here(io, `${directory}/${PLACE}`)
  const why = whyMoved(known, now)
  // From now on the device's number in this boot counts. A container that was created again may
  // also name another machine: that name is then compared after the next boot.
  const isNews = known.boot !== now.boot || known.machine !== now.machine
  if (why === null && isNews) await settleIfRoom(io, directory, known)
  return { why, settlement: known }
}

/**
 * Like `settle`, but does nothing if the disk is full: a server has to start all the same, and
 * writes it down at its next start.
 */
async function settleIfRoom(io: Io, directory: string, settlement: Settlement): Promise<void> {
  try {
    await settle(io, directory, settlement)
  } catch (error) {
    if (!isOutOfSpace(error)) throw error
  }
}

/** Why a directory that was at `known` is not there any more; null if it is. Pure. */
export function whyMoved(known: Place, now: Place): string | null {
  if (known.file === ANOTHER) return 'another process has run with its id'
  if (known.file !== '' && known.file !== now.file) return 'its files were copied'
  if (known.boot !== '' && known.boot === now.boot) {
    return known.device === now.device ? null : 'it is on another device'
  }
  const isElsewhere = known.machine !== '' && now.machine !== '' && known.machine !== now.machine
  return isElsewhere ? 'it is on another machine' : null
}

/** Writes down that the directory belongs where it is now. */
export async function settle(io: Io, directory: string, settlement: Settlement): Promise<void> {
  const place = await write(io, directory, settlement)
  // If the file has another id right after it was written, such ids tell nothing here.
  const { file } = await here(io, `${directory}/${PLACE}`)
  if (file !== place.file) await write(io, directory, settlement, '')
}

/**
 * Writes down that another process is this server: the next start here waits until others have
 * confirmed it.
 */
export async function doubt(io: Io, directory: string, settlement: Settlement): Promise<void> {
  await write(io, directory, settlement, ANOTHER)
}

/** Forgets where the directory was: it belongs wherever it is started next, and owes nothing. */
export async function forgetPlace(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.list(directory)).includes(PLACE)) return
  await disk.remove(`${directory}/${PLACE}`)
  await disk.syncDirectory(directory)
}

/** @param fileId Absent: the id of the file that is written. */
async function write(
  io: Io,
  directory: string,
  { settledMs, owed }: Settlement,
  fileId?: string,
): Promise<Place> {
  const { disk } = io
  const path = `${directory}/${PLACE}`
  const file = await disk.open(`${path}.tmp`, { create: true })
  const found = await here(io, `${path}.tmp`)
  const place = { ...found, file: fileId ?? found.file }
  try {
    await file.write([encodePlace({ ...place, settledMs, owed })], 0)
    await file.datasync()
  } finally {
    await file.close()
  }
  await disk.rename(`${path}.tmp`, path)
  await disk.syncDirectory(directory)
  return place
}

async function here({ disk, process }: Io, path: string): Promise<Place> {
  const id = await disk.fileId(path)
  const { boot, machine } = process
  return { file: id?.file ?? '', device: id?.device ?? '', boot, machine }
}

function encodePlace(record: PlaceRecord): Buffer {
  const { file, device, boot, machine, settledMs, owed } = record
  const words = [file, device, boot, machine].map((word) => encodeURIComponent(word) || NONE)
  const text = [PLACE, FORMAT, ...words, settledMs, owed.term, owed.index].join(' ')
  return Buffer.from(checkedLine(text).repeat(2))
}

/**
 * One good line is enough.
 * @returns null if neither of the two verifies.
 */
export function decodePlace(bytes: Buffer): PlaceRecord | null {
  const half = Math.floor(bytes.length / 2)
  return decodeCopy(bytes.subarray(0, half)) ?? decodeCopy(bytes.subarray(half))
}

function decodeCopy(bytes: Buffer): PlaceRecord | null {
  const words = readCheckedLine(bytes.toString('latin1'))?.split(' ') ?? []
  const [name, format, file = '', device = '', boot = '', machine = '', ...counts] = words
  const [settledMs = 0, term = 0, index = 0] = counts.map(Number)
  if (name !== PLACE || Number(format) !== FORMAT) return null
  const textOf = (word: string) => (word === NONE ? '' : decodeURIComponent(word))
  return {
    file: textOf(file),
    device: textOf(device),
    boot: textOf(boot),
    machine: textOf(machine),
    settledMs,
    owed: { term, index },
  }
}
