/** `raftcached join`: makes this machine's service a member of a token cluster; see docs/internals/design/token-clusters.md. */
import { awaitSettled, describeTolerance, tokenOf } from '../admin/machines.ts'
import type { ServiceHost } from '../io/service-host.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { memberAddress } from '../server/discovery/token/peer-address.ts'
import { mayServe } from '../server/log/directory-marks.ts'
import type { MemberRequest } from './admission.ts'
import { checkAdmission, isAtAddress, moveMember } from './admission.ts'
import type { Admitted } from './arrival.ts'
import { arriveEmpty, arriveFromMemcached, arriveFromServer } from './arrival.ts'
import { renewKey } from './key-renewal.ts'
import { accessByToken, describeServerLists, saveToken } from './membership.ts'
import { withFateOfMemcached } from './memcached.ts'
import { COPIED_FROM_FILE, ENVIRONMENT_FILE, JOIN_DIRECTORY, SERVICE } from './names.ts'
import { runProcedure } from './procedure.ts'
import { beginProcedure, finishProcedure, startBoundUnits } from './progress.ts'
import { addAddresses, configuredAddress, lacksMajority } from './reunion.ts'
import type { ProcedureRun } from './run.ts'
import { assertInstalled, putInService, serviceListeners, stopService } from './service.ts'
import { serviceOptions } from './service-options.ts'
import type { HostState } from './state.ts'
import { hasJoined, hasLeftMemcached, observeData } from './state.ts'
import { prepared } from './steps.ts'
import type { SwitchTimes } from './switch.ts'
import { reportSwitch } from './switch.ts'

const PROGRESS_MS = 2_000
const NO_MAJORITY_YET =
  'This machine is a member and reaches another member, but the cluster has no majority yet.\nNext: run raftcached join with the same token on the other members.'

export interface JoinRequest extends MemberRequest {
  readonly token: Token
}

type JoinStep =
  | 'accept'
  | 'test'
  | 'fromMemcached'
  | 'fromServer'
  | 'fromNothing'
  | 'start'
  | 'renew'
  | 'addresses'
  | 'move'
  | 'settle'
  | 'finish'

const ARRIVALS = ['fromMemcached', 'fromServer', 'fromNothing'] as const

/** Until the old server has given up the port, it has the sessions, and a rerun resumes their copy. Pure. */
export function joinRoute(state: HostState, taken: ReadonlySet<JoinStep>): JoinStep[] {
  const { journal, token, data } = state
  if (taken.has('finish')) return []
  if (ARRIVALS.some((step) => taken.has(step))) return ['start', 'settle', 'finish']
  const asMember = ['renew', 'addresses', 'move', 'settle', 'finish'] as const
  if (taken.has('start') || taken.has('renew')) return [...asMember]
  if (state.isMemcachedActive) return ['accept', 'test', 'fromMemcached']
  const mayStart = token !== null && (data.isMarkedAside || mayServe(data))
  if (mayStart && journal && journal.origin !== 'none') return ['accept', 'start']
  if (mayStart && hasJoined(state) && state.isServiceActive && !data.isCopy)
    return ['accept', journal ? 'start' : 'renew']
  // An interrupted rollback may have left the old server stopped.
  const hasServer = state.isSocketActive || journal?.origin === 'standalone'
  return ['accept', 'test', !token && hasServer ? 'fromServer' : 'fromNothing']
}

