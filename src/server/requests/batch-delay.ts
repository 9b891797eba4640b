/**
 * Decides whether requests should wait a moment for more of them. Pure.
 *
 * In: which connection sends a request or is answered, and when, and the turns of the loop. Out:
 * for each turn, whether the requests at hand leave now or wait.
 *
 * Clients that wait for a reply before they send the next request come back right after they are
 * answered. If the first of them were served alone, they would from then on be two groups, each
 * with messages and syncs of its own. So a client that mostly comes back promptly is waited for
 * after it was answered. Once all of them are back, nothing waits any longer. If nobody is waited
 * for, or not all came back, requests leave in the first turn that brings nothing new. To a leader,
 * followers are clients as well, because of the writes that they forward; reads of its own clients
 * don't wait for them.
 *
 * Promises: no request waits for longer than `CLIENT_MS`, or `FOLLOWER_MS` if a follower is waited
 * for. Nothing waits for clients that were answered longer ago than that, or that usually take
 * their time.
 */

/** How long the first request waits at most, and how soon a prompt client is back. */
const CLIENT_MS = 2
/**
 * The same for followers. They get longer, as each brings the requests of many clients, which
 * passed through it first.
 */
const FOLLOWER_MS = 4
/**
 * A client is waited for once its count of prompt returns has reached the first of these. A prompt
 * return adds one, up to the second, and a late one halves the count. The first is that high
 * because among clients that pause between requests some always happen to be back soon.
 */
const PROMPT_COUNT = 8
const PROMPT_COUNT_MAX = 16

/**
 * What to wait for. `turn`: the next turn of the loop. `clients`: until all are back, or their time
 * is over. null: nothing.
 */
export type Wait = 'turn' | 'clients' | null

/** How promptly a client comes back. There is one for each connection, and for each follower. */
export class ClientPace {
  readonly isFollower: boolean
  answeredMs = Number.NEGATIVE_INFINITY
  /** How promptly it came back lately: see `PROMPT_COUNT`. */
  promptCount = 0
  /** The batch that waits for it; 0 for none. */
  awaitedFor = 0

  constructor(isFollower = false) {
    this.isFollower = isFollower
  }
}

export class Gathering {
  /** Requests that came or were answered since the last turn. */
  #activity = 0
  /** The number of the batch that is gathering now. */
  #batch = 1
  /** Whether this batch waits for any clients, and how many of them are not back yet. */
  #isAnyAwaited = false
  #absentCount = 0
  /** How many of those are followers. */
  #absentFollowerCount = 0
  #answeredMs = Number.NEGATIVE_INFINITY
  /** Since when a request has been waiting. */
  #sinceMs = Number.POSITIVE_INFINITY

  came(pace: ClientPace, nowMs: number): void {
    this.#activity++
    if (this.#sinceMs > nowMs) this.#sinceMs = nowMs
    const isPrompt = nowMs - pace.answeredMs < (pace.isFollower ? FOLLOWER_MS : CLIENT_MS)
    const { promptCount } = pace
    pace.promptCount = isPrompt ? Math.min(promptCount + 1, PROMPT_COUNT_MAX) : promptCount >> 1
    if (pace.awaitedFor !== this.#batch) return
    pace.awaitedFor = 0
    this.#absentCount--
    if (pace.isFollower) this.#absentFollowerCount--
  }

  answered(pace: ClientPace, nowMs: number): void {
    this.#activity++
    this.#answeredMs = nowMs
    pace.answeredMs = nowMs
    if (pace.promptCount < PROMPT_COUNT || pace.awaitedFor === this.#batch) return
    pace.awaitedFor = this.#batch
    this.#isAnyAwaited = true
    this.#absentCount++
    if (pace.isFollower) this.#absentFollowerCount++
  }

  /**
   * Decides at each turn of the loop whether requests leave.
   * @param isAnyWaiting Whether any request would leave if it did not wait.
   */
  turn(nowMs: number, isAnyWaiting: boolean): Wait {
    const isBusy = this.#activity > 0
    this.#activity = 0
    if (isAnyWaiting && this.#sinceMs > nowMs) this.#sinceMs = nowMs
    if (this.isAwaitingAt(nowMs)) return 'clients'
    const areAllBack = this.#isAnyAwaited && this.#absentCount === 0
    if (isBusy && !areAllBack && nowMs < this.#sinceMs + CLIENT_MS) return 'turn'
    this.#batch++
    this.#isAnyAwaited = false
    this.#absentCount = 0
    this.#absentFollowerCount = 0
    this.#sinceMs = Number.POSITIVE_INFINITY
    return null
  }

  /** Whether requests that come now have to wait for clients that are not back. */
  isAwaitingAt(nowMs: number): boolean {
    return this.#absentCount > 0 && nowMs < this.untilMs
  }

  /** Whether reads may leave although writes wait, because only followers are not back. */
  mayReadsLeave(): boolean {
    return this.#isAnyAwaited && this.#absentCount === this.#absentFollowerCount
  }

  /** Until when clients are waited for. */
  get untilMs(): number {
    const patienceMs = this.#absentFollowerCount > 0 ? FOLLOWER_MS : CLIENT_MS
    return patienceMs + Math.min(this.#sinceMs, this.#answeredMs)
  }
}
