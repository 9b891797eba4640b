/** Starts the processes of a local cluster, restarts those that crash or hang, and stops them. */
import type { ChildProcess } from 'node:child_process'
import type { Io } from '../../src/io/io.ts'
import { type BackoffRange, retryDelayMs } from '../../src/protocol/backoff.ts'
import { EXIT_CONFIG } from './launch.ts'
import { watchForHang } from './watchdog.ts'

/** A member sends this to its parent once it has bound its ports and loaded its data. */
export const STARTED = 'started'

const RESTART: BackoffRange = { firstMs: 1_000, maxMs: 30_000 }
/** After a member has run for this long, its restart backoff is reset. */
const STEADY_MS = 60_000
const STOP_MS = 10_000

export interface ChildOptions {
  readonly name: string
  readonly args: readonly string[]
  /** The member that must have started before this member's first start. */
  readonly after?: string
  /** Whether the others keep running if it fails to start. */
  readonly isOptional?: boolean
  /** Whether it answers pings (watchdog.ts). Nothing else would notice that a proxy has hung. */
  readonly isWatched?: boolean
}

export interface SupervisorOptions {
  readonly io: Pick<Io, 'clock' | 'timers'>
  readonly fork: (args: readonly string[], name: string) => ChildProcess
  readonly say: (text: string) => void
  readonly restart: boolean
  /** Called once, if a process exits before it has started or before the cluster is ready. */
  readonly onFailure: () => void
}

interface Member extends ChildOptions {
  process: ChildProcess | null
  /** Whether it has ever started, which proves its flags valid and its ports and data free. */
  hasStarted: boolean
  restartCount: number
}

export class Supervisor {
  readonly #options: SupervisorOptions
  readonly #members: readonly Member[]
  #isReady = false
  #stopping: Promise<void> | null = null

  constructor(members: readonly ChildOptions[], options: SupervisorOptions) {
    this.#options = options
    this.#members = members.map((member) => ({
      ...member,
      process: null,
      hasStarted: false,
      restartCount: 0,
    }))
  }

  get isStopping(): boolean {
    return this.#stopping !== null
  }

  /** Whether all members have started. Until then, another cluster may answer on their ports. */
  get isStarted(): boolean {
    return this.#members.every(({ hasStarted }) => hasStarted)
  }

  start(): void {
    this.#startThoseAfter(undefined)
  }

  #startThoseAfter(name: string | undefined): void {
    for (const member of this.#members) if (member.after === name) this.#run(member)
  }

  /** Enables restarts of members that crash. */
  becomeReady(): void {
    this.#isReady = true
  }

  /** Stops all members, and resolves when they have exited. Idempotent. */
  stop(): Promise<void> {
    this.#stopping ??= this.#endAll()
    return this.#stopping
  }

  async #endAll(): Promise<void> {
    this.#options.say('stopping')
    await Promise.all(this.#members.map((member) => this.#end(member)))
  }

  #run(member: Member): void {
    if (this.isStopping) return
    const { io, fork, say } = this.#options
    const startedMs = io.clock.monotonicMs()
    const onEnd = (how: string, isFinal = false) => {
      this.#handleEnd(member, how, startedMs, isFinal)
    }
    // If spawning fails, Node throws some errors and emits others as an event.
    const onRefused = ({ message }: Error) => onEnd(`could not be spawned (${message})`)
    try {
      const child = fork(member.args, member.name)
      member.process = child
      child.on('error', (error) => {
        if (child.pid) say(`${member.name}: ${error.message}`)
        else onRefused(error)
      })
      child.on('message', (message) => {
        if (message !== STARTED || member.hasStarted) return
        member.hasStarted = true
        this.#startThoseAfter(member.name)
      })
      child.on('exit', (code, signal) => {
        onEnd(
          signal ? `was ended by ${signal}` : `ended with exit status ${code}`,
          code === 0 || code === EXIT_CONFIG,
        )
      })
      if (member.isWatched && child.pid) {
        watchForHang(child, io.timers, () => this.#handleHang(member))
      }
    } catch (error) {
      onRefused(error as Error)
    }
  }

  #handleHang(member: Member): void {
    const { say, restart } = this.#options
    if (this.isStopping) return
    say(`${member.name} does not respond${restart ? ': killing it' : ''}`)
    if (restart) member.process?.kill('SIGKILL')
  }

  /** @param isFinal Whether it was removed or shut down, or would fail in the same way again. */
  #handleEnd(member: Member, how: string, startedMs: number, isFinal: boolean): void {
    const { io, say, restart, onFailure } = this.#options
    member.process = null
    if (this.isStopping) return
    if (member.isOptional && !member.hasStarted) {
      member.hasStarted = true // do not wait for it
      say(`${member.name} ${how}: continuing without it`)
    } else if (!member.hasStarted || !this.#isReady) {
      const what = member.hasStarted ? 'the cluster was ready' : 'it had started'
      say(`${member.name} ${how} before ${what}`)
      onFailure()
    } else if (!restart || isFinal) {
      say(`${member.name} ${how}`)
    } else {
      const isSteady = io.clock.monotonicMs() - startedMs > STEADY_MS
      if (isSteady) member.restartCount = 0
      const delayMs = retryDelayMs(RESTART, member.restartCount++)
      say(`${member.name} ${how}: starting it again in ${delayMs / 1000} s`)
      io.timers.after(delayMs, () => this.#run(member))
    }
  }

  async #end(member: Member): Promise<void> {
    const child = member.process
    if (!child?.pid) return
    const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()))
    child.kill('SIGTERM')
    const kill = this.#options.io.timers.after(STOP_MS, () => child.kill('SIGKILL'))
    await exited
    kill.cancel()
  }
}
