/** Takes the local server out of its token cluster, for `leave` and for an undo. */
import { waitUntil } from '../admin/ask-leader.ts'
import type { ClusterAccess } from '../admin/cluster.ts'
import { fetchStatus } from '../admin/fetch-status.ts'
import {
  accessByKey,
  assertLoaded,
  describeTolerance,
  leaderStatus,
  outlastBurst,
  recoveryAdvice,
  removeMember,
  tokenOf,
  whyCannotLeave,
} from '../admin/machines.ts'
import { keyOf } from '../auth/cluster-keys.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import type { ClusterStatus } from '../protocol/cluster/status.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { describeRefusal } from '../server/log/directory-marks.ts'
import { DATA_DIRECTORY } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { serviceAccess, stopService } from './service.ts'
import type { HostState } from './state.ts'
import { hasJoined, observeHost } from './state.ts'

/** Long enough for an election. */
const LEADER_MS = 4_000

export interface Departure {
  readonly isLast: boolean
  /** With the present members. */
  readonly token: Token
  /** Reaches the other members. */
  readonly others: ClusterAccess
  /** The server then stops, unless it is the last. @returns what the others tolerate; null if there are none. */
  leave(): Promise<string | null>
}

/** Changes nothing. @throws Error if the server cannot leave now. */
export async function planDeparture(
  run: ProcedureRun,
  local: ClusterAccess,
  token: Token,
): Promise<Departure> {
  const { server = '', members } = await memberStatus(local, token)
  return planRemoval(run, server, { ...token, members })
}

/** The same for a server that need not run. @param superseded Why its data is outdated, if it is. */
async function planRemoval(
  { io, operator }: ProcedureRun,
  id: string,
  token: Token,
  superseded: string | null = null,
): Promise<Departure> {
  const key = keyOf(token.key)
  const all = accessByKey(io, key, token.members)
  const status = await awaitLeader(all).catch(() => {
    if (superseded)
      throw new Error(`this machine finds no leader, so it cannot leave; ${superseded}`)
    throw new Error(
      `this machine reaches no majority, so it cannot leave: start the other machines; if they seem lost, ${recoveryAdvice('this machine')}`,
    )
  })
  const why = whyCannotLeave(status, id)
  if (why !== null) throw new Error(why)
  const others = tokenOf(status, token.key).members.filter((member) => member.id !== id)
  const isLast = others.length === 0
  return {
    token: tokenOf(status, token.key),
    others: accessByKey(io, key, others),
    isLast,
    leave: async () =>
      isLast
        ? null
        : describeTolerance(await removeMember(accessByKey(io, key, others), id, operator.note)),
  }
}

/** The same for the service, which may have stopped, or have been removed already. */
export async function planServiceDeparture(
  run: ProcedureRun,
  state: HostState,
  token: Token,
): Promise<Departure> {
  const { journal, isServiceActive, data } = state
  if (isServiceActive && !journal && !data.isRemoved)
    return planDeparture(run, await serviceAccess(run), token)
  const departure = await planRemoval(
    run,
    data.serverId ?? '-',
    token,
    data.superseded && describeRefusal(data, DATA_DIRECTORY),
  )
  if (hasJoined(state)) return departure
  // A server that waits for its cluster can join until it has stopped, and its ID is known only then.
  const leave = async (): Promise<string | null> => {
    await stopService(run.host)
    const { serverId } = (await observeHost(run.host)).data
    return (await planRemoval(run, serverId ?? '-', token)).leave()
  }
  return { ...departure, leave }
}

/** Outlasts an election. @returns the leader's status. */
export async function awaitLeader(
  cluster: ClusterAccess,
  withinMs = LEADER_MS,
): Promise<ClusterStatus> {
  const hasLeader = (): Promise<null> => leaderStatus(cluster).then(() => null)
  await waitUntil(cluster, hasLeader, withinMs, () => {})
  return outlastBurst(cluster, await leaderStatus(cluster))
}

/** @throws Error unless the server runs with this token. */
export async function memberStatus(local: ClusterAccess, token: Token): Promise<ClusterStatus> {
  const status = await fetchStatus(local.io, local.asked, local.whom)
  if (!status.hasToken)
    throw new Error('the server does not run with --cluster: name a member with --server')
  assertLoaded(status)
  if (status.members.length === 0)
    throw new Error(`the server has not joined yet: ${status.whyNoLeader}`)
  if (originOf(status.cluster ?? '') === token.cluster) return status
  throw new Error(
    `the token is for cluster ${token.cluster}, but the server belongs to ${status.cluster}: check --cluster`,
  )
}
