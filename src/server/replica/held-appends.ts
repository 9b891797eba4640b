/**
 * Holds a leader's appends while this follower compacts its log to make room for them. To Raft, the
 * network has delayed them. A dropped append would be sent again only after an election timeout.
 */

import type { Timers } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { LogMemory } from '../log/log-memory.ts'
import { entryBytes, keepEntry } from '../log/record.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'

type Append = Extract<PeerMessage, { type: 'append' }>

/** More than a leader has in flight. Further appends are repetitions, and are dropped. */
const HELD_MAX = { bytes: 20 * MIB, count: 1_024 } as const
/** Appends are delivered in steps, because their space is counted only once they reach the log. */
const STEP = { bytes: MIB / 2, intervalMs: 2 } as const
/** The longest wait for a commit, which may itself depend on an append that is held. */
const COMMIT_WAIT_MS = 500

export interface HeldAppendsOptions {
  readonly timers: Timers
  /** See `DiskAdmission` for these two. */
  readonly mustWait: () => boolean
  readonly needsCommit: () => boolean
  readonly isStopped: () => boolean
  readonly deliver: (append: Append) => void
}

export class HeldAppends {
  readonly #options: HeldAppendsOptions
  readonly #held: Append[] = []
  #bytes = 0
  /** How long the oldest append has waited for a commit alone. */
  #waitedMs = 0

  constructor(options: HeldAppendsOptions) {
    this.#options = options
  }

  get isAnyHeld(): boolean {
    return this.#held.length > 0
  }

  get #mustWait(): boolean {
    const { mustWait, needsCommit } = this.#options
    return mustWait() || (this.#waitedMs < COMMIT_WAIT_MS && needsCommit())
  }

  /** Delivers the append now or later. @param append Its bytes are valid only during the call. */
  receive(append: Append): void {
    if (!this.isAnyHeld) {
      if (append.entries.length === 0 || !this.#mustWait) return this.#options.deliver(append)
      this.#scheduleStep()
    }
    if (this.#bytes >= HELD_MAX.bytes || this.#held.length >= HELD_MAX.count) return
    const bytes = entryBytes(append.entries)
    const memory = new LogMemory(bytes)
    this.#held.push({ ...append, entries: append.entries.map((entry) => keepEntry(entry, memory)) })
    this.#bytes += bytes
  }

  #scheduleStep(): void {
    this.#options.timers.after(STEP.intervalMs, () => this.#step())
  }

  #step(): void {
    const { mustWait, isStopped, deliver } = this.#options
    if (isStopped()) return
    if (!mustWait()) this.#waitedMs += STEP.intervalMs
    const targetBytes = this.#bytes - STEP.bytes
    if (this.#mustWait) return this.#scheduleStep()
    this.#waitedMs = 0
    while (this.isAnyHeld && this.#bytes > targetBytes) {
      const append = this.#held.shift() as Append
      this.#bytes -= entryBytes(append.entries)
      deliver(append)
    }
    if (this.isAnyHeld) this.#scheduleStep()
  }
}
