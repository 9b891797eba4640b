/** The parts of `join` that reunite the members of a cluster after all their addresses have changed. */
import { fetchStatus } from '../admin/fetch-status.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { MEMBERS_MAX } from '../protocol/cluster/status.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { directHostIn } from '../server/discovery/token/own-address.ts'
import { type GivenAddress, hasHost } from '../server/discovery/token/peer-address.ts'
import { isAtAddress } from './admission.ts'
import { awaitLeader } from './departure.ts'
import { accessByToken, saveToken } from './membership.ts'
import { DATA_DIRECTORY } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { serviceOptions } from './service-options.ts'
import type { HostState } from './state.ts'

/** Long enough for the server to read its token again, to meet the other members, and for an election. */
const REUNION_MS = 10_000

/** Adds the offered addresses to the token file, which the running server reads again. */
export async function addAddresses(
  host: ServiceHost,
  { token: known, data }: HostState,
  offered: Token,
): Promise<void> {
  if (known?.key !== offered.key) return
  const added = offered.members.filter(
    (member) =>
      member.id !== data.serverId &&
      !known.members.some((each) => each.id === member.id && isAtAddress(each, member)),
  )
  if (added.length === 0) return
  await saveToken(host, { ...known, members: [...added, ...known.members].slice(0, MEMBERS_MAX) })
}

/** The service's `--sip` and `--sport`, without a host that the machine has lost. */
export async function configuredAddress(host: ServiceHost): Promise<GivenAddress> {
  const { sip, sport } = await serviceOptions(host)
  const isDirect = sip !== undefined && sip === (await directHostIn(host.io.disk, DATA_DIRECTORY))
  return isDirect && !(await hasHost(host, sip)) ? { sport } : { sip, sport }
}

/** Whether another member of the token answers, but too few members have met to elect a leader. */
export async function lacksMajority(
  { io }: ProcedureRun,
  { data }: HostState,
  offered: Token,
): Promise<boolean> {
  const members = offered.members.filter(({ id }) => id !== data.serverId)
  if (members.length === 0) return false
  const others = accessByToken(io, { ...offered, members })
  const status = await fetchStatus(others.io, others.asked, others.whom).catch(() => null)
  if (!status || status.leader || status.server === data.serverId) return false
  return (await awaitLeader(others, REUNION_MS).catch(() => null)) === null
}
