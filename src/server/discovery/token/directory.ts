/** The marker files by which a data directory enters and leaves a token cluster. */
import type { Disk } from '../../../io/io.ts'
import { replaceFile } from '../../../io/replace-file.ts'
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import { identityIn } from '../../log/identity.ts'
import { splitFilesIn } from '../../log/split-files.ts'
import { SettingError } from '../../setting-error.ts'

/** The server was removed on request. A service manager must not bring it back. */
export const REMOVED_MARKER = 'removed'
/** The next start moves the data to the subdirectory that this file names. */
export const SET_ASIDE_MARKER = 'set-aside'
export const SET_ASIDE_PREFIX = 'before-join-'
/** Begins the name of a subdirectory that belongs to root. */
export const INTERRUPTED_PREFIX = 'interrupted-takeover-'

export const REJOIN_ADVICE =
  'run raftcached join with a current token, which sets the data aside, or start with an empty data directory'

export function adviceOnSuperseded(directory: string): string {
  return `${REJOIN_ADVICE}. That needs a leader: if the status on the other machines shows none, first recover one of those, and not this machine. Nothing in ${directory} was deleted: to export its items, see "Get the items of a stopped server" in the recovery guide`
}

/** @returns why the directory's data must not be served again (split-guard.ts); null if it may be. */
export async function whySuperseded(disk: Disk, directory: string): Promise<string | null> {
  const cluster = (await identityIn(disk, directory))?.clusterId
  if (!cluster) return null
  const { superseded } = splitFilesIn(disk, directory, cluster)
  if (!(await superseded.exists())) return null
  const { why = "this server's data is outdated" } = (await superseded.read()) ?? {}
  return `${why}: ${adviceOnSuperseded(directory)}`
}

export async function markRemoved(disk: Disk, directory: string): Promise<void> {
  await replaceFile(disk, directory, REMOVED_MARKER, [])
}

/**
 * Call it once the directory is locked.
 * @param cluster The ID in the token.
 * @throws SettingError unless the data may be served.
 */
export async function prepareDirectory(
  disk: Disk,
  directory: string,
  cluster: string,
): Promise<void> {
  await setAsideIfMarked(disk, directory)
  const advice = 'run raftcached join with a current token, or start with an empty --data'
  if ((await disk.list(directory)).includes(REMOVED_MARKER)) {
    throw new SettingError(`this server was removed from its cluster: to add it again, ${advice}`)
  }
  const own = (await identityIn(disk, directory))?.clusterId
  if (own && originOf(own) !== cluster) {
    throw new SettingError(
      `${directory} has the data of cluster ${originOf(own)}, but the token is for cluster ${cluster}: after a restore, start without --cluster (RAFTCACHED_CLUSTER); otherwise ${advice}`,
    )
  }
}

/** Whether a name in a data directory belongs to the data that a join sets aside. */
export function isServerFile(name: string): boolean {
  return (
    !['lock', 'lost+found', SET_ASIDE_MARKER].includes(name) &&
    ![SET_ASIDE_PREFIX, INTERRUPTED_PREFIX].some((prefix) => name.startsWith(prefix))
  )
}

/** The marker goes last, so that the next start completes an interrupted move. */
async function setAsideIfMarked(disk: Disk, directory: string): Promise<void> {
  const name = await disk.readFile(`${directory}/${SET_ASIDE_MARKER}`)
  if (!name) return
  const aside = `${directory}/${name}`
  await disk.makeDirectory(aside)
  for (const file of await disk.list(directory)) {
    if (isServerFile(file)) await disk.rename(`${directory}/${file}`, `${aside}/${file}`)
  }
  await disk.syncDirectory(aside)
  await disk.syncDirectory(directory)
  await disk.remove(`${directory}/${SET_ASIDE_MARKER}`)
  await disk.syncDirectory(directory)
}
