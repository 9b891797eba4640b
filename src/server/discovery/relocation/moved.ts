/**
 * Confirms a moved data directory on the operator's assurance that the original no longer runs.
 * Used when the other voters cannot confirm it.
 */
import type { Io } from '../../../io/io.ts'
import { describeRefusal, marksIn } from '../../log/directory-marks.ts'
import { checkLocation, writeFingerprint } from '../../log/fingerprint.ts'
import { type Identity, loadIdentity } from '../../log/identity.ts'
import { VoteFile } from '../../log/vote-file.ts'

export interface Moved extends Identity {
  /** Why confirmation was needed; null if it was not, and nothing was changed. */
  readonly why: string | null
  /** Why a member would nevertheless refuse to start, with advice; null if it would start. */
  readonly refusal: string | null
}

/** @throws Error if the directory is in use or is not a data directory. */
export async function confirmMoved(io: Io, directory: string): Promise<Moved> {
  const { disk, clock, random } = io
  if ((await disk.readFile(`${directory}/identity`)) === null) {
    throw new Error(`${directory} is not a data directory: specify the directory that was moved`)
  }
  const lock = await disk.lock(`${directory}/lock`)
  if (!lock) throw new Error(`${directory} is in use: stop the server first`)
  try {
    const identity = await loadIdentity(disk, directory, random)
    const refusal = describeRefusal(await marksIn(disk, directory), directory)
    const { why, settlement } = await checkLocation(io, directory)
    // A server without a cluster becomes a new server when it starts.
    if (why === null || identity.clusterId === null) return { ...identity, why: null, refusal }
    // The original may have voted in this term after the copy was made, so mark the vote as used.
    const { file, hardState } = await VoteFile.open(disk, directory, identity.serverId)
    await file.write({ ...hardState, vote: identity.serverId })
    await file.close()
    const settledMs = Math.max(Math.floor(clock.wallMs()), settlement.settledMs + 1)
    await writeFingerprint(io, directory, { ...settlement, settledMs })
    return { ...identity, why, refusal }
  } finally {
    await lock.release()
  }
}
