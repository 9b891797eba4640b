/**
 * Takes all connections that memcached's `-c` allows, so that memcached refuses new clients. That needs no
 * firewall, and works at a Unix socket too, but only at a moment when no client is connected.
 */
import { sleep, type Timer } from '../../io/io.ts'
import type { MemcachedLink } from '../../transfer/memcached/link.ts'
import type { RunningMemcached } from '../memcached.ts'
import type { ProcedureRun } from '../run.ts'
import { type ClientHold, STOP_MS } from './hold.ts'

/** Opening more would take longer than a hold. */
const CONNECTIONS_MAX = 2_048
const OPENED_AT_ONCE = 128
/** New clients are refused for at most this long while other clients remain. */
const DRAIN_MS = 30
/** How often the connections are counted in search of such a moment. */
const SAMPLES = { count: 50, everyMs: 10 } as const

interface ConnectionCounts {
  /** Whether no other client is connected. */
  readonly isAlone: boolean
  /** Both since memcached's start. */
  readonly accepted: number
  readonly refused: number
}

export class ConnectionHold implements ClientHold {
  readonly isFragile = true
  readonly #run: ProcedureRun
  readonly #memcached: RunningMemcached
  readonly #taken: MemcachedLink[] = []
  #timer: Timer | null = null
  /** How many connections memcached had accepted when the hold began. */
  #accepted = 0

  constructor(run: ProcedureRun, memcached: RunningMemcached) {
    this.#run = run
    this.#memcached = memcached
  }

  async whyImpossible(): Promise<string | null> {
    const settings = await this.#run.askStats(this.#memcached.peer, 'settings')
    const refuses = settings.get('maxconns_fast') === 'yes'
    if (!refuses || Number(settings.get('maxconns')) > CONNECTIONS_MAX) return this.#why
    // Only the connection that asks is sure to be counted: a new one may not be counted yet.
    this.#memcached.peer.close()
    for (let left = SAMPLES.count; left > 0; left--) {
      if ((await this.#count()).isAlone) return null
      await sleep(this.#run.io.timers, SAMPLES.everyMs)
    }
    return this.#why
  }

  async begin(forMs: number): Promise<string | null> {
    const { clock } = this.#run.io
    this.#releaseAfter(forMs)
    let endMs = clock.monotonicMs() + forMs
    await this.#memcached.peer.openLinks()
    for (let before = await this.#count(); clock.monotonicMs() < endMs;) {
      await Promise.all(Array.from({ length: OPENED_AT_ONCE }, () => this.#take()))
      const after = await this.#count()
      const wasFull = after.refused > before.refused
      // memcached was full at a moment between two counts, when it had only our connections.
      if (wasFull && before.isAlone && after.accepted === before.accepted) {
        this.#accepted = after.accepted
        return null
      }
      if (wasFull) endMs = Math.min(endMs, clock.monotonicMs() + DRAIN_MS)
      before = after
    }
    return this.#why
  }

  async extend(): Promise<boolean> {
    this.#releaseAfter(STOP_MS)
    // A pass that is repeated closes the copy's connections, which makes room for clients.
    const counts = await this.#count().catch(() => null)
    return counts?.accepted === this.#accepted
  }

  async release(): Promise<void> {
    this.close()
  }

  close(): void {
    this.#timer?.cancel()
    for (const link of this.#taken.splice(0)) link.close()
  }

  get #why(): string {
    const isSocket = this.#memcached.listeners.some((point) => typeof point === 'string')
    return `memcached's clients cannot be held ${isSocket ? 'at this Unix socket' : 'without a working nftables'}`
  }

  #releaseAfter(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#run.io.timers.after(delayMs, () => this.close())
  }

  async #take(): Promise<void> {
    const link = await this.#memcached.peer.connect()
    link.send(['mn\r\n'])
    if ((await link.line().catch(() => null)) === 'MN') this.#taken.push(link)
    else link.close()
  }

  async #count(): Promise<ConnectionCounts> {
    const { peer, listeners } = this.#memcached
    const stats = await peer.stats('')
    const ownCount = peer.linkCount + this.#taken.length
    return {
      // memcached also counts its listening sockets, except one.
      isAlone: Number(stats.get('curr_connections')) === ownCount + listeners.length - 1,
      accepted: Number(stats.get('total_connections')),
      refused: Number(stats.get('rejected_connections')),
    }
  }
}
