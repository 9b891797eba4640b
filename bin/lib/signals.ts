/** Handles the signals that ask a process to end, and the loss of its terminal. */
import { isatty } from 'node:tty'

const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export type StopSignal = (typeof STOP_SIGNALS)[number]

/**
 * The standard streams that are terminals. This is read at the start, because they may be gone
 * later.
 */
const terminals = [0, 1, 2].filter((fd) => isatty(fd))

/**
 * Calls `stop` for each signal that asks the process to end. When a session closes (SIGHUP), that
 * is only meant for processes that were started on a terminal. Others are meant to go on, as with
 * nohup, whose setting Node reverts.
 */
export function onStopSignal(stop: (signal: StopSignal) => void): { cancel(): void } {
  const listener = (signal: StopSignal) => {
    if (signal !== 'SIGHUP' || terminals.length > 0) stop(signal)
  }
  for (const signal of STOP_SIGNALS) process.on(signal, listener)
  return {
    cancel() {
      for (const signal of STOP_SIGNALS) process.off(signal, listener)
    },
  }
}

/**
 * Ends this process, also when its terminal is gone. Node restores the terminal's mode when it
 * exits, and if the terminal is gone it aborts, which may write all of its memory to a file. So the
 * process then ends by SIGHUP.
 */
export function exit(code = process.exitCode): never {
  if (terminals.some((fd) => !isatty(fd))) {
    process.removeAllListeners('SIGHUP')
    process.kill(process.pid, 'SIGHUP')
  }
  process.exit(code)
}
