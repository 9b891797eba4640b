/**
 * Decides when a shard counts as down, so that calls fail at once instead of piling up, and notices
 * when it is back.
 *
 * It measures how long calls have been pending without any result. Silence alone proves nothing,
 * because one call may just be slow. So a call must also have failed, or a probe have gone
 * unanswered. The probe is a read that is retried until the shard answers. It keeps the measurement
 * current while no other call is sent.
 */
import type { ErrorCode } from './errors.ts'
import type { Failure } from './failures.ts'

/** A shorter silence may be a failover, which calls should outlast. */
const SILENT_MS_MIN = 1_000
/** Calls that were made just before the last result time out this much too early. */
const SLACK_MS = 100
/** A longer time between two ticks was the program's own delay. */
const TICK_MS_MAX = 500
/** The probe then moves on to the latest key, in case only its own key is unavailable. */
const PROBE_MS = 5_000
/** Without calls or a listener, probing ends after this time, because it keeps the process alive. */
const UNUSED_MS_MAX = 30_000
const SYMPTOMS: readonly ErrorCode[] = ['unreachable', 'notStored', 'notRead', 'timeout', 'unknown']

export interface OutageObserver {
  /** Whether it wants to hear of an outage even if no call fails. */
  readonly isListening: boolean
  onDown(failure: Failure): void
  onUp(): void
}

/** Reads the key until it has a result, or the signal is aborted. */
type Probe = (key: string, signal: AbortSignal) => Promise<unknown>

export class OutageDetector {
  /** What has shown the outage; null unless the shard is down. */
  cause: Failure | null = null
  readonly #probe: Probe
  readonly #observer: OutageObserver
  /** The key of the latest call, which the user may presumably read. */
  #key = ''
  #silentMs = 0
  /** For how long calls, or the probe, have been pending since the latest call began. */
  #unusedMs = 0
  #tickMs = 0
  #hasResult = false
  #probing: {
    readonly stop: AbortController
    readonly sinceMs: number
    readonly failure: Failure
  } | null = null
  #isClosed = false

  constructor(probe: Probe, observer: OutageObserver) {
    this.#probe = probe
    this.#observer = observer
  }

  /** Call it for the program's calls, but not for the probe. @param key Empty if it has none. */
  onCall(key: string): void {
    this.#key = key || this.#key
    this.#unusedMs = 0
  }

  /** Call it when a call begins, and regularly while any is pending. */
  tick(nowMs: number, wasIdle: boolean): void {
    const passedMs = wasIdle ? 0 : Math.min(nowMs - this.#tickMs, TICK_MS_MAX)
    this.#silentMs = this.#hasResult ? 0 : this.#silentMs + passedMs
    this.#unusedMs += passedMs
    this.#hasResult = false
    this.#tickMs = nowMs
  }

  /** Call it regularly while any call is pending. */
  checkProbe(): void {
    if (!this.#probing) return
    // The next call is then sent as usual, and finds out whether the outage has ended.
    if (this.#unusedMs >= UNUSED_MS_MAX && !this.#observer.isListening) return this.onResult(true)
    const { sinceMs, failure } = this.#probing
    if (this.#silentMs >= sinceMs + SILENT_MS_MIN) this.#becomeDown(failure)
    if (this.#silentMs >= sinceMs + PROBE_MS) this.#startProbe(failure)
  }

  /** @returns null unless the outage has lasted as long as this time limit. */
  refusal(timeoutMs: number, isWrite: boolean): Failure | null {
    if (!this.cause || this.#silentMs + SLACK_MS < timeoutMs) return null
    const { code, why } = this.cause
    const since = `the store has been unavailable for ${Math.round(this.#silentMs)} ms`
    return {
      code: code === 'unreachable' ? code : isWrite ? 'notStored' : 'notRead',
      why: `not sent, because ${since}: check raftcached status (it began with: ${why})`,
    }
  }

  /** @param isConfirmed Whether it shows that the shard has a leader, as a local read does not. */
  onResult(isConfirmed: boolean): void {
    if (this.#probing && !isConfirmed) return
    this.#hasResult = true
    if (!this.#probing) return
    this.#stopProbe()
    if (this.cause) this.#observer.onUp()
    this.cause = null
  }

  onFailure(failure: Failure): void {
    if (failure.code === 'aborted') return
    if (!SYMPTOMS.includes(failure.code)) return this.onResult(true)
    if (this.#hasResult || this.#silentMs < SILENT_MS_MIN || this.#isClosed) return
    if (!this.#probing) this.#startProbe(failure)
    this.#becomeDown(failure)
  }

  /** A connection was lost or has stalled. Without a listener, the next call finds out soon enough. */
  onSuspicion(why: string): void {
    if (this.#probing || this.#isClosed || !this.#observer.isListening) return
    this.#startProbe({ code: 'unreachable', why })
  }

  close(): void {
    this.#isClosed = true
    this.#stopProbe()
  }

  #becomeDown(failure: Failure): void {
    if (this.cause) return
    this.cause = failure
    this.#observer.onDown(failure)
  }

  #startProbe(failure: Failure): void {
    const before = this.#probing
    const stop = new AbortController()
    this.#probing = { stop, sinceMs: this.#hasResult ? 0 : this.#silentMs, failure }
    before?.stop.abort()
    // It fails only if a server refuses it for good, as for a wrong login. That is no outage.
    this.#probe(this.#key, stop.signal).catch(() => stop.signal.aborted || this.onResult(true))
  }

  #stopProbe(): void {
    const probing = this.#probing
    this.#probing = null
    probing?.stop.abort()
  }
}
