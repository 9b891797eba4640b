/** The units and files in /run that last until a command ends. While any exists, so does the work directory. */
import { FINALIZE_COMMAND, RELEASE_COMMAND } from '../io/firewall.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { STAGED_SOCKET } from '../options/service-paths.ts'
import { variableOf } from '../options/table.ts'
import { readJournal } from './journal.ts'
import {
  GUARD,
  HOLD_FILE,
  MEMCACHED,
  MEMORY_DIRECTORY,
  RUNTIME_UNITS,
  SERVICE,
  SOCKET,
  STAGED,
  STAGED_MEMCACHED,
  WORK_DIRECTORY,
  WORLD_READABLE,
} from './names.ts'

/** Marks the drop-ins of a procedure. It sorts last, so that they override others. */
export const DROP_IN = 'zz-raftcached-takeover.conf'
/** The settings with which a stop frees a port at once. A graceful stop goes on accepting writes. */
export const STOP_AT_ONCE = ['KillSignal=SIGKILL', 'SuccessExitStatus=SIGKILL']
const BOUND_FILE = `${WORK_DIRECTORY}/bound`
const PRIVATE_VARIABLES = `${WORK_DIRECTORY}/private.env`

/** memcached's user must be able to enter the directory. */
export function makeWorkDirectory(host: ServiceHost): Promise<void> {
  return host.makeDirectory(WORK_DIRECTORY, 0o755)
}

/** The file takes effect at the next reload. */
export async function addUnitFile(
  host: ServiceHost,
  name: string,
  lines: readonly string[],
): Promise<void> {
  await makeWorkDirectory(host)
  await host.writeFile(`${RUNTIME_UNITS}/${name}`, `${lines.join('\n')}\n`, WORLD_READABLE)
}

/** Overrides settings of a service, likewise. `holdMemcached` needs an override of memcached. */
export function overrideService(
  host: ServiceHost,
  service: string,
  ...settings: string[]
): Promise<void> {
  const condition = service === MEMCACHED ? ['[Unit]', `ConditionPathExists=!${HOLD_FILE}`] : []
  return addUnitFile(host, `${service}.d/${DROP_IN}`, [...condition, '[Service]', ...settings])
}

export function removeOverride(host: ServiceHost, unit: string): Promise<void> {
  return host.remove(overrideOf(unit))
}

function overrideOf(unit: string): string {
  return `${RUNTIME_UNITS}/${unit}.d/${DROP_IN}`
}

/**
 * Makes the next start of the socket take the port and the name of a held memcached. systemd binds the port
 * between the two groups of commands, and starts the service only after both. So clients wait in the backlog
 * during the slow reload, for which both services must be stopped; see `openSocket`.
 *
 * If the hold of the clients has ended early, memcached may have writes that the copy lacks, so the start fails.
 */
export function overrideSocket(host: ServiceHost): Promise<void> {
  return addUnitFile(host, `${SOCKET}.d/${DROP_IN}`, [
    '[Socket]',
    `ExecStartPre=test -e ${HOLD_FILE}`,
    `ExecStartPre=${FINALIZE_COMMAND}`,
    `ExecStartPre=systemctl stop --job-mode=ignore-dependencies ${MEMCACHED}`,
    `ExecStartPost=-${RELEASE_COMMAND}`,
    `ExecStartPost=-sh -c 'date +%%s%%3N >${BOUND_FILE}'`,
    `ExecStartPost=rm -f ${overrideOf(MEMCACHED)} ${overrideOf(SOCKET)}`,
    `ExecStartPost=systemctl --quiet enable ${SERVICE} ${SOCKET}`,
  ])
}

/** @returns by when that start had bound the port, in Unix milliseconds. */
export async function readBoundMs(host: ServiceHost): Promise<number> {
  return Number(`${await host.readFile(BOUND_FILE)}`) || host.io.clock.wallMs()
}

/** Keeps other units from starting an empty memcached in the middle of a switch. */
export function holdMemcached(host: ServiceHost): Promise<void> {
  return host.writeFile(HOLD_FILE, '')
}

/** Makes `closePort` quick, and safe from the death of this process. */
export async function guardPort(host: ServiceHost): Promise<void> {
  await overrideService(host, SERVICE, `EnvironmentFile=-${PRIVATE_VARIABLES}`)
  await host.reload()
  await host.startGuard(GUARD, PRIVATE_VARIABLES, SERVICE)
}

/** Restarts the service on a private socket. Its clients wait in the socket unit's backlog. */
export async function closePort(host: ServiceHost): Promise<void> {
  await host.writeFile(
    PRIVATE_VARIABLES,
    `LISTEN_FDS=0\n${variableOf('serve', 'socket')}=${STAGED_SOCKET}\n`,
  )
  await host.restart(SERVICE)
}

export async function reopenPort(host: ServiceHost): Promise<void> {
  await host.remove(PRIVATE_VARIABLES)
  await host.restart(SERVICE)
}

/** memcached stays held if a switch has left no server running, because it would start empty. */
export async function removeTemporaries(host: ServiceHost): Promise<void> {
  if (!(await host.stat(WORK_DIRECTORY))) return
  await host.releasePorts()
  const [memcached, service] = await host.units(MEMCACHED, SERVICE)
  const isPrivate =
    (await host.stat(PRIVATE_VARIABLES)) ||
    (service.activeState === 'active' && (await host.stat(STAGED_SOCKET)))
  // The next observation shows if the service cannot start.
  if (isPrivate) await reopenPort(host).catch(() => {})
  // The units go first: without its configuration file, memcached would run as root on all addresses.
  for (const unit of [GUARD, STAGED, STAGED_MEMCACHED]) await host.stop(unit)
  await host.remove(`${RUNTIME_UNITS}/${STAGED}`)
  for (const unit of [SERVICE, SOCKET]) await removeOverride(host, unit)
  const isSwitching = (await host.stat(HOLD_FILE)) || (await host.stat(MEMORY_DIRECTORY))
  const isStopped = memcached.id === MEMCACHED && memcached.activeState !== 'active'
  const staysHeld = isSwitching && isStopped && (await readJournal(host))
  if (staysHeld) await holdMemcached(host)
  await (staysHeld ? overrideService(host, MEMCACHED) : removeOverride(host, MEMCACHED))
  await host.reload()
  await host.unmount(MEMORY_DIRECTORY)
  await host.remove(staysHeld ? MEMORY_DIRECTORY : WORK_DIRECTORY)
}
