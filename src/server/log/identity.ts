/**
 * The `identity` file: who this server is, and which cluster its data belongs to. It has the same
 * checked line twice, so that one copy may be damaged, and is always replaced as a whole.
 *
 *     raftcached 1 <server id> <cluster id, or -> <crc32>\n
 */
import type { Disk, Random } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { checkedLine, readCheckedLine } from '../../protocol/checked-line.ts'

const FORMAT = 1
const COPY_COUNT = 2
/**
 * Name of the file that says that a backup is being restored here. As long as there is no identity
 * beside it, no server may start on this directory.
 */
export const RESTORING = 'restoring'
/** Files of a server: where one of them exists without an identity, no new identity is made. */
const DATA_NAMES = ['vote', 'groups']

export interface Identity {
  readonly serverId: string
  /** null until the server has joined a cluster. */
  readonly clusterId: string | null
}

/** Reads the identity in `directory`. An empty directory gets a new one, with a new server id. */
export async function loadIdentity(
  disk: Disk,
  directory: string,
  random: Random,
): Promise<Identity> {
  const path = `${directory}/identity`
  const bytes = await disk.readFile(path)
  if (bytes === null) {
    assertNew(directory, await disk.list(directory))
    const identity = { serverId: random.hex(4), clusterId: null }
    await saveIdentity(disk, directory, identity)
    return identity
  }
  const identity = decodeIdentity(bytes)
  if (!identity) {
    throw new Error(
      `${path}: damaged; move ${directory} away and start again as a new server, or restore the file`,
    )
  }
  const isWhole = readIdentityCopies(bytes).every((copy) => copy.identity !== null)
  if (!isWhole) await saveIdentity(disk, directory, identity)
  await removeMark(disk, directory)
  return identity
}

/**
 * Removes the `restoring` file. If it stayed and the identity were lost later, this would look like
 * an unfinished restore, which may be begun again from the start.
 */
async function removeMark(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.list(directory)).includes(RESTORING)) return
  // A restore that was killed may not have synced the identity's name. It must be durable before
  // `restoring` goes, so that one of the two files always exists.
  await disk.syncDirectory(directory)
  await disk.remove(`${directory}/${RESTORING}`)
  await disk.syncDirectory(directory)
}

/** @throws Error if there is an unfinished restore, or data of a server that lost its identity. */
function assertNew(directory: string, names: readonly string[]): void {
  const otherwise = `move ${directory} away and start again as a new server`
  if (names.includes(RESTORING)) {
    throw new Error(
      `${directory}: store restore has not finished here: run the same command again, or ${otherwise}`,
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
  /** null where the line does not verify. */
  readonly identity: Identity | null
}

/** Both copies are equally long: the second is found even if the line end before it is damaged. */
export function readIdentityCopies(bytes: Buffer): IdentityCopy[] {
  const text = bytes.toString('latin1')
  const half = Math.ceil(text.length / COPY_COUNT)
  const [first = ''] = text.split('\n')
  return [
    { offset: 0, identity: readIdentity(first) },
    { offset: half, identity: readIdentity(text.slice(half)) },
  ]
}

/** @returns null where no copy verifies. */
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
