/**
 * Node's timers and clocks as they were when this module was loaded. An embedded server runs inside
 * tests, which replace the global ones, and the exports of `node:timers` too. A function that was
 * already replaced then is looked up at each call, so that it works once the real one is back.
 */
import { performance } from 'node:perf_hooks'
import timers from 'node:timers'

function areTimersReal(): boolean {
  const timer = timers.setTimeout(() => {}, 1)
  const isReal = '_idleTimeout' in Object(timer)
  timers.clearTimeout(timer)
  return isReal
}

interface TimerFunctions {
  readonly setTimeout: (fn: () => void, delayMs: number) => NodeJS.Timeout
  readonly clearTimeout: (timer: NodeJS.Timeout) => void
  readonly setImmediate: (fn: () => void) => unknown
}

const CURRENT: TimerFunctions = {
  setTimeout: (fn, delayMs) => timers.setTimeout(fn, delayMs),
  clearTimeout: (timer) => timers.clearTimeout(timer),
  setImmediate: (fn) => timers.setImmediate(fn),
}

export const { setTimeout, clearTimeout, setImmediate }: TimerFunctions = areTimersReal()
  ? timers
  : CURRENT
export const monotonicMs: () => number = performance.now.bind(performance)
export const wallMs: () => number = String(Date.now).includes('[native code]')
  ? Date.now
  : () => Date.now()
