/** Copies the kept keys from one server to the other, around a switch of the port. */

import { dirname } from 'node:path'
import type { Io } from '../io/io.ts'
import { textOf } from '../protocol/latin1.ts'
import { withoutIds } from '../protocol/programs/hidden-ids.ts'
import { counted } from '../protocol/words.ts'
import { Copy, retrying } from '../transfer/memcached/copy.ts'
import type { PassScope } from '../transfer/memcached/pass.ts'
import type { Peer } from '../transfer/memcached/peer.ts'
import type { Selection } from '../transfer/memcached/selection.ts'
import { selectSurviving } from '../transfer/memcached/selection.ts'
import { CopyState } from '../transfer/memcached/state.ts'
import { WORK_DIRECTORY } from './names.ts'
import type { Operator, ProcedureRun } from './run.ts'
import { makeWorkDirectory } from './temporaries.ts'

const PROGRESS_MS = 2_000
const INSPECTIONS_MAX = 5
/** Another pass is worthwhile while each takes less than this share of the time of the previous one. */
const PASS_GAIN = 0.8
/** Besides the deleted keys, this many, or half of them, may vanish between a switch and its check. */
const VANISHED_MAX = 10

export interface Sides {
  readonly source: Peer
  readonly target: Peer
  readonly selection: Selection
  /** Given if the copy's state has to outlast the command. */
  readonly statePath?: string
}

export interface TimedPass {
  readonly scope: PassScope
  /** In Unix milliseconds. */
  readonly startMs: number
  readonly durationMs: number
}

export class Transfer {
  readonly #copy: Copy
  readonly #target: Peer
  readonly #io: Io
  readonly #operator: Operator
  #keyCount = 0
  #listedMs = 0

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
      isDisposable: statePath === undefined,
      follows: false,
      ifOccupied: 'add',
      onNote: (text) => say(`  ${text}`),
    })
    const transfer = new Transfer(run, copy, target)
    await copy.begin()
    await transfer.#pass(false, 'all')
    // The second pass finds the items that the first listing has missed.
    await transfer.#pass(false, 'all')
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

  /** Makes a pass that a switch may follow. */
  pass(scope: PassScope): Promise<TimedPass> {
    return this.#pass(true, scope)
  }

  /** When the last listing of all keys began, in Unix milliseconds. A newer key may be unknown. */
  get listedMs(): number {
    return this.#listedMs
  }

  /** How many selected keys the source had in the last pass. */
  get keyCount(): number {
    return this.#keyCount
  }

  /**
   * Lists all keys, and then inspects the known keys, until a pass takes at most `goalMs` or gets no shorter.
   * @returns the last pass.
   */
  async converge(goalMs: number): Promise<TimedPass> {
    const listing = await this.pass('all')
    let last = listing
    for (let count = 0; count < INSPECTIONS_MAX && last.durationMs > goalMs; count++) {
      const previous = last
      last = await this.pass('known')
      if (last.durationMs > PASS_GAIN * previous.durationMs) break
    }
    // If most keys are sessions, a listing is the faster way.
    return last.durationMs > listing.durationMs ? this.pass('all') : last
  }

  /**
   * @param server The target, at the application's address.
   * @returns the number of its selected keys; null if it lacks the copies.
   */
  async countAt(server: Peer): Promise<number | null> {
    const { missingCount, targetCount } = await this.#copy.count(server)
    const stats = await retrying(this.#io, [server], () => server.stats(''))
    const lostCount = missingCount - Number(stats.get('delete_hits') ?? 0)
    return lostCount > Math.max(VANISHED_MAX, this.#keyCount / 2) ? null : targetCount
  }

  get #memoryAdvice(): string {
    const { neededMib } = this.#copy
    return `${neededMib === null ? 'raise -m' : `set -m ${neededMib}`} in /etc/memcached.conf, and run the command again`
  }

  async #pass(isUrgent: boolean, scope: PassScope): Promise<TimedPass> {
    const { result, startMs } = await this.#copy.pass(isUrgent, scope)
    const { refusal, refusedCount, listedCount } = result
    this.#keyCount = listedCount
    if (scope === 'all') this.#listedMs = startMs
    if (!refusal) return { scope, startMs, durationMs: this.#io.clock.wallMs() - startMs }
    const what = `${this.#target.name} has refused ${counted(refusedCount, 'item')}`
    const advice = refusal.why.includes('out of memory') ? `: ${this.#memoryAdvice}` : ''
    throw new Error(`${what}, such as ${textOf(withoutIds(refusal.key))} (${refusal.why})${advice}`)
  }
}

/** The keys that go back to memcached. */
export async function survivingKeysOf(run: ProcedureRun, store: Peer): Promise<Selection> {
  return selectSurviving(await run.askStats(store, 'settings'))
}
