/** The clients' requests and replies, with outcome counts, write gaps and linearizability. */

import { settle } from '../../simulation/harness/codecs/replies.ts'
import { describe, describeReply } from '../../simulation/harness/codecs/requests.ts'
import {
  byKey,
  findViolation,
  type HistoryEntry,
  UndecidedError,
} from '../../simulation/harness/linearizability/search.ts'
import type { Reply } from '../../support/text-client.ts'

/** Time limit for checking all histories; the remaining keys are undecided. */
const CHECK_MS_MAX = 120_000

export interface Recorded extends HistoryEntry {
  readonly server: string
  /** The reply as it came, or why there is none. */
  line: string
}

export interface Violation {
  readonly key: string
  /** The operations that could not be linearized. */
  readonly unplaced: readonly HistoryEntry[]
  readonly history: readonly Recorded[]
}

export interface HistoryCheck {
  readonly keyCount: number
  readonly violations: readonly Violation[]
  readonly undecidedKeys: readonly string[]
  readonly longest: number
}

const READS = ['get', 'gets', 'gat', 'gats', 'mg']
const ACKNOWLEDGED = /^(STORED|DELETED|HD)$/

export class History {
  startMs = performance.now()
  readonly entries: Recorded[] = []
  /** Those that were refused, or whose outcome is unknown. */
  readonly failedWrites: Recorded[] = []
  /** Kind of operation -> outcome -> how many. */
  readonly outcomes = new Map<string, Map<string, number>>()
  /** Replies that are invalid, or do not match their request. */
  readonly surprises: string[] = []
  /** Longest time without an acknowledged write. */
  gap = { sinceMs: this.startMs, untilMs: this.startMs }
  #acknowledgedMs = this.startMs

  /** Marks the time at which the clients start. */
  start(): void {
    this.startMs = performance.now()
    this.gap = { sinceMs: this.startMs, untilMs: this.startMs }
    this.#acknowledgedMs = this.startMs
  }

  begin(entry: Omit<Recorded, 'reply' | 'endMs' | 'line'>): Recorded {
    const recorded: Recorded = {
      ...entry,
      reply: undefined,
      endMs: Number.POSITIVE_INFINITY,
      line: '',
    }
    this.entries.push(recorded)
    return recorded
  }

  /**
   * @param entries The entries of one request.
   * @param reply null if the connection ended first, for the reason `why`.
   */
  end(entries: readonly Recorded[], reply: Reply | null, why = 'connection lost'): void {
    const [first] = entries as readonly [Recorded]
    const { kind } = first.operation
    const outcome = reply ? settle(entries, reply, reply.atMs) : 'unknown'
    for (const entry of entries) entry.line = reply?.line ?? why
    if (!first.reply && !READS.includes(kind)) this.failedWrites.push(first)
    // A rejected request never takes effect, so omit it from the history.
    if (outcome === 'refused') this.entries.splice(this.entries.lastIndexOf(first), entries.length)
    if (outcome === 'surprise' && reply) {
      const hits = reply.hits.map(({ key }) => key)
      this.surprises.push(`${describe(first)} -> ${[...hits, reply.line].join(' ')}`)
    }
    const counts = this.outcomes.get(kind) ?? new Map<string, number>()
    this.outcomes.set(kind, counts)
    for (const entry of entries) {
      const status = entry.reply?.status ?? (reply ? outcome : why)
      const name = /^\d+$/.test(status) ? 'a number' : status
      counts.set(name, (counts.get(name) ?? 0) + 1)
    }
    if (reply && ACKNOWLEDGED.test(first.reply?.status ?? '')) this.#acknowledged(reply.atMs)
  }

  #acknowledged(atMs: number): void {
    this.countGap(atMs)
    this.#acknowledgedMs = Math.max(this.#acknowledgedMs, atMs)
  }

  /** Records the time since the last acknowledged write, if it is the longest gap. */
  countGap(nowMs: number): void {
    const sinceMs = this.#acknowledgedMs
    if (nowMs - sinceMs > this.gap.untilMs - this.gap.sinceMs)
      this.gap = { sinceMs, untilMs: nowMs }
  }

  check(): HistoryCheck {
    const histories = byKey(this.entries)
    const violations: Violation[] = []
    const undecidedKeys: string[] = []
    let longest = 0
    const deadlineMs = performance.now() + CHECK_MS_MAX
    for (const [key, history] of histories) {
      longest = Math.max(longest, history.length)
      if (performance.now() > deadlineMs) {
        undecidedKeys.push(key)
        continue
      }
      try {
        const unplaced = findViolation(history)
        if (unplaced) violations.push({ key, unplaced, history })
      } catch (error) {
        if (!(error instanceof UndecidedError)) throw error
        undecidedKeys.push(key)
      }
    }
    return { keyCount: histories.size, violations, undecidedKeys, longest }
  }

  /** Formats one operation: times, client, server, request and reply. */
  line(entry: Recorded): string {
    const { startMs, endMs, client, server, line, reply } = entry
    const at = (ms: number) => (ms === Infinity ? '-' : (ms - this.startMs).toFixed(3)).padStart(11)
    const heard = reply ? describeReply(reply) : line
    const tail = [heard, entry.after && '(pipelined)'].filter(Boolean).join(' ')
    return `${at(startMs)} ${at(endMs)} ${client} ${server} ${describe(entry)} -> ${tail}`
  }
}
