/** `raftcached takeover --undo`: moves the machine from raftcached back to memcached. */
import { basename } from 'node:path'
import type { ListenPoint } from '../io/listen-points.ts'
import { listenerText } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { STAGED_SOCKET } from '../options/service-paths.ts'
import { ClusterPeer, type Peer } from '../transfer/memcached/peer.ts'
import type { Departure } from './departure.ts'
import { planDeparture, planServiceDeparture } from './departure.ts'
import { holdOfServer } from './holds/server.ts'
import { forgetCluster, saveToken } from './membership.ts'
import { enableMemcached, firstListener } from './memcached.ts'
import {
  CONFIG_FILE,
  COPIED_FROM_FILE,
  DATA_DIRECTORY,
  ENVIRONMENT_FILE,
  MEMCACHED,
  SERVICE,
  SOCKET,
  WRAPPER,
} from './names.ts'
import { runProcedure } from './procedure.ts'
import { beginProcedure, finishProcedure } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import { serviceListener, stopLocalBackups, stopService } from './service.ts'
import { readConfig, serviceOptions } from './service-options.ts'
import { isClosedToPlainClients } from './settings.ts'
import { startStaged } from './staged-store.ts'
import type { HostState } from './state.ts'
import { prepared } from './steps.ts'
import type { FilledMemcached, SwitchTimes } from './switch.ts'
import { fillMemcached, reportSwitch, switchToMemcached } from './switch.ts'
import { survivingKeysOf } from './transfer.ts'

const WITHOUT_KEYS = `To go back without the keys: systemctl disable --now ${SERVICE} ${SOCKET}; systemctl start memcached`

type UndoStep = 'check' | 'copy' | 'switch' | 'forget' | 'finish'

/** Until memcached runs, raftcached's data or its cluster has the sessions, and a rerun copies them anew. Pure. */
export function undoRoute(
  { journal, isMemcachedActive }: HostState,
  taken: ReadonlySet<UndoStep>,
): UndoStep[] {
  if (taken.has('finish')) return []
  if (isMemcachedActive) return journal ? ['forget', 'finish'] : ['check']
  return ['check', 'copy', 'switch', 'forget', 'finish']
}

export function undoTakeover(run: ProcedureRun): Promise<void> {
  const { host, operator } = run
  let departure: Departure | null = null
  let isDeclined = false
  let filled: FilledMemcached | undefined
  let times: SwitchTimes | undefined
  let tolerance: string | null = null
  const leave = async (): Promise<void> => {
    tolerance = (await departure?.leave()) ?? null
  }
  return runProcedure<UndoStep>(run, {
    name: 'undo',
    route: undoRoute,
    steps: {
      async check(state) {
        if (run.hasRolledBackOther && state.isMemcachedActive)
          return operator.say('memcached is in service.')
        await assertMayUndo(host, state)
        isDeclined = true
        await operator.confirm('Put memcached back? It loses all items at its next restart.')
        isDeclined = false
      },
      async copy(state) {
        await beginProcedure(run, {
          procedure: 'undo',
          origin: state.token ? 'member' : 'standalone',
        })
        const found = await openSource(run, state)
        departure = found.departure
        filled = await fillMemcached(run, found.source, await survivingKeysOf(run, found.source))
      },
      async switch(state) {
        if (departure) {
          await saveToken(host, departure.token)
          await host.writeFile(COPIED_FROM_FILE, departure.token.cluster)
        }
        const hasClients = state.isServiceActive || state.isSocketActive
        const clients = hasClients ? { hold: holdOfServer(run, await serviceListener(host)) } : null
        times = await switchToMemcached(run, prepared(filled), clients, leave)
      },
      async forget(state) {
        if (!times) tolerance = await completeInterrupted(run, state)
        reportSwitch(run, state.journal, times)
        if (state.token || state.journal?.origin === 'member') await forgetCluster(host)
        await stopLocalBackups(run)
        await host.syncUnits()
        operator.say(`The data in ${DATA_DIRECTORY} is no longer used, and can be deleted.`)
        if (tolerance)
          operator.say(
            `This machine has left its cluster, and shares no sessions with it any more.\n${tolerance}`,
          )
      },
      finish: () => finishProcedure(run),
    },
    describeFailure(why, { journal, hasAlias }) {
      if (!journal && (!hasAlias || isDeclined || why.includes(WITHOUT_KEYS))) return why
      return hasAlias
        ? `${why}; nothing is undone. ${WITHOUT_KEYS}`
        : `${why}; raftcached has been restarted, and stays in service`
    },
  })
}

