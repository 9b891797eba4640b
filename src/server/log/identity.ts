/**
 * The `identity` file: the server ID and the cluster that owns the data. It holds two copies of one
 * checksummed line, to survive the corruption of either, and is replaced atomically.
 *
 *     raftcached 1 <server id> <cluster id, or -> <crc32>\n
 */

import type { Disk, Random } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { checkedLine, readCheckedLine } from '../../protocol/checked-line.ts'
import { adviceOnStartingOver } from './start-over.ts'

const FORMAT = 1
const COPY_COUNT = 2
/** Marks a restore in progress. A server refuses to start if it exists without an identity. */
export const RESTORING = 'restoring'
/** If any of these files exists without an identity, the identity was lost: do not create one. */
const DATA_NAMES = ['vote', 'groups']

export interface Identity {
  readonly serverId: string
  /** null until the server has joined a cluster. */
  readonly clusterId: string | null
}

/**
 * Reads the identity in `directory`, or creates one with a new server ID if there is no data.
 * @param otherwise The advice for an operator who cannot put a lost identity back.
 */
export async function loadIdentity(
  disk: Disk,
  directory: string,
  random: Random,
  otherwise: string = adviceOnStartingOver(directory),
): Promise<Identity> {
  const path = `${directory}/identity`
  const bytes = await disk.readFile(path)
  if (bytes === null) {
    assertNew(directory, await disk.list(directory), otherwise)
    const identity = { serverId: random.hex(4), clusterId: null }
    await saveIdentity(disk, directory, identity)
    return identity
  }
  const identity = decodeIdentity(bytes)
  if (!identity) {
    throw new Error(`${path}: damaged; restore the file, or ${otherwise}`)
  }
  const isIntact = readIdentityCopies(bytes).every((copy) => copy.identity !== null)
  if (!isIntact) await saveIdentity(disk, directory, identity)
  await removeRestoreMarker(disk, directory)
  return identity
}

/**
 * Removes the `restoring` marker. Otherwise a later loss of the identity would look like an
 * unfinished restore, which a new restore may overwrite.
 */
async function removeRestoreMarker(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.list(directory)).includes(RESTORING)) return
  // A killed restore may not have synced the identity's directory entry. Sync it before removing
  // the marker, so that one of the two files always exists.
  await disk.syncDirectory(directory)
  await disk.remove(`${directory}/${RESTORING}`)
  await disk.syncDirectory(directory)
}

/** @throws Error on an unfinished restore, or on server data that has lost its identity. */
function assertNew(directory: string, names: readonly string[], otherwise: string): void {
  if (names.includes(RESTORING)) {
    throw new Error(
      `${directory}: raftcached restore has not finished here: run the same command again, or ${otherwise}`,
    )
  }
  const data = names.find((name) => DATA_NAMES.includes(name))
  if (data === undefined) return
  throw new Error(
    `${directory}/identity: missing, though ${directory}/${data} is there; restore it, or ${otherwise}`,
  )
}

export interface IdentityCopy {
  readonly offset: number
  /** null if the line is invalid. */
  readonly identity: Identity | null
}

/** The copies have equal length, so the second is found even if the newline before it is lost. */
export function readIdentityCopies(bytes: Buffer): IdentityCopy[] {
  const text = bytes.toString('latin1')
  const half = Math.ceil(text.length / COPY_COUNT)
  const [first = ''] = text.split('\n')
  return [
    { offset: 0, identity: readIdentity(first) },
    { offset: half, identity: readIdentity(text.slice(half)) },
  ]
}

/** @returns null if neither copy is valid. */
export function decodeIdentity(bytes: Buffer): Identity | null {
  return readIdentityCopies(bytes).find(({ identity }) => identity !== null)?.identity ?? null
}

function readIdentity(line: string): Identity | null {
  const [word, format, serverId = '', clusterId = ''] = readCheckedLine(line)?.split(' ') ?? []
  if (word !== 'raftcached' || Number(format) !== FORMAT) return null
  return { serverId, clusterId: clusterId === '-' ? null : clusterId }
}

export async function saveIdentity(
  disk: Disk,
  directory: string,
  identity: Identity,
): Promise<void> {
  const { serverId, clusterId } = identity
  const line = checkedLine(`raftcached ${FORMAT} ${serverId} ${clusterId ?? '-'}`)
  await replaceFile(disk, directory, 'identity', [Buffer.from(line.repeat(COPY_COUNT))])
}

/** null if the directory has no intact identity. Changes nothing. */
export async function identityIn(disk: Disk, directory: string): Promise<Identity | null> {
  const bytes = await disk.readFile(`${directory}/identity`)
  return bytes && decodeIdentity(bytes)
}

/** Begins the name under which the data of a former server ID is kept. */
export const RENEWED_PREFIX = 'groups-before-'

export async function hasRenewedData(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(directory)).some((name) => name.startsWith(RENEWED_PREFIX))
}
