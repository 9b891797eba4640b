/**
 * Confirms a data directory that was moved, because a person says so, and that its original does
 * not run any more. This is for when the other voters can't confirm it.
 */
import type { Io } from '../../io/io.ts'
import { type Identity, loadIdentity } from '../log/identity.ts'
import { VoteFile } from '../log/vote-file.ts'
import { arrive, settle } from './fingerprint.ts'

export interface Moved extends Identity {
  /** Why the server was waiting for that; null if it was not, and nothing has changed. */
  readonly why: string | null
}

/** @throws Error if the directory is in use, or is no server's. */
export async function confirmMoved(io: Io, directory: string): Promise<Moved> {
  const { disk, clock, random } = io
  if ((await disk.readFile(`${directory}/identity`)) === null) {
    throw new Error(`${directory} is not a data directory: specify the directory that was moved`)
  }
  const lock = await disk.lock(`${directory}/lock`)
  if (!lock) throw new Error(`${directory} is in use: stop the server first`)
  try {
    const identity = await loadIdentity(disk, directory, random)
    const { why, settlement } = await arrive(io, directory)
    // A server without a cluster becomes a new server when it starts.
    if (why === null || identity.clusterId === null) return { ...identity, why: null }
    // The original may have voted in that term since the copy was made. A vote for itself stands
    // for that unknown one.
    const { file, hardState } = await VoteFile.open(disk, directory, identity.serverId)
    await file.write({ ...hardState, vote: identity.serverId })
    await file.close()
    const settledMs = Math.max(Math.floor(clock.wallMs()), settlement.settledMs + 1)
    await settle(io, directory, { ...settlement, settledMs })
    return { ...identity, why }
  } finally {
    await lock.release()
  }
}
