/** Detects a child process that has hung: one that is stopped, or whose event loop is blocked. */
import type { ChildProcess } from 'node:child_process'
import type { Timer, Timers } from '../../src/io/io.ts'

export const PING = 'ping'
export const PONG = 'pong'

const PING_MS = 1_000
/** Pings are counted instead of time, so that a pause of both processes is not a hang. */
const UNANSWERED_MAX = 5
/** A process answers no ping until it has started. */
const UNANSWERED_AT_START_MAX = 30

/** Call in the child once it has started. */
export function answerPings(): void {
  if (!process.connected) return
  process.on('message', (message) => {
    // If sending fails, the parent process is gone.
    if (message === PING) process.send?.(PONG, undefined, undefined, () => {})
  })
}

/** Pings the child until it exits. Calls `onHung` once per hang. */
export function watchForHang(child: ChildProcess, timers: Timers, onHung: () => void): void {
  let pingsLeft = UNANSWERED_AT_START_MAX
  let timer: Timer
  const ping = (): void => {
    timer = timers.after(PING_MS, ping)
    // If sending fails, the child is exiting.
    if (pingsLeft > 0) child.send(PING, () => {})
    else if (pingsLeft === 0) onHung()
    pingsLeft--
  }
  timer = timers.after(PING_MS, ping)
  child.on('message', () => {
    pingsLeft = UNANSWERED_MAX
  })
  child.once('exit', () => timer.cancel())
}
