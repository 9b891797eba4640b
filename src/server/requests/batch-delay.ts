/**
 * Decides at each turn of the loop whether requests are sent now or wait for a larger batch. Pure.
 *
 * Closed-loop clients send the next request right after a reply. Serving the first of them alone
 * would split them into two groups for good, each with its own messages and syncs. So after a reply
 * to a usually prompt client, the batch waits for that client, and is sent once all have returned.
 * Otherwise it is sent in the first turn without new activity. A leader treats followers as clients
 * too, because they forward writes; local reads do not wait for followers.
 *
 * A web worker is prompt within a page and then pauses, which would leave the batch to the timer.
 * Only a crowd saves enough to be worth that. A smaller batch waits only for steady clients, which
 * have been prompt for more requests than a page has.
 *
 * A lone request never waits. It finds the server idle and at most one client awaited, which may be
 * another connection of the same application: there is nothing to batch it with.
 *
 * No request waits longer than `CLIENT_MS`, or `FOLLOWER_MS` if a follower is awaited. Clients that
 * were answered longer ago than that, or that are usually slow, are not awaited.
 */
import type { Delegation } from './delegation.ts'

/** The maximum delay, and the time within which a client's next request counts as prompt. */
const CLIENT_MS = 2
/** The same for followers. It is longer because each one forwards the requests of many clients. */
const FOLLOWER_MS = 4
/**
 * The score at which a client is awaited. A prompt request adds one, and a late one halves it. The
 * threshold is high because, among clients that pause, some are always prompt by chance.
 */
const PROMPT_COUNT = 8
const PROMPT_COUNT_MAX = 16
/** The same for a steady client. A late request leaves a quarter of this score. */
const STEADY_COUNT = 128
const STEADY_COUNT_MAX = 512
/** The number of awaited clients that form a crowd. */
const CROWD_SIZE = 6

/** What to wait for: the next turn of the loop, the awaited clients, or nothing (null). */
export type Wait = 'turn' | 'clients' | null

/** How promptly a connection or a follower sends its next request. */
export class ClientPace {
  readonly isFollower: boolean
  answeredMs = Number.NEGATIVE_INFINITY
  /** See `PROMPT_COUNT`. */
  promptCount = 0
  /** See `STEADY_COUNT`. Always 0 for a follower, whose clients may each pause. */
  steadyCount = 0
  /** For how many clients it counts in a crowd. A follower counts its writes in flight. */
  weight = 1
  /** The batch that awaits this client; 0 for none. */
  awaitedFor = 0
  /** How often the leader has answered its reads for this server; see leader-reads.ts. */
  fetchCount = 0
  /** Set while the client confirms the leader's term itself. */
  delegation: Delegation | null = null

  constructor(isFollower = false) {
    this.isFollower = isFollower
  }
}

export class BatchDelay {
  /** How many requests arrived or were answered since the last turn. */
  #activity = 0
  /** The number of the current batch. */
  #batch = 1
  /** Whether this batch began with a lone request. */
  #isLone = false
  /** How many clients this batch awaits, their weight, and how many of them have not returned. */
  #awaitedCount = 0
  #awaitedWeight = 0
  #absentCount = 0
  /** How many of those are followers, and how many are steady. */
  #absentFollowerCount = 0
  #absentSteadyCount = 0
  #answeredMs = Number.NEGATIVE_INFINITY
  /** When the oldest request started waiting. */
  #sinceMs = Number.POSITIVE_INFINITY

  /** @param isIdle Whether no other request is in progress. */
  came(pace: ClientPace, nowMs: number, isIdle = false): void {
    this.#activity++
    if (isIdle && this.#awaitedCount <= 1 && this.#absentFollowerCount === 0) this.#isLone = true
    if (this.#sinceMs > nowMs) this.#sinceMs = nowMs
    const isPrompt = nowMs - pace.answeredMs < (pace.isFollower ? FOLLOWER_MS : CLIENT_MS)
    this.stopAwaiting(pace)
    const { promptCount, steadyCount } = pace
    pace.promptCount = isPrompt ? Math.min(promptCount + 1, PROMPT_COUNT_MAX) : promptCount >> 1
    if (pace.isFollower) return
    pace.steadyCount = isPrompt ? Math.min(steadyCount + 1, STEADY_COUNT_MAX) : steadyCount >> 2
  }

  /** Call for a request that needs no batch too. @returns whether its client was awaited. */
  stopAwaiting(pace: ClientPace): boolean {
    if (pace.awaitedFor !== this.#batch) return false
    pace.awaitedFor = 0
    this.#absentCount--
    if (pace.isFollower) this.#absentFollowerCount--
    if (pace.steadyCount >= STEADY_COUNT) this.#absentSteadyCount--
    return true
  }

  answered(pace: ClientPace, nowMs: number): void {
    this.#activity++
    this.#answeredMs = nowMs
    pace.answeredMs = nowMs
    if (pace.promptCount < PROMPT_COUNT || pace.awaitedFor === this.#batch) return
    pace.awaitedFor = this.#batch
    this.#awaitedCount++
    this.#awaitedWeight += pace.weight
    this.#absentCount++
    if (pace.isFollower) this.#absentFollowerCount++
    if (pace.steadyCount >= STEADY_COUNT) this.#absentSteadyCount++
  }

  /** Call at each turn of the loop. @param isAnyWaiting Whether any request is ready to be sent. */
  turn(nowMs: number, isAnyWaiting: boolean): Wait {
    const isBusy = this.#activity > 0
    this.#activity = 0
    if (isAnyWaiting && this.#sinceMs > nowMs) this.#sinceMs = nowMs
    if (this.isAwaitingAt(nowMs)) return 'clients'
    const isComplete = this.#isLone || (this.#awaitedCount > 0 && this.#absentCount === 0)
    if (isBusy && !isComplete && nowMs < this.#sinceMs + CLIENT_MS) return 'turn'
    this.#batch++
    this.#isLone = false
    this.#awaitedCount = 0
    this.#awaitedWeight = 0
    this.#absentCount = 0
    this.#absentSteadyCount = 0
    this.#absentFollowerCount = 0
    this.#sinceMs = Number.POSITIVE_INFINITY
    return null
  }

  /** Whether new requests must wait for awaited clients. */
  isAwaitingAt(nowMs: number): boolean {
    const count = this.#awaitedWeight >= CROWD_SIZE ? this.#absentCount : this.#absentSteadyCount
    return !this.#isLone && count > 0 && nowMs < this.untilMs
  }

  /** Whether reads may be sent ahead of writes, because only followers are still awaited. */
  mayReadsLeave(): boolean {
    return this.#awaitedCount > 0 && this.#absentCount === this.#absentFollowerCount
  }

  /** The deadline for awaited clients. */
  get untilMs(): number {
    const timeoutMs = this.#absentFollowerCount > 0 ? FOLLOWER_MS : CLIENT_MS
    return timeoutMs + Math.min(this.#sinceMs, this.#answeredMs)
  }
}
