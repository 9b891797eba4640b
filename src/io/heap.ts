/**
 * Keeps a server's garbage small without Node.js flags. The items are not on the JavaScript heap, but
 * V8 sizes that heap by the machine's memory, and lets dozens of MiB of unused buffers accumulate.
 */
import { PerformanceObserver } from 'node:perf_hooks'
import v8 from 'node:v8'
import vm from 'node:vm'

const MIB = 2 ** 20
/** Each half of the young generation stops growing at this size, which it passes on its way to 4 MiB. */
const SEMI_SPACE_BYTES = 3 * MIB
/** How much the old generation may grow between two collections. */
const OLD_GROWTH_PERCENT = 30
/** How much the buffers may grow before the young generation, or the whole heap, is collected. */
const BUFFER_GROWTH_BYTES = { minor: 2 * MIB, major: 12 * MIB } as const
/**
 * A collection of the whole heap takes 1 to 4 ms per MiB. With a larger heap, V8 decides when to
 * begin one. The calls of `collectGarbage` that return memory have no such limit.
 */
const FORCED_HEAP_BYTES_MAX = 30 * MIB
const CHECK_MS = { busy: 50, idle: 2_000 } as const
/** A server with little data has started by then. */
const STARTUP_MS = 500
/** The process counts as idle after this many checks without a need to collect. */
const IDLE_CHECKS = 20
/** A fast network fills dozens of MiB between two timers, so this much traffic causes a check too. */
const CHECK_BYTES = 4 * MIB
/** Transfers of this size leave buffers behind faster than V8 collects them. */
export const LARGE_BYTES = 4 * 1024

let quietChecks = 0
let uncheckedBytes = 0
let check = (): void => {}

/** Call it when large values are transferred, with their size if it is known. */
export function expectGarbage(bytes = 0): void {
  const wasIdle = quietChecks >= IDLE_CHECKS
  quietChecks = 0
  uncheckedBytes += bytes
  if (wasIdle || uncheckedBytes >= CHECK_BYTES) check()
}

interface GcOptions {
  readonly type: 'minor' | 'major'
  readonly flavor?: 'last-resort'
}

let exposedGc: ((...options: GcOptions[]) => void) | undefined

function gc(...options: GcOptions[]): void {
  if (!exposedGc) {
    // V8 exposes `gc` only in contexts created after this flag is set.
    v8.setFlagsFromString('--expose-gc')
    exposedGc = vm.runInNewContext('gc')
  }
  exposedGc?.(...options)
}

export function collectGarbage(type: 'minor' | 'major'): void {
  if (type === 'major') gc()
  // This also waits for the thread that frees the buffers of the previous collection.
  gc({ type: 'minor' })
}

/**
 * Makes V8 begin to collect the whole heap in steps. Any minor collection, even the one below, does
 * the rest of a collection that has begun.
 *
 * `gc()` would first finish a collection that V8 has begun, and then make another in the same
 * pause. On a slow machine, that exceeds the 180 ms after which followers suspect their leader.
 */
function beginMajorCollection(): void {
  // V8 decides after each minor collection whether to begin, and this flag settles the decision.
  v8.setFlagsFromString('--stress-incremental-marking')
  gc({ type: 'minor' })
  v8.setFlagsFromString('--no-stress-incremental-marking')
}

/**
 * Flags that were given to Node.js take precedence.
 * @param liveBytes The size of buffers that are known not to be garbage.
 */
export function limitHeap(liveBytes: () => number): void {
  const nodeFlags = [...process.execArgv, process.env.NODE_OPTIONS].join()
  if (!/heap.growing/.test(nodeFlags)) {
    v8.setFlagsFromString(`--heap-growing-percent=${OLD_GROWTH_PERCENT}`)
  }
  const checkYoung = /semi.space/.test(nodeFlags) ? null : limitYoungGeneration()
  const collectBuffers = limitUnusedBuffers(liveBytes)
  let timer: NodeJS.Timeout | undefined
  check = () => {
    uncheckedBytes = 0
    checkYoung?.()
    quietChecks = collectBuffers() ? 0 : quietChecks + 1
    clearTimeout(timer)
    timer = setTimeout(check, quietChecks < IDLE_CHECKS ? CHECK_MS.busy : CHECK_MS.idle).unref()
  }
  check()
}

/**
 * The maximum size is fixed at startup, so this stops the growth instead. An idle process shrinks the
 * young generation, which then has to grow again. It grows only during a collection.
 * @returns a function to call periodically.
 */
function limitYoungGeneration(): () => void {
  let mayGrow: boolean | null = null
  const collections = new PerformanceObserver(check)
  function check(): void {
    const isSmall = semiSpaceBytes() < SEMI_SPACE_BYTES
    if (isSmall === mayGrow) return
    mayGrow = isSmall
    v8.setFlagsFromString(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`)
    if (mayGrow) collections.observe({ entryTypes: ['gc'] })
    else collections.disconnect()
  }
  // Loading the modules may have exceeded the limit. Only this kind of collection undoes that.
  setTimeout(() => {
    if (semiSpaceBytes() > 2 * SEMI_SPACE_BYTES) gc({ type: 'major', flavor: 'last-resort' })
  }, STARTUP_MS).unref()
  return check
}

/** `space_size` counts one half or both, depending on the version of V8. */
function semiSpaceBytes(): number {
  const young = v8.getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
  return young ? young.space_used_size + young.space_available_size : 0
}

/**
 * Long values need few JavaScript objects, so V8 would rarely collect their copies.
 * @returns a function to call periodically, which says whether it has collected.
 */
function limitUnusedBuffers(liveBytes: () => number): () => boolean {
  /** The least memory of all buffers since the last collection of each type. */
  const lowestBytes = { minor: Infinity, major: Infinity }
  return () => {
    const heap = v8.getHeapStatistics()
    const bytes = heap.external_memory - liveBytes()
    for (const type of ['major', 'minor'] as const) {
      lowestBytes[type] = Math.min(lowestBytes[type], bytes)
      if (bytes - lowestBytes[type] < BUFFER_GROWTH_BYTES[type]) continue
      if (type === 'major' && heap.used_heap_size > FORCED_HEAP_BYTES_MAX) continue
      if (type === 'major') beginMajorCollection()
      else collectGarbage('minor')
      lowestBytes[type] = bytes
      return true
    }
    return false
  }
}
