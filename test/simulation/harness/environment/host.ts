/**
 * A simulated machine with its own clocks, a disk and one process, which can die at any moment.
 * Callbacks of a dead process never reach its successor.
 */
import type { Disk, Io } from '../../../../src/io/io.ts'
import {
  type CrashPolicy,
  MemoryDisk,
  type MemoryDiskOptions,
  type Mutation,
} from '../../../support/io/memory-disk.ts'
import type { SimNetwork } from './network.ts'
import type { World } from './world.ts'

/** Some day in 2027. */
const WALL_START_MS = 1_800_000_000_000
/** How long a server may take to persist a wall clock change. */
const NOTED_MS = 10_000
const LOAD_POLL_MS = 100

export class Host {
  readonly name: string
  readonly world: World
  disk: MemoryDisk
  readonly diskOptions: MemoryDiskOptions
  /** Identifies the process incarnation; incremented on every start and exit. */
  epoch = 0
  isUp = false
  /** The machine itself is down, so its peers get no connection reset. */
  isSilent = false
  #wallOffsetMs = 0
  #clockSetMs = Number.NEGATIVE_INFINITY
  /** The total of the changes that are too recent at `#clockSetMs` to be persisted. */
  #recentShiftMs = 0
  /** By how much the wall clock changed during power losses, or too shortly before to be persisted. */
  forgottenShiftMs = 0
  /** Called on an uncaught exception, which would end a real process. */
  onCrash: (error: Error) => void = (error) => {
    throw error
  }
  /** Current sync latency; `usualSyncDelayMs` is the latency without faults. */
  syncDelayMs: readonly [number, number] = [0.2, 3]
  usualSyncDelayMs = this.syncDelayMs
  /** The latency of every other change to the disk. */
  writeDelayMs: readonly [number, number] = [0.02, 0.2]
  /** While this returns true, a starting server cannot open its log or its snapshot. */
  isLoadDelayed: () => boolean = () => false
  /** The `epoch` of the last process that had to wait for that. */
  loadingEpoch = -1
  /** Maximum time to open a received snapshot, during which the server has no items. */
  snapshotLoadMs = 0
  readonly #network: SimNetwork
  /** The oscillator drives both clocks. It read `#ranMs` at `#ranAtMs`, and runs at this rate. */
  #clockRate = 1
  #ranMs = 0
  #ranAtMs = 0
  /** The monotonic clock's random start value, minus the time spent suspended. */
  #monotonicOffsetMs = 0
  /** Oscillator reading at boot. */
  #startedMs = 0
  /** Oscillator reading when the machine was suspended. */
  #suspendedAtMs: number | null = null
  /** Oscillator reading at which a hypervisor has stopped both clocks. */
  #stoppedAtMs: number | null = null
  /** The world's time until which a lease from before that stop may seem valid. */
  #outdatedUntilMs = 0
  #leaseMs = 0
  #isPaused = false
  /** Callbacks deferred while the process is paused. */
  #backlog: (() => void)[] = []

  constructor(world: World, network: SimNetwork, name: string) {
    this.world = world
    this.name = name
    this.#network = network
    network.addHost(this)
    this.diskOptions = {
      random: world.random,
      latency: (mutation) => this.#diskLatency(mutation),
    }
    this.disk = new MemoryDisk(this.diskOptions)
  }

