/** Propagates the signals that `raftcached client lock` receives to its job. */
import { constants } from 'node:os'
import { HAS_TERMINAL } from '../../lib/signals.ts'
import { catchesHangup } from './hangup.ts'
import type { Job } from './job.ts'

type Signal = NodeJS.Signals

/** These stop the job, and go to all of its processes. */
const STOPPING: readonly Signal[] = ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP']
/** A suspended holder cannot renew its lease, so the whole job must be suspended first. */
const SUSPENDING: readonly Signal[] = ['SIGTSTP', 'SIGTTIN']
/**
 * These go to the command alone. Missing are the signals that report this program's own children,
 * writes and faults: SIGCHLD, SIGPIPE, SIGXFSZ, SIGTTOU, SIGSEGV, SIGBUS, SIGFPE and SIGILL.
 */
const OTHER: readonly Signal[] = [
  'SIGUSR1',
  'SIGUSR2',
  'SIGALRM',
  'SIGVTALRM',
  'SIGPROF',
  'SIGABRT',
  'SIGTRAP',
  'SIGSYS',
  'SIGXCPU',
  'SIGIO',
  'SIGURG',
  'SIGPWR',
  'SIGSTKFLT',
  'SIGWINCH',
  'SIGINFO',
]
/** A terminal sends these to the command too, and many programs skip their cleanup at a second. */
const FROM_TERMINAL: readonly Signal[] = ['SIGINT', 'SIGQUIT', 'SIGTSTP', 'SIGWINCH', 'SIGINFO']
const HANDLED: readonly Signal[] = [...STOPPING, ...SUSPENDING, ...OTHER, 'SIGCONT']

export class SignalPropagator {
  /** Whether a signal has asked the job to stop. */
  wasStopped = false
  /** null until the command has started. Signals are handled in a later turn. */
  job: Job | null = null
  readonly #ignoresHangup: boolean
  #isSuspending = false

  constructor(ignoresHangup: boolean) {
    this.#ignoresHangup = ignoresHangup
    for (const signal of HANDLED) {
      if (signal in constants.signals) process.on(signal, this.#handle)
    }
  }

  close(): void {
    this.#isSuspending = false
    for (const signal of HANDLED) process.off(signal, this.#handle)
  }

  readonly #handle = (signal: Signal): void => {
    const { job } = this
    if (!job) return
    if (signal === 'SIGHUP' && this.#ignoresHangup) {
      // As under nohup alone, a command that installs a handler still gets the signal.
      if (job.pid !== null && catchesHangup(job.pid)) job.signalCommand(signal)
      return
    }
    if (signal === 'SIGCONT') this.#isSuspending = false
    if (STOPPING.includes(signal)) this.wasStopped = true
    const wasDelivered = HAS_TERMINAL && FROM_TERMINAL.includes(signal) && job.isInForeground()
    if (!wasDelivered && OTHER.includes(signal)) job.signalCommand(signal)
    else if (!wasDelivered) job.signalAll(signal)
    // A suspended process would not act on the signal.
    if (STOPPING.includes(signal) && !wasDelivered) job.signalAll('SIGCONT')
    if (SUSPENDING.includes(signal)) void this.#suspend(job, signal)
  }

  async #suspend(job: Job, signal: Signal): Promise<void> {
    if (this.#isSuspending) return
    this.#isSuspending = true
    await job.suspend(() => this.#isSuspending)
    if (!this.#isSuspending) return
    // Without a listener, the signal suspends this process inside the call. The kernel discards it
    // instead if no shell could resume the process group.
    process.off(signal, this.#handle)
    process.kill(process.pid, signal)
    process.on(signal, this.#handle)
    this.#handle('SIGCONT')
  }
}
