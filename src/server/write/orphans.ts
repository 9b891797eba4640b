/**
 * Sends a deposed leader's own writes to the next leader, if their entries are lost. A leader that is
 * cut off accepts writes for another second, and their clients must outlast the cut like any other.
 *
 * Such a write is an orphan until its entry is committed, or an applied entry of a later term shows
 * that its entry is lost. Meanwhile all later writes wait, so that none overtakes an orphan.
 */
import { commandsIn } from '../../protocol/commands/commands.ts'
import { hasVerb } from '../../protocol/commands/table.ts'
import type { LogEntry } from '../log/record.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import type { Raft } from '../raft/raft.ts'
import type { EntryId } from '../raft/types.ts'
import type { Waiter } from '../requests/writes.ts'
import type { Forwarder } from './forwarder.ts'
import type { Proposals } from './proposals.ts'

const PARTLY_APPLIED: WriteOutcome = {
  kind: 'unknown',
  why: 'leadership changed, and the next leader did not confirm all of these writes',
}

interface Orphan extends EntryId {
  readonly commands: readonly Buffer[]
  /** The position of its first command in the forwarder's order of arrival. */
  readonly number: number
}

export interface OrphansOptions {
  readonly raft: Raft<LogEntry>
  readonly forwarder: Forwarder
  readonly proposals: Proposals
  /** A router orders writes across shards, and does not expect a proposed write to return. */
  readonly isSharded: () => boolean
}

export class Orphans {
  readonly #options: OrphansOptions
  readonly #orphans = new Map<Waiter, Orphan>()
  readonly #originals = new WeakMap<Waiter, Buffer>()
  /** The term in which this server has led, until its orphans are collected. */
  #ledTerm: number | null = null

  constructor(options: OrphansOptions) {
    this.#options = options
  }

  /** The log has another command for this write, for example with a converted expiry time. */
  noteRewritten(waiter: Waiter, original: Buffer): void {
    this.#originals.set(waiter, Buffer.from(original))
  }

  /**
   * Call it in each turn, before a new write, and before entries may be replaced.
   * @param heardTerm The term of a message that Raft has not processed yet.
   */
  update(heardTerm = 0): void {
    const { raft, isSharded } = this.#options
    const ledTerm = this.#ledTerm
    this.#ledTerm = raft.role === 'leader' && heardTerm <= raft.term ? raft.term : null
    if (ledTerm !== null && this.#ledTerm === null && !isSharded()) this.#collect(ledTerm)
    if (this.#orphans.size > 0) this.#forgetCommitted()
  }

  #collect(term: number): void {
    const { raft, forwarder, proposals } = this.#options
    const { log } = raft
    // They precede all writes that the forwarder has, which may be later writes of their connections.
    let number = forwarder.firstNumber - proposals.count
    for (const entry of log.slice(log.commitIndex + 1, log.lastIndex, Number.POSITIVE_INFINITY)) {
      const waiters = entry.term === term ? proposals.waitersOf(entry) : []
      if (waiters.length === 0) continue
      const logged = commandsIn(Buffer.from(entry.body)).filter((line) => !hasVerb(line, 'by'))
      for (const { waiter, position } of waiters) {
        const original = this.#originals.get(waiter)
        const commands = original ? [original] : logged.slice(position, position + waiter.count)
        this.#orphans.set(waiter, { index: entry.index, term, commands, number })
        number += commands.length
      }
    }
    forwarder.hasOrphans = this.#orphans.size > 0
  }

  /** No write can overtake a committed entry, which a stalled disk may keep from being applied here. */
  #forgetCommitted(): void {
    const { log } = this.#options.raft
    for (const [waiter, { index, term }] of this.#orphans) {
      if (index > log.commitIndex || log.termAt(index) !== term) return
      this.#forget(waiter)
    }
  }

  #forget(waiter: Waiter): void {
    this.#orphans.delete(waiter)
    this.#options.forwarder.hasOrphans = this.#orphans.size > 0
  }

  /**
   * Call it when a proposed write has an outcome.
   * @param isLost Whether its entry will never be committed.
   * @returns whether the write is sent again, and gets another outcome.
   */
  settle(waiter: Waiter, isLost: boolean): boolean {
    const orphan = this.#orphans.size > 0 && this.#orphans.get(waiter)
    if (!orphan) return false
    const { forwarder } = this.#options
    this.#forget(waiter)
    if (!isLost) return false
    const each = perCommand(waiter)
    for (const [at, command] of orphan.commands.entries())
      forwarder.resubmit(command, each, orphan.number + at)
    return true
  }
}

/** A batch of sets is forwarded one by one, but has one outcome and one position for pinned reads. */
function perCommand(waiter: Waiter): Waiter {
  const { client, count, deadlineMs, arrivedUs } = waiter
  const outcomes: WriteOutcome[] = []
  let reachedCount = 0
  return {
    client,
    count: 1,
    deadlineMs,
    arrivedUs,
    hasPinnedReads: true,
    beforeApply: () => {
      if (reachedCount++ === 0) waiter.beforeApply?.()
    },
    done: (outcome) => {
      if (outcomes.push(outcome) < count) return
      const isWhole = reachedCount === 0 || reachedCount === count
      const isAlike = outcomes.every(({ kind }) => kind === outcome.kind)
      waiter.done(isWhole && isAlike ? outcome : PARTLY_APPLIED)
    },
  }
}
