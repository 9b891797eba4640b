/**
 * A machine with a service manager, as the procedures of src/procedures see it: its units, files,
 * processes and addresses. systemd-host.ts is the real machine, and the tests have a model.
 */
import type { Address, Io } from './io.ts'

export interface UnitState {
  /** The unit's own name, which differs from an alias. */
  readonly id: string
  /** Such as `loaded`, `not-found` or `masked`. */
  readonly loadState: string
  /** `active`, `activating`, `deactivating`, `inactive` or `failed`. */
  readonly activeState: string
  /** Whether a start or a stop is queued or running. */
  readonly hasJob: boolean
  /** How often the service manager has restarted the service by itself. */
  readonly restartCount: number
  readonly isEnabled: boolean
  readonly path: string
  readonly dropInPaths: readonly string[]
  readonly type: string
  /** Empty for root. */
  readonly user: string
  /** The words of `ExecStart=`, whose variables are not expanded. */
  readonly command: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  readonly environmentFiles: readonly string[]
  /** The values of `ListenStream=`. */
  readonly listen: readonly string[]
  /** The units that stop however this unit stops. */
  readonly boundBy: readonly string[]
  /** The units that stop with an ordinary stop of this unit. */
  readonly dependents: readonly string[]
}

export interface HostUnits {
  systemdVersion(): Promise<number>
  /** One state for each name, also if no such unit exists. */
  units<const Names extends readonly string[]>(
    ...names: Names
  ): Promise<{ [At in keyof Names]: UnitState }>
  /** The unit file, followed by its drop-ins. */
  unitText(unit: string): Promise<string>
  /**
   * Waits until the unit is ready. A condition that does not hold skips the start without an error.
   * @param mode `queued` does not wait, and `alone` ignores the unit's dependencies.
   */
  start(unit: string, mode?: 'queued' | 'alone'): Promise<void>
  /** The units that require this unit keep running. A unit that does not exist is no error. */
  stop(unit: string): Promise<void>
  /** Its socket stays open, and the units that require the service keep running. */
  restart(service: string): Promise<void>
  /** Adds the units' aliases, starts the units at boot, and reloads. */
  enable(...units: string[]): Promise<void>
  disable(...units: string[]): Promise<void>
  /** Reads the unit files again. */
  reload(): Promise<void>
  /** Makes the effects of `enable` and `disable` durable. */
  syncUnits(): Promise<void>
  /** Runs a command as a service that ceases to exist when it stops. */
  startTransient(
    service: string,
    command: readonly string[],
    stopSignal: 'SIGKILL' | 'SIGUSR1',
  ): Promise<void>
  /** Starts a transient service that waits for the end of this process, removes a file, and restarts a service. */
  startGuard(guard: string, path: string, service: string): Promise<void>
  /** Likewise, but then it starts one unit if a file exists, and else another. */
  startFallback(guard: string, path: string, ifPresent: string, ifAbsent: string): Promise<void>
}

export interface UserIds {
  readonly uid: number
  readonly gid: number
}

export interface FileAccess extends UserIds {
  /** The permissions, and the set-group-ID bit. */
  readonly mode: number
}

/** Every change is durable when its promise resolves, except that a reboot empties /run. */
export interface HostFiles {
  /** null if there is no such file. */
  readFile(path: string): Promise<Buffer | null>
  /** null if there is no such file, directory or socket. */
  stat(path: string): Promise<FileAccess | null>
  /** The sorted names; none if there is no such directory. */
  list(directory: string): Promise<string[]>
  /**
   * Replaces a file atomically, and creates its directory if necessary.
   * @param access By default a file keeps its mode and owner, and only root can read a new file.
   */
  writeFile(path: string, contents: string | Buffer, access?: Partial<FileAccess>): Promise<void>
  makeDirectory(path: string, mode: number): Promise<void>
  rename(from: string, to: string): Promise<void>
  /** Removes a file or a whole directory. A path that does not exist is no error. */
  remove(path: string): Promise<void>
  /** Mounts a file system in memory, which only this user can enter, on an existing directory. */
  mountMemory(directory: string, bytes: number, uid: number): Promise<void>
  /** A process keeps the files that it has mapped. A directory that is no mount point is no error. */
  unmount(directory: string): Promise<void>
}

export interface HostProcesses {
  readonly memoryBytes: number
  /** @throws Error if there is no such user. */
  userIds(name: string): Promise<UserIds>
  isProcessOf(pid: number, service: string): Promise<boolean>
}

export interface HostNetwork {
  readonly io: Io
  /** Loopback and wildcard addresses count. */
  isOwnAddress(ip: string): boolean
  /** Without loopback, temporary IPv6 addresses, and the bridges to this machine's containers. */
  ownAddresses(): string[]
  /** The source address of packets to an IP address; null if there is no route. */
  addressTowards(address: Address): Promise<string | null>
  /** Throws the error that listening would. */
  assertFree(addresses: readonly Address[]): Promise<void>
}

export interface PortHold {
  /** The addresses of the server. */
  readonly listeners: readonly Address[]
  /** The local ends of the connections that go on. */
  readonly exempt: readonly Address[]
  readonly forMs: number
}

export interface HostFirewall {
  canHoldPorts(listeners: readonly Address[]): Promise<boolean>
  /**
   * Makes the clients of a server wait. The hold ends by itself, no sooner than `forMs` after this call,
   * unless the server sends a reply after the call has returned.
   */
  holdPorts(hold: PortHold): Promise<void>
  /** @returns false if the hold has ended. */
  extendHold(forMs: number): Promise<boolean>
  /** It is no error if nothing is held. */
  releasePorts(): Promise<void>
}

export interface ServiceHost
  extends HostUnits,
    HostFiles,
    HostProcesses,
    HostNetwork,
    HostFirewall {}
