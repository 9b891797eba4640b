/** Copies the kept keys from one server to the other, around a switch of the port. */

import { dirname } from 'node:path'
import type { Io } from '../io/io.ts'
import { listsIn } from '../protocol/cluster/eviction-settings.ts'
import { textOf } from '../protocol/latin1.ts'
import { counted } from '../protocol/words.ts'
import { Copy } from '../transfer/memcached/copy.ts'
import type { Peer } from '../transfer/memcached/peer.ts'
import type { Selection } from '../transfer/memcached/selection.ts'
import { selectSurviving } from '../transfer/memcached/selection.ts'
import { CopyState } from '../transfer/memcached/state.ts'
import type { WriteWatch } from '../transfer/memcached/write-watch.ts'
import { WORK_DIRECTORY } from './names.ts'
import type { Operator, ProcedureRun } from './run.ts'
import { makeWorkDirectory } from './temporaries.ts'

const PROGRESS_MS = 2_000
const LAST_PASSES_MAX = 5
/** Another pass is worthwhile while each takes less than this share of the time of the previous one. */
const PASS_GAIN = 0.8
/** The application may delete this many keys, or half of them, between a switch and its check. */
const DELETED_MAX = 10

export interface Sides {
  readonly source: Peer
  readonly target: Peer
  readonly selection: Selection
  /** Given if the copy's state has to outlast the command. */
  readonly statePath?: string
}

export class Transfer {
  readonly #copy: Copy
  readonly #target: Peer
  readonly #io: Io
  readonly #operator: Operator
  #keyCount = 0

  private constructor({ io, operator }: ProcedureRun, copy: Copy, target: Peer) {
    this.#io = io
    this.#operator = operator
    this.#copy = copy
    this.#target = target
  }

  /** Copies all selected keys once. A key that the target already has is left alone. */
  static async start(
    run: ProcedureRun,
    { source, target, selection, statePath }: Sides,
  ): Promise<Transfer> {
    const {
      host,
      io,
      operator: { say },
    } = run
    const path = statePath ?? `${WORK_DIRECTORY}/private-${io.random.hex(8)}/state`
    if (statePath === undefined) await makeWorkDirectory(host)
    await host.makeDirectory(dirname(path), 0o700)
    const state = run.using(await CopyState.open(io.disk, path))
    let shownMs = io.clock.monotonicMs()
    const onProgress = (doneCount: number, totalCount: number): void => {
      run.assertNotInterrupted()
      if (io.clock.monotonicMs() < shownMs + PROGRESS_MS) return
      shownMs = io.clock.monotonicMs()
      say(`  copied ${doneCount} of ${counted(totalCount, 'key')}`)
    }
    const task = { io, sources: [source], target, selection, state, onProgress }
    const copy = new Copy({
      ...task,
      signal: new AbortController().signal, // `onProgress` ends an interrupted pass
      followsRestart: true,
      follows: false,
      ifOccupied: 'add',
      onNote: (text) => say(`  ${text}`),
    })
    const transfer = new Transfer(run, copy, target)
    await copy.begin()
    await transfer.#pass()
    // The second pass finds the items that the first listing has missed.
    await transfer.#pass()
    return transfer
  }

  /** @throws Error unless the target, which no application uses yet, has every copy. */
  async assertComplete(): Promise<void> {
    const { missingCount, evictionCount } = await this.#copy.count()
    if (evictionCount > 0)
      this.#operator.say(`  ${counted(evictionCount, 'item')} evicted at the source meanwhile`)
    if (missingCount === 0) return
    const what = `${this.#target.name} has no room for ${counted(missingCount, 'key')}`
    throw new Error(`${what}: ${this.#memoryAdvice}`)
  }

  /** Makes a last pass, from a source that accepts no more writes. */
  async finish(): Promise<void> {
    await this.#pass(true)
  }

  /** How many selected keys the source had in the last pass. */
  get keyCount(): number {
    return this.#keyCount
  }

  /** Makes passes until they get no shorter. @returns when the last began, in Unix milliseconds. */
  async converge(): Promise<number> {
    const watch = await this.#copy.watchSource()
    try {
      if (watch) {
        // The watch collects keys from its first call on. Any earlier key needs two listings, as in `start`.
        await watch.takeKeys()
        await this.#pass(true)
        await this.#pass(true)
      }
      let previous = { durationMs: Number.POSITIVE_INFINITY, hasListedAll: true }
      for (let count = 1; ; count++) {
        const { startMs, hasListedAll } = await this.#pass(true, watch)
        const durationMs = this.#io.clock.wallMs() - startMs
        // After a burst that the watch could not follow, the next pass may be short again.
        const isSetback = hasListedAll && !previous.hasListedAll
        const isSettled = durationMs > PASS_GAIN * previous.durationMs && !isSetback
        if (isSettled || count === LAST_PASSES_MAX) return startMs
        previous = { durationMs, hasListedAll }
      }
    } finally {
      watch?.close()
    }
  }

  /**
   * @param server The target, at the application's address.
   * @returns the number of its selected keys; null if it lacks the copies.
   */
  async countAt(server: Peer): Promise<number | null> {
    const { missingCount, targetCount } = await this.#copy.count(server)
    return missingCount > Math.max(DELETED_MAX, this.#keyCount / 2) ? null : targetCount
  }

  get #memoryAdvice(): string {
    const { neededMib } = this.#copy
    return `${neededMib === null ? 'raise -m' : `set -m ${neededMib}`} in /etc/memcached.conf, and run the command again`
  }

  async #pass(
    isUrgent = false,
    watch: WriteWatch | null = null,
  ): Promise<{ startMs: number; hasListedAll: boolean }> {
    const { result, startMs } = await this.#copy.pass(isUrgent, watch)
    const { refusal, refusedCount, listedCount, hasListedAll } = result
    this.#keyCount = listedCount
    if (!refusal) return { startMs, hasListedAll }
    const what = `${this.#target.name} has refused ${counted(refusedCount, 'item')}`
    const advice = refusal.why.includes('out of memory') ? `: ${this.#memoryAdvice}` : ''
    throw new Error(`${what}, such as ${textOf(refusal.key)} (${refusal.why})${advice}`)
  }
}

/** The keys that go back to memcached. */
export async function survivingKeysOf(run: ProcedureRun, store: Peer): Promise<Selection> {
  return selectSurviving(listsIn(await run.askStats(store, 'settings')))
}
