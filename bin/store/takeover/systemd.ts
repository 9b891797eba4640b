/** Runs systemctl, and names the units that a takeover switches between. */
import { spawn } from 'node:child_process'

export const MEMCACHED = 'memcached.service'
export const SERVICE = 'raftcached-serve.service'
export const SOCKET = 'raftcached-serve.socket'
export const ADDRESSES = 'raftcached-addresses.service'
/** Each receives the keys on a private socket, before the switch. */
export const STAGED = 'raftcached-staged.service'
export const STAGED_MEMCACHED = 'raftcached-staged-memcached.service'

/** The settings with which a stop frees a port at once. A graceful stop goes on accepting writes. */
export const STOP_AT_ONCE = ['KillSignal=SIGKILL', 'SuccessExitStatus=SIGKILL']

/** @returns the standard output. @throws Error with the first line of standard error. */
export async function runProgram(program: string, ...args: string[]): Promise<string> {
  const child = spawn(program, args, {
    // In a session of its own, Ctrl-C or a lost connection cannot interrupt a step.
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, LC_ALL: 'C', SYSTEMD_COLORS: '0', SYSTEMCTL_SKIP_SYSV: '1' },
  })
  const [status, output, errors] = await Promise.all([
    new Promise((resolve, reject) => child.on('close', resolve).on('error', reject)),
    child.stdout.setEncoding('utf8').toArray(),
    child.stderr.setEncoding('utf8').toArray(),
  ])
  if (status === 0) return output.join('').trim()
  const [why] = errors.join('').split('\n')
  throw new Error(`${[program, ...args].join(' ')} has failed${why ? ` (${why})` : ''}`)
}

export function systemctl(...args: string[]): Promise<string> {
  return runProgram('systemctl', '--quiet', ...args)
}

export function reload(): Promise<string> {
  return systemctl('daemon-reload')
}

export function propertyOf(unit: string, name: string): Promise<string> {
  return systemctl('show', '--value', `--property=${name}`, unit)
}

export async function isActive(unit: string): Promise<boolean> {
  return (await propertyOf(unit, 'ActiveState')) === 'active'
}

/** Stops a unit, but not the units that require it. */
export function stopAlone(unit: string, ...flags: string[]): Promise<string> {
  return systemctl('stop', '--job-mode=ignore-dependencies', ...flags, unit)
}

/** With a pattern, a unit that does not exist is no error. */
export function stopTemporary(service: string): Promise<string> {
  return systemctl('stop', service.replace('.service', '.*'))
}

/** Whether memcached.service is a name of raftcached's service. */
export async function isTakenOver(): Promise<boolean> {
  return (await propertyOf(MEMCACHED, 'Id')) === SERVICE
}

/**
 * systemd stops units with `BindsTo=` however memcached stops, and the units that require those.
 * @returns a function that starts those that are running now.
 */
export async function rememberBoundUnits(): Promise<() => Promise<void>> {
  const namesIn = async (unit: string, properties: string) =>
    (await propertyOf(unit, properties)).split(/\s+/).filter(Boolean)
  const running: string[] = []
  const units = new Set(await namesIn(MEMCACHED, 'BoundBy'))
  for (const unit of units) {
    if (!(await isActive(unit))) continue
    running.push(unit)
    for (const next of await namesIn(unit, 'RequiredBy,BoundBy,ConsistsOf')) units.add(next)
  }
  return async () => {
    if (running.length > 0) await systemctl('start', '--no-block', ...running)
  }
}

/**
 * Gives raftcached the name of memcached. Both services must be stopped: the reload merges their
 * states, and systemd 252 crashes if a process of either then exits.
 */
export async function enableRaftcached(): Promise<void> {
  await systemctl('enable', SERVICE, SOCKET)
}

/** Makes the units' links durable, so that a power failure cannot reverse a switch. */
export function syncUnits(): Promise<string> {
  return runProgram('sync', '--file-system', '/etc/systemd/system')
}

export async function assertInstalled(): Promise<void> {
  if ((await propertyOf(SERVICE, 'LoadState')) !== 'loaded') {
    throw new Error(`${SERVICE} is not installed: install the .deb, or copy the units by hand`)
  }
  if (!(await propertyOf(SERVICE, 'Type')).includes('notify')) {
    throw new Error(
      `${await propertyOf(SERVICE, 'FragmentPath')} is from an earlier version: replace or remove the file`,
    )
  }
}

/** The socket stays open, and the units that require the service keep running. */
export function restartService(): Promise<string> {
  return systemctl('restart', '--job-mode=ignore-requirements', SERVICE)
}
