/**
 * A modelled Debian machine with memcached and the package installed, and its `ServiceHost`.
 *
 * A reboot is a power cut that also empties /run. Not modelled: units that depend on memcached, the
 * generator, raftcached-addresses.service, several or Unix client addresses, TLS, logins, permissions,
 * Ctrl-C, full disks, eviction and network faults.
 */
import { readFileSync } from 'node:fs'
import {
  type Address,
  addressText,
  type Io,
  isLoopback,
  isWildcardAddress,
  sleep,
} from '../../../../src/io/io.ts'
import type {
  HostFiles,
  HostNetwork,
  HostUnits,
  ServiceHost,
  UnitState,
} from '../../../../src/io/service-host.ts'
import type { Variables } from '../../../../src/options/parser.ts'
import {
  BACKUPS,
  CONFIG_FILE,
  ENVIRONMENT_FILE,
  MEMCACHED,
  SERVICE,
  SOCKET,
  WRAPPER,
} from '../../../../src/procedures/names.ts'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { CRASH_POLICIES, MemoryDisk } from '../../../support/io/memory-disk.ts'
import { ROOT } from '../../../support/root.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { ModelFiles } from './file-system.ts'
import { ModelFirewall } from './firewall.ts'
import { runMemcachedProgram } from './memcached-program.ts'
import { ObservedServer } from './observed-server.ts'
import { ModelProcess } from './process.ts'
import { runServeProgram } from './serve-program.ts'
import { ModelManager, SYSTEMD_VERSION } from './service-manager.ts'
import { PACKAGED_UNITS } from './unit-file.ts'

const GUARD_POLL_MS = 100
const FALLBACK_DELAY_MS = 300
/** With random names, a file that moves between two directories could vanish from both. */
const POWER_CUTS = CRASH_POLICIES.filter(({ names }) => names !== 'random')

/** What a machine boots from. */
export interface MachineImage {
  readonly disk: MemoryDisk
  readonly enabled: readonly string[]
  /** By default, the machine's address. */
  readonly machineId?: string
}

export class ModelMachine {
  readonly world: World
  readonly network: SimNetwork
  readonly ip: string
  readonly machineId: string
  /** The process that has taken each lock and each port. */
  readonly holders = new Map<string, ModelProcess>()
  readonly server = new ObservedServer(this)
  readonly firewall = new ModelFirewall()
  /** How long memcached takes to list its keys. */
  listingMs = 0
  files: ModelFiles
  manager: ModelManager
  enabled: Set<string>
  bootMs: number
  /** Injects a lasting fault. */
  cannotStart: (unit: string, variables: Variables) => boolean = () => false
  #durablyEnabled: readonly string[]
  readonly #processes: ModelProcess[] = []

  constructor(
    network: SimNetwork,
    ip: string,
    { disk, enabled, machineId = ip }: MachineImage = installedImage(),
  ) {
    this.world = network.world
    this.network = network
    this.ip = ip
    this.machineId = machineId
    this.files = new ModelFiles(disk.image({ random: this.world.random }))
    this.enabled = new Set(enabled)
    this.#durablyEnabled = enabled
    this.bootMs = this.world.nowMs
    this.manager = this.#boot()
  }

  get image(): MachineImage {
    return {
      disk: this.files.disk.image({}),
      enabled: [...this.enabled],
      machineId: this.machineId,
    }
  }

