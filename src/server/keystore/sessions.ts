/**
 * Replicated sessions for deduplicating writes: which of a sender's writes have been applied, and
 * the outcomes that the sender has not acknowledged (protocol/commands/session-lines.ts).
 *
 * A server forwards writes in numbered batches (runs). A run is applied only if it is next in its
 * session, so it takes effect once and in order, however often it is proposed. A client's
 * idempotent writes arrive through several servers, so each is applied once but in any order,
 * unless it names its predecessor. All state depends only on the log, including log time.
 */

import { MIB } from '../../protocol/bytes.ts'
import { parseCas } from '../../protocol/cas-unique.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import { KEY_MOVED_ERROR } from '../../protocol/commands/migration-lines.ts'
import {
  GAP,
  HEARD,
  IDS_PER_SHARD,
  NO_SESSION,
  type Once,
  OUT_OF_ORDER,
  type Run,
  SESSION_OVER,
} from '../../protocol/commands/session-lines.ts'
import { violated } from '../../protocol/invariant.ts'
import type { CommandReply, ItemReply } from '../../protocol/memcached/replies.ts'

export const SESSIONS_MAX = { servers: 1_000, clients: 10_000 } as const
/** How far a client's sequence number may be ahead of its last acknowledged outcome. */
export const NUMBERS_AHEAD_MAX = 10_000
/** Total for all clients. At this limit the least recently used sessions end until half remain. */
const CLIENT_OUTCOMES_MAX = 100_000
/** A session expires after this much log time without an entry. */
export const SESSION_MS = 60_000
/** Maximum time counted between two entries, so that sessions do not expire during an outage. */
export const ENTRY_GAP_MS_MAX = 5_000
/** Value bytes retained per session; further outcomes are kept without their values. */
const VALUE_BYTES_MAX = 4 * MIB
/** The same for all clients together. */
const CLIENT_VALUE_BYTES_MAX = 64 * MIB

export interface Outcome {
  readonly reply: CommandReply
  /** The command's sequence number. */
  readonly sequence: number
}

/** More than a leader can append per millisecond. */
const IDS_PER_MS = 1_000

const ALREADY_ACKNOWLEDGED = 'SERVER_ERROR outcome unknown: it was heard before'
const TOO_FAR_AHEAD = 'SERVER_ERROR not stored: its number is too far ahead of what was heard'

interface Session {
  readonly id: number
  readonly isClient: boolean
  /** The user who opened the session, if authentication is enabled. */
  readonly owner: number | undefined
  /** The last applied run; 0 for a client. Invariant: it advances by one. */
  run: number
  /** The last acknowledged sequence number (a serialized name). Later outcomes are kept. */
  heard: number
  readonly outcomes: Map<number, Outcome[]>
  /** The size of the values in `outcomes`. Invariant: 0 <= valueBytes. */
  valueBytes: number
  /** Time of the session's last entry, on `#clockMs`. */
  usedMs: number
  /** Set if a volatile cache may have applied writes of the session, whose records a restart loses. */
  volatile?: VolatileUse | undefined
}

interface VolatileUse {
  /** Whether a later term has begun. */
  isLost: boolean
  /** Whether the eviction settings have changed, so that any key may have been evictable. */
  isOfAnyKey: boolean
}

export class Sessions {
  /** The client's write that this process has applied last. It is not part of the state. */
  lastApplied: Once | null = null
  readonly #sessions = new Map<number, Session>()
  /** Log time, excluding long gaps between entries. */
  #clockMs = 0
  /** Invariant: these three totals over the clients' sessions are not negative. */
  #clientCount = 0
  #clientOutcomeCount = 0
  #clientValueBytes = 0

  get clientCount(): number {
    return this.#clientCount
  }

  get count(): number {
    return this.#sessions.size
  }