  /** Starts a new process. @returns its I/O, which is valid until it dies. */
  boot(): Io {
    this.epoch++
    this.isUp = true
    this.isSilent = false
    this.#monotonicOffsetMs = this.world.between(0, 1e6)
    const { epoch, world } = this
    const disk = this.#watched(this.disk)
    return {
      clock: {
        monotonicMs: () => this.monotonicMs,
        passedMs: () => this.#passedMs,
        wallMs: () => this.wallMs,
      },
      random: {
        float: () => world.random(),
        hex: (byteCount) =>
          Array.from({ length: byteCount }, () =>
            world.integer(0, 255).toString(16).padStart(2, '0'),
          ).join(''),
      },
      timers: {
        after: (delayMs, fn) => {
          let isCancelled = false
          world.after(delayMs / this.#clockRate, () => {
            if (!isCancelled) this.run(epoch, () => !isCancelled && fn())
          })
          return {
            cancel: () => {
              isCancelled = true
            },
          }
        },
        soon: (fn) => world.soon(() => this.run(epoch, fn)),
      },
      disk,
      network: this.#network.endpoint(this),
      process: {
        pid: 1,
        boot: `${this.name}-${this.#startedMs}`,
        machine: this.name,
        cpuMs: () => ({ user: 0, system: 0 }),
      },
    }
  }

  get #oscillatorMs(): number {
    return this.#stoppedAtMs ?? this.#ranMs + (this.world.nowMs - this.#ranAtMs) * this.#clockRate
  }

  get monotonicMs(): number {
    return (this.#suspendedAtMs ?? this.#oscillatorMs) + this.#monotonicOffsetMs
  }

  /** Time since boot, including suspension. */
  get #passedMs(): number {
    return this.#oscillatorMs - this.#startedMs
  }

  get wallMs(): number {
    return Math.floor(WALL_START_MS + this.#oscillatorMs + this.#wallOffsetMs)
  }

  /** Shifts the wall clock by `byMs`. */
  setWallClock(byMs: number): void {
    this.#wallOffsetMs += byMs
    if (this.world.nowMs - this.#clockSetMs >= NOTED_MS) this.#recentShiftMs = 0
    this.#clockSetMs = this.world.nowMs
    if (this.isSilent) this.forgottenShiftMs += Math.abs(byMs)
    else this.#recentShiftMs += Math.abs(byMs)
  }

  /** Changes the rate of both clocks without making them jump. */
  setClockRate(rate: number): void {
    this.#ranMs = this.#oscillatorMs
    this.#ranAtMs = this.world.nowMs
    this.#clockRate = rate
  }

  /** Runs `fn` in that incarnation: now, after its pause, or never if it has died. */
  run(epoch: number, fn: () => void): void {
    if (epoch !== this.epoch || !this.isUp) return
    if (this.#isPaused) {
      this.#backlog.push(() => this.run(epoch, fn))
      return
    }
    try {
      fn()
    } catch (error) {
      this.onCrash(error instanceof Error ? error : new Error(String(error)))
    }
  }

  /** Kills the process. Unsynced writes survive. */
  kill(): void {
    this.#die(false)
    this.disk = this.disk.kill()
  }

  /** Cuts the power. `policy` decides what happens to unsynced writes. */
  losePower(policy: CrashPolicy): void {
    this.#die(true)
    this.#startedMs = this.#oscillatorMs
    if (this.world.nowMs - this.#clockSetMs < NOTED_MS) this.forgottenShiftMs += this.#recentShiftMs
    this.disk = this.disk.crash(policy)
  }

  /** Blocks the process's writes and syncs. @returns a function that lets them complete. */
  stallDisk(): () => void {
    const { epoch, disk } = this
    const releases = [disk.hold('write'), disk.hold('datasync')]
    return () =>
      this.run(epoch, () => {
        this.world.hasPromises = true
        for (const release of releases) release()
      })
  }

  pause(): void {
    this.#isPaused = true
  }

  /** Suspends the machine. As on Linux, the monotonic clock stops and the wall clock continues. */
  suspend(): void {
    this.pause()
    this.#suspendedAtMs ??= this.#oscillatorMs
  }

  /** Stops the machine with all of its clocks, as a hypervisor may. @param leaseMs The longest lease. */
  stopClocks(leaseMs: number): void {
    this.#leaseMs = leaseMs
    this.pause()
    this.#stoppedAtMs = this.#oscillatorMs
  }

  /** Whether stopped clocks can make a lease of this machine, or a grant within that lease, seem valid. */
  get hasOutdatedLease(): boolean {
    return this.#stoppedAtMs !== null || this.world.nowMs < this.#outdatedUntilMs
  }

  #startClocks(): void {
    if (this.#stoppedAtMs === null) return
    this.setClockRate(this.#clockRate)
    this.#stoppedAtMs = null
    this.#outdatedUntilMs = this.world.nowMs + this.#leaseMs
  }

  resume(): void {
    this.#startClocks()
    this.#isPaused = false
    if (this.#suspendedAtMs !== null) {
      this.#monotonicOffsetMs -= this.#oscillatorMs - this.#suspendedAtMs
      this.#suspendedAtMs = null
    }
    const backlog = this.#backlog
    this.#backlog = []
    for (const run of backlog) this.world.after(0, run)
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  #die(isSilent: boolean): void {
    this.epoch++
    this.isUp = false
    this.isSilent = isSilent
    this.#startClocks()
    this.#isPaused = false
    this.#suspendedAtMs = null
    this.#backlog = []
    this.#network.hostDied(this, isSilent)
  }

  #diskLatency({ kind, path, bytes }: Mutation): Promise<void> {
    const { epoch, world } = this
    // This file contains inode numbers, which would make traces nondeterministic.
    const isPlace = path.endsWith('/place.tmp')
    const text = () => bytes && !isPlace && JSON.stringify(bytes.toString('latin1', 0, 200))
    world.trace(this.name, () => `${kind} ${path} ${text() ?? ''}`)
    const [min, max] =
      kind === 'datasync' || kind === 'syncDirectory' ? this.syncDelayMs : this.writeDelayMs
    return new Promise((resolve) => {
      const finish = () =>
        this.run(epoch, () => {
          world.hasPromises = true
          resolve()
        })
      world.after(world.between(min, max), finish)
    })
  }

  #loadDelay(): Promise<void> {
    const { epoch, world } = this
    this.loadingEpoch = epoch
    return new Promise((resolve) => {
      const poll = () => {
        if (this.isLoadDelayed()) return world.after(LOAD_POLL_MS, () => this.run(epoch, poll))
        world.hasPromises = true
        resolve()
      }
      poll()
    })
  }

  #snapshotDelay(): Promise<void> {
    const { epoch, world } = this
    return new Promise((resolve) => {
      const resume = () => {
        world.hasPromises = true
        resolve()
      }
      world.after(world.between(0, this.snapshotLoadMs), () => this.run(epoch, resume))
    })
  }

  /** Wraps the disk so that every call sets `world.hasPromises`. */
  #watched(disk: MemoryDisk): Disk {
    const { world } = this
    const delayOf = (path: string) => {
      if (this.isLoadDelayed() && path.includes('/groups/')) return this.#loadDelay()
      return this.snapshotLoadMs > 0 && path.endsWith('/snapshot') ? this.#snapshotDelay() : null
    }
    return new Proxy(disk, {
      get(target, name) {
        const value = Reflect.get(target, name, target)
        if (typeof value !== 'function') return value
        return (...args: unknown[]) => {
          world.hasPromises = true
          const call = () => value.apply(target, args)
          if (name !== 'open') return call()
          return (delayOf(args[0] as string)?.then(call) ?? call()).then(watchFile)
        }
      },
    })
    function watchFile(file: object): object {
      return new Proxy(file, {
        get(target, name) {
          const value = Reflect.get(target, name, target)
          if (typeof value !== 'function') return value
          return (...args: unknown[]) => {
            world.hasPromises = true
            return value.apply(target, args)
          }
        },
      })
    }
  }
}
