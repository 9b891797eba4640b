/**
 * Finds out whether applications have run without this server, in this process or before it, and leaves
 * the evidence for the next process (docs/internals/design/outages.md).
 *
 * A directory without the mark has never served: it is new, restored, or from an earlier release.
 */

import type { Timer } from '../../io/io.ts'
import type { ServerCause } from '../../protocol/commands/empty-lines.ts'
import { describeEmptying, hasDisposableCache } from '../keystore/emptying.ts'
import type { Arrival } from '../log/fingerprint.ts'
import { isMarkedStale, markStale, PORT_MARK } from '../log/stale-mark.ts'
import type { ServerOptions } from '../options.ts'
import type { ClientGateway } from '../service/client-gateway.ts'

/** How often a held port's record is renewed, and a failed change of the mark is repeated. */
const BEAT_MS = 500

/** What earlier processes have left. The times are monotonic, and -Infinity if unknown. */
export interface PortHistory {
  /** null if the directory has never served. */
  readonly isStale: boolean | null
  /** When a process last served at the port that this process holds. */
  readonly servedMs: number
  /** When the machine booted, if its shutdown ended both its applications and the previous process. */
  readonly bootedMs: number
  /** Since when clients have waited for a new member to be admitted; Infinity for any other server. */
  readonly awaitedMs: number
}

export async function readPortHistory(
  options: ServerOptions,
  arrival: Arrival,
  hasJoined: boolean,
): Promise<PortHistory> {
  const { io, directory, heldPort, hasLostData } = options
  const isStale =
    (await isMarkedStale(io.disk, directory, PORT_MARK)) ?? (hasLostData ? false : null)
  const servedMs = io.clock.monotonicMs() - (heldPort?.servedMsAgo() ?? Number.POSITIVE_INFINITY)
  const mayHaveRebooted = isStale === false && !options.standalone && !Number.isFinite(servedMs)
  const bootedMsAgo = mayHaveRebooted ? await heldPort?.bootedMsAgo() : undefined
  const bootedMs = io.clock.monotonicMs() - (bootedMsAgo ?? Number.POSITIVE_INFINITY)
  const isJoining = options.token !== undefined && !hasJoined
  const recordedMs = Number.isFinite(servedMs) ? servedMs : Number.POSITIVE_INFINITY
  const awaitedMs =
    isJoining && heldPort ? Math.min(heldPort.inheritedMs, recordedMs) : Number.POSITIVE_INFINITY
  // A clone's applications are as new as its machine.
  return { isStale: arrival.isElsewhere ? null : isStale, servedMs, bootedMs, awaitedMs }
}

/**
 * Creates the mark before a new member joins, so that its next start counts as a return. A mark that is
 * created when the port opens could be lost in a power failure. A held port needs no early mark, because
 * its clients wait for the next process. Call it after `readPortHistory`.
 */
export async function markNewMember(options: ServerOptions, history: PortHistory): Promise<void> {
  const { io, directory, heldPort } = options
  if (history.isStale !== null || heldPort || !hasOwnClients(options)) return
  await markStale(io.disk, directory, PORT_MARK, false).catch(() => {}) // `updateMark` repeats it
}

/** The clients of a list of peers, and those of a dedicated cluster, turn to another server. */
function hasOwnClients({ standalone, token, peerList }: ServerOptions): boolean {
  return standalone !== undefined || (token !== undefined && !peerList)
}

export class PortWatch {
  readonly #options: ServerOptions
  readonly #history: PortHistory
  readonly #gateway: ClientGateway
  /** As on the disk. */
  #isStale: boolean | null
  #marking: Promise<void> | null = null
  #markAtMs = 0
  #timer: Timer | null = null
  #beatMs = 0
  #isOpen = false
  /** What this process has last recorded at the held port. */
  #recorded: 'served' | 'refusal' | null = null

  constructor(options: ServerOptions, history: PortHistory, gateway: ClientGateway) {
    this.#options = options
    this.#history = history
    this.#gateway = gateway
    this.#isStale = history.isStale
  }

