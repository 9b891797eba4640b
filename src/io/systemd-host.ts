/** The real `ServiceHost`: this machine and its systemd. */
import { totalmem } from 'node:os'
import { FIREWALL } from './firewall.ts'
import { createHostFiles } from './host-files.ts'
import type { Io } from './io.ts'
import { createHostNetwork } from './own-addresses.ts'
import { idOf, runProgram } from './run-program.ts'
import type { HostUnits, ServiceHost, UnitState } from './service-host.ts'
import { parseUnitState, UNIT_PROPERTIES } from './unit-state.ts'

/** systemctl's exit status for a unit that does not exist. */
const NOT_LOADED = 5
/** The link is gone even before the parent has collected the process. systemd turns `$$` into `$`. */
const AWAIT_END = 'while [ -e "/proc/$$0/exe" ]; do sleep 0.1; done'
const GUARD_SCRIPT = `${AWAIT_END}; rm -f "$$1"; systemctl restart --job-mode=ignore-requirements "$$2"`
/** The last call of the process may still be on its way to systemd. */
const FALLBACK_SCRIPT = `${AWAIT_END}; sleep 0.3; if [ -e "$$1" ]; then systemctl start "$$2"; else systemctl start "$$3"; fi`
const START_FLAGS = { queued: '--no-block', alone: '--job-mode=ignore-dependencies' } as const

export function createSystemdHost(io: Io): ServiceHost {
  return {
    ...SYSTEMD,
    ...FIREWALL,
    ...createHostFiles(io.disk),
    ...createHostNetwork(io),
    memoryBytes: totalmem(),
    userIds: async (name) => ({ uid: idOf('-u', name), gid: idOf('-g', name) }),
    isProcessOf: async (pid, service) =>
      (await io.disk.readFile(`/proc/${pid}/cgroup`))?.includes(`/${service}`) === true,
  }
}

const SYSTEMD: HostUnits = {
  async systemdVersion() {
    return Number(
      /\d+/.exec(await runProgram('systemctl', 'show', '--value', '--property=Version')),
    )
  },
  async units<const Names extends readonly string[]>(...names: Names) {
    const text = await runProgram(
      'systemctl',
      'show',
      `--property=${UNIT_PROPERTIES}`,
      '--',
      ...names,
    )
    return text.split('\n\n').map(parseUnitState) as { [At in keyof Names]: UnitState }
  },
  unitText: (unit) => runProgram('systemctl', 'cat', unit),
  start: (unit, mode) => systemctl('start', ...(mode ? [START_FLAGS[mode]] : []), unit),
  stop: (unit) =>
    systemctl('stop', '--job-mode=ignore-dependencies', unit).catch((error) => {
      if (error.status !== NOT_LOADED) throw error
    }),
  restart: (service) => systemctl('restart', '--job-mode=ignore-requirements', service),
  enable: (...units) => systemctl('enable', ...units),
  disable: (...units) => systemctl('disable', ...units),
  reload: () => systemctl('daemon-reload'),
  async syncUnits() {
    await runProgram('sync', '--file-system', '/etc/systemd/system')
  },
  async startTransient(service, command, stopSignal) {
    const properties = [
      `--property=KillSignal=${stopSignal}`,
      '--property=SuccessExitStatus=SIGKILL',
    ]
    await runProgram('systemd-run', '--collect', `--unit=${service}`, ...properties, ...command)
  },
  startGuard: (guard, ...args) => runAfterThisProcess(guard, GUARD_SCRIPT, args),
  startFallback: (guard, ...args) => runAfterThisProcess(guard, FALLBACK_SCRIPT, args),
}

function runAfterThisProcess(unit: string, script: string, args: readonly string[]): Promise<void> {
  return SYSTEMD.startTransient(unit, ['sh', '-c', script, `${process.pid}`, ...args], 'SIGKILL')
}

async function systemctl(...args: string[]): Promise<void> {
  await runProgram('systemctl', '--quiet', ...args)
}
