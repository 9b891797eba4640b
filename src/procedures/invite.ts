/** `raftcached invite`: makes a server the first member of a token cluster, and returns a current token. */
import type { ClusterAccess } from '../admin/cluster.ts'
import { fetchStatus } from '../admin/fetch-status.ts'
import { describeTolerance, tokenOf } from '../admin/machines.ts'
import { readStats } from '../admin/observe.ts'
import { KEY_BYTES } from '../auth/key-lines.ts'
import { askBalancers } from '../client/balancer-client.ts'
import { addressText } from '../io/io.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import type { ClusterStatus } from '../protocol/cluster/status.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { peerAddressOf } from '../protocol/cluster/token.ts'
import type { StatLines } from '../protocol/memcached/stat-lines.ts'
import type { GivenAddress } from '../server/discovery/token/peer-address.ts'
import { addressToBind, firstPeerAddress } from '../server/discovery/token/peer-address.ts'
import type { MemberRequest } from './admission.ts'
import { isAtAddress, moveMember } from './admission.ts'
import { SET_ASIDE_FILE } from './data.ts'
import { awaitLeader, memberStatus } from './departure.ts'
import {
  changeSetting,
  describeServerLists,
  prepareMembership,
  saveToken,
  serviceToken,
} from './membership.ts'
import { ENVIRONMENT_FILE, SERVICE, TOKEN_FILE } from './names.ts'
import { runProcedure } from './procedure.ts'
import { beginProcedure, finishProcedure } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import { awaitService, serviceAccess, serviceListeners } from './service.ts'
import { serviceOptions, setServiceOptions } from './service-options.ts'
import type { HostState } from './state.ts'
import { hasJoined } from './state.ts'
import { prepared } from './steps.ts'
import { describeStoppedService } from './stopped.ts'

export interface Invitation {
  readonly token: Token
  /** How many machines may fail, and what to do next. */
  readonly summary: string
}

type InviteStep = 'start' | 'enter' | 'restart' | 'move' | 'report' | 'finish'

/** Pure. */
export function inviteRoute({ token }: HostState): InviteStep[] {
  return token ? ['start', 'restart', 'move', 'report', 'finish'] : ['start', 'enter', 'report']
}

export async function inviteMachines(
  run: ProcedureRun,
  request: MemberRequest,
): Promise<Invitation> {
  const { host, operator } = run
  let invitation: Invitation | undefined
  await runProcedure<InviteStep>(run, {
    name: 'invite',
    route: inviteRoute,
    steps: {
      async start(state) {
        // A member without a leader takes longer to start than a query waits.
        const isStarting = state.isSocketActive && !state.isServiceActive && hasJoined(state)
        if (state.journal || isStarting) return awaitService(host, state)
        if (state.isSocketActive) return
        throw new Error(
          describeStoppedService(state.isEnabled, state.data) ??
            `${SERVICE} is not running: run sudo raftcached takeover first (for a server that you have started yourself, add --cluster FILE)`,
        )
      },
      enter: (state) => enter(run, state, request),
      async restart() {
        if ((await localStatus(await serviceAccess(run))).hasToken) return
        run.hasBegun = true
        await host.restart(SERVICE).catch(() => {
          throw new Error(`the server cannot start as a member: see journalctl --unit ${SERVICE}`)
        })
      },
      move: (state) => moveMember(run, 'invite', state, request),
      async report({ journal }) {
        const known = await serviceToken(host, operator.warn)
        if (!known)
          throw new Error(
            `${SERVICE} does not read ${ENVIRONMENT_FILE}: install the unit of this version`,
          )
        const { token, summary } = await currentInvitation(
          await serviceAccess(run),
          known,
          (each) => saveToken(host, each),
        )
        const repeated = journal
          ? null
          : 'This machine is already a member, so nothing has changed.'
        const [tolerance, ...next] = summary.split('\n')
        const lines = [
          tolerance,
          repeated,
          describeServerLists(await serviceListeners(host)),
          ...next,
        ]
        invitation = { token, summary: lines.filter(Boolean).join('\n') }
      },
      finish: () => finishProcedure(run),
    },
    describeFailure(why, { journal }) {
      if (!journal) return why
      return `${why}; the server ${journal.origin === 'member' ? 'keeps its earlier address' : 'runs alone again'}`
    },
  })
  return prepared(invitation)
}

async function enter(
  run: ProcedureRun,
  { journal }: HostState,
  request: MemberRequest,
): Promise<void> {
  const { host } = run
  const local = await serviceAccess(run)
  // An interrupted rollback has removed the token, but not restarted the server.
  if (journal && (await localStatus(local)).hasToken) await host.restart(SERVICE)
  const given = request.address ?? (await serviceOptions(host))
  const token = await firstToken(run, local, given, null)
  await beginProcedure(run, { procedure: 'invite', origin: 'standalone' })
  await allowGrowth(run, local, token)
  await host.remove(SET_ASIDE_FILE)
  await setServiceOptions(host, await prepareMembership(host, token, given))
}

