/** Handles termination signals, and the loss of the terminal. */
import { isatty } from 'node:tty'

const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export type StopSignal = (typeof STOP_SIGNALS)[number]

/** The exit status after each signal, as shells define it. */
export const SIGNAL_EXIT: Readonly<Record<StopSignal, number>> = {
  SIGHUP: 129,
  SIGINT: 130,
  SIGTERM: 143,
}

/** The standard streams that are terminals. Read at startup, because they may disappear. */
const terminals = [0, 1, 2].filter((fd) => isatty(fd))
export const HAS_TERMINAL = terminals.length > 0
/** nohup redirects all standard streams that are terminals, except standard input on macOS. */
export const MAY_BE_UNDER_NOHUP = !terminals.some((fd) => fd > 0 || process.platform === 'linux')

/**
 * Calls `stop` for each termination signal. SIGHUP counts only for a process started on a terminal.
 * Other processes must survive it, as with nohup, whose signal disposition Node resets.
 */
export function onStopSignal(stop: (signal: StopSignal) => void): { cancel(): void } {
  const listener = (signal: StopSignal) => {
    if (signal !== 'SIGHUP' || !MAY_BE_UNDER_NOHUP) stop(signal)
  }
  for (const signal of STOP_SIGNALS) process.on(signal, listener)
  return {
    cancel() {
      for (const signal of STOP_SIGNALS) process.off(signal, listener)
    },
  }
}

/** Calls `prepare` before Ctrl-Z suspends the process. */
export function beforeSuspension(prepare: () => void): void {
  process.on('SIGTSTP', () => {
    prepare()
    process.kill(process.pid, 'SIGSTOP')
  })
}

/**
 * Node restores the terminal's mode on exit, and aborts if the terminal is gone, which may dump
 * core. In that case this terminates the process by SIGHUP instead.
 */
export function terminateIfHungUp(): void {
  if (terminals.every((fd) => isatty(fd))) return
  process.removeAllListeners('SIGHUP')
  process.kill(process.pid, 'SIGHUP')
}

/** Exits the process, even if its terminal is gone. */
export function exit(code = process.exitCode): never {
  terminateIfHungUp()
  process.exit(code)
}