  spawn(): ModelProcess {
    const process = new ModelProcess(this, this.#processes.length + 1)
    this.#processes.push(process)
    return process
  }

  /** Cuts the power, so changes that are not synced may be lost. */
  reboot(downMs: number): void {
    const { world } = this
    for (const process of this.#processes) process.exit()
    this.files = new ModelFiles(this.files.disk.crash(world.pick(POWER_CUTS)))
    if (world.chance(0.5)) this.#durablyEnabled = [...this.enabled]
    this.enabled = new Set(this.#durablyEnabled)
    world.after(downMs, () => {
      this.bootMs = world.nowMs
      this.manager = this.#boot()
    })
  }

  #boot(): ModelManager {
    this.files.disk.moveDirectory('/run', null)
    this.firewall.release()
    return new ModelManager(this, async (launch) => {
      if (launch.command[0] === WRAPPER) return runMemcachedProgram(launch)
      return launch.command[1] === 'serve' ? runServeProgram(launch) : () => launch.process.exit()
    })
  }

  async assertFree(addresses: readonly Address[]): Promise<void> {
    const taken = addresses.map(addressText).find((text) => this.holders.get(text)?.isAlive)
    if (taken)
      throw Object.assign(new Error(`${taken} is in use`), {
        code: 'EADDRINUSE',
        syscall: 'listen',
      })
  }

  networkOf(io: Io): HostNetwork {
    return {
      io,
      isOwnAddress: (ip) => ip === this.ip || isLoopback(ip) || isWildcardAddress(ip),
      ownAddresses: () => [this.ip],
      addressTowards: async ({ host }) => (isLoopback(host) ? host : this.ip),
      assertFree: (addresses) => this.assertFree(addresses),
    }
  }

  hostOf(caller: ModelProcess): ServiceHost {
    return {
      ...this.networkOf(caller.io),
      ...this.#hostFiles(),
      ...this.#hostUnits(caller),
      ...this.firewall.of(caller),
      memoryBytes: 4_096 * MIB,
      async userIds(name) {
        const id = ['root', 'memcache', 'raftcached'].indexOf(name)
        if (id === -1) throw new Error(`there is no user ${name}`)
        return { uid: id, gid: id }
      },
      isProcessOf: async (pid, service) => this.manager.processOf(service)?.io.process.pid === pid,
    }
  }

  #hostFiles(): HostFiles {
    const { files } = this
    return {
      readFile: (path) => files.readFile(path),
      stat: (path) => files.stat(path),
      list: (directory) => files.list(directory),
      writeFile: (path, contents, access) => files.writeFile(path, contents, access),
      makeDirectory: (path, mode) => files.makeDirectory(path, mode),
      rename: (from, to) => files.rename(from, to),
      remove: (path) => files.remove(path),
      mountMemory: (directory) => files.mountMemory(directory),
      unmount: (directory) => files.unmount(directory),
    }
  }

  #hostUnits(caller: ModelProcess): HostUnits {
    const { manager, enabled, files } = this
    return {
      systemdVersion: async () => SYSTEMD_VERSION,
      units: async <const Names extends readonly string[]>(...names: Names) =>
        names.map((name) => manager.stateOf(name)) as { [At in keyof Names]: UnitState },
      unitText: async (unit) => manager.textOf(unit),
      start: async (unit, mode) =>
        mode === 'queued' ? manager.queueStart(unit) : manager.start(unit, mode === 'alone'),
      stop: (unit) => manager.stop(unit),
      restart: (service) => manager.restart(service),
      async enable(...units) {
        for (const unit of units) enabled.add(unit)
        manager.reload()
      },
      async disable(...units) {
        for (const unit of units) enabled.delete(unit)
        manager.reload()
      },
      reload: async () => manager.reload(),
      syncUnits: async () => {
        this.#durablyEnabled = [...enabled]
      },
      startTransient: (service, command, stopSignal) =>
        manager.startTransient(service, `ExecStart=${command.join(' ')}\nKillSignal=${stopSignal}`),
      startGuard: (guard, path, service) =>
        startAfter(caller, guard, async () => {
          await files.remove(path)
          await manager.restart(service)
        }),
      startFallback: (guard, path, ifPresent, ifAbsent) =>
        startAfter(caller, guard, async ({ timers }) => {
          await sleep(timers, FALLBACK_DELAY_MS)
          await manager.start((await files.stat(path)) ? ifPresent : ifAbsent)
        }),
    }
  }
}

/** Starts a unit that does its work once a process has ended. */
function startAfter(
  watched: ModelProcess,
  unit: string,
  work: (io: Io) => Promise<void>,
): Promise<void> {
  return watched.machine.manager.startTransient(unit, 'KillSignal=SIGKILL', async ({ process }) => {
    const poll = async (): Promise<void> => {
      if (watched.isAlive) return void process.io.timers.after(GUARD_POLL_MS, poll)
      await work(process.io).catch(() => {})
      process.exit()
    }
    void poll()
    return () => process.exit()
  })
}

function installedImage(): MachineImage {
  const files = new ModelFiles(new MemoryDisk())
  const packaged = (name: string): Buffer => readFileSync(`${ROOT}/examples/deploy/systemd/${name}`)
  for (const unit of [SERVICE, SOCKET, BACKUPS])
    files.put(`${PACKAGED_UNITS}/${unit}`, packaged(unit))
  files.put(ENVIRONMENT_FILE, packaged('serve.env'))
  files.put(
    `${PACKAGED_UNITS}/${MEMCACHED}`,
    `[Service]\nExecStart=${WRAPPER} ${CONFIG_FILE}\nRestart=always\n`,
  )
  files.put(CONFIG_FILE, '-m 64\n-p 11211\n-u memcache\n-l 127.0.0.1\n')
  files.put(WRAPPER, '')
  return { disk: files.disk, enabled: [MEMCACHED] }
}
