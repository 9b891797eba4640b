/**
 * Runs `flush_all` in a sharded cluster.
 *
 * Shard 0 gives the flush a sequence number, and every other shard applies that number once. The
 * reply is `OK` only when every hash has been reported by a shard that owned it at or after
 * applying the flush. That covers later owners too, because a migration's target applies the
 * source's flushes before it owns the keys.
 *
 * A report is the applied state of one replica, so a late report is still valid. This server's
 * shard map only decides where the command is sent.
 */
import type { Io, Timer } from '../../../io/io.ts'
import { ALL_HASHES, difference, type HashRange } from '../../../protocol/cluster/hash-ranges.ts'
import { rangesOf } from '../../../protocol/cluster/shard-map.ts'
import { withoutAll } from '../../../protocol/commands/flush-lines.ts'
import { withoutNumber } from '../../../protocol/commands/session-lines.ts'
import type { ShardView } from '../../peers/peer-messages.ts'
import type { WriteOutcome } from '../../peers/peer-outcomes.ts'
import { isUnaware } from '../../peers/refusals.ts'
import { ClientState, type Waiter, waiterOf } from '../../requests/writes.ts'

/** How often shards are asked for their state while a flush is unconfirmed. */
const POLL_MS = 50
/** How long a flush is offered to a shard that has no keys, such as one that is being created. */
const KEYLESS_MS = 1_000

export interface FlushAllOptions {
  readonly io: Io
  readonly requestTimeoutMs: number
  /** The state of this server's own shard, as applied here. */
  readonly ownView: () => ShardView
  /** For each known shard, the id of its group; null if that is not known. */
  readonly groups: () => readonly (string | null)[]
  /** Whether a shard owns keys, according to this server's shard map. */
  readonly hasKeys: (shard: number) => boolean
  readonly write: (shard: number, command: Buffer, waiter: Waiter, deadlineMs: number) => void
  /** Asks members of a shard for their state; it comes back through `observe`. */
  readonly askState: (shard: number) => void
  /** Sends the requests and replies that a timer has produced. */
  readonly onPolled: () => void
}

/** A flush that shard 0 has applied, and whose client waits for the other shards. */
interface Flush {
  readonly number: number
  /** The command with its number. */
  readonly command: Buffer
  readonly isDelayed: boolean
  /**
   * For a delayed flush: the last flush that had run in shard 0; null until that is reported. Every
   * shard runs that one too, even if it has been replaced there, so the reply must wait for that.
   */
  predecessor: number | null
  readonly deadlineMs: number
  /** By shard, the group that the command is in flight to, or that has acknowledged it. */
  readonly sent: Map<number, { readonly group: string | null }>
  /** The hashes whose owner is not yet known to have applied the flush. */
  unconfirmed: readonly HashRange[]
  /** @param failure null if the flush is confirmed. */
  readonly done: (failure: string | null) => void
}

export class FlushAll {
  readonly #options: FlushAllOptions
  readonly #flushes = new Set<Flush>()
  /** Flushes that shard 0 has rejected because this server's shard map was too old. */
  readonly #retries: (() => void)[] = []
  #timer: Timer | null = null
  #isStopped = false

  constructor(options: FlushAllOptions) {
    this.#options = options
  }

  get isIdle(): boolean {
    return this.#flushes.size === 0 && this.#retries.length === 0
  }

