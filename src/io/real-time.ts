/**
 * Node's timers and clocks as they were when this module was loaded. An embedded server runs inside
 * tests, which replace the global ones, and the exports of `node:timers` too.
 */
import { performance } from 'node:perf_hooks'
import timers from 'node:timers'

export const { setTimeout, clearTimeout, setImmediate } = timers
export const monotonicMs: () => number = performance.now.bind(performance)
export const wallMs: () => number = Date.now
