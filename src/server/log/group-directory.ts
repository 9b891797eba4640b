/**
 * A Raft group's files are in `groups/<group>`. After a recovery raises the cluster epoch they are
 * in `groups/<group>.<epoch>-<server>`, and the old directory is kept.
 */
import { recoveryOf } from '../../protocol/cluster/cluster-id.ts'

/** The number of the only Raft group in a data directory. */
export const GROUP = 0

export function groupDirectory(directory: string, group: number, clusterId: string): string {
  return `${directory}/groups/${group}${recoveryOf(clusterId)}`
}