async function assertMayUndo(host: ServiceHost, state: HostState): Promise<void> {
  const { journal, hasAlias, isServiceActive, data } = state
  if (state.isMemcachedActive || !(hasAlias || isServiceActive || data.hasFiles)) {
    throw new Error(
      'raftcached has not replaced memcached on this machine: there is nothing to undo',
    )
  }
  if (!(await host.stat(WRAPPER))) throw new Error('memcached is not installed: install it first')
  if (!journal && !isServiceActive && data.isRemoved) {
    throw new Error(`this machine has left its cluster, which has the keys. ${WITHOUT_KEYS}`)
  }
  // systemd loses track of a running service whose alias is unmasked.
  const [{ loadState }] = await host.units(MEMCACHED)
  if (loadState === 'masked') {
    throw new Error(
      `${MEMCACHED} is masked: run systemctl stop ${SOCKET} ${SERVICE}, then systemctl unmask memcached, and then this command again`,
    )
  }
  assertSamePort(await serviceListener(host), firstListener(await readConfig(host)))
  if (isServiceActive && isClosedToPlainClients(await serviceOptions(host).catch(() => ({})))) {
    throw new Error(
      `the server requires TLS or a login, and memcached would not: turn that off in the applications and in ${ENVIRONMENT_FILE}, restart ${SERVICE}, and run the command again`,
    )
  }
}

/** A new installation of memcached has the default file, whatever the applications use. */
function assertSamePort(current: ListenPoint, configured: ListenPoint): void {
  const portOf = (point: ListenPoint) => (typeof point === 'string' ? basename(point) : point.port)
  if (portOf(current) === portOf(configured)) return
  throw new Error(
    `raftcached listens at ${listenerText(current)}, but memcached would at ${listenerText(configured)}: correct ${CONFIG_FILE}`,
  )
}

/** The keys come from the running server, from the rest of its cluster, or else from its data. */
async function openSource(
  run: ProcedureRun,
  state: HostState,
): Promise<{ readonly source: Peer; readonly departure: Departure | null }> {
  const { journal, token, isServiceActive, data } = state
  if (token && (journal || !isServiceActive)) {
    // The others may lack a majority without this server.
    const departure = await planServiceDeparture(run, state, token).catch((error) => {
      if (data.isRemoved) throw error
    })
    if (departure && !departure.isLast)
      return { source: run.using(new ClusterPeer(departure.others)), departure }
  }
  if (!isServiceActive) {
    await stopService(run.host)
    await startStaged(run)
  }
  const listener = isServiceActive ? await serviceListener(run.host) : STAGED_SOCKET
  return {
    source: run.storeAt(listener),
    departure: token && (await planDeparture(run, run.accessAt(listener), token)),
  }
}

/** A reboot can start memcached before a member has left. @returns what the others tolerate, if that is known. */
async function completeInterrupted(run: ProcedureRun, state: HostState): Promise<string | null> {
  const { token, data } = state
  run.operator.say(
    'The interrupted undo has already put memcached back in service. A reboot since then would have emptied memcached.',
  )
  await enableMemcached(run.host)
  try {
    return token && (await (await planServiceDeparture(run, state, token)).leave())
  } catch {
    if (!data.isRemoved)
      run.operator.warn(
        `the cluster may still list this machine: run raftcached remove ${data.serverId} on a member`,
      )
    return null
  }
}
