/** Tells from a stored configuration which kind of server wrote it, for advice. Pure. */
import type { ServerKind } from '../../options/advice.ts'
import type { Config } from '../raft/types.ts'

/** A sole member counts as standalone unless it has been in a token cluster. */
export function serverKindIn({ lineage, members, shard }: Config): ServerKind {
  if (lineage) return 'token'
  return members.length === 1 && !shard ? 'standalone' : 'dedicated'
}
