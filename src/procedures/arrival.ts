/** The three ways in which a joining machine hands its port to the new member, and brings its sessions along. */

import { explain } from '../admin/explain.ts'
import { pauseText } from '../admin/format.ts'
import { listenerText } from '../io/listen-points.ts'
import { STAGED_SOCKET } from '../options/service-paths.ts'
import { formsOf, listsIn, listsOf, prefixesOf } from '../protocol/cluster/eviction-settings.ts'
import type { Token } from '../protocol/cluster/token.ts'
import { escapeKey } from '../protocol/escaped-key.ts'
import type { StatLines } from '../protocol/memcached/stat-lines.ts'
import { describeClientSettings } from '../protocol/programs/client-settings.ts'
import { softwareOfPrefix } from '../protocol/programs/known-keys.ts'
import { withCompanions } from '../protocol/programs/session-values.ts'
import { counted } from '../protocol/words.ts'
import type { GivenAddress } from '../server/discovery/token/peer-address.ts'
import { mayServe } from '../server/log/directory-marks.ts'
import type { SurveyedPrefix } from '../transfer/memcached/key-groups.ts'
import { ClusterPeer, type Peer } from '../transfer/memcached/peer.ts'
import { persistsSessionsIn, selectForJoin } from '../transfer/memcached/selection.ts'
import { scanSessions } from '../transfer/memcached/session-scan.ts'
import { askAboutUnknownKeys, keepArrivingKeys } from './arrival-keys.ts'
import { markDataAside } from './data.ts'
import { holdOfMemcached } from './holds/memcached.ts'
import { accessByToken, prepareMembership } from './membership.ts'
import { assertReplaceable, examineMemcached } from './memcached.ts'
import {
  CONFIG_FILE,
  COPIED_FROM_FILE,
  GUARD,
  JOIN_DIRECTORY,
  MEMCACHED,
  SERVICE,
  SOCKET_DROP_IN,
} from './names.ts'
import { beginProcedure } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import { serviceAccess, serviceListener } from './service.ts'
import { readConfig, serviceOptions, setServiceOptions } from './service-options.ts'
import type { OptionTexts } from './settings.ts'
import { adoptListeners, moveSocket } from './socket-addresses.ts'
import type { DataState, HostState } from './state.ts'
import { isDataOf } from './state.ts'
import type { SwitchTimes } from './switch.ts'
import { switchServers, switchToRaftcached } from './switch.ts'
import { closePort, guardPort, reopenPort } from './temporaries.ts'
import { Transfer } from './transfer.ts'

/** The cluster's settings replace these. */
const OWN_SETTINGS: OptionTexts = { ...listsOf(() => ''), cacheMode: '', whenFull: '' }

/** A machine that the cluster would admit. */
export interface Admitted {
  /** With the present members, and the leader first. */
  readonly token: Token
  /** The leader's cluster ID, which a recovery changes. */
  readonly clusterId: string | null
  readonly hasLeader: boolean
  readonly given: GivenAddress
}

export async function arriveEmpty(
  run: ProcedureRun,
  state: HostState,
  admitted: Admitted,
): Promise<void> {
  const { host } = run
  const { token, data } = state
  await adviseOnSoftware(run, admitted)
  await beginProcedure(run, { procedure: 'join', origin: 'none' })
  const config = await host.readFile(CONFIG_FILE)
  if (config && !(await host.stat(SOCKET_DROP_IN)))
    await moveSocket(run, await serviceOptions(host), config)
  const listener = await serviceListener(host)
  await host.assertFree(typeof listener === 'string' ? [] : [listener]).catch(() => {
    throw new Error(
      `a process other than ${MEMCACHED} holds ${listenerText(listener)}: stop it, and copy its sessions later with raftcached client import --from-memcached HOST:PORT`,
    )
  })
  // A copy would stay out of a cluster that works without it, but may be needed by one that does not.
  const isSpare = data.isCopy && admitted.hasLeader
  const mayResume = token && data.clusterId === admitted.clusterId && mayServe(data) && !isSpare
  const options = await prepareMembership(host, admitted.token, admitted.given)
  await enter(run, options, mayResume ? null : data)
}

export async function arriveFromMemcached(
  run: ProcedureRun,
  { data }: HostState,
  admitted: Admitted,
): Promise<SwitchTimes> {
  const { host } = run
  await assertReplaceable(host)
  const memcached = await examineMemcached(run, await readConfig(host, 'strict'))
  const { peer, listeners } = memcached
  const missed = await adviseOnSoftware(run, admitted, peer)
  await beginProcedure(run, { procedure: 'join', origin: 'memcached' })
  const transfer = (await mayCopy(run, admitted, false))
    ? await startCopy(run, admitted, peer, null, missed)
    : null
  await adoptListeners(host, listeners)
  const options = await prepareMembership(host, admitted.token, admitted.given)
  await enter(run, options, data)
  const times = await switchToRaftcached(run, transfer, {
    hold: await holdOfMemcached(run, memcached),
  })
  if (transfer) reportCopy(run, transfer)
  return times
}

