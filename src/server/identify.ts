/** Reads who a server is from its data directory, and makes a new one of it where that is needed. */
import type { Io } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { type Identity, loadIdentity, saveIdentity } from './log/identity.ts'
import { VoteDamagedError, VoteFile } from './log/vote-file.ts'
import { type Arrival, arrive, settle, UNSETTLED } from './relocation/fingerprint.ts'

interface Place {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
}

/**
 * Finds out who this server is. It becomes a new server if its vote can't be read, because it may
 * have voted already. It also does if its directory was copied before it had joined a cluster, as
 * with a machine that was made from a template.
 */
export async function identify(
  options: Place,
): Promise<{ readonly identity: Identity; readonly arrival: Arrival }> {
  const { io, logger, directory } = options
  const identity = await loadIdentity(io.disk, directory, io.random)
  const arrival = await arrive(io, directory)
  const renewed = async (why: string) => {
    const identity = await renew(options)
    logger.warn({}, `${why}; it comes back as ${identity.serverId}`)
    return { identity, arrival: { why: null, settlement: UNSETTLED } }
  }
  if (identity.clusterId === null) {
    if (arrival.why === null) return { identity, arrival }
    return renewed(`this may be a copy of server ${identity.serverId}, as ${arrival.why}`)
  }
  try {
    const { file } = await VoteFile.open(io.disk, directory, identity.serverId)
    await file.close()
    return { identity, arrival }
  } catch (error) {
    if (!(error instanceof VoteDamagedError)) throw error
    return renewed(
      `${error.message}: server ${identity.serverId} may have voted and can't know for whom`,
    )
  }
}

/** Makes the directory that of a new server. The old data stays, under another name. */
export async function renew(place: Place): Promise<Identity> {
  const { directory, io } = place
  const { disk, random } = io
  const serverId = random.hex(4)
  if ((await disk.list(`${directory}/groups`)).length > 0) {
    await disk.rename(`${directory}/groups`, `${directory}/groups-before-${serverId}`)
    await disk.syncDirectory(directory)
  }
  return forget(place, serverId)
}

/** Makes the directory that of a new server. The old data is removed once it joins a cluster. */
export async function forget(
  { io, directory }: Place,
  serverId = io.random.hex(4),
): Promise<Identity> {
  const renewed = { serverId, clusterId: null }
  await saveIdentity(io.disk, directory, renewed)
  await settle(io, directory, UNSETTLED)
  return renewed
}
