/** Tests whether this machine could be a member at an address, and moves a member to another address. */
import { waitUntil } from '../admin/ask-leader.ts'
import { explain } from '../admin/explain.ts'
import { awaitSettled, leaderStatus, tokenOf } from '../admin/machines.ts'
import { ClusterKeys } from '../auth/cluster-keys.ts'
import type { Users } from '../auth/users.ts'
import type { Address } from '../io/io.ts'
import { addressText, isWildcardAddress } from '../io/io.ts'
import { defaultsOf, variableOf } from '../options/table.ts'
import type { ClusterStatus } from '../protocol/cluster/status.ts'
import type { Token } from '../protocol/cluster/token.ts'
import type { MemberFacts } from '../protocol/cluster/tunnel.ts'
import { checkJoin } from '../server/discovery/token/join-checks.ts'
import type { GivenAddress } from '../server/discovery/token/peer-address.ts'
import { addressToBind, memberAddress } from '../server/discovery/token/peer-address.ts'
import { awaitLeader, memberStatus } from './departure.ts'
import { updateJournal } from './journal.ts'
import { accessByToken, addressOptions, saveToken } from './membership.ts'
import { CONFIG_FILE, ENVIRONMENT_FILE, SERVICE } from './names.ts'
import { beginProcedure, finishProcedure } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import { serviceAccess } from './service.ts'
import { serviceOptions, serviceOverrides, setServiceOptions } from './service-options.ts'
import type { HostState } from './state.ts'

const MOVE_MS = 20_000
const TEST_ATTEMPTS = 3

export interface MemberRequest {
  readonly address?: GivenAddress | undefined
  /** Reads the service's `--auth-file`. */
  readonly readUsers: (path: string) => Promise<Users>
}

/** See `checkJoin`, and `Joiner.returnsTo`. */
export async function checkAdmission(
  run: ProcedureRun,
  token: Token,
  address: Address,
  { readUsers }: MemberRequest,
  returnsTo?: string,
): Promise<MemberFacts> {
  const { host, io, operator } = run
  const { memoryLimit: memoryBytes, authFile } = {
    ...defaultsOf('serve'),
    ...(await serviceOptions(host)),
  }
  const memorySource =
    (await serviceOverrides(host)).memoryLimit === undefined
      ? CONFIG_FILE
      : `${variableOf('serve', 'memoryLimit')} of ${ENVIRONMENT_FILE}`
  const users = authFile === undefined ? undefined : await readUsers(authFile)
  const peer = await addressToBind(host, address)
  operator.say(`Testing the token, the memory limit and the network from ${addressText(address)}`)
  const keys = new ClusterKeys([token.key])
  const joiner = { io, token, keys, peer, sip: address.host, memoryBytes, memorySource, users }
  const leader = await checkJoin({ ...joiner, returnsTo, attemptCount: TEST_ATTEMPTS }).catch(
    (error) => {
      const why =
        error.code === 'EADDRINUSE'
          ? `port ${peer.port} is in use: choose another with --address HOST:PORT`
          : explain(error)
      throw new Error(`${why}; nothing was changed`)
    },
  )
  if (memoryBytes > (leader.memoryBytes ?? memoryBytes)) {
    operator.warn(
      "this machine's -m is larger than the cluster's, and will at times apply to every machine: give all the same -m",
    )
  }
  return leader
}

/** Whether a member already has the address that the operator gave. Pure. */
export function isAtAddress(
  member: Token['members'][number] | undefined,
  { sip, sport }: GivenAddress,
): boolean {
  return (sip ?? member?.sip) === member?.sip && (sport ?? member?.sport) === member?.sport
}

/** Applies `--address` to a running member. */
export async function moveMember(
  run: ProcedureRun,
  procedure: 'invite' | 'join',
  state: HostState,
  request: MemberRequest,
): Promise<void> {
  const { host, operator } = run
  // An interrupted move has left its address in serve.env.
  const isResumed = state.journal?.origin === 'member' && state.journal.variables !== undefined
  const given = request.address ?? (isResumed ? await serviceOverrides(host) : null)
  if (!given) return
  const [known, id] = [state.token as Token, state.data.serverId ?? '']
  const status = await fetchStatusAs(run, known)
  const token = tokenOf(status, known.key)
  const own = token.members.find((member) => member.id === id)
  if (isAtAddress(own, given) && !isResumed) return
  const address = await memberAddress(host, given, token, id)
  const moved = { id, sip: address.host, sport: address.port }
  const others = token.members.filter((member) => member !== own)
  const bound = await addressToBind(host, address)
  // The running server may hold the port on all addresses.
  const isTestable = await host.assertFree([bound]).then(
    () => true,
    () => false,
  )
  if (others.length > 0 && !isTestable && isWildcardAddress(bound.host) && !isResumed) {
    throw new Error(
      `this machine does not have the address ${address.host}: give its own address in --address; behind NAT, set ${variableOf('serve', 'sip')} in ${ENVIRONMENT_FILE}, and restart ${SERVICE}`,
    )
  }
  // No other member can confirm the move if all addresses have changed.
  const isUnheard = status.members.every((member) => member.id === id || member.alive === false)
  const hasLeader =
    status.leader !== null ||
    (await awaitLeader(accessByToken(run.io, token)).then(
      () => true,
      () => false,
    ))
  const isStranded =
    others.length > 0 && (status.leader ? isUnheard : !hasLeader) && !isWildcardAddress(bound.host)
  if (hasLeader && others.length > 0 && isTestable && !isStranded)
    await checkAdmission(run, token, address, request)
  // A rollback of the move must not undo the arrival before it.
  if (state.journal && state.journal.origin !== 'member') await finishProcedure(run)
  await beginProcedure(run, { procedure, origin: 'member' })
  await setServiceOptions(host, addressOptions(moved))
  operator.say(
    `Restarting the server at ${addressText(address)}: allow TCP and UDP on that port between all machines.`,
  )
  await host.restart(SERVICE)
  if (!isStranded) await confirmMove(run, { ...token, members: [...others, moved] }, moved)
  // The move is complete, so no later failure reverts it.
  await updateJournal(host, { variables: undefined })
}

/** Waits until the leader reaches the member at its new address, and saves the token. */
async function confirmMove(
  run: ProcedureRun,
  current: Token,
  moved: Token['members'][number],
): Promise<void> {
  const { host, io, operator } = run
  const hasOthers = current.members.length > 1
  const cluster = hasOthers ? accessByToken(io, current) : await serviceAccess(run)
  const whyNotMoved = async (): Promise<string | null> => {
    const member = (await leaderStatus(cluster)).members.find(({ id }) => id === moved.id)
    return isAtAddress(member, moved) ? null : 'the leader does not know the new address'
  }
  await waitUntil(cluster, whyNotMoved, MOVE_MS, operator.note)
  // The leader lists any address that a member announces, even one at which nothing answers.
  if (hasOthers) await awaitSettled(cluster, moved.id, operator.note)
  await saveToken(host, current)
}

/** The local server knows the present members, but may require credentials that the key does not. */
async function fetchStatusAs(run: ProcedureRun, token: Token): Promise<ClusterStatus> {
  return memberStatus(await serviceAccess(run), token).catch(() =>
    memberStatus(accessByToken(run.io, token), token),
  )
}