export function joinCluster(run: ProcedureRun, request: JoinRequest): Promise<void> {
  let admitted: Admitted | undefined
  let memberId: string | null = null
  let times: SwitchTimes | undefined
  return runProcedure<JoinStep>(run, {
    name: 'join',
    route: joinRoute,
    steps: {
      async accept(state) {
        await assertMayJoin(run.host, state, request.token)
        if (isReturning(state)) memberId = state.data.serverId
      },
      async test(state) {
        admitted = await testAdmission(run, state, request)
      },
      async fromMemcached(state) {
        times = await arriveFromMemcached(run, state, prepared(admitted))
      },
      fromServer: (state) => arriveFromServer(run, state, prepared(admitted)),
      fromNothing: (state) => arriveEmpty(run, state, prepared(admitted)),
      async start(state) {
        run.hasBegun = true
        reportSwitch(run, state.journal, times)
        run.operator.say('Starting raftcached')
        // An interrupted command has not restarted the old server.
        if (state.isServiceActive && state.data.isMarkedAside) await run.host.restart(SERVICE)
        await putInService(run.host, state)
        await startBoundUnits(run.host)
      },
      renew: (state) => renewKey(run, state, request.token),
      addresses: (state) => addAddresses(run.host, state, request.token),
      move: (state) => moveMember(run, 'join', state, request),
      async settle(state) {
        const hasReturned = memberId !== null && memberId === state.data.serverId
        if (hasReturned && (await lacksMajority(run, state, request.token)))
          run.operator.say(NO_MAJORITY_YET)
        else await settle(run, state, request.token)
      },
      finish: () => finishProcedure(run),
    },
    async describeFailure(why, state) {
      const { origin, variables } = state.journal ?? {}
      if (origin === 'memcached' && !hasLeftMemcached(state)) return withFateOfMemcached(run, why)
      if (origin === 'memcached') return `${why}; memcached is back in service`
      if (origin === 'member' && variables) return `${why}; the server keeps its earlier address`
      return origin === 'standalone' ? `${why}; the server goes on alone, with its items` : why
    },
  })
}

/** Whether the machine has a member's data, with which its server may start. */
function isReturning(state: HostState): boolean {
  return hasJoined(state) && mayServe(state.data)
}

async function assertMayJoin(
  host: ServiceHost,
  { token: known }: HostState,
  token: Token,
): Promise<void> {
  await assertInstalled(host)
  if ((await serviceOptions(host)).join)
    throw new Error('this server belongs to a cluster with a load balancer: remove it there first')
  if (known && known.cluster !== token.cluster) {
    throw new Error(
      'this machine is in another cluster, as after its own raftcached invite: run raftcached leave here, and then join again',
    )
  }
}

async function testAdmission(
  run: ProcedureRun,
  state: HostState,
  request: JoinRequest,
): Promise<Admitted> {
  const { host } = run
  const { token } = request
  // A server that waits for its cluster holds the peer port.
  if (state.token && !state.isMemcachedActive) {
    await beginProcedure(run, { procedure: 'join', origin: 'none' })
    await stopService(host)
  }
  const given = request.address ?? (await configuredAddress(host))
  const returnsTo = (isReturning(state) && state.data.clusterId) || undefined
  const address = await memberAddress(host, given, token)
  const leader = await checkAdmission(run, token, address, request, returnsTo)
  // Without a leader, the token has later addresses than the configuration.
  if (leader.leader === null) return { token, clusterId: leader.cluster, hasLeader: false, given }
  const members = leader.members.toSorted(
    (a, b) => Number(b.id === leader.server) - Number(a.id === leader.server),
  )
  return { token: { ...token, members }, clusterId: leader.cluster, hasLeader: true, given }
}

async function settle(
  { host, io, operator }: ProcedureRun,
  { journal, token }: HostState,
  offered: Token,
): Promise<void> {
  if (!token)
    throw new Error(
      `${SERVICE} does not read ${ENVIRONMENT_FILE}: install the unit of this version`,
    )
  let nextMs = 0
  const show = (line: string): void => {
    if (operator.signal.aborted) throw new Error('interrupted')
    if (line.startsWith('copying') && io.clock.monotonicMs() < nextMs) return
    nextMs = io.clock.monotonicMs() + PROGRESS_MS
    operator.say(`  ${line}`)
  }
  const more = offered.members.filter(
    (member) => !token.members.some((each) => isAtAddress(each, member)),
  )
  const cluster = accessByToken(io, { ...token, members: [...token.members, ...more] })
  // A clone takes a new ID once it has loaded its data.
  const readId = async (): Promise<string> => {
    const { isCopy, serverId } = await observeData(host)
    return isCopy ? '' : (serverId ?? '')
  }
  const status = await awaitSettled(cluster, readId, show)
  await saveToken(host, tokenOf(status, token.key))
  await host.remove(COPIED_FROM_FILE)
  await host.remove(JOIN_DIRECTORY)
  const outcome =
    journal && journal.origin !== 'member'
      ? 'This machine has joined the cluster.'
      : 'This machine is already a member of the cluster.'
  const lines = [
    outcome,
    describeServerLists(await serviceListeners(host)),
    describeTolerance(status),
  ]
  operator.say(lines.filter(Boolean).join('\n'))
}
