/**
 * Prepares a volatile cache for new eviction lists: the items that they keep are logged before the
 * lists are. In the other order, a delete of such a key would find nothing, and its item would return.
 *
 * A first scan measures those items, and a second moves them. From the start of the second until the
 * lists are applied, every write of their keys is logged. If the change fails or the server stops, the
 * moved items are ordinary evictable items on disk.
 */
import type { Clock } from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import {
  areSameLists,
  type EvictionLists,
  NO_EVICTION,
  WRITING_KEPT,
} from '../../../protocol/cluster/eviction-settings.ts'
import type { Changed } from '../../../protocol/cluster/settings.ts'
import { sizeText } from '../../../protocol/words.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import { EvictionRule, possibleSessionsUnder } from '../../keystore/evictable.ts'
import { itemBytes } from '../../keystore/item-store.ts'
import type { StateMachine } from '../../keystore/state-machine.ts'
import type { DiskConditions } from '../../members/disk-conditions.ts'
import type { UnappliedKeys } from '../../requests/unapplied.ts'
import type { Transit } from './transit.ts'

/** How many items are examined in one turn. */
const STEP_ITEMS = 1_000
/** The scan pauses while the items in transit have this size. */
const TRANSIT_BYTES_MAX = 1024 * 1024
/** For this long after a failure, a request for the same lists gets its reason. */
const FAILURE_MS = 2_000

export interface ListChangeOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly conditions: DiskConditions
  readonly wake: () => void
  readonly cache: StateMachine
  readonly transit: Transit
  /** Whether the disk has room for more items. */
  readonly mayLog: () => boolean
}

interface Change {
  readonly lists: EvictionLists
  /** Whether a key belongs in the log under the lists. */
  readonly isLogged: (key: string) => boolean
  /** Proposes the lists. */
  readonly commit: () => Changed
  phase: 'measuring' | 'moving' | 'moved'
  /** The last key that the scan has passed. */
  after: string | null
  bytes: number
  count: number
  movedCount: number
}

export class ListChange {
  readonly #options: ListChangeOptions
  #change: Change | null = null
  #failure: { readonly lists: EvictionLists; readonly why: string; readonly atMs: number } | null =
    null

  constructor(options: ListChangeOptions) {
    this.#options = options
  }

  get isActive(): boolean {
    return this.#change !== null
  }

  /** The log time of the cache's delayed flush, or 0. */
  get flushAtMs(): number {
    return this.#options.cache.flushAtMs
  }

  /** Whether the writes of this key have to be logged, although it is still evictable. */
  claims(key: string): boolean {
    const change = this.#change
    return change !== null && change.phase !== 'measuring' && change.isLogged(key)
  }

  /** Whether a change to other lists is in progress, which would override these. */
  conflictsWith(lists: EvictionLists): boolean {
    return this.#change !== null && !areSameLists(this.#change.lists, lists)
  }

  /**
   * Begins a change, which then continues without further requests. Check `conflictsWith` first.
   * @returns null if the lists may be proposed now.
   */
  prepare(lists: EvictionLists, commit: () => Changed): Changed | null {
    const failure = this.#failure
    this.#failure = null
    if (failure && areSameLists(failure.lists, lists) && this.#nowMs < failure.atMs + FAILURE_MS) {
      return { isDone: false, isRefused: true, why: failure.why }
    }
    const progress = { after: null, bytes: 0, count: 0, movedCount: 0 }
    this.#change ??= {
      lists,
      commit,
      isLogged: loggedKeysUnder(lists, this.#options.state.persistsSessions),
      phase: 'measuring',
      ...progress,
    }
    const { phase, count, movedCount } = this.#change
    if (phase === 'moved') return null
    this.#options.wake()
    const why = `${WRITING_KEPT}: ${movedCount} of ${count}`
    return { isDone: false, why }
  }

  /** Call it in each turn, after applying entries. */
  runDue(): void {
    const change = this.#change
    if (!change) return
    if (change.phase === 'measuring') this.#measure(change)
    else if (change.phase === 'moving') this.#move(change)
    else this.#commit(change)
  }

  #commit({ lists, commit }: Change): void {
    const { unapplied, state } = this.#options
    if (!unapplied.isSettled) return
    const isApplied = areSameLists(state.machine.config.eviction ?? NO_EVICTION, lists)
    if (isApplied || commit().isRefused) this.#change = null
  }

  #measure(change: Change): void {
    const { cache, state, conditions, wake } = this.#options
    const { items, last } = cache.itemsAfter(change.after, STEP_ITEMS)
    for (const [key, { value }] of items) {
      if (!change.isLogged(key)) continue
      change.count++
      change.bytes += itemBytes(key.length, value.length)
    }
    change.after = last
    wake()
    if (last !== null) return
    const roomBytes = conditions.itemLimitBytes - state.machine.items.bytes
    if (change.bytes > Math.max(0, roomBytes)) this.#fail(change)
    else change.phase = 'moving'
  }

  /** Where it has to wait, the next applied entry resumes it. */
  #move(change: Change): void {
    const { cache, transit, mayLog, wake } = this.#options
    const isFull = (): boolean => transit.machine.items.bytes >= TRANSIT_BYTES_MAX
    if (change.count > 0 && !mayLog()) return this.#fail(change)
    if (isFull()) return
    const keys = cache.items.itemsAfter(change.after, STEP_ITEMS).map(([key]) => key)
    for (const key of keys) {
      if (change.isLogged(key)) {
        if (!mayLog()) return this.#fail(change)
        if (isFull() || !transit.move(key)) return
        change.count = Math.max(change.count, ++change.movedCount)
      }
      change.after = key
    }
    if (keys.length < STEP_ITEMS) change.phase = 'moved'
    wake()
  }

  #fail({ lists, bytes }: Change): void {
    const why = `the disk has no room for the ${sizeText(Math.max(bytes, 1024))} of items that would become kept, so the settings are unchanged: free some disk space, and try again`
    this.#options.logger.warn({}, why)
    this.#failure = { lists, why, atMs: this.#nowMs }
    this.#change = null
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }
}

function loggedKeysUnder(lists: EvictionLists, persistsSessions: boolean): Change['isLogged'] {
  const rule = new EvictionRule(lists)
  const isPossibleSession = possibleSessionsUnder(lists)
  return (key) => !rule.allowsKey(key) || (persistsSessions && isPossibleSession(key))
}
