/**
 * Decides which backups `--keep` counts, and in which order they were taken. Pure.
 *
 * The time in a name is not evidence, because the clock may have been wrong. The order comes from a
 * list that each run appends to, and for unlisted files from the log position in their headers.
 * Positions alone would not do: they tie while a cluster's longest log is idle, and go back if its
 * disks are rolled back.
 */
import { epochOf, isSuccessor } from '../../protocol/cluster/cluster-id.ts'
import { withoutShard } from '../../protocol/cluster/shard-map.ts'
import { indexOfUniques, type KeystoreHeader } from '../../server/keystore/keystore-file.ts'

export interface StoredBackup {
  readonly name: string
  readonly header: KeystoreHeader
}

/**
 * @param backups Sorted by name, which decides only if nothing else does.
 * @param listed The names whose order is known, oldest first.
 * @returns the backups, oldest first.
 */
export function oldestFirst(
  backups: readonly StoredBackup[],
  listed: readonly string[],
): StoredBackup[] {
  const byName = new Map(backups.map((backup) => [backup.name, backup]))
  const names = new Set(listed)
  const known = [...names].flatMap((name) => byName.get(name) ?? [])
  // The listed backups keep the positions that they have among the others, in their own order.
  return [...backups]
    .sort((a, b) => comparePositions(a.header, b.header))
    .map((backup) => (names.has(backup.name) ? (known.shift() as StoredBackup) : backup))
}

function comparePositions(a: KeystoreHeader, b: KeystoreHeader): number {
  return (
    epochOf(a.clusterId) - epochOf(b.clusterId) ||
    indexOfUniques(a) - indexOfUniques(b) ||
    a.timeMs - b.timeMs
  )
}

/**
 * Selects the backups of a cluster, and those from before it was recovered. A predecessor that has
 * taken a backup since the cluster's first is still running, and so keeps its backups.
 * @param backups Oldest first.
 */
export function ownBackups(backups: readonly StoredBackup[], clusterId: string): StoredBackup[] {
  const own = withoutShard(clusterId)
  const ids = backups.map(({ header }) => withoutShard(header.clusterId))
  const first = ids.indexOf(own)
  const running = new Set(first === -1 ? [] : ids.slice(first))
  return backups.filter((_, at) => {
    const id = ids[at] as string
    return id === own || (isSuccessor(own, id) && !running.has(id))
  })
}