  /** Opens a server session. @returns false if the session limit is reached. */
  open(id: number): boolean {
    if (this.#sessions.size - this.#clientCount >= SESSIONS_MAX.servers) return false
    this.#addNew(id, false)
    return true
  }

  /**
   * Opens a client session. The ID includes the time so that it is unique across clusters: a client
   * may keep running while all data is deleted and the servers are recreated.
   * @param shard This shard; null in an unsharded log written by an earlier version.
   * @returns the session ID; null if the session limit is reached.
   */
  openForClient(timeMs: number, shard: ShardPosition | null, owner?: number): number | null {
    if (this.#clientCount >= SESSIONS_MAX.clients) return null
    let id = timeMs * IDS_PER_MS + (shard?.index ?? 0)
    while (this.#sessions.has(id)) id += shard ? IDS_PER_SHARD : 1
    this.#addNew(id, true, owner)
    return id
  }

  /** Records a session that a volatile cache has opened. @returns false if it cannot. */
  openAs(id: number, owner?: number): boolean {
    if (this.#clientCount >= SESSIONS_MAX.clients || this.#sessions.has(id)) return false
    this.#addNew(id, true, owner, { isLost: false, isOfAnyKey: false })
    return true
  }

  /** Sets this field for all sessions of a volatile cache. */
  markVolatile(field: keyof VolatileUse): void {
    for (const { volatile } of this.#sessions.values()) if (volatile) volatile[field] = true
  }

  /**
   * Whether this write may be a copy of one that a volatile cache applied before a restart. Its record
   * is lost, so it gets `session over` instead of taking effect twice.
   */
  mayBeLost({ session }: Once, isEvictable: () => boolean): boolean {
    const volatile = this.#sessions.get(session)?.volatile
    return volatile?.isLost === true && (volatile.isOfAnyKey || isEvictable())
  }

  #addNew(id: number, isClient: boolean, owner?: number, volatile?: VolatileUse): void {
    const fresh = { id, isClient, owner, run: 0, heard: 0, valueBytes: 0, usedMs: this.#clockMs }
    this.#add({ ...fresh, outcomes: new Map(), volatile })
  }

  #add(session: Session): void {
    this.#sessions.set(session.id, session)
    if (!session.isClient) return
    this.#clientCount++
    this.#clientOutcomeCount += session.outcomes.size
    this.#clientValueBytes += session.valueBytes
  }

  /** Advances the session clock by elapsed log time. */
  pass(ms: number): void {
    this.#clockMs += Math.min(ms, ENTRY_GAP_MS_MAX)
  }

  /** Ends idle sessions. */
  expire(): void {
    for (const session of this.#sessions.values()) {
      if (this.#clockMs - session.usedMs > SESSION_MS) this.#end(session)
    }
  }

  #end({ id, isClient, outcomes, valueBytes }: Session): void {
    this.#sessions.delete(id)
    if (!isClient) return
    this.#clientCount--
    this.#clientOutcomeCount -= outcomes.size
    this.#clientValueBytes -= valueBytes
    const clientCount = this.#clientCount
    const outcomeCount = this.#clientOutcomeCount
    const bytes = this.#clientValueBytes
    if (clientCount < 0 || outcomeCount < 0 || bytes < 0) {
      violated('a session total is negative', { id, clientCount, outcomeCount, bytes })
    }
  }

  #endIdleClients(): void {
    const ofClients = [...this.#sessions.values()].filter(({ isClient }) => isClient)
    for (const session of ofClients.sort((a, b) => a.usedMs - b.usedMs || a.id - b.id)) {
      if (this.#clientOutcomeCount <= CLIENT_OUTCOMES_MAX / 2) return
      this.#end(session)
    }
  }

  /**
   * Starts the next run in the log.
   * @returns for a new run, the array that collects its outcomes; otherwise its earlier outcomes,
   *   or an error reply.
   */
  begin(run: Run): { readonly isNew: boolean; readonly outcomes: Outcome[] | string } {
    const session = this.#sessions.get(run.session)
    if (!session || session.isClient) return { isNew: false, outcomes: NO_SESSION }
    session.usedMs = this.#clockMs
    // Only applied runs have outcomes, whatever number a faulty sender acknowledges.
    const last = Math.min(run.heard, session.run)
    for (let heard = session.heard + 1; heard <= last; heard++) this.#forget(session, heard)
    session.heard = Math.max(session.heard, run.heard)
    if (run.run > session.run + 1) return { isNew: false, outcomes: GAP }
    if (run.run <= session.run) {
      return { isNew: false, outcomes: session.outcomes.get(run.run) ?? HEARD }
    }
    const outcomes: Outcome[] = []
    if (run.count > 0) {
      session.run = run.run
      session.outcomes.set(run.run, outcomes)
    }
    return { isNew: true, outcomes }
  }

  /** Records an outcome. The reply's value must not change afterwards. */
  note(id: number, outcomes: Outcome[], reply: CommandReply, sequence: number): void {
    const valueBytes = reply.item?.value?.length ?? 0
    const session = this.#sessions.get(id)
    if (valueBytes === 0 || !session || !reply.item) {
      outcomes.push({ reply, sequence })
    } else if (this.#hasRoomFor(session, valueBytes)) {
      this.#countValue(session, valueBytes)
      outcomes.push({ reply, sequence })
    } else
      outcomes.push({ reply: { ...reply, item: { ...reply.item, value: undefined } }, sequence })
  }

  #hasRoomFor({ isClient, valueBytes }: Session, bytes: number): boolean {
    if (isClient && this.#clientValueBytes + bytes > CLIENT_VALUE_BYTES_MAX) return false
    return valueBytes + bytes <= VALUE_BYTES_MAX
  }

  #countValue(session: Session, bytes: number): void {
    session.valueBytes += bytes
    if (session.isClient) this.#clientValueBytes += bytes
    const { id, valueBytes } = session
    if (valueBytes < 0) violated("a session's size is negative", { id, valueBytes })
  }

  /**
   * Starts the next idempotent client write in the log.
   * @returns null if it must be applied; otherwise its earlier outcome or an error reply.
   */
  beginOnce({ session: id, number, heard, after, owner }: Once): Outcome | string | null {
    if (this.#clientOutcomeCount >= CLIENT_OUTCOMES_MAX) this.#endIdleClients()
    const session = this.#sessions.get(id)
    if (!session?.isClient) return SESSION_OVER
    if (owner !== undefined && owner !== session.owner) return SESSION_OVER
    session.usedMs = this.#clockMs
    if (heard > session.heard) {
      session.heard = heard
      // Outcomes are nearly sorted. One stored after a newer one is dropped together with it.
      for (const known of session.outcomes.keys()) {
        if (known > heard) break
        this.#forget(session, known)
        this.#clientOutcomeCount--
      }
    }
    const [known] = session.outcomes.get(number) ?? []
    if (known) return known
    if (number <= session.heard) return ALREADY_ACKNOWLEDGED
    if (number > session.heard + NUMBERS_AHEAD_MAX) return TOO_FAR_AHEAD
    return isInOrder(session, after) ? null : OUT_OF_ORDER
  }

  /** Whether `beginOnce` would let this write be applied. It changes nothing. */
  isNext({ session: id, number, heard, after, owner }: Once): boolean {
    const session = this.#sessions.get(id)
    if (!session?.isClient || (owner !== undefined && owner !== session.owner)) return false
    if (session.volatile?.isLost) return false
    const ahead = number - Math.max(heard, session.heard)
    const isNew = ahead > 0 && ahead <= NUMBERS_AHEAD_MAX && !session.outcomes.has(number)
    // An acknowledged predecessor is forgotten before the order is checked.
    return isNew && (!after || after > heard) && isInOrder(session, after)
  }

  /** Like `isNext`, for a write that would not be logged, and so would not keep its session alive. */
  mayGoUnrecorded(once: Once): boolean {
    const usedMs = this.#sessions.get(once.session)?.usedMs ?? 0
    return this.isNext(once) && this.#clockMs - usedMs < SESSION_MS / 2
  }

  noteOnce(once: Once, outcome: Outcome): void {
    const { session: id, number } = once
    this.lastApplied = once
    const outcomes: Outcome[] = outcome.reply.item?.value ? [] : [outcome]
    if (outcomes.length === 0) this.note(id, outcomes, outcome.reply, outcome.sequence)
    this.#sessions.get(id)?.outcomes.set(number, outcomes)
    this.#clientOutcomeCount++
  }

  /** Whether a client's write is already applied, so that logging it again stores no new data. */
  isApplied({ session, number }: Once): boolean {
    return this.outcomesOf(session, number) !== undefined
  }

  /** Whether a client's write is applied or acknowledged. */
  hasSeen({ session: id, number }: Once): boolean {
    const session = this.#sessions.get(id)
    return session !== undefined && (number <= session.heard || session.outcomes.has(number))
  }

  has(id: number): boolean {
    return this.#sessions.has(id)
  }

  /** The last applied run; 0 if there is none. */
  runOf(id: number): number {
    return this.#sessions.get(id)?.run ?? 0
  }

  /** The outcomes of a run; undefined if they are not stored. */
  outcomesOf(id: number, run: number): readonly Outcome[] | undefined {
    return this.#sessions.get(id)?.outcomes.get(run)
  }

  #forget(session: Session, run: number): void {
    for (const { reply } of session.outcomes.get(run) ?? []) {
      this.#countValue(session, -(reply.item?.value?.length ?? 0))
    }
    session.outcomes.delete(run)
  }

  // ---------------------------------------------------------------- in keystore files

  /** Yields each session's ID and its JSON encoding. */
  *encoded(): Generator<readonly [id: string, text: string]> {
    for (const session of this.#sessions.values()) {
      const { id, isClient, owner, run, heard, usedMs, outcomes, volatile } = session
      const kept = [...outcomes].map(([number, of]) => {
        return [number, of.map(({ reply, sequence }) => [sequence, encodeReply(reply)])]
      })
      const idleMs = this.#clockMs - usedMs
      const fields = { ...(isClient && { isClient }), owner, run, heard, idleMs, outcomes: kept }
      yield [String(id), JSON.stringify({ ...fields, volatile })]
    }
  }

  restore(id: string, text: string): void {
    const { isClient = false, ...fields } = JSON.parse(text) as EncodedSession
    const { owner, run, heard, idleMs, volatile } = fields
    const usedMs = this.#clockMs - idleMs
    const outcomes = new Map<number, Outcome[]>()
    let valueBytes = 0
    for (const [number, of] of fields.outcomes) {
      const list = of.map(([sequence, reply]) => ({ sequence, reply: decodeReply(reply) }))
      for (const { reply } of list) valueBytes += reply.item?.value?.length ?? 0
      outcomes.set(number, list)
    }
    this.#add({
      id: Number(id),
      isClient,
      owner,
      run,
      heard,
      usedMs,
      valueBytes,
      outcomes,
      volatile,
    })
  }
}

/** Whether the write numbered `after`, if there is one, has been applied. */
function isInOrder({ outcomes }: Session, after: number | undefined): boolean {
  if (!after) return true
  // A write whose key had migrated has an outcome, but is still to be applied by another shard.
  const [before] = outcomes.get(after) ?? []
  return before !== undefined && before.reply.line !== KEY_MOVED_ERROR
}

interface EncodedSession {
  readonly isClient?: boolean
  readonly owner?: number
  readonly run: number
  readonly heard: number
  readonly idleMs: number
  readonly volatile?: VolatileUse
  readonly outcomes: readonly (readonly [
    number: number,
    of: readonly (readonly [sequence: number, reply: EncodedReply])[],
  ])[]
}

/** JSON cannot represent raw bytes or 64-bit CAS uniques, so both are encoded as strings. */
type EncodedReply =
  | string
  | {
      readonly line: string
      readonly item: Omit<ItemReply, 'casUnique' | 'value'> & {
        readonly casUnique: string
        readonly value?: string | undefined
      }
    }

function encodeReply({ line, item }: CommandReply): EncodedReply {
  if (!item) return line
  const { casUnique, value } = item
  return {
    line,
    item: { ...item, casUnique: String(casUnique), value: value?.toString('base64') },
  }
}

function decodeReply(encoded: EncodedReply): CommandReply {
  if (typeof encoded === 'string') return { line: encoded }
  const { line, item } = encoded
  const value = item.value === undefined ? undefined : Buffer.from(item.value, 'base64')
  return { line, item: { ...item, casUnique: parseCas(item.casUnique) ?? 0, value } }
}
