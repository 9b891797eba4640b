/** Loads a server's identity from its data directory, and replaces it when necessary. */

import type { Io } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import type { OwnAddress } from './discovery/token/own-address.ts'
import { type Arrival, checkLocation, UNSETTLED, writeFingerprint } from './log/fingerprint.ts'
import { GROUP, groupDirectory } from './log/group-directory.ts'
import { type Identity, loadIdentity, RENEWED_PREFIX, saveIdentity } from './log/identity.ts'
import { VoteCorruptError, VoteFile } from './log/vote-file.ts'
import { corruptionError, isOnlyCopy } from './snapshots/only-copy.ts'

interface IdentifyOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  readonly ownAddress?: OwnAddress | undefined
}

/**
 * The server gets a new ID if its vote file is unreadable, because it may have voted already; or if
 * its directory was copied before it joined a cluster, as in a machine image.
 */
export async function identify(
  options: IdentifyOptions,
): Promise<{ readonly identity: Identity; readonly arrival: Arrival; readonly term?: number }> {
  const { io, logger, directory } = options
  const identity = await loadIdentity(io.disk, directory, io.random)
  const arrival = await checkLocation(io, directory)
  const renewed = async (why: string) => {
    const identity = await renew(options)
    logger.warn({}, `${why}; starting as new server ${identity.serverId}`)
    return { identity, arrival: { ...arrival, why: null, settlement: UNSETTLED } }
  }
  if (identity.clusterId === null) {
    if (arrival.why === null) return { identity, arrival }
    return renewed(`this may be a copy of server ${identity.serverId}, as ${arrival.why}`)
  }
  try {
    const { file, hardState } = await VoteFile.open(io.disk, directory, identity.serverId)
    await file.close()
    return { identity, arrival, term: hardState.term }
  } catch (error) {
    if (!(error instanceof VoteCorruptError)) throw error
    const { clusterId } = identity
    if (
      await isOnlyCopy(io.disk, directory, groupDirectory(directory, GROUP, clusterId), clusterId)
    )
      throw corruptionError(directory, error.message)
    return renewed(
      `${error.message}: server ${identity.serverId} may have cast a vote that is now lost`,
    )
  }
}

/** Gives the directory a new server ID. The old data is kept under another name. */
export async function renew(options: IdentifyOptions): Promise<Identity> {
  const { directory, io } = options
  const { disk, random } = io
  const serverId = random.hex(4)
  if ((await disk.list(`${directory}/groups`)).length > 0) {
    await disk.rename(`${directory}/groups`, `${directory}/${RENEWED_PREFIX}${serverId}`)
    await disk.syncDirectory(directory)
  }
  return forget(options, serverId)
}

/** Gives the directory a new server ID. The old data is deleted when it joins a cluster. */
export async function forget(
  { io, directory, ownAddress }: IdentifyOptions,
  serverId = io.random.hex(4),
): Promise<Identity> {
  await ownAddress?.saveListing()
  const renewed = { serverId, clusterId: null }
  await saveIdentity(io.disk, directory, renewed)
  await writeFingerprint(io, directory, UNSETTLED)
  return renewed
}
