/**
 * npm run bench:keystore -- [--items 5000000] [--file-items 1000000]
 *
 * Measures the in-memory store: bytes per key, throughput, and the longest event loop stall while
 * items are written, deleted, expired, snapshotted, loaded and cleared. Each event loop iteration
 * applies 1,000 entries, and that work counts as part of the stall.
 */
import { openSync, readSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PerformanceObserver } from 'node:perf_hooks'
import { Command } from 'commander'
import { createNodeIo } from '../src/io/node-js.ts'
import { readKeystore, writeKeystore } from '../src/server/keystore/keystore-file.ts'
import { StateMachine } from '../src/server/keystore/state-machine.ts'

const BATCH = 1_000
/** Commands per log entry when many clients write concurrently. */
const GROUP = 100
const COMMAND_BYTES_MAX = 200
const VALUE = Buffer.alloc(100, 'v')
/** These lengths differ enough that a record cannot be overwritten in place. */
const LENGTHS = [VALUE.subarray(0, 84), VALUE, Buffer.alloc(116, 'v')]
const LARGE = Buffer.alloc(1_000_000, 'v')
const LARGE_COUNT = 2_000
const MIB = 1024 * 1024

const flags = new Command('bench:keystore')
  .option('--items <count>', 'items in memory', Number, 5_000_000)
  .option('--file-items <count>', 'items in the snapshot', Number, 1_000_000)
  .parse()
  .opts<{ items: number; fileItems: number }>()

let timeMs = 1_700_000_000_000
let longestPauseMs = 0

new PerformanceObserver((list) => {
  for (const { duration } of list.getEntries()) longestPauseMs = Math.max(longestPauseMs, duration)
}).observe({ entryTypes: ['gc'] })

const keyBytes = Buffer.from('key-000000000000')

/** Returns a 16-byte key. Avoids converting the number to a string, which V8 would cache. */
function keyOf(at: number): string {
  let rest = at
  for (let place = keyBytes.length - 1; place >= 4; place--) {
    keyBytes[place] = 48 + (rest % 10)
    rest = Math.floor(rest / 10)
  }
  return keyBytes.toString('latin1')
}

/** Deterministic pseudo-random numbers (Lehmer generator). */
function createRandom(seed = 1): (below: number) => number {
  let state = seed
  return (below) => {
    state = (state * 48_271) % 2_147_483_647
    return state % below
  }
}

const schedstat = openSchedstat()
const schedstatBytes = Buffer.alloc(100)

/** Linux reports per-thread CPU time in this file, updated at every scheduler tick. */
function openSchedstat(): number | null {
  try {
    return openSync(`/proc/self/task/${process.pid}/schedstat`, 'r')
  } catch {
    return null
  }
}

