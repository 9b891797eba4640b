/**
 * Where a Raft group's files are: in `groups/<group>`. After a recovery that raised the cluster's
 * epoch they are in `groups/<group>.<epoch>-<server>`, beside the old directory, which stays.
 */
import { recoveryOf } from '../../protocol/cluster/cluster-id.ts'

export function groupDirectory(directory: string, group: number, clusterId: string): string {
  return `${directory}/groups/${group}${recoveryOf(clusterId)}`
}