/**
 * No acknowledged write is lost: for the last pass, the server restarts on a private socket, while its
 * clients wait in the backlog.
 */
export async function arriveFromServer(
  run: ProcedureRun,
  { data }: HostState,
  admitted: Admitted,
): Promise<void> {
  const { host } = run
  await host.start(SERVICE)
  const access = { ...(await serviceAccess(run)) }
  const source = run.using(new ClusterPeer(access))
  const settings = await run.askStats(source, 'settings')
  const missed = await adviseOnSoftware(run, admitted, source)
  await beginProcedure(run, { procedure: 'join', origin: 'standalone' })
  const isCopied = await mayCopy(run, admitted, isDataOf(data, admitted.token))
  const transfer = isCopied ? await startCopy(run, admitted, source, settings, missed) : null
  const options = await prepareMembership(host, admitted.token, admitted.given)
  await guardPort(host)
  const close = async (): Promise<void> => {
    source.close()
    if (!transfer) return
    await closePort(host)
    Object.assign(access, run.accessAt(STAGED_SOCKET))
    await transfer.pass('all')
    source.close()
    reportCopy(run, transfer)
  }
  const { closingMs, openedMs } = await switchServers(run, null, close, async () => {
    await enter(run, options, data)
    await reopenPort(host).catch((error) => {
      throw new Error(`${explain(error)}: see journalctl --unit ${SERVICE}`)
    })
  })
  await host.stop(GUARD)
  run.operator.say(`Clients waited for at most ${pauseText(openedMs - closingMs)}.`)
}

/**
 * Recognizes software by the prefixes that the cluster keeps, and by the items of this machine's server.
 * @returns the keys of that server which are or may be sessions, and which the cluster does not keep.
 */
async function adviseOnSoftware(
  run: ProcedureRun,
  { token }: Admitted,
  source?: Peer,
): Promise<readonly SurveyedPrefix[]> {
  const software = new Set<string>()
  let missed: readonly SurveyedPrefix[] = []
  const note = (name?: string | null): void => {
    if (name) software.add(name)
  }
  const cluster = run.using(new ClusterPeer(accessByToken(run.io, token)))
  try {
    const lists = listsIn(await cluster.stats('settings'))
    for (const prefix of prefixesOf(lists.keep)) note(softwareOfPrefix(prefix))
    const scan = source && (await scanSessions(run.io, source, lists))
    missed = scan?.missed ?? []
    for (const name of scan?.software ?? []) note(name)
  } catch {
    // Advice must not stop a join, which a cluster without a leader may need.
  }
  cluster.close()
  for (const line of describeClientSettings(software)) run.operator.say(line)
  return missed
}

/** Makes the next start of the service that of a member. @param earlier Data that the member must not use. */
async function enter(
  run: ProcedureRun,
  options: OptionTexts,
  earlier: DataState | null,
): Promise<void> {
  if (earlier?.hasFiles) await markDataAside(run, earlier)
  await setServiceOptions(run.host, { ...OWN_SETTINGS, ...options })
}

/** A copy of the cluster's own sessions would undo the logouts since then. */
async function mayCopy(
  { host, operator }: ProcedureRun,
  { token }: Admitted,
  isClusterData: boolean,
): Promise<boolean> {
  const copiedFrom = (await host.readFile(COPIED_FROM_FILE))?.toString()
  if (!isClusterData && copiedFrom !== token.cluster) return true
  operator.say(
    "This machine's items came from the cluster, and may be outdated, so they are not copied.",
  )
  return false
}

/** @param own The settings of a source that is a raftcached server. @param missed See `adviseOnSoftware`. */
async function startCopy(
  run: ProcedureRun,
  { token }: Admitted,
  source: Peer,
  own: StatLines | null,
  missed: readonly SurveyedPrefix[],
): Promise<Transfer> {
  const cluster = accessByToken(run.io, token)
  const target = run.using(new ClusterPeer(cluster))
  const before = await run.askStats(target, 'settings')
  const isVolatile = before.has('volatile_cache')
  const keys = { lists: listsIn(before), isVolatile, own: own && listsIn(own), missed }
  const guesses = [before, own].some((each) => each && persistsSessionsIn(each))
  if (!guesses) await askAboutUnknownKeys(run.operator, keys)
  await keepArrivingKeys(run.operator, cluster, keys)
  const settings = await run.askStats(target, 'settings')
  run.operator.say('Copying the sessions that the cluster does not have yet')
  const forms = missed.flatMap(({ known }) => (known?.form ? withCompanions(known.form) : []))
  const selection = selectForJoin(settings, own, formsOf(forms.map(escapeKey)))
  return Transfer.start(run, {
    source,
    target,
    selection,
    statePath: `${JOIN_DIRECTORY}/${token.cluster}`,
  })
}

function reportCopy({ operator }: ProcedureRun, { keyCount }: Transfer): void {
  operator.say(`This machine has brought ${counted(keyCount, 'key')} along.`)
}
