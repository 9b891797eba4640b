/** Starts and stops raftcached-serve.service and the units beside it. */
import type { ClusterAccess } from '../admin/cluster.ts'
import { findIps } from '../io/find-ips.ts'
import { sleep, splitAddress } from '../io/io.ts'
import type { ListenPoint } from '../io/listen-points.ts'
import { parseListener } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { STANDALONE } from '../options/defaults.ts'
import { variableOf } from '../options/table.ts'
import { BACKUPS, MEMCACHED, SERVICE, SOCKET } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { variablesOf } from './service-options.ts'
import type { HostState } from './state.ts'
import { removeOverride } from './temporaries.ts'

/** How long a member may take to start, which includes finding its cluster. */
const START_MS = 60_000
/** How long a command waits for the starts of a boot. */
const JOBS_MS = 10_000
const STOPS_MAX = 5
const POLL_MS = 100
/** A server that exits this often will not start. */
const RESTARTS_MAX = 2

export async function assertInstalled(host: ServiceHost): Promise<void> {
  const [{ loadState, type, path }] = await host.units(SERVICE)
  if (loadState !== 'loaded') {
    throw new Error(`${SERVICE} is not installed: install the .deb, or copy the units by hand`)
  }
  if (!type.includes('notify'))
    throw new Error(`${path} is from an earlier version: replace or remove the file`)
}

export async function serviceListeners(host: ServiceHost): Promise<ListenPoint[]> {
  const [{ listen }] = await host.units(SOCKET)
  // A port alone stands for all addresses.
  return listen.map((text) => parseListener(/^\d+$/.test(text) ? `[::]:${text}` : text))
}

/** Where the procedures connect to the service. */
export async function serviceListener(host: ServiceHost): Promise<ListenPoint> {
  const [first] = await serviceListeners(host)
  if (first !== undefined) return first
  throw new Error(`${SOCKET} has no ListenStream=: install the unit of this version`)
}

export async function serviceAccess(run: ProcedureRun): Promise<ClusterAccess> {
  return run.accessAt(await serviceListener(run.host))
}

/** A service that restarts between the two stops starts its socket again. */
export async function stopService(host: ServiceHost): Promise<void> {
  for (let left = STOPS_MAX; left > 0; left--) {
    await host.stop(SOCKET)
    await host.stop(SERVICE)
    const [{ activeState }] = await host.units(SOCKET)
    if (activeState !== 'active') return
  }
  throw new Error(`${SOCKET} starts again after each stop: stop the unit that requires it`)
}

/**
 * Gives raftcached the name and the port of memcached. Both services must be stopped: the reload merges
 * their states, and systemd 252 crashes if a process of either then exits.
 */
async function openSocket(host: ServiceHost): Promise<void> {
  await removeOverride(host, MEMCACHED)
  await host.enable(SERVICE, SOCKET)
  await host.start(SOCKET)
}

/** Makes the service serve the port, now and after a reboot, from any state in which memcached does not. */
export async function putInService(host: ServiceHost, state: HostState): Promise<void> {
  if (!state.hasAlias) {
    await host.stop(MEMCACHED)
    await stopService(host)
  } else if (!state.isSocketActive) await host.stop(SERVICE) // a socket does not start beside its service
  if (!state.hasAlias || !state.isEnabled || !state.isSocketActive) await openSocket(host)
  await host.start(SERVICE, 'queued')
  await host.syncUnits()
  await awaitService(host, state)
}

/** A server with data may take long to load it, but a member without data could wait for ever. */
export async function awaitService(host: ServiceHost, { token, data }: HostState): Promise<void> {
  if (!token || (data.clusterId !== null && !data.isMarkedAside)) return host.start(SERVICE)
  const { clock, timers } = host.io
  const endMs = clock.monotonicMs() + START_MS
  await host.start(SERVICE, 'queued')
  for (let restartsBefore: number | undefined; ; await sleep(timers, POLL_MS)) {
    const [{ activeState, hasJob, restartCount }] = await host.units(SERVICE)
    if (activeState === 'active') return
    restartsBefore ??= restartCount
    const hasFailed =
      (activeState === 'failed' && !hasJob) || restartCount >= restartsBefore + RESTARTS_MAX
    if (hasFailed || clock.monotonicMs() > endMs) {
      throw new Error(`the server has not started: see journalctl --unit ${SERVICE}`)
    }
  }
}

/** Waits for the starts and stops that a boot or a killed command has queued. */
export async function awaitJobs(host: ServiceHost): Promise<void> {
  for (let left = JOBS_MS / POLL_MS; left > 0; left--) {
    const units = await host.units(MEMCACHED, SERVICE, SOCKET)
    if (!units.some(({ hasJob, activeState }) => hasJob || activeState === 'activating')) return
    await sleep(host.io.timers, POLL_MS)
  }
}

/** The backups of the local server would fail from now on. Those of another server go on. */
export async function stopLocalBackups({ host, operator }: ProcedureRun): Promise<void> {
  const [unit] = await host.units(BACKUPS)
  if (!unit.isEnabled && ['inactive', 'failed'].includes(unit.activeState)) return
  const variables = await variablesOf(host, unit)
  const hasBalancer = (['lb', 'lbip', 'lbport'] as const).some(
    (name) => variables[variableOf('client', name)],
  )
  const server = variables[variableOf('client', 'server')]
  const ips = await findIps(host.io, splitAddress(server ?? '')?.host ?? STANDALONE.host)
  if (server ? !ips.some((ip) => host.isOwnAddress(ip)) : hasBalancer) return
  await host.stop(BACKUPS)
  await host.disable(BACKUPS)
  operator.say(
    `${BACKUPS} is disabled, and its files stay: enable it on a machine that has a server.`,
  )
}
