/** Copies the kept keys from one server to the other, around a switch of the port. */

import { pauseText } from '../../../src/admin/format.ts'
import { textOf } from '../../../src/protocol/latin1.ts'
import { counted } from '../../../src/protocol/words.ts'
import { Copy } from '../../../src/transfer/memcached/copy.ts'
import type { Peer } from '../../../src/transfer/memcached/peer.ts'
import type { Selection } from '../../../src/transfer/memcached/selection.ts'
import { CopyState } from '../../../src/transfer/memcached/state.ts'
import { io } from '../../lib/io.ts'
import { say, type Takeover } from './takeover.ts'

const PROGRESS_MS = 2_000
const LAST_PASSES_MAX = 5
/** Another pass is worthwhile while each takes less than this share of the time of the previous one. */
const PASS_GAIN = 0.8
/** The application may delete this many keys, or half of them, between a switch and its check. */
const DELETED_MAX = 10

/** Unix milliseconds. The port was closed for no longer than from `closingMs` to `openedMs`. */
export interface SwitchTimes {
  readonly lastPassMs: number
  readonly closingMs: number
  readonly closedMs: number
  readonly openedMs: number
}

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
  /** Ends the effect of signals. */
  readonly #detach: () => void
  #keyCount = 0

  private constructor(copy: Copy, target: Peer, detach: () => void) {
    this.#detach = detach
    this.#copy = copy
    this.#target = target
  }

  /** Copies all selected keys once. A key that the target already has is left alone. */
  static async start(
    takeover: Takeover,
    { source, target, selection, statePath }: Sides,
    signal = takeover.signal,
  ): Promise<Transfer> {
    const state = await CopyState.open(io.disk, statePath ?? `${takeover.makeDirectory()}/state`)
    takeover.defer(() => state.close())
    let shownMs = io.clock.monotonicMs()
    const onProgress = (doneCount: number, totalCount: number): void => {
      if (io.clock.monotonicMs() < shownMs + PROGRESS_MS) return
      shownMs = io.clock.monotonicMs()
      say(`  copied ${doneCount} of ${counted(totalCount, 'key')}`)
    }
    const controller = new AbortController()
    const abort = () => controller.abort()
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort)
    const task = { io, sources: [source], target, selection, state, onProgress }
    const copy = new Copy({
      ...task,
      signal: controller.signal,
      follows: false,
      ifOccupied: 'add',
      onNote: (text) => say(`  ${text}`),
    })
    const transfer = new Transfer(copy, target, () => signal.removeEventListener('abort', abort))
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
      say(`  ${counted(evictionCount, 'item')} evicted at the source meanwhile`)
    if (missingCount === 0) return
    const what = `${this.#target.name} has no room for ${counted(missingCount, 'key')}`
    throw new Error(`${what}: ${this.#memoryAdvice}`)
  }

  /** Makes a last pass, from a source that accepts no more writes. It ignores signals. */
  async finish(): Promise<void> {
    this.#detach()
    await this.#pass(true)
  }

  /** How many selected keys the source had in the last pass. */
  get keyCount(): number {
    return this.#keyCount
  }

  /** Makes passes until they get no shorter, and then moves the port at once. It ignores signals. */
  async switchOver(
    close: () => Promise<unknown>,
    open: () => Promise<unknown>,
  ): Promise<SwitchTimes> {
    this.#detach()
    let lastPassMs = 0
    let previousMs = Number.POSITIVE_INFINITY
    for (let left = LAST_PASSES_MAX; left > 0; left--) {
      lastPassMs = await this.#pass(true)
      const durationMs = io.clock.wallMs() - lastPassMs
      if (durationMs > PASS_GAIN * previousMs) break
      previousMs = durationMs
    }
    const closingMs = io.clock.wallMs()
    await close()
    const closedMs = io.clock.wallMs()
    await open()
    return { lastPassMs, closingMs, closedMs, openedMs: io.clock.wallMs() }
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

  /** @returns when the pass began. */
  async #pass(isUrgent = false): Promise<number> {
    const { result, startMs } = await this.#copy.pass(isUrgent)
    const { refusal, refusedCount, listedCount } = result
    this.#keyCount = listedCount
    if (!refusal) return startMs
    const what = `${this.#target.name} has refused ${counted(refusedCount, 'item')}`
    const advice = refusal.why.includes('out of memory') ? `: ${this.#memoryAdvice}` : ''
    throw new Error(`${what}, such as ${textOf(refusal.key)} (${refusal.why})${advice}`)
  }
}

export function reportSwitch({ lastPassMs, closingMs, closedMs, openedMs }: SwitchTimes): void {
  const [from, to] = [lastPassMs, closedMs].map((ms) => new Date(ms).toISOString())
  say(`The port was closed for at most ${pauseText(openedMs - closingMs)}.`)
  say(`Writes from ${from} to ${to} (${pauseText(closedMs - lastPassMs)}) may be lost.`)
}