/** The file of `--cluster`. */
export interface TokenFile {
  readonly path: string
  read(): Promise<Token>
  save(token: Token): Promise<void>
}

/** For a server that the operator has started. */
export async function inviteWithoutService(
  run: ProcedureRun,
  local: ClusterAccess,
  file: TokenFile,
  given: GivenAddress,
): Promise<Invitation> {
  const { hasToken, members, server } = await localStatus(local)
  const known = hasToken || (await run.host.readFile(file.path))?.length ? await file.read() : null
  if (hasToken && known) {
    const own = members.find(({ id }) => id === server)
    if (!own || isAtAddress(own, given)) return currentInvitation(local, known, file.save)
    throw new Error(
      `the server already runs as a member at ${addressText(peerAddressOf(own))}: omit --address, or restart it with raftcached serve --sip ${given.sip} --sport ${given.sport ?? own.sport} and its other options`,
    )
  }
  const token = await firstToken(run, local, given, known)
  await file.save(token)
  await allowGrowth(run, local, token)
  const summary = `The cluster has 1 machine, and cannot survive a dead machine.\nNext: restart this server with --cluster ${file.path}, and start two more with a copy of that file.`
  return { token, summary }
}

/** Changes nothing. @param known The token of an earlier run, whose key stays valid. */
async function firstToken(
  { host, io }: ProcedureRun,
  local: ClusterAccess,
  given: GivenAddress,
  known: Token | null,
): Promise<Token> {
  const status = await localStatus(local)
  if (status.hasToken) throw new Error(`${TOKEN_FILE} is missing: copy it from another member`)
  if ((await localStats(local)).get('load_balancers') !== '-')
    throw new Error(
      'this cluster has a load balancer, and needs no token: add servers with raftcached addsrv',
    )
  const cluster = originOf(status.cluster ?? '')
  if (known && known.cluster !== cluster)
    throw new Error(
      'the file has the token of another cluster: choose another --cluster, or delete the file',
    )
  const address = await firstPeerAddress(host, given.sip ? given : (known?.members[0] ?? given))
  await host.assertFree([await addressToBind(host, address)]).catch((error) => {
    throw new Error(
      `${addressText(address)} cannot be opened (${error.code}): choose another port with --address HOST:PORT`,
    )
  })
  const members = [{ id: status.server ?? '', sip: address.host, sport: address.port }]
  return { cluster, key: known?.key ?? io.random.hex(KEY_BYTES), members }
}

async function allowGrowth(
  run: ProcedureRun,
  local: ClusterAccess,
  { members }: Token,
): Promise<void> {
  const stats = await localStats(local)
  if (stats.has('volatile_cache') || stats.has('persist_sessions')) {
    // Otherwise a flush would remove the sessions from now on.
    await changeSetting(run, local, 'cache-mode on')
    run.operator.note('The server has to restart, which empties the cache once. Kept keys stay.')
    if (stats.has('persist_sessions')) run.operator.note('Keys that may be sessions stay too.')
  }
  await changeSetting(run, local, 'growth on')
  run.operator.note(
    `The other machines will connect to ${members.map(peerAddressOf).map(addressText).join()}: allow TCP and UDP on that port between all machines.`,
  )
}

async function currentInvitation(
  local: ClusterAccess,
  known: Token,
  save: TokenFile['save'],
): Promise<Invitation> {
  await memberStatus(local, known)
  const status = await awaitLeader(local).catch(() => null)
  const token = tokenOf(status ?? withOwnFirst(await memberStatus(local, known)), known.key)
  // The file may be mounted read-only, and the old token still works.
  await save(token).catch(() => {})
  const summary = status
    ? describeTolerance(status)
    : 'The cluster has no majority, so no new machine can join now.\nNext: run raftcached status; if all addresses have changed, run raftcached join on the other members, or save the token in their --cluster files'
  return { token, summary }
}

/** Without a leader, only the server's own address is known to be current. */
function withOwnFirst(status: ClusterStatus): ClusterStatus {
  const rank = (id: string): number => Number(id !== status.server)
  return { ...status, members: status.members.toSorted((a, b) => rank(a.id) - rank(b.id)) }
}

function localStatus({ io, asked }: ClusterAccess): Promise<ClusterStatus> {
  return fetchStatus(io, asked, 'server')
}

function localStats({ io, asked }: ClusterAccess, request = 'stats'): Promise<StatLines> {
  return askBalancers(io, asked, request, readStats, 'server')
}
