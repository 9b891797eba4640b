/** Records in a configuration when its client addresses last changed. Pure. */
import type { Config } from '../raft/types.ts'

/** @returns `next` with a higher `membersVersion` if it has other client addresses than `current`. */
export function withMembersVersion(current: Config, next: Config, unixMs: number): Config {
  const { membersVersion: before = 0 } = current
  const isSame = before > 0 && addressesOf(current) === addressesOf(next)
  const membersVersion = isSame ? before : Math.max(before + 1, Math.floor(unixMs / 1000))
  return { ...next, membersVersion }
}

function addressesOf({ members }: Config): string {
  return [...new Set(members.map(({ cip, cport }) => `${cip}|${cport}`))].sort().join()
}