  /** @param command A `flush_all`, possibly with a client's sequence number. It must stay valid. */
  start(command: Buffer, waiter: Waiter, deadlineMs: number): void {
    const { io, write } = this.#options
    const onFirst = (outcome: WriteOutcome) => {
      if (outcome.kind === 'applied' && outcome.reply === 'OK') {
        return this.#spread(command, outcome.index, (failure) => {
          const why = `not all shards have confirmed the flush: ${failure}`
          waiter.done(failure === null ? outcome : { kind: 'unknown', why })
        })
      }
      const isEarly = isUnaware(outcome)
      const hasTime = io.clock.monotonicMs() + POLL_MS < deadlineMs
      if (!isEarly || !hasTime || this.#isStopped) return waiter.done(outcome)
      this.#retries.push(() => {
        if (this.#isStopped) waiter.done(outcome)
        else this.start(command, waiter, deadlineMs)
      })
      this.#pollSoon()
    }
    write(0, command, waiterOf(waiter.client, onFirst), deadlineMs)
  }

  /** @param views From one gossip message: the first is the sender's own shard. */
  observe(views: readonly ShardView[]): void {
    for (const flush of this.#flushes) {
      for (const [at, view] of views.entries()) {
        if (!view.state || !hasApplied(view, flush, at === 0)) continue
        if (view.state.index === 0) flush.predecessor ??= Math.min(view.flush, flush.number)
        if (view.flush < (flush.predecessor ?? flush.number)) continue
        flush.unconfirmed = difference(flush.unconfirmed, rangesOf(view.state))
      }
      if (flush.unconfirmed.length === 0) this.#finish(flush, null)
    }
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    for (const retry of this.#retries.splice(0)) retry()
    for (const flush of this.#flushes) this.#finish(flush, 'this server is stopping')
  }

  #spread(original: Buffer, number: number, done: Flush['done']): void {
    if (this.#isStopped) return done('this server is stopping')
    const { io, requestTimeoutMs, groups } = this.#options
    const line = withoutAll(withoutNumber(original)).toString('latin1').trimEnd()
    const known = groups()
    const flush: Flush = {
      number,
      command: Buffer.from(`${line} ${number}\r\n`),
      isDelayed: Number(line.split(' ')[1]) > 0,
      predecessor: null,
      deadlineMs: Math.ceil(io.clock.monotonicMs()) + requestTimeoutMs,
      sent: new Map([[0, { group: known[0] ?? null }]]),
      unconfirmed: [ALL_HASHES],
      done,
    }
    this.#flushes.add(flush)
    // Shards without keys get it too: it may replace a delayed flush that they would pass on.
    for (let shard = 1; shard < known.length; shard++) this.#send(flush, shard)
    this.#confirm(0)
    this.#pollSoon()
  }

  #send(flush: Flush, shard: number): void {
    const { io, groups, hasKeys, write } = this.#options
    const sent = { group: groups()[shard] ?? null }
    const hadKeys = hasKeys(shard)
    const done = (outcome: WriteOutcome) => {
      if (outcome.kind === 'applied') this.#confirm(shard)
      else if (hadKeys && hasKeys(shard)) this.#finish(flush, `shard ${shard}: ${outcome.why}`)
      else flush.sent.delete(shard)
    }
    flush.sent.set(shard, sent)
    const deadlineMs = hadKeys ? flush.deadlineMs : io.clock.monotonicMs() + KEYLESS_MS
    // The write may outlast the reply, so it must not hold up the client's next requests.
    write(shard, flush.command, waiterOf(new ClientState(), done), deadlineMs)
  }

  #confirm(shard: number): void {
    const { ownView, askState } = this.#options
    this.observe([ownView()])
    if (this.#flushes.size > 0) askState(shard)
  }

  #finish(flush: Flush, failure: string | null): void {
    if (this.#flushes.delete(flush)) flush.done(failure)
  }

  #pollSoon(): void {
    if (!this.isIdle) this.#timer ??= this.#options.io.timers.after(POLL_MS, () => this.#poll())
  }

  #poll(): void {
    const { io, requestTimeoutMs, ownView, groups, hasKeys, askState, onPolled } = this.#options
    this.#timer = null
    for (const retry of this.#retries.splice(0)) retry()
    this.observe([ownView()])
    for (const flush of this.#flushes) {
      if (io.clock.monotonicMs() < flush.deadlineMs) continue
      this.#finish(flush, `the owner of some keys did not answer within ${requestTimeoutMs} ms`)
    }
    for (const [shard, group] of groups().entries()) {
      for (const flush of this.#flushes) {
        const isSent = flush.sent.get(shard)?.group === group
        if (!isSent && hasKeys(shard)) this.#send(flush, shard)
      }
      if (!this.isIdle) askState(shard)
    }
    this.#pollSoon()
    onPolled()
  }
}

/** @param isDirect Whether the view comes from a member of its shard, and is not second-hand. */
function hasApplied(view: ShardView, { number, isDelayed }: Flush, isDirect: boolean): boolean {
  if (view.flush >= number) return true
  return isDelayed && isDirect && (view.nextFlush ?? 0) >= number
}