/** CPU time of the main thread, or of all threads if schedstat is unavailable. */
function cpuMs(): number {
  if (schedstat !== null) {
    const length = readSync(schedstat, schedstatBytes, 0, schedstatBytes.length, 0)
    return Number.parseInt(schedstatBytes.toString('latin1', 0, length), 10) / 1e6
  }
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/**
 * Prints a phase's duration and its longest event loop iteration. On a busy machine, only the
 * iteration's CPU time is meaningful.
 */
async function measure(name: string, phase: () => Promise<number>): Promise<void> {
  let turnMs = 0
  let busyMs = 0
  let lastCpuMs = cpuMs()
  let lastMs = performance.now()
  let isOver = false
  const turn = () => {
    const nowMs = performance.now()
    const nowCpuMs = cpuMs()
    turnMs = Math.max(turnMs, nowMs - lastMs)
    busyMs = Math.max(busyMs, nowCpuMs - lastCpuMs)
    lastMs = nowMs
    lastCpuMs = nowCpuMs
    if (!isOver) setImmediate(turn)
  }
  longestPauseMs = 0
  setImmediate(turn)
  const startMs = performance.now()
  const count = await phase()
  const seconds = (performance.now() - startMs) / 1000
  await nextTurn()
  isOver = true
  await nextTurn() // lets the GC observer report
  const rate = `${Math.round(count / seconds).toLocaleString('en')}/s`
  const cells = [name.padEnd(46), `${seconds.toFixed(2)} s`.padStart(8), rate.padStart(13)]
  for (const ms of [turnMs, busyMs, longestPauseMs]) cells.push(`${ms.toFixed(1)} ms`.padStart(9))
  process.stdout.write(`${cells.join('  ')}\n`)
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

/** Shared by all entries: the state machine copies what it retains. */
const body = Buffer.alloc(GROUP * COMMAND_BYTES_MAX)

function setCommand(key: string, exptime: number, value = VALUE): Buffer {
  return body.subarray(0, writeSet(0, key, exptime, value))
}

function setCommands(keyOfNext: () => string): Buffer {
  let end = 0
  for (let count = 0; count < GROUP; count++) end = writeSet(end, keyOfNext(), 0, VALUE)
  return body.subarray(0, end)
}

/** @returns the command's end offset in `body`. */
function writeSet(start: number, key: string, exptime: number, value: Buffer): number {
  const line = `set ${key} 0 ${exptime} ${value.length}\r\n`
  const valueStart = start + body.write(line, start, 'latin1')
  body.set(value, valueStart)
  const valueEnd = valueStart + value.length
  return valueEnd + body.write('\r\n', valueEnd, 'latin1')
}

function apply(machine: StateMachine, memory: Buffer): void {
  const index = machine.appliedIndex + 1
  machine.apply({ index, timeMs, memory, bodyStart: 0, end: memory.length })
}

/** Applies `count` entries, `turnCount` per event loop iteration. */
async function applyAll(
  machine: StateMachine,
  count: number,
  commandOf: (at: number) => Buffer,
  turnCount = BATCH,
): Promise<number> {
  for (let at = 0; at < count; ) {
    for (const end = Math.min(count, at + turnCount); at < end; at++) {
      apply(machine, commandOf(at))
    }
    await nextTurn()
  }
  return count
}

/** Resident memory after a garbage collection. */
function memory(): number {
  globalThis.gc?.()
  return process.memoryUsage().rss
}

const { items, fileItems } = flags
const io = createNodeIo()
const directory = await mkdtemp(join(tmpdir(), 'keystore-'))
try {
  let machine = new StateMachine()
  await applyAll(machine, 20_000, (at) => setCommand(keyOf(at), 0)) // compiled and warm
  machine = new StateMachine()
  const header = {
    format: 2,
    clusterId: 'bench',
    group: 0,
    index: 1,
    term: 1,
    timeMs,
    flushAtMs: 0,
    config: { members: [], floor: 2 },
  } as const
  const random = createRandom()
  const before = memory()
  process.stdout.write(
    `${'what'.padEnd(46)}      took           rate  long turn   its cpu   long gc\n`,
  )

  await measure(`fill with ${items} of 16 + 100 bytes`, () =>
    applyAll(machine, items, (at) => setCommand(keyOf(at), 0)),
  )
  const filled = memory()
  await measure('get, random, 1,000 a turn', async () => {
    let found = 0
    for (let at = 0; at < 2_000_000; at += BATCH) {
      for (let each = 0; each < BATCH; each++) if (machine.get(keyOf(random(items)))) found++
      await nextTurn()
    }
    return found
  })
  const overwriteCount = items
  const overwrite = (count: number, exptime = 0) =>
    applyAll(machine, count, () => setCommand(keyOf(random(items)), exptime))
  await measure('write again, random, in place', () => overwrite(overwriteCount))
  await measure(`the same, ${GROUP} in an entry`, async () => {
    const entryCount = Math.ceil(overwriteCount / GROUP)
    const next = () => setCommands(() => keyOf(random(items)))
    return GROUP * (await applyAll(machine, entryCount, next, BATCH / GROUP))
  })
  await measure('of another length: the cleaner works', () =>
    applyAll(machine, overwriteCount, () =>
      setCommand(keyOf(random(items)), 0, LENGTHS[random(3)]),
    ),
  )
  const overwritten = memory()
  let view = machine.items.view()
  view.close()
  await measure('take a view', async () => {
    view = machine.items.view()
    return 1
  })
  await measure('write again, while the view is open', () => overwrite(200_000))
  view.close()
  await measure('write a keystore file, and items again', async () => {
    let isWritten = false
    const path = join(directory, 'all')
    await io.disk.makeDirectory(path)
    view = machine.items.view()
    const writing = writeKeystore(io.disk, path, header, view).then(() => {
      isWritten = true
    })
    let count = 0
    while (!isWritten) count += await overwrite(BATCH)
    await writing
    view.close()
    return count
  })
  await measure('let half expire: written with an exptime', () => overwrite(items / 2, 1))
  const expiringCount = machine.items.count
  await measure('sweep them, one entry a second of log time', async () => {
    while (machine.hasExpiring) {
      timeMs += 1000
      apply(machine, Buffer.from('time\r\n'))
      await nextTurn()
    }
    return expiringCount - machine.items.count
  })
  const left = machine.items.count
  await measure('delete the rest', () =>
    applyAll(machine, items, (at) => Buffer.from(`delete ${keyOf(at)}\r\n`)),
  )
  const emptied = memory()

  machine = new StateMachine()
  await applyAll(machine, fileItems, (at) => setCommand(keyOf(at), 0))
  let bytes = 0
  await measure(`write a keystore file of ${fileItems}`, async () => {
    view = machine.items.view()
    bytes = await writeKeystore(io.disk, directory, header, view)
    view.close()
    return fileItems
  })
  let loaded = new StateMachine()
  await measure(`load it (${(bytes / MIB).toFixed(0)} MiB)`, async () => {
    await readKeystore(io.disk, `${directory}/keystore`, (key, item) =>
      loaded.restoreItem(key, item),
    )
    return loaded.items.count
  })
  if (loaded.items.bytes !== machine.items.bytes) throw new Error('the loaded snapshot differs')
  loaded = new StateMachine()
  await measure('clear it, and fill again', async () => {
    machine.items.clear()
    await nextTurn()
    return applyAll(machine, fileItems, (at) => setCommand(keyOf(at), 0))
  })
  machine = new StateMachine()
  for (let at = 0; at < LARGE_COUNT; at++) {
    const fields = { flags: 0, expiresAtMs: 0, casUnique: 1, marks: 0 }
    machine.items.set(keyOf(at), { ...fields, value: LARGE, isFetched: false, accessedS: 0 })
    await nextTurn()
  }
  await measure(`clear ${LARGE_COUNT} of 1 MB, and fill with small ones`, async () => {
    machine.items.clear()
    await nextTurn()
    return applyAll(machine, fileItems, (at) => setCommand(keyOf(at), 0))
  })

  const perKey = (now: number, count = items) => ((now - before) / count).toFixed(0)
  process.stdout.write(
    [
      '',
      `resident bytes per key: ${perKey(filled)} after filling, ${perKey(overwritten)} after overwriting`,
      `after ${items - left} were swept and the rest deleted, ${((emptied - before) / MIB).toFixed(0)} MiB more than at the start`,
      globalThis.gc ? '' : 'garbage included: for exact figures run node with --expose-gc',
      '',
    ].join('\n'),
  )
} finally {
  await rm(directory, { recursive: true })
}
