/**
 * Makes up for the invalidations that this server's applications have failed to make, because they
 * ignore such failures (docs/internals/design/outages.md). It remembers the cached keys of failed writes,
 * and evicts them as soon as it can. If it does not know the keys, it empties the cache.
 *
 * Invariant: no read of such a key starts at this server before the removal is committed.
 */
import type { Io, Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { prefixesOf } from '../../protocol/cluster/eviction-settings.ts'
import { Command } from '../../protocol/commands/commands.ts'
import {
  emptyLine,
  missedLine,
  type ServerCause,
  waitMsIn,
} from '../../protocol/commands/empty-lines.ts'
import { mayInvalidate, refusalIn } from '../../protocol/commands/refused-sets.ts'
import { MEDIAWIKI_SESSIONS } from '../../protocol/programs/known-keys.ts'
import { type CacheScope, describeEmptying, keysInScope } from '../keystore/emptying.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { ClientState, type Waiter, waiterOf } from '../requests/writes.ts'

/** Beyond this many keys, the cache is emptied instead. */
const KEYS_MAX = 100_000
const EVICTED_AT_ONCE = 1_000
const RETRY_MS = 20

const WHY_OUTDATED = 'the cached value may be outdated, because this server has missed writes'

/** The keys whose values a write may outdate. */
export type Invalidated = readonly string[] | 'all'

export interface MissedInvalidationsOptions {
  readonly io: Pick<Io, 'clock' | 'timers'>
  readonly logger: Logger
  readonly requestTimeoutMs: number
  readonly serverId: () => string
  readonly store: {
    /** null if this store does not empty its cache; undefined while that is unknown. */
    readonly cacheScope: CacheScope | null | undefined
    /** Whether a write is likely to be committed now. */
    readonly isWritable: boolean
    /** Whether that has not been so for longer than the request timeout. */
    readonly refusesWrites: boolean
    readonly isSharded: boolean
    isUnavailable(key: string): boolean
    write(command: Buffer, waiter: Waiter): void
    readonly cacheFlushes: { scan(done: (failure: string | null) => void): void }
  }
  /** Called when `isAny` may have changed. */
  readonly onChange: () => void
}

export class MissedInvalidations {
  /** Whether any removal is due. */
  isAny = false
  readonly #options: MissedInvalidationsOptions
  readonly #command = new Command()
  /** Numbers the failures. A removal makes up only for those that preceded its sending. */
  #failureCount = 0
  /** Each with the number of its last failure. */
  readonly #keys = new Map<string, number>()
  #flush: { readonly cause: ServerCause; readonly number: number } | null = null
  /** Until then, the cluster refuses this server's flush. */
  #deferredUntilMs = 0
  #matcher: { readonly scope: CacheScope; readonly isCached: (key: string) => boolean } | null =
    null
  #isSending = false
  #timer: Timer | null = null
  #isStopped = false

  constructor(options: MissedInvalidationsOptions) {
    this.#options = options
  }

  // ---------------------------------------------------------------- failures

  /**
   * Call it before a write starts, and pass the result to `ended`.
   * @param commands One command without its number, or several plain sets.
   * @returns null if its failure would not matter.
   */
  invalidatedBy(commands: Buffer): Invalidated | null {
    if (this.#options.store.cacheScope === null || !mayInvalidate(commands)) return null
    const command = this.#command
    const keys: string[] = []
    for (let at = 0; at < commands.length; at = command.end) {
      if (!command.read(commands, at, commands.length) || command.verb === 'flush_all') return 'all'
      // A conditional delete releases a lock, which may have another holder.
      if (command.verb === 'delete' && command.has('compare') && !refusalIn(command.options))
        return null
      keys.push(command.key)
    }
    return keys
  }

  ended(invalidated: Invalidated, outcome: WriteOutcome): void {
    if (isDealtWith(outcome)) return
    if (invalidated === 'all') return this.missedAll('refused')
    for (const key of invalidated) {
      if (!this.#isCached(key)) continue
      if (this.#keys.size < KEYS_MAX || this.#keys.has(key))
        this.#keys.set(key, ++this.#failureCount)
      else this.missedAll('refused')
    }
    this.#update()
  }

  /** MediaWiki's own client sends nothing for 30 s after a failed read, so its invalidations never arrive. */
  failedWithoutLeader(): void {
    const keep = this.#options.store.cacheScope?.lists.keep ?? []
    if (prefixesOf(keep).some((prefix) => prefix.includes(MEDIAWIKI_SESSIONS)))
      this.missedAll('refused')
  }

  missedAll(cause: ServerCause): void {
    this.#flush = { cause: this.#flush?.cause ?? cause, number: ++this.#failureCount }
    this.#update()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  // ---------------------------------------------------------------- requests

  /** Whether a read of these keys may start, or else has to wait, or fails for the returned reason. */
  verdictOnRead(
    keys: readonly string[],
    arrivedMs: number,
  ): 'start' | 'wait' | { readonly why: string } {
    const { store } = this.#options
    // A shard may be down for long, which must not fail the reads of the others.
    const isFlushDue = this.#flush !== null && !(store.isSharded && this.#keys.size > 0)
    if (!keys.some((key) => (isFlushDue || this.#keys.has(key)) && this.#isCached(key)))
      return 'start'
    const deferredMs = isFlushDue ? this.#deferredUntilMs - this.#nowMs : 0
    if (deferredMs > 0)
      return { why: `${WHY_OUTDATED}: try again in ${Math.ceil(deferredMs / 1_000)} s` }
    return this.#mayWait(arrivedMs) ? 'wait' : { why: WHY_OUTDATED }
  }

  /** Whether a write of these keys waits. The eviction would otherwise remove its item, which may be a lock. */
  delaysWrite(keys: readonly string[], arrivedMs: number): boolean {
    return keys.some((key) => this.#keys.has(key)) && this.#mayWait(arrivedMs)
  }

  /** Calls back once a read of this key, which arrives now, may start; or else with the reason why it fails. */
  whenReadable(key: string, done: (why: string | null) => void, arrivedMs = this.#nowMs): void {
    const verdict = this.verdictOnRead([key], arrivedMs)
    if (verdict !== 'wait') return done(verdict === 'start' ? null : verdict.why)
    this.#options.io.timers.after(RETRY_MS, () => this.whenReadable(key, done, arrivedMs))
  }

  #mayWait(arrivedMs: number): boolean {
    const { store, requestTimeoutMs } = this.#options
    return !store.refusesWrites && this.#nowMs < arrivedMs + requestTimeoutMs
  }

  #isCached(key: string): boolean {
    const scope = this.#options.store.cacheScope
    if (!scope) return scope === undefined
    if (this.#matcher?.scope !== scope) this.#matcher = { scope, isCached: keysInScope(scope) }
    return this.#matcher.isCached(key)
  }

  // ---------------------------------------------------------------- removals

  #update(): void {
    const { io, store, onChange } = this.#options
    if (store.cacheScope === null) this.#forgetThrough(this.#failureCount)
    this.isAny = this.#flush !== null || this.#keys.size > 0
    onChange()
    if (!this.isAny || this.#isSending || this.#timer || this.#isStopped) return
    this.#isSending = true
    const done = (hasAdvanced: boolean): void => {
      this.#isSending = false
      if (!hasAdvanced && !this.#isStopped) {
        this.#timer = io.timers.after(RETRY_MS, () => {
          this.#timer = null
          this.#update()
        })
      }
      this.#update()
    }
    // The caller may be in the middle of reporting an outcome.
    io.timers.soon(() => this.#send(done))
  }

  #send(done: (hasAdvanced: boolean) => void): void {
    const { store } = this.#options
    if (!store.cacheScope || !store.isWritable || this.#isStopped) return done(false)
    const flush = this.#nowMs >= this.#deferredUntilMs ? this.#flush : null
    if (flush && !store.isSharded) this.#empty(flush.cause, done)
    else if (flush && this.#keys.size === 0) this.#scanShards(flush.cause, done)
    else this.#evictSome(done)
  }

  #empty(cause: ServerCause, done: (hasAdvanced: boolean) => void): void {
    const { logger, serverId } = this.#options
    const number = this.#failureCount
    this.#write(emptyLine(cause, serverId()), (outcome) => {
      if (outcome.kind !== 'applied') return done(false)
      const waitMs = waitMsIn(outcome.reply)
      if (waitMs === null) this.#forgetThrough(number)
      else {
        this.#deferredUntilMs = this.#nowMs + waitMs
        logger.warn(
          {},
          `this server has to empty the cache again, but first waits for ${Math.ceil(waitMs / 1_000)} s, during which its reads of cached keys fail: find out why it keeps being unavailable`,
        )
      }
      done(true)
    })
  }

  /** A failed scan is not repeated, which would keep the other shards empty. Its shard empties itself after its outage. */
  #scanShards(cause: ServerCause, done: (hasAdvanced: boolean) => void): void {
    const { logger, store } = this.#options
    const number = this.#failureCount
    store.cacheFlushes.scan((failure) => {
      const where = failure === null ? '' : ' of the available shards'
      logger.warn({}, `emptied the cache${where}, ${describeEmptying(cause, 'this server')}`)
      this.#forgetThrough(number)
      done(true)
    })
  }

  #evictSome(done: (hasAdvanced: boolean) => void): void {
    const { store } = this.#options
    let openCount = 1
    let hasAdvanced = false
    const endOne = (): void => {
      if (--openCount === 0) done(hasAdvanced)
    }
    for (const [key, number] of [...this.#keys.entries().take(EVICTED_AT_ONCE)]) {
      // The key moves to the end, so that an unavailable shard holds up no other.
      this.#keys.delete(key)
      this.#keys.set(key, number)
      if (store.isUnavailable(key)) continue
      openCount++
      this.#write(missedLine(key), (outcome) => {
        if (isDealtWith(outcome) && this.#keys.get(key) === number)
          hasAdvanced = this.#keys.delete(key)
        endOne()
      })
    }
    endOne()
  }

  #write(line: Buffer, done: Waiter['done']): void {
    this.#options.store.write(line, waiterOf(new ClientState(), done))
  }

  #forgetThrough(number: number): void {
    if (this.#flush && this.#flush.number <= number) this.#flush = null
    for (const [key, last] of this.#keys) if (last <= number) this.#keys.delete(key)
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }
}

/** A leader that lacks space removes the old value itself; see refused-sets.ts. */
function isDealtWith(outcome: WriteOutcome): boolean {
  return outcome.kind === 'applied' || (outcome.kind === 'notStored' && outcome.lacks !== undefined)
}