  /** Why the cache would have to be emptied if the port opened now; null if it would not. */
  get cause(): ServerCause | null {
    const { isStale, servedMs, bootedMs, awaitedMs } = this.#history
    if (isStale) return 'refused'
    const sinceMs = isStale === null ? awaitedMs : Math.max(servedMs, bootedMs)
    if (!hasOwnClients(this.#options) || !this.#isLongAgo(sinceMs)) return null
    return Number.isFinite(sinceMs) ? 'silent' : 'closed'
  }

  /** Call it just before the port opens. An earlier flush would miss the invalidations that fail until then. */
  opening(): void {
    const { io, standalone, heldPort } = this.#options
    const { cause } = this
    // A standalone server has emptied its cache already, and nobody can have filled it since.
    if (cause && !standalone) this.#gateway.missed.missedAll(cause)
    this.#isOpen = true
    this.#beatMs = io.clock.monotonicMs()
    if (heldPort || hasOwnClients(this.#options)) this.#beatRegularly()
    this.updateMark()
  }

  /** Call it just before the port closes. */
  closing(): void {
    if (this.#timer) this.#beat()
    this.#timer?.cancel()
    this.#timer = null
  }

  /** Call it in each turn, and whenever an invalidation has failed. */
  updateMark(): void {
    const { io, directory, heldPort } = this.#options
    const { missed, replica } = this.#gateway
    const isStale = missed.isAny
    // The record stands in for the mark, which a stalled disk may not get.
    if (isStale && this.#recorded !== 'refusal') heldPort?.recordRefusal()
    if (isStale) this.#recorded = 'refusal'
    else if (this.#recorded !== 'served' && this.#timer) this.#recordServed()
    if (isStale === this.#isStale || !this.#isOpen || this.#marking) return
    if (!isStale && this.#isStale === null && !this.#gateway.isWritable) return
    if (replica?.hasLostFiles || io.clock.monotonicMs() < this.#markAtMs) return
    this.#marking = markStale(io.disk, directory, PORT_MARK, isStale)
      .then(
        () => {
          this.#isStale = isStale
        },
        () => {
          this.#markAtMs = io.clock.monotonicMs() + BEAT_MS
        },
      )
      .then(() => {
        this.#marking = null
        this.updateMark()
      })
  }

  /** Await it once no request is left, and before the directory is unlocked. */
  async close(): Promise<void> {
    const { io, directory } = this.#options
    // After a reboot, nothing else would tell of a start that has kept its clients waiting.
    if (!this.#isOpen && this.cause === 'silent')
      await markStale(io.disk, directory, PORT_MARK, true).catch(() => {})
    this.updateMark()
    while (this.#marking) await this.#marking
    this.#markAtMs = Number.POSITIVE_INFINITY
  }

  #beatRegularly(): void {
    this.#beat()
    const { io, requestTimeoutMs } = this.#options
    this.#timer = io.timers.after(Math.min(BEAT_MS, requestTimeoutMs / 4), () =>
      this.#beatRegularly(),
    )
  }

  #beat(): void {
    const { io } = this.#options
    if (hasOwnClients(this.#options) && this.#isLongAgo(this.#beatMs)) this.#resumed()
    this.#beatMs = io.clock.monotonicMs()
    this.#recordServed()
  }

  #recordServed(): void {
    if (this.#gateway.missed.isAny) return
    if (this.#gateway.isWritable) {
      this.#options.heldPort?.recordServed()
      this.#recorded = 'served'
    } else if (this.#recorded === 'served') this.#recorded = null // `updateMark` records the return
  }

  /** This process has been frozen, so its clients may have given up on it. */
  #resumed(): void {
    const { missed, replica } = this.#gateway
    if (!replica?.volatileCache) return missed.missedAll('silent')
    if (!hasDisposableCache(replica.raft.config)) return
    replica.volatileCache.machine.items.flush()
    const message = `emptied the cache, ${describeEmptying('silent', 'this server')}`
    this.#options.logger.warn({ cause: 'silent' }, message)
  }

  #isLongAgo(timeMs: number): boolean {
    const { io, requestTimeoutMs } = this.#options
    return io.clock.monotonicMs() - timeMs > requestTimeoutMs
  }
}
