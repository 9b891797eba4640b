/** Conditions for `waitUntil` that show a cluster to have recovered. */
import type { ServerProcess } from '../clusters/processes.ts'
import { digestOf } from './invariants.ts'

/** @returns null if all servers run, and their leader lists them as voters. */
export function whyIncomplete(servers: readonly ServerProcess[]): string | null {
  const members = servers.find(({ isLeader }) => isLeader)?.replica?.raft.config.members ?? []
  const missing = servers.find(
    ({ id, replica }) => !replica || !members.some((each) => each.id === id && each.voter),
  )
  return missing ? `${missing.host.name} is no voter` : null
}

/** @returns null if all servers run, and have the same state. */
export function whyDifferent(servers: readonly ServerProcess[]): string | null {
  const digests = new Set(servers.map(({ replica }) => replica && digestOf(replica.machine)))
  return digests.size === 1 && !digests.has(null) ? null : 'the replicas differ'
}

/** @returns null if every server is a member of some shard that has a leader. */
export function whyNotMembers(servers: readonly ServerProcess[]): string | null {
  const outside = servers.find(({ replica, id }) => {
    return !replica?.raft.leaderId || !replica.machine.config.members.some((each) => each.id === id)
  })
  return outside ? `${outside.host.name} is no member of a shard with a leader` : null
}
