/**
 * The `vote` file: this server's term and vote, which must be durable before any message that
 * depends on them is sent.
 *
 * It holds two copies of one checksummed line, each in its own block. Each copy is synced before
 * the other is written, so a torn write leaves one of them intact:
 *
 *     vote <term> <server id voted for, or -> <crc32>\n
 */
import {
  codeOf,
  type Disk,
  type DiskFile,
  type FileId,
  isUnreadable,
  type WithRoom,
} from '../../io/io.ts'
import { checkedLine, readCheckedLine, seedOf } from '../../protocol/checked-line.ts'
import type { HardState } from '../raft/types.ts'
import { adviceOnStartingOver } from './start-over.ts'

const COPY_BYTES = 4096
const COPY_COUNT = 2

/** Both copies are corrupt, so this server may have cast a vote that is now unknown. */
export class VoteCorruptError extends Error {}

export class VoteMissingError extends Error {
  constructor(directory: string) {
    super(
      `${directory}/vote is missing, so this server's last vote is unknown: put the file back if it was moved, or ${adviceOnStartingOver(directory)}`,
    )
  }
}

export class VoteFile {
  /** Runs a write, and may retry it after an out-of-space error. */
  withRoom: WithRoom = (write) => write()
  /** The identity of the open file. */
  id: FileId | null = null
  readonly #file: DiskFile
  readonly #seed: number

  private constructor(file: DiskFile, seed: number) {
    this.#file = file
    this.#seed = seed
  }

  /** Durably creates the file. `owner` is the server ID. */
  static async create(
    disk: Disk,
    directory: string,
    owner: string,
    hardState: HardState = { term: 0, vote: '' },
  ): Promise<void> {
    const file = await disk.open(`${directory}/vote.tmp`, { create: true })
    await new VoteFile(file, seedOf(owner)).write(hardState)
    await file.close()
    await disk.rename(`${directory}/vote.tmp`, `${directory}/vote`)
    await disk.syncDirectory(directory)
  }

  /**
   * Reads the newer copy and rewrites both, the older first: readable data may not be durable, and
   * the next write relies on two valid copies.
   * @throws VoteCorruptError if neither copy is valid, and VoteMissingError if there is no file.
   */
  static async open(
    disk: Disk,
    directory: string,
    owner: string,
  ): Promise<{ file: VoteFile; hardState: HardState }> {
    const path = `${directory}/vote`
    const file = await disk.open(path, { create: false }).catch((error) => {
      if (codeOf(error) !== 'ENOENT') throw error
      throw new VoteMissingError(directory)
    })
    const copies = await readVoteCopies(file, owner)
    const newestAt = newestCopy(copies)
    const newest = copies[newestAt]?.hardState
    if (!newest) {
      await file.close()
      throw new VoteCorruptError(`${path}: both copies are damaged`)
    }
    const voteFile = new VoteFile(file, seedOf(owner))
    voteFile.id = await disk.fileId(path)
    await voteFile.#writeCopy(newest, 1 - newestAt)
    await voteFile.#writeCopy(newest, newestAt)
    return { file: voteFile, hardState: newest }
  }

  async write(hardState: HardState): Promise<void> {
    for (let at = 0; at < COPY_COUNT; at++) await this.#writeCopy(hardState, at)
  }

  async #writeCopy({ term, vote }: HardState, at: number): Promise<void> {
    const line = checkedLine(`vote ${term} ${vote || '-'}`, this.#seed)
    const copy = Buffer.from(line.padEnd(COPY_BYTES - 1, ' ').concat('\n'))
    // Even an overwrite may need free space on a copy-on-write file system.
    await this.withRoom(async () => {
      await this.#file.write([copy], at * COPY_BYTES)
      await this.#file.datasync()
    })
  }

  close(): Promise<void> {
    return this.#file.close()
  }
}

export interface VoteCopy {
  readonly offset: number
  /** null if the line is invalid. */
  readonly hardState: HardState | null
  /** Whether the block is complete and blank after the line. Startup ignores the padding. */
  readonly isPadded: boolean
}

export async function readVoteCopies(file: DiskFile, owner: string): Promise<VoteCopy[]> {
  const copies: VoteCopy[] = []
  for (let offset = 0; offset < COPY_COUNT * COPY_BYTES; offset += COPY_BYTES) {
    const text = (await readCopy(file, offset)).toString('latin1')
    const line = text.split('\n')[0] ?? ''
    const isPadded = text.length === COPY_BYTES && /^\n *\n$/.test(text.slice(line.length))
    copies.push({ offset, hardState: decode(line, seedOf(owner)), isPadded })
  }
  return copies
}

/** An unreadable copy is treated as corrupt, since the other copy may be valid. */
async function readCopy(file: DiskFile, offset: number): Promise<Buffer> {
  try {
    return await file.read(offset, COPY_BYTES)
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return Buffer.alloc(0)
  }
}

/** Position of the newest valid copy; -1 if neither is valid. */
export function newestCopy(copies: readonly VoteCopy[]): number {
  let newestAt = -1
  for (const [at, { hardState }] of copies.entries()) {
    const newest = copies[newestAt]?.hardState
    if (hardState && (!newest || isNewer(hardState, newest))) newestAt = at
  }
  return newestAt
}

function decode(line: string, seed: number): HardState | null {
  const [word, term, vote] = readCheckedLine(line, seed)?.split(' ') ?? []
  if (word !== 'vote') return null
  return { term: Number(term), vote: vote === '-' || vote === undefined ? '' : vote }
}

/** A server votes once per term, so within a term the copy with a vote is newer. */
function isNewer(a: HardState, b: HardState): boolean {
  return a.term > b.term || (a.term === b.term && a.vote !== '' && b.vote === '')
}
