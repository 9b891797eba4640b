/**
 * In cache mode, the leader acknowledges a fill before it is durable. A fill is a `set` or `add` of
 * an evictable key that is absent, so losing it is the same as evicting it.
 *
 * The reply waits only for a confirmation of this leader's term. From then on the fill is pending:
 * no read of its key may be served until it is applied, or until it is certain to be lost.
 */

import { MIB } from '../../protocol/bytes.ts'
import { acceptsHash } from '../../protocol/cluster/shard-map.ts'
import { type Command, commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { isOnceAt, type Once, readOnce } from '../../protocol/commands/session-lines.ts'
import { specAt } from '../../protocol/commands/table.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { FILL_ENTRIES_MAX } from '../keystore/cache-state.ts'
import type { EntryId } from '../raft/types.ts'
import type { Proposals } from '../requests/proposals.ts'
import type { Reader } from '../requests/reads.ts'
import type { Waiter } from '../requests/writes.ts'
import { DelayedRequests } from './delayed-requests.ts'
import type { Parts } from './parts.ts'
import { ByEntry, UnappliedKeys } from './unapplied.ts'

/** While the unapplied entries are larger or older than this, fills wait like other writes. */
const UNAPPLIED_BYTES_MAX = 4 * MIB
const UNAPPLIED_MS_MAX = 500

/** A write that consists of fills. */
export interface Fill {
  readonly waiter: Waiter
  readonly hashes: readonly number[]
  readonly once: Once | null
}

interface ProposedFill extends Fill {
  readonly id: EntryId
  /** The sequence number of its last command. */
  readonly sequence: number
}

export class Fills {
  readonly #parts: Parts
  readonly #proposals: Proposals
  readonly #unappliedKeys: UnappliedKeys
  /** The term to which the fields below belong. */
  #term = 0
  /** By the ID of a request for a read index. The IDs are negative, unlike those of reads. */
  readonly #unconfirmed = new Map<number, ProposedFill>()
  #lastId = 0
  /** The sequence numbers of unapplied fills, each with its session. */
  readonly #numbers = new ByEntry<string>()
  /** The key hashes of the pending fills, and the last entry with any of them. */
  readonly #pending = new ByEntry<number>()
  #lastIndex = 0
  readonly #followerReads = new DelayedRequests()

  constructor(parts: Parts, proposals: Proposals) {
    this.#parts = parts
    this.#proposals = proposals
    this.#unappliedKeys = new UnappliedKeys(parts)
  }

  // ---------------------------------------------------------------- writes

  /**
   * Call it just before proposing.
   * @param bytes One command, which may be numbered, or several plain sets.
   * @returns null unless the write may be acknowledged early.
   */
  recognize(bytes: Buffer, waiter: Waiter, epoch = Number.POSITIVE_INFINITY): Fill | null {
    if (!this.#parts.machine.isCacheMode || !waiter.mayBeProvisional) return null
    if (waiter.hasPinnedReads || !this.#isLogSettled) return null
    this.#forgetSettled()
    const once = isOnceAt(bytes, 0) ? readOnce(bytes, 0) : null
    const commands = bytes.subarray(once?.end ?? 0)
    if (specAt(commands)?.effect !== 'creates' || (once && !this.#willBeApplied(once))) return null
    const hashes: number[] = []
    for (const command of commandsIn(commands).map(parseCommand)) {
      const hash = hashOf(command.key)
      if (!this.#isFill(command, hash, epoch)) return null
      hashes.push(hash)
    }
    return this.#unappliedKeys.hasAny(hashes) ? null : { waiter, hashes, once }
  }

  /** Whether the applied state has this term and the latest configuration, and is not far behind. */
  get #isLogSettled(): boolean {
    const { raft, machine } = this.#parts
    const { log } = raft
    const { appliedIndex } = machine
    if (raft.role !== 'leader' || log.termAt(appliedIndex) !== raft.term) return false
    if ((log.config?.index ?? 0) > appliedIndex) return false
    if (log.lastIndex === appliedIndex) return true
    const [oldest] = log.slice(appliedIndex + 1, appliedIndex + 1, Number.POSITIVE_INFINITY)
    const isRecent = oldest !== undefined && raft.logTimeMs - oldest.timeMs <= UNAPPLIED_MS_MAX
    return isRecent && raft.unappliedBytes <= UNAPPLIED_BYTES_MAX
  }

  #isFill({ key, options }: Command, hash: number, epoch: number): boolean {
    const { machine } = this.#parts
    const { shard } = machine.config
    if (options.has('pin') || (shard && !acceptsHash(shard, hash, epoch))) return false
    return machine.items.isEvictableKey(key) && machine.look(key) === undefined
  }

  /** A predecessor that is an unapplied fill is applied whenever this write is. */
  #willBeApplied(once: Once): boolean {
    const followsFill = this.#numbers.indexOf(`${once.session} ${once.after}`) > 0
    return this.#parts.machine.sessions.isNext(followsFill ? { ...once, after: 0 } : once)
  }

  /** Call it once the write is proposed and tracked. Asks for the confirmation of the term. */
  proposed(fill: Fill, id: EntryId): void {
    const { raft, machine } = this.#parts
    if (id.index > machine.appliedIndex + FILL_ENTRIES_MAX) return
    this.#term = id.term
    const sequence = machine.sequenceOf(id.index, this.#proposals.commandCountOf(id) - 1)
    if (fill.once) this.#numbers.add(`${fill.once.session} ${fill.once.number}`, id.index)
    this.#unconfirmed.set(--this.#lastId, { ...fill, id, sequence })
    raft.readIndex(this.#lastId)
  }

  /**
   * Handles the result of a request for a read index, if a fill has made it. Results arrive in any
   * order: a renewed lease confirms new requests while older ones still wait for their round.
   */
  confirmed(readId: number): void {
    const fill = this.#unconfirmed.get(readId)
    if (!fill) return
    this.#unconfirmed.delete(readId)
    const { id, waiter, hashes, sequence: index } = fill
    if (!this.#isLeading || !this.#proposals.isAwaiting(id, waiter)) return
    for (const hash of hashes) this.#pending.add(hash, id.index)
    this.#lastIndex = Math.max(this.#lastIndex, id.index)
    this.#proposals.answerEarly(id, waiter, {
      kind: 'applied',
      reply: 'STORED',
      index,
      isProvisional: true,
    })
  }

  // ---------------------------------------------------------------- reads

  get isAnyPending(): boolean {
    if (!this.#pending.isEmpty) this.#forgetSettled()
    return !this.#pending.isEmpty
  }

  /** Whether the applied state must not be used to read this key. */
  isPending(key: string): boolean {
    return this.isAnyPending && this.#pending.indexOf(hashOf(key)) > 0
  }

  /**
   * The entry that a reader has to wait for; 0 if there is none. A reader that names no keys waits
   * for all pending fills. A former leader need not wait: it gets its read index from a later one.
   */
  indexFor({ key, keys }: Reader): number {
    if (!this.isAnyPending || !this.#isLeading) return 0
    const names = keys?.() ?? (key === undefined ? null : [key])
    if (names === null) return this.#lastIndex
    return names.reduce((index, name) => Math.max(index, this.#pending.indexOf(hashOf(name))), 0)
  }

  /** A follower treats its read index as committed, so it gets none before the pending fills are. */
  afterCommit(proceed: () => void): void {
    const mustWait = this.#isLeading && this.#lastIndex > this.#parts.raft.log.commitIndex
    if (mustWait) this.#followerReads.add(this.#lastIndex, proceed)
    else proceed()
  }

  /** Call it in each turn. @returns whether any follower's request has continued. */
  release(): boolean {
    if (this.#followerReads.isEmpty) return false
    const { commitIndex } = this.#parts.raft.log
    return this.#followerReads.release(this.#isLeading ? commitIndex : Number.POSITIVE_INFINITY)
  }

  get #isLeading(): boolean {
    const { role, term } = this.#parts.raft
    return role === 'leader' && term === this.#term
  }

  /** Once an entry of a later term is applied, every fill is either applied or lost for good. */
  #forgetSettled(): void {
    const { raft, machine } = this.#parts
    const isOver = raft.log.termAt(machine.appliedIndex) > this.#term
    const lastIndex = isOver ? Number.POSITIVE_INFINITY : machine.appliedIndex
    this.#pending.dropThrough(lastIndex)
    this.#numbers.dropThrough(lastIndex)
    if (!isOver) return
    this.#unconfirmed.clear()
    this.#lastIndex = 0
  }
}
