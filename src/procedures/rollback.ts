/** Returns the port and the sessions to the server that had them before a procedure, by the procedure's journal. */
import { explain } from '../admin/explain.ts'
import { ClusterPeer } from '../transfer/memcached/peer.ts'
import { CopyState } from '../transfer/memcached/state.ts'
import { discardData, REMOVED_FILE, restoreData, SET_ASIDE_FILE } from './data.ts'
import type { Journal } from './journal.ts'
import { recordLoss } from './last-pass.ts'
import { accessByToken, changeSetting } from './membership.ts'
import { awaitMemcached, enableMemcached, firstListener } from './memcached.ts'
import {
  APPLIED_CONFIG,
  COPIED_FROM_FILE,
  JOIN_DIRECTORY,
  MEMCACHED,
  SERVICE,
  SOCKET_DROP_IN,
  TOKEN_FILE,
} from './names.ts'
import { finishProcedure, startBoundUnits } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import { putInService, serviceAccess, stopService } from './service.ts'
import { readConfig, serviceTokenPath, writeVariables } from './service-options.ts'
import { startStaged } from './staged-store.ts'
import type { HostState } from './state.ts'
import { hasJoined, hasLeftMemcached, observeHost } from './state.ts'
import { prepared, takeSteps } from './steps.ts'
import { fillMemcached, reportSwitch, switchToMemcached } from './switch.ts'
import { removeOverride, removeTemporaries } from './temporaries.ts'
import type { Sides } from './transfer.ts'
import { survivingKeysOf, Transfer } from './transfer.ts'

type RollbackStep = 'stop' | 'memcached' | 'data' | 'settings' | 'service' | 'resume' | 'finish'

/** Whether the new server may have acknowledged writes that the old one cannot get. Pure. */
export function isIrreversible(state: HostState): boolean {
  const { procedure, origin, variables } = state.journal ?? {}
  if (procedure === 'undo') return state.isMemcachedActive
  if (procedure !== 'join' || origin === 'member') return procedure === 'leave'
  return variables !== undefined && (origin === 'none' ? state.token !== null : hasJoined(state))
}

export function rollbackRoute(state: HostState): RollbackStep[] {
  const { journal, token } = state
  if (!journal) return []
  if (isIrreversible(state)) return journal.procedure === 'join' || journal.isLast ? ['resume'] : []
  // A member can join until it has stopped, so the state after `stop` decides.
  if (journal.origin === 'memcached') {
    return hasLeftMemcached(state)
      ? ['stop', 'memcached', 'settings', 'finish']
      : ['settings', 'finish']
  }
  const hasMovedData =
    journal.origin === 'standalone' && journal.setAside !== undefined && token !== null
  return hasMovedData
    ? ['stop', 'data', 'settings', 'service', 'finish']
    : ['settings', 'service', 'finish']
}

/** @returns false if the procedure can only be finished. Its journal then stays. */
export async function rollBack(run: ProcedureRun): Promise<boolean> {
  const { host } = run
  run.ignoresSignals = true
  const { journal } = await takeSteps<RollbackStep>(run, {
    route: rollbackRoute,
    steps: {
      stop: () => stopService(host),
      memcached: (state) => restoreMemcached(run, state),
      data: ({ journal }) => restoreData(host, prepared(journal?.setAside)),
      settings: (state) => restoreSettings(run, state),
      service: (state) => restoreService(run, state),
      resume: (state) => putInService(host, state),
      finish: () => finishProcedure(run),
    },
  })
  if (journal) await startBoundUnits(host)
  return journal === null
}

async function restoreSettings(run: ProcedureRun, { journal }: HostState): Promise<void> {
  const { host } = run
  const { procedure, origin, variables = {}, setAside } = journal as Journal
  if (procedure === 'takeover') {
    await run.closeAll()
    await removeTemporaries(host)
    await discardData(host, run.operator.say)
  }
  await writeVariables(host, variables)
  if ((await serviceTokenPath(host)) === undefined) await host.remove(TOKEN_FILE)
  if (setAside !== undefined && origin === 'standalone') await host.remove(SET_ASIDE_FILE)
  if (origin === 'memcached')
    for (const path of [SOCKET_DROP_IN, APPLIED_CONFIG]) await host.remove(path)
  // A member that an undo has removed joins again.
  if (procedure === 'undo' && origin === 'member')
    for (const path of [REMOVED_FILE, COPIED_FROM_FILE]) await host.remove(path)
}

async function restoreService(run: ProcedureRun, state: HostState): Promise<void> {
  const { host } = run
  const { procedure, origin, variables } = state.journal as Journal
  if (origin === 'none') return state.hasAlias ? host.start(SERVICE, 'queued') : undefined
  if (variables && state.isSocketActive) await host.restart(SERVICE)
  if (procedure === 'undo') {
    // On a full disk the server must run although it cannot be enabled.
    await putInService(host, state).finally(() => host.start(SERVICE))
  } else await host.start(SERVICE)
  if (procedure === 'invite' && origin === 'standalone')
    await changeSetting(run, await serviceAccess(run), 'growth off')
}

/** memcached returns with the keys, or else empty, and the keys follow. */
async function restoreMemcached(run: ProcedureRun, state: HostState): Promise<void> {
  const { host, operator } = run
  operator.say('The switch has failed, so memcached returns.')
  reportSwitch(run, state.journal)
  try {
    const { source, selection } = await keysOfMemcached(run, state)
    await switchToMemcached(run, await fillMemcached(run, source, selection), null)
    return await recordLoss(host, {})
  } catch (error) {
    if ((await observeHost(host)).isMemcachedActive) return
    operator.say(`memcached cannot start with the keys: ${explain(error)}`)
  }
  await stopService(host)
  await removeOverride(host, MEMCACHED)
  // On a full disk memcached must run nevertheless.
  await enableMemcached(host).catch(() => host.reload())
  // The copy undoes a logout that reaches memcached before the session does.
  const lossFromMs = run.io.clock.wallMs()
  await host.start(MEMCACHED)
  await copyIntoRunning(run, state).catch((error) => {
    throw new Error(
      `${MEMCACHED} is started, but the keys were not copied into it: ${explain(error)}`,
    )
  })
  reportSwitch(run, { lossFromMs, lossToMs: run.io.clock.wallMs() })
}

async function copyIntoRunning(run: ProcedureRun, state: HostState): Promise<void> {
  const target = run.memcachedAt(firstListener(await readConfig(run.host)))
  await awaitMemcached(run.io, target)
  run.operator.say('memcached has started empty; copying the kept keys into it')
  await Transfer.start(run, { ...(await keysOfMemcached(run, state)), target })
  run.operator.say('memcached is back in service, with the kept keys.')
}

/** A takeover has copied memcached's keys to the service's data, and a join to the cluster. */
async function keysOfMemcached(
  run: ProcedureRun,
  { token }: HostState,
): Promise<Pick<Sides, 'source' | 'selection'>> {
  const source = token
    ? run.using(new ClusterPeer(accessByToken(run.io, token)))
    : await startStaged(run)
  const statePath = `${JOIN_DIRECTORY}/${token?.cluster}`
  if (!token || !(await run.host.stat(statePath)))
    return { source, selection: await survivingKeysOf(run, source) }
  const state = await CopyState.open(run.io.disk, statePath)
  await state.close()
  const includes = (key: string): boolean => state.records.has(key)
  return { source, selection: { ...(await survivingKeysOf(run, source)), includes } }
}
