/** Gives a member the key of a token, if it has missed a rotation. */
import { tokenOf } from '../admin/machines.ts'
import { keyOf } from '../auth/cluster-keys.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { awaitLeader } from './departure.ts'
import { readJournal } from './journal.ts'
import { accessByToken, saveToken, serviceKeys } from './membership.ts'
import { SERVICE } from './names.ts'
import { beginProcedure } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import type { HostState } from './state.ts'

/**
 * Whether the token's key replaces a member's keys. Pure. All arguments are IDs of keys.
 * @param own The member's keys. @param accepted Another member's keys. Each sends with its first.
 */
export function replacesKeys(
  offered: string,
  own: readonly string[],
  accepted: readonly string[],
): boolean {
  const canTalk = own.includes(accepted[0] ?? '') && accepted.includes(own[0] ?? '')
  return !canTalk && accepted[0] === offered
}

export async function renewKey(
  run: ProcedureRun,
  { token: known, data }: HostState,
  offered: Token,
): Promise<void> {
  const { host, io, operator } = run
  if (offered.key === known?.key) return
  const members = [...offered.members, ...(known?.members ?? [])].filter(
    ({ id }) => id !== data.serverId,
  )
  // A member that has missed the rotation too would accept an old token, so a majority must stand behind the answer.
  const status = await awaitLeader(accessByToken(io, { ...offered, members })).catch(() => null)
  const isOtherMember =
    status && status.server !== data.serverId && originOf(status.cluster ?? '') === offered.cluster
  const own = (await serviceKeys(host)).map((key) => keyOf(key).id)
  if (!isOtherMember || !replacesKeys(keyOf(offered.key).id, own, status.gate?.keys ?? [])) {
    const why = isOtherMember
      ? 'a key rotation is in progress'
      : "no other member that leads accepts the token's key"
    operator.warn(
      `this machine keeps its own key, because ${why}: raftcached invite on a member prints a current token`,
    )
    return
  }
  if (!(await readJournal(host))) await beginProcedure(run, { procedure: 'join', origin: 'member' })
  await saveToken(host, tokenOf(status, offered.key))
  operator.say("This machine had an outdated key, and now has the token's key.")
  // The server would read the key by itself, but not the addresses of new members.
  await host.restart(SERVICE)
}
