/**
 * A job is a command and all processes that it starts.
 *
 * The command stays in this program's process group. It therefore keeps the terminal, and a signal
 * to the group reaches it even if this program cannot propagate that signal.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { sleep } from '../../../src/io/io.ts'
import { io } from '../../lib/io.ts'
import { Descendants } from './descendants.ts'
import type { ProcessEntry } from './process-table.ts'

/** Regular scans find the processes that drop their markers, before they lose their parent. */
const SCAN_INTERVAL_MS = 1_000
const POLL_MS = 25
/** How long a process may take to suspend itself. An editor first restores the terminal. */
const SUSPEND_MS = 250

export interface JobExit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

export class Job {
  /** Resolves when the command exits. Rejects if it could not be started. */
  readonly exited: Promise<JobExit>
  readonly #descendants = new Descendants()
  readonly #child: ChildProcess
  /** The processes that have received SIGTERM. Many programs skip their cleanup at a second. */
  readonly #terminated = new Set<number>()

  /** @throws Error for some of the reasons why a command cannot be started. */
  constructor(command: readonly string[], variables: NodeJS.ProcessEnv) {
    const [program = '', ...args] = command
    this.#child = this.#descendants.mark((env, stdio) =>
      spawn(program, args, { stdio, env: { ...env, ...variables } }),
    )
    const scans = setInterval(() => this.#descendants.scan(this.pid, false), SCAN_INTERVAL_MS)
    this.exited = new Promise<JobExit>((resolve, reject) => {
      this.#child.on('error', reject).on('exit', (code, signal) => resolve({ code, signal }))
    }).finally(() => clearInterval(scans))
  }

  /** The command's process ID, while it runs. */
  get pid(): number | null {
    const { pid, exitCode, signalCode } = this.#child
    return exitCode === null && signalCode === null ? (pid ?? null) : null
  }

  /** Whether the terminal sends the signals that are typed to this process group. */
  isInForeground(): boolean {
    this.#scan()
    return this.#descendants.self?.isInForeground ?? true
  }

  /** The IDs of the running processes. */
  pids(): number[] {
    const pids = this.#scan().map(({ pid }) => pid)
    return this.pid === null ? pids : [...new Set([this.pid, ...pids])]
  }

  signalCommand(signal: NodeJS.Signals): void {
    if (this.pid !== null) send(this.pid, signal)
  }

  signalAll(signal: NodeJS.Signals): void {
    for (const pid of this.pids()) {
      if (signal === 'SIGTERM') this.#terminated.add(pid)
      send(pid, signal)
    }
  }

  /** Sends SIGTERM to the processes that have not received it, and resumes suspended processes. */
  terminate(): void {
    for (const pid of this.pids()) {
      if (!this.#terminated.has(pid)) send(pid, 'SIGTERM')
      this.#terminated.add(pid)
      send(pid, 'SIGCONT')
    }
  }

  /** Sends SIGSTOP to the processes that do not suspend themselves soon, unless `isWanted` ends. */
  async suspend(isWanted: () => boolean): Promise<void> {
    const deadlineMs = io.clock.monotonicMs() + SUSPEND_MS
    const isSuspended = () => this.#scan().every((entry) => entry.isSuspended)
    while (isWanted() && io.clock.monotonicMs() < deadlineMs && !isSuspended()) {
      await sleep(io.timers, POLL_MS)
    }
    if (isWanted()) this.signalAll('SIGSTOP')
  }

  /**
   * Waits until no process is left, or `timeoutMs` has passed.
   * @param signal Sent at every poll, because the processes may start others.
   * @returns the IDs of the remaining processes.
   */
  async waitForAll(timeoutMs: number, signal?: NodeJS.Signals): Promise<number[]> {
    const deadlineMs = io.clock.monotonicMs() + timeoutMs
    for (;;) {
      // A scan is not atomic: it can miss a process whose parent forks and exits meanwhile.
      const first = this.pids()
      const pids = first.length > 0 ? first : this.pids()
      if (signal) for (const pid of pids) send(pid, signal)
      const leftMs = deadlineMs - io.clock.monotonicMs()
      if (pids.length === 0 || leftMs <= 0) return pids
      await sleep(io.timers, Math.min(POLL_MS, leftMs))
    }
  }

  #scan(): ProcessEntry[] {
    return this.#descendants.scan(this.pid)
  }
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // The process has exited, or belongs to another user.
  }
}
