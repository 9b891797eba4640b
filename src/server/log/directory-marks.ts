/**
 * Says whether a data directory may serve, from the marker files by which it enters and leaves a token cluster.
 * The start, `recover`, `moved`, `verify`, `status` and `join` all ask here, so that their advice agrees.
 *
 * A directory that is a copy (log/fingerprint.ts) may start, and its peers then decide (clone-rules.ts).
 */

import type { Disk } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { originOf } from '../../protocol/cluster/cluster-id.ts'
import { SettingError } from '../setting-error.ts'
import { deleteFingerprint } from './fingerprint.ts'
import { identityIn } from './identity.ts'
import { splitFilesIn } from './split-files.ts'
import { PORT_MARK } from './stale-mark.ts'

/** The server was removed on request. A service manager must not bring it back. */
export const REMOVED_MARKER = 'removed'
/** The next start moves the data to the subdirectory that this file names. */
export const SET_ASIDE_MARKER = 'set-aside'
export const SET_ASIDE_PREFIX = 'before-join-'
/** Begins the name of a subdirectory that belongs to root. */
export const INTERRUPTED_PREFIX = 'interrupted-takeover-'

const JOIN_ADVICE = 'run raftcached join with a current token, or start with an empty --data'
export const REJOIN_ADVICE =
  'run raftcached join with a current token, which sets the data aside, or start with an empty data directory'

export function adviceOnSuperseded(directory: string): string {
  return `${REJOIN_ADVICE}. That needs a leader: if the status on the other machines shows none, first recover one of those, and not this machine. Nothing in ${directory} was deleted: to export its items, see docs/guides/recover.md#get-the-items-of-a-stopped-server`
}

export interface DirectoryMarks {
  readonly isRemoved: boolean
  /** Whether the next start as a member sets the data aside, together with its other marks. */
  readonly isMarkedAside: boolean
  /** Why the cluster goes on without this data (split-guard.ts); null if it does not. */
  readonly superseded: string | null
}

export const NO_MARKS: DirectoryMarks = { isRemoved: false, isMarkedAside: false, superseded: null }

/** Changes nothing, and needs no lock. */
export async function marksIn(disk: Disk, directory: string): Promise<DirectoryMarks> {
  const names = await disk.list(directory)
  return {
    isRemoved: names.includes(REMOVED_MARKER),
    isMarkedAside: names.includes(SET_ASIDE_MARKER),
    superseded: await whySuperseded(disk, directory),
  }
}

async function whySuperseded(disk: Disk, directory: string): Promise<string | null> {
  const cluster = (await identityIn(disk, directory))?.clusterId
  if (!cluster) return null
  const { superseded } = splitFilesIn(disk, directory, cluster)
  if (!(await superseded.exists())) return null
  return (await superseded.read())?.why ?? "this server's data is outdated"
}

/** @returns why a member must not serve this data; null if it may. */
export function whyOutdated({ isRemoved, superseded }: DirectoryMarks): string | null {
  return superseded ?? (isRemoved ? 'this server was removed from its cluster' : null)
}

export function mayServe(marks: DirectoryMarks): boolean {
  return whyOutdated(marks) === null
}

/** Like `whyOutdated`, and adds what the operator can do. */
export function describeRefusal(marks: DirectoryMarks, directory: string): string | null {
  if (mayServe(marks)) return null
  const advice = marks.superseded
    ? adviceOnSuperseded(directory)
    : `to add it again, ${JOIN_ADVICE}; if no other machine has the data any more, run raftcached recover --data ${directory} --accept-outdated`
  return `${whyOutdated(marks)}: ${advice}`
}

export async function markRemoved(disk: Disk, directory: string): Promise<void> {
  await replaceFile(disk, directory, REMOVED_MARKER, [])
}

/**
 * Lets a recovered directory serve, even if it is a copy. Call it once the identity names the new epoch,
 * so that a crash cannot release the old data. The file `superseded` stays behind with that data.
 */
export async function clearMarks(disk: Disk, directory: string): Promise<void> {
  for (const name of await disk.list(directory))
    if (name === REMOVED_MARKER || name === SET_ASIDE_MARKER)
      await disk.remove(`${directory}/${name}`)
  await disk.syncDirectory(directory)
  await deleteFingerprint(disk, directory)
}

/**
 * Call it once the directory is locked.
 * @param cluster The ID in the token, if the server has one.
 * @throws SettingError unless the data may be served.
 */
export async function prepareDirectory(
  disk: Disk,
  directory: string,
  cluster: string | undefined,
): Promise<void> {
  if (cluster !== undefined) await setAsideIfMarked(disk, directory, cluster)
  const marks = await marksIn(disk, directory)
  // A recovery by 0.6.0 has left the mark of a removal in place, and such a server may have run alone since.
  if (cluster === undefined && !marks.superseded) return
  const refusal = describeRefusal(marks, directory)
  if (refusal !== null) throw new SettingError(refusal)
  const own = (await identityIn(disk, directory))?.clusterId
  if (own && originOf(own) !== cluster) {
    throw new SettingError(
      `${directory} has the data of cluster ${originOf(own)}, but the token is for cluster ${cluster}: after a restore, start without --cluster (RAFTCACHED_CLUSTER); otherwise ${JOIN_ADVICE}`,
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
async function setAsideIfMarked(disk: Disk, directory: string, cluster: string): Promise<void> {
  const name = await disk.readFile(`${directory}/${SET_ASIDE_MARKER}`)
  if (!name) return
  const aside = `${directory}/${name}`
  await disk.makeDirectory(aside)
  // The applications of a former member have run without their cluster, which the mark has to tell.
  const wasMember = originOf((await identityIn(disk, directory))?.clusterId ?? '') === cluster
  const staying = wasMember ? Object.values(PORT_MARK) : []
  for (const file of await disk.list(directory)) {
    if (isServerFile(file) && !staying.includes(file))
      await disk.rename(`${directory}/${file}`, `${aside}/${file}`)
  }
  await disk.syncDirectory(aside)
  await disk.syncDirectory(directory)
  await disk.remove(`${directory}/${SET_ASIDE_MARKER}`)
  await disk.syncDirectory(directory)
}
