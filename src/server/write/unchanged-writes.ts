/**
 * Answers a write that would change nothing like a read, and logs nothing.
 *
 * The leader evaluates the write on arrival, while its log holds nothing that could alter the reply,
 * and then waits for a confirmation of the same term. A follower's first evaluation is only a guess:
 * it gets a read index, and evaluates the write again. Until then the write can still be logged
 * instead, which keeps it ahead of its connection's next logged write.
 *
 * A write without a record is not deduplicated, so a second copy could remove a newer value. Forwarded
 * writes are therefore always logged, and so are numbered writes whose sender does not accept
 * provisional replies to all writes.
 */
import { acceptsHash } from '../../protocol/cluster/shard-map.ts'
import { hashOfCommand, hasKey } from '../../protocol/commands/command-shard.ts'
import { type Command, commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { isFlushRange } from '../../protocol/commands/flush-lines.ts'
import { refusalIn } from '../../protocol/commands/refused-sets.ts'
import {
  isOnceAt,
  type Once,
  OUT_OF_ORDER,
  readOnce,
  withoutNumber,
} from '../../protocol/commands/session-lines.ts'
import { hasVerb } from '../../protocol/commands/table.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { errorLine } from '../../protocol/memcached/replies.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { isExpired } from '../keystore/expiry.ts'
import type { KeystoreItem } from '../keystore/item.ts'
import { rejectionOf } from '../keystore/rejections.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import { WHY_OBSOLETE } from '../read/leader-reads.ts'
import type { ReadPolicy } from '../read/read-policy.ts'
import { type Reads, readerOf } from '../read/reads.ts'
import type { UnappliedKeys } from '../requests/unapplied.ts'
import type { ClientState, UnchangedWrite, Waiter } from '../requests/writes.ts'
import type { Forwarder } from './forwarder.ts'
import type { Proposals } from './proposals.ts'

const NO_KEYS = () => []
/** A follower that falls behind gives the confirmation up; see leader-reads.ts. */
const NOT_FETCHED = () => 'obsolete' as const

export interface UnchangedWritesOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly policy: ReadPolicy
  readonly reads: Reads
  readonly forwarder: Forwarder
  readonly proposals: Proposals
  readonly wake: () => void
}

export class UnchangedWrites {
  readonly #options: UnchangedWritesOptions
  /** By key hash, the waiting writes for which `isGuess` holds. */
  readonly #guesses = new Map<number | null, Set<UnchangedWrite>>()

  constructor(options: UnchangedWritesOptions) {
    this.#options = options
  }

  /**
   * @param bytes A canonical command, which may be numbered.
   * @returns null unless the write certainly changes nothing, and need not be logged.
   */
  replyTo(bytes: Buffer, { client, mayBeUnlogged }: Waiter): string | null {
    if (!mayBeUnlogged) return null
    const once = isOnceAt(bytes, 0) ? readOnce(bytes, 0) : null
    const command = once ? bytes.subarray(once.end) : bytes
    if (hasVerb(command, 'set')) return null
    const predecessor = predecessorOf(bytes, client)
    return predecessor === 'refused'
      ? null
      : this.#evaluate(command, once, predecessor !== null, client)
  }

  /** Sends the reply once it is confirmed. @param bytes Valid only during the call. */
  confirm(bytes: Buffer, waiter: Waiter, reply: string, nowMs: number, deadlineMs?: number): void {
    const { forwarder, raft, reads } = this.#options
    const { client } = waiter
    forwarder.accept(waiter, nowMs, deadlineMs)
    if (isOnceAt(bytes, 0)) client.lastUnlogged = { once: readOnce(bytes, 0), fate: 'unchanged' }
    const term = raft.role === 'leader' ? raft.term : null
    const write = { command: Buffer.from(bytes), waiter, reply, term, nowMs }
    client.unchanged ??= []
    client.unchanged.push(write)
    if (isGuess(write)) {
      const hash = hashOfCommand(bytes)
      this.#guesses.set(hash, (this.#guesses.get(hash) ?? new Set<UnchangedWrite>()).add(write))
    }
    const reader = readerOf(
      (failure) => this.#settle(write, failure),
      client,
      NO_KEYS,
      0,
      NOT_FETCHED,
    )
    reads.add({ ...reader, deadlineMs: waiter.deadlineMs, isWrite: true })
  }

  /** Answers a numbered write whose predecessor has left no record. */
  refuse(bytes: Buffer, waiter: Waiter, nowMs: number): void {
    const { forwarder } = this.#options
    forwarder.accept(waiter, nowMs)
    waiter.client.lastUnlogged = { once: readOnce(bytes, 0), fate: 'refused' }
    forwarder.tell(waiter, { kind: 'applied', reply: OUT_OF_ORDER, index: 0 })
  }

  /** Logs the connection's writes that still wait for their confirmation. */
  logAll(client: ClientState): void {
    if (client.unchanged === null) return
    for (const { command, waiter, nowMs } of takeAll(client)) {
      this.#options.forwarder.write(command, waiter, nowMs, waiter.deadlineMs)
    }
  }

  /**
   * Call it before a write is logged. The waiting writes of its key could otherwise be logged after
   * it: an earlier `delete` with `noreply` would then remove its value.
   */
  logGuessesBefore(command: Buffer): void {
    if (this.#guesses.size === 0) return
    const plain = withoutNumber(command)
    const isFlush = hasVerb(plain, 'flush_all') || hasVerb(plain, 'flushed') || isFlushRange(plain)
    for (const hash of isFlush ? this.#guesses.keys() : [hashOfCommand(plain)]) {
      for (const write of this.#guesses.get(hash) ?? []) {
        const { client } = write.waiter
        if (client.unchanged?.includes(write)) this.logAll(client)
      }
    }
  }

  /** Like `logGuessesBefore`, for a batch of plain sets. */
  logGuessesBeforeSets(commands: Buffer): void {
    if (this.#guesses.size === 0) return
    for (const command of commandsIn(commands)) this.logGuessesBefore(command)
  }

  #forgetGuess(write: UnchangedWrite): void {
    const hash = hashOfCommand(write.command)
    const guesses = this.#guesses.get(hash)
    guesses?.delete(write)
    if (guesses?.size === 0) this.#guesses.delete(hash)
  }

  /** @returns null unless the write certainly changes nothing. */
  #evaluate(
    bytes: Buffer,
    once: Once | null,
    isChained: boolean,
    client: ClientState,
  ): string | null {
    const { state, policy, forwarder } = this.#options
    const { machine } = state
    if (!this.#mayEvaluate(once)) return null
    if (!hasKey(bytes, 0) || forwarder.mustFollow(client)) return null
    const command = parseCommand(bytes)
    if (policy.itemsFor(command.key) !== machine) return null
    const item = machine.look(command.key)
    const reply = replyOf(command, item)
    if (reply === null) return null
    if (once && !machine.sessions.mayGoUnrecorded(isChained ? { ...once, after: 0 } : once)) {
      return null
    }
    if (!this.#isFinal(command.key, item)) return null
    if (item) machine.items.noteUse(command.key)
    return reply
  }

  #mayEvaluate(once: Once | null): boolean {
    const { raft, unapplied, policy, proposals } = this.#options
    if (raft.role === 'leader') return unapplied.isSettled && !raft.isTransferringLeadership
    // Only the leader knows whether a copy of a numbered write is in the log.
    return !once && policy.mayPin && proposals.isIdle
  }

  /** Whether the command would find the same item, or none, if it were appended to the log now. */
  #isFinal(key: string, item: KeystoreItem | undefined): boolean {
    const { raft, unapplied, state } = this.#options
    const { machine } = state
    const { shard } = machine.config
    const hash = hashOf(key)
    if (shard && !acceptsHash(shard, hash, Number.POSITIVE_INFINITY)) return false
    const isLeader = raft.role === 'leader'
    if (isLeader && unapplied.hasAny([hash])) return false
    // A delete would find nothing, and an earlier set could then land, even after its timeout.
    if (!isLeader && this.#options.forwarder.mayWrite(hash)) return false
    if (!item) return true
    const { logTimeMs, log } = raft
    if (isExpired(item.expiresAtMs, logTimeMs) || machine.isFlushDueFor(key, logTimeMs)) {
      return false
    }
    // A follower may have applied a flush or an eviction that is committed.
    return !isLeader || machine.appliedIndex >= log.commitIndex || !unapplied.hasAnyRemoval
  }

  #settle(write: UnchangedWrite, failure: string | null): void {
    const { forwarder, wake } = this.#options
    const { client } = write.waiter
    const { unchanged } = client
    if (isGuess(write)) this.#forgetGuess(write)
    if (!unchanged?.includes(write)) return
    if (failure !== null && failure !== WHY_OBSOLETE) {
      for (const { waiter } of takeAll(client)) {
        forwarder.tell(waiter, { kind: 'notStored', why: failure })
      }
      return
    }
    const confirmed = unchanged.slice(0, unchanged.indexOf(write) + 1)
    if (failure !== null || !confirmed.every((each) => this.#holds(each))) {
      this.logAll(client)
      return wake()
    }
    unchanged.splice(0, confirmed.length)
    if (unchanged.length === 0) client.unchanged = null
    for (const { waiter, reply } of confirmed) {
      forwarder.tell(waiter, { kind: 'applied', reply, index: 0, isProvisional: true })
    }
  }

  /** Whether the reply is right, now that its confirmation has arrived. */
  #holds({ command, waiter, reply, term }: UnchangedWrite): boolean {
    const { raft } = this.#options
    // A later leader's confirmation says nothing about what this server's log lacked.
    if (term !== null || raft.role === 'leader') return raft.role === 'leader' && raft.term === term
    // If a follower's guess was wrong, or it can no longer tell, the write is forwarded.
    return this.#evaluate(command, null, false, waiter.client) === reply
  }
}

/**
 * Whether later writes of its key must not overtake it. A leader's evaluation fails only if the leader
 * changes, and a client that waits for the reply cannot tell the order.
 */
function isGuess({ term, waiter }: UnchangedWrite): boolean {
  return term === null || waiter.isUnanswered === true
}

function takeAll(client: ClientState): readonly UnchangedWrite[] {
  const { unchanged } = client
  client.unchanged = null
  client.lastUnlogged = null
  return unchanged ?? []
}

/** What became of the write that this one must follow; null unless that is known to be unlogged. */
export function predecessorOf(
  bytes: Buffer,
  { lastUnlogged }: ClientState,
): 'unchanged' | 'refused' | null {
  if (!lastUnlogged || !isOnceAt(bytes, 0)) return null
  const { session, after } = readOnce(bytes, 0)
  const isSame = lastUnlogged.once.session === session && lastUnlogged.once.number === after
  return isSame ? lastUnlogged.fate : null
}

function replyOf(command: Command, item: KeystoreItem | undefined): string | null {
  const { verb, options } = command
  const refusal = verb === 'delete' ? refusalIn(options) : null
  if (refusal) return item || options.has('evict_all') ? null : errorLine(refusal)
  return rejectionOf(command, item)?.line ?? null
}
