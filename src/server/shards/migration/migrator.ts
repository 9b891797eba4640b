/**
 * Runs on a shard's leader and carries out the migration steps that planner.ts decides: it logs
 * ownership changes and pulls items from source shards. A new leader can rebuild all of its state.
 */

import type { Io, Timer } from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import { type BackoffRange, retryDelayMs } from '../../../protocol/backoff.ts'
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import { type HashRange, overlap } from '../../../protocol/cluster/hash-ranges.ts'
import { settingsOf, withPortableReads } from '../../../protocol/cluster/settings.ts'
import { initialSettings, isUnused } from '../../../protocol/cluster/shard-map.ts'
import type { OutgoingMigration, ShardState } from '../../../protocol/cluster/shard-state.ts'
import { commandEnd, GROUP_COMMANDS_MAX } from '../../../protocol/commands/commands.ts'
import {
  isKnownMigrationLine,
  loadLine,
  WIPED_MAX,
  wipeLine,
} from '../../../protocol/commands/migration-lines.ts'
import { RELATIVE_EXPTIME_MAX } from '../../../protocol/numbers.ts'
import { millisecondsLeft } from '../../keystore/expiry.ts'
import type { PeerMessage, Pull, PullResp } from '../../peers/peer-messages.ts'
import { type PendingRequest, PendingRequests } from '../../peers/pending-requests.ts'
import type { ServerId } from '../../raft/types.ts'
import { readerOf } from '../../read/reads.ts'
import type { Replica } from '../../replica/replica.ts'
import type { MemoryReport } from './memory-check.ts'
import {
  type KnownShard,
  nextStep,
  type Offer,
  outcomeOf,
  type Step,
  withDeclined,
  withImported,
} from './planner.ts'
import type { Cancellation } from './reshard.ts'
import { type BatchSize, Throttle } from './throttle.ts'
import { assertTransition } from './transition.ts'

/** Delay before a refused pull is retried. */
const RETRY_MS = 50
/** How long a pull may be silent before another server is tried. Doubles with each attempt. */
const TIMEOUT: BackoffRange = { firstMs: 500, maxMs: 4_000 }
/** How many items are deleted before waiting for the deletions to be applied. */
const WIPED_AT_ONCE = 4 * WIPED_MAX
/** How often to check whether they have been applied. */
const APPLIED_MS = 5
/** The state of an unsharded cluster. */
const UNSHARDED: ShardState = { index: 0, count: 1 }
/** Size limit of one pull response; the last item may exceed it. */
const PART_BYTES = 512 * 1024
const PART_LOOKS = 256
/** Size limit for the commands of one log entry. */
const ENTRY_BYTES = 16 * 1024
/** How long a shard that declined a batch is offered no other. */
const DECLINED_MS = 10_000
/**
 * How long a shard outlives its last key if clients have sessions: the library's default timeout.
 * Sessions do not migrate, so no other shard could answer a retry.
 */
const SESSIONS_MS = 5_000

export interface MigratorOptions {
  readonly io: Io
  readonly logger: Logger
  readonly self: ServerId
  readonly replica: Replica
  readonly group: string
  /** The other shards, by index; null if unknown. */
  readonly others: () => readonly (KnownShard | null)[]
  /** Known groups whose index is beyond the shard count. */
  readonly surplus: () => readonly KnownShard[]
  readonly unlisted: () => ShardState | null
  /** Whether a group has enough voters to receive keys. */
  readonly isReadyForKeys: (group: string) => boolean
  readonly memoryOf: (shard: number) => MemoryReport
  readonly membersOf: (group: string) => readonly ServerId[]
  readonly send: (message: PeerMessage) => boolean
  readonly flush: () => void
}

/** A batch that is being imported into this shard. */
interface Import extends Offer {
  /** The last key received. */
  after: string | null
  /** Upper bound of the source's command sequence numbers; null until all items have arrived. */
  lastSequence: number | null
  /** This shard ran out of memory or disk space. */
  isDeclined: boolean
  /** The number of pulls since the last successful response. */
  askedCount: number
}

export class Migrator {
  readonly #options: MigratorOptions
  readonly throttle = new Throttle()
  /** The last plan that this server logged to cancel an impossible growth. */
  cancellation: Cancellation | null = null
  #pauseTimer: Timer | null = null
  /** The term of the last poll as leader. */
  #term = 0
  /** At most one for each source group. A response names the migration instead of an ID. */
  readonly #imports = new PendingRequests<Import>(0)
  /** Until this entry is applied, the set of items to delete is unknown. */
  #loggedIndex = 0
  /** The newest `flush_all` that was logged here to catch up with another shard. */
  #flushed = 0
  /** When this shard last owned keys, or when this server became leader. */
  #ownedMs = 0
  /** For each shard that declined a batch, when it may be offered the next one. */
  readonly #declined = new Map<string, number>()

  constructor(options: MigratorOptions) {
    this.#options = options
  }

  stop(): void {
    this.#pauseTimer?.cancel()
  }

  /** Call periodically, and after a configuration change or a gossip update. */
  poll(): void {
    const { replica, io } = this.#options
    const { raft } = replica
    if (raft.role !== 'leader') return
    if (raft.term !== this.#term) {
      this.#term = raft.term
      this.#imports.takeAll()
      this.#flushed = 0
      this.#loggedIndex = 0
      this.#ownedMs = io.clock.monotonicMs()
    }
    const { log } = raft
    const isSettled = log.termAt(replica.machine.appliedIndex) === raft.term
    if (!isSettled || (log.config?.index ?? 0) > replica.machine.appliedIndex) return
    const others = this.#options.others()
    // A new group has nothing to flush. With one voter it rejects commands, but must log the plan.
    const isNew = isUnused(replica.machine.config.shard)
    const flush = Math.max(...others.map((other) => other?.flush ?? 0))
    if (!this.#flushUpTo(flush) && !isNew) return
    const step = this.#nextStep(others)
    if (step?.kind === 'take') this.#import(step.offers)
    else if (step?.kind === 'cancel') this.#cancel(step.state, step.why)
    else if (step) this.#change(step.state, step.gone)
  }

  #cancel(shard: ShardState, why: string): void {
    const { replica, logger } = this.#options
    if (!replica.admin.changeConfig({ ...replica.raft.config, shard })) return
    this.cancellation = { number: shard.moves?.plan?.number ?? 0, why }
    logger.warn({}, `resharding is cancelled: ${why}`)
  }

  /**
   * Logs a `flush_all` that another shard has applied and that this shard missed or lost in a
   * recovery, without waiting for a migration. Returns false if the proposal is refused.
   */
  #flushUpTo(flush: number): boolean {
    const { replica } = this.#options
    if (flush <= Math.max(replica.machine.flushes.done, this.#flushed)) return true
    if (!replica.proposeInternal(flushLine(0, flush), 1)) return false
    this.#flushed = flush
    return true
  }

  #nextStep(others: readonly (KnownShard | null)[]): Step | null {
    const { replica, group, io } = this.#options
    const { config, items, appliedSequence: lastSequence } = replica.machine
    const { shard: own = UNSHARDED } = config
    const settings = withPortableReads(settingsOf(config))
    const nowMs = io.clock.monotonicMs()
    if (own.moves?.ranges.length !== 0) this.#ownedMs = nowMs
    const outgoing = own.moves?.gift
    if (outgoing && outcomeOf(outgoing, group, others)) this.throttle.batchFinished(nowMs)
    const pauseMs = this.throttle.nextMs - nowMs
    if (pauseMs > 0) this.#pollAfter(pauseMs)
    return nextStep({
      own,
      group,
      settings,
      others,
      surplus: this.#options.surplus(),
      unlisted: this.#options.unlisted(),
      lastSequence,
      wallMs: io.clock.wallMs(),
      itemCount: items.count,
      itemBytes: items.bytes,
      batchSize: this.throttle.size,
      fits: (range, size) => this.#fits(range, size),
      hasRetries: replica.machine.sessions.clientCount > 0 && nowMs < this.#ownedMs + SESSIONS_MS,
      memoryOf: this.#options.memoryOf,
      mayMigrateTo: (to) =>
        pauseMs <= 0 &&
        nowMs >= (this.#declined.get(originOf(to)) ?? 0) &&
        this.#options.isReadyForKeys(to),
    })
  }

  #pollAfter(ms: number): void {
    this.#pauseTimer ??= this.#options.io.timers.after(Math.ceil(ms), () => {
      this.#pauseTimer = null
      this.poll()
    })
  }

  #fits(range: HashRange, { count, bytes }: BatchSize): boolean {
    const found = this.#options.replica.machine.items.itemsAfter(null, count + 1, range)
    const foundBytes = found.reduce((sum, [key, { value }]) => sum + key.length + value.length, 0)
    return found.length <= 1 || (found.length <= count && foundBytes <= bytes)
  }

  /** @param gone Ranges whose items must be deleted first. */
  #change(shard: ShardState, gone: readonly HashRange[]): void {
    const { replica, io } = this.#options
    const before = replica.machine.config.shard
    assertTransition(before ?? UNSHARDED, shard)
    for (const { id, request } of this.#imports) {
      if (gone.some((range) => overlap(range, request.outgoing.range))) this.#imports.take(id)
    }
    if (gone.length > 0 && !this.#wipe(gone)) return
    const settings = before ? initialSettings(before, shard) : {}
    if (!replica.admin.changeConfig({ ...replica.raft.config, ...settings, shard })) return
    const nowMs = io.clock.monotonicMs()
    const [previous, next] = [before?.moves?.gift, shard.moves?.gift]
    if (next && next.id !== previous?.id) this.throttle.batchStarted(nowMs)
    if (previous && !next && gone.length === 0) this.#declined.set(previous.to, nowMs + DECLINED_MS)
  }

  /** Returns whether the log now deletes all items in the ranges. If not, it polls again soon. */
  #wipe(ranges: readonly HashRange[]): boolean {
    const { machine } = this.#options.replica
    if (machine.appliedIndex < this.#loggedIndex) {
      this.#pollAfter(APPLIED_MS)
      return false
    }
    for (const range of ranges) {
      const count = machine.items.keysIn(range, WIPED_AT_ONCE).length
      for (let left = count; left > 0; left -= WIPED_MAX) {
        if (!this.#logLines(wipeLine(range), 1)) return false
      }
      if (count === WIPED_AT_ONCE) return this.#wipe(ranges)
    }
    return true
  }

  #logLines(lines: Buffer, count: number): boolean {
    const { replica } = this.#options
    if (!replica.proposeInternal(lines, count)) return false
    this.#loggedIndex = replica.raft.log.lastIndex
    return true
  }

  // ---------------------------------------------------------------- as the target

  #import(offers: readonly Offer[]): void {
    const nowMs = this.#options.io.clock.monotonicMs()
    const imports = offers.flatMap((offer) => this.#importOf(offer) ?? [])
    for (const pull of imports) {
      if (!isComplete(pull.request) && nowMs >= pull.dueMs) this.#ask(pull, nowMs)
    }
    // Only one configuration change at a time: finish the batch that has waited longest.
    const next = [...this.#imports].find(
      (each) => isComplete(each.request) && imports.includes(each),
    )
    if (next && this.#finish(next.request)) this.#imports.take(next.id)
  }

  /** Returns null if the import cannot start yet. */
  #importOf({ outgoing, from }: Offer): PendingRequest<Import> | null {
    const known = this.#importFrom(from.group)
    if (known?.request.outgoing.id === outgoing.id) return known
    // An earlier leader may have imported some of the items.
    if (!this.#wipe([outgoing.range])) return null
    if (known) this.#imports.take(known.id)
    const nothing = { after: null, lastSequence: null, isDeclined: false, askedCount: 0 }
    return this.#imports.add({ outgoing, from, ...nothing }, null, 0)
  }

  #importFrom(group: string): PendingRequest<Import> | undefined {
    return [...this.#imports].find(({ request }) => request.from.group === group)
  }

  #ask(pull: PendingRequest<Import>, nowMs: number): void {
    const { self, others, membersOf, send, flush } = this.#options
    const { outgoing, from, after, askedCount } = pull.request
    const leader = others().find((other) => other?.group === from.group)?.leader
    const members = membersOf(from.group)
    // Stay with a server that has responded.
    const next = members[(members.indexOf(pull.to ?? '') + 1) % members.length]
    const to = askedCount === 0 ? (pull.to ?? leader ?? next) : next
    if (to === undefined) return
    const isSent = send({ type: 'pull', from: self, to, gift: outgoing.id, after })
    const timeoutMs = retryDelayMs(TIMEOUT, askedCount)
    this.#imports.sendAgain(pull, to, isSent ? nowMs + timeoutMs : 0)
    pull.request.askedCount++
    flush()
  }

  /** A long message from `id` is still arriving. */
  receiving(id: ServerId): void {
    this.#imports.postpone(id, this.#options.io.clock.monotonicMs() + TIMEOUT.firstMs)
  }

  /** Server `id` will not respond to the pending pull. */
  lost(id: ServerId): void {
    this.#imports.expedite(id, this.#options.io.clock.monotonicMs() + RETRY_MS)
  }

  receive(answer: PullResp): void {
    const { from, after, failure, last, place: lastSequence } = answer
    const pull = this.#importFrom(answer.giver)
    if (!pull) return
    const incoming = pull.request
    const { replica, io } = this.#options
    if (incoming.outgoing.id !== answer.gift || incoming.after !== after) return
    if (isComplete(incoming)) return
    if (replica.raft.role !== 'leader' || replica.raft.term !== this.#term) return
    if (failure !== null) return this.lost(from)
    // Under older settings, this shard could evict a key that the source keeps.
    if (!replica.admin.adoptEviction(answer.eviction)) return this.lost(from)
    if (!this.#log(incoming, answer)) return
    incoming.after = last
    pull.to = from
    incoming.askedCount = 0
    if (last === null) incoming.lastSequence = lastSequence
    if (isComplete(incoming)) this.poll()
    else this.#ask(pull, io.clock.monotonicMs())
  }

  /** Returns false if a proposal was refused; the items are then pulled again. */
  #log(incoming: Import, { lines, flush, nextFlush, nextFlushMs }: PullResp): boolean {
    const { replica } = this.#options
    const entries = entriesOf(lines)
    if (entries === null || !this.#flushUpTo(flush)) return false
    const { done, next } = replica.machine.flushes
    if (nextFlush > Math.max(done, next)) {
      const exptime = exptimeIn(nextFlushMs, replica.raft.logTimeMs)
      if (!replica.proposeInternal(flushLine(exptime, nextFlush), 1)) return false
    }
    for (const { part, count } of entries) {
      incoming.isDeclined = !replica.proposer.hasRoomFor(part, count)
      if (incoming.isDeclined) return true
      if (!this.#logLines(part, count)) return false
    }
    return true
  }

  /** Logs the outcome of an import. Returns false if that is refused; the next poll retries. */
  #finish({ outgoing, from, lastSequence, isDeclined }: Import): boolean {
    const { replica } = this.#options
    const { config, log } = replica.raft
    const { shard: own = UNSHARDED } = config
    if (isDeclined && !this.#wipe([outgoing.range])) return false
    const { firstPlace = 0 } = own.moves ?? {}
    const next = Math.max(firstPlace, (lastSequence ?? 0) - log.lastIndex * GROUP_COMMANDS_MAX)
    const shard = isDeclined
      ? withDeclined(own, outgoing, from)
      : withImported(own, outgoing, from, next)
    assertTransition(own, shard)
    return replica.admin.changeConfig({ ...config, shard })
  }

  // ---------------------------------------------------------------- as the source

  /** Serves a pull from the target shard, once all committed entries are applied here. */
  answer({ from, gift: id, after }: Pull): void {
    const { replica, self, send, flush, group } = this.#options
    const head = { type: 'pullResp', from: self, to: from, giver: group, gift: id, after } as const
    const respond = (why: string | null) => {
      const { machine } = replica
      const { flushes, appliedSequence: lastSequence } = machine
      const outgoing = machine.config.shard?.moves?.gift
      const failure = why ?? (outgoing?.id === id ? null : 'this hash range is not being migrated')
      const part = failure === null && outgoing ? this.#partOf(outgoing, after) : NO_PART
      const nextFlushMs = Math.max(0, Math.ceil(machine.flushAtMs - replica.raft.logTimeMs))
      send({
        ...head,
        failure,
        ...part,
        flush: flushes.done,
        nextFlush: machine.flushAtMs === 0 ? 0 : flushes.next,
        nextFlushMs,
        place: lastSequence,
        eviction: machine.config.eviction,
      })
      flush()
    }
    if (replica.canReadNow('shard')) respond(null)
    else replica.barrier(readerOf(respond))
  }

  #partOf({ range }: OutgoingMigration, after: string | null): Pick<PullResp, 'last' | 'lines'> {
    const { machine, raft } = this.#options.replica
    const { items, last } = machine.itemsAfter(after, PART_LOOKS, range)
    const lines: Buffer[] = []
    let bytes = 0
    for (const [key, { flags, expiresAtMs, casUnique, marks, value }] of items) {
      const leftMs = millisecondsLeft(expiresAtMs, raft.logTimeMs)
      const flush = machine.flushes.done
      const line = loadLine({ key, flags, leftMs, casUnique, marks, flush, value })
      bytes += line.length
      lines.push(line)
      if (bytes >= PART_BYTES) return { last: key, lines: Buffer.concat(lines) }
    }
    return { last, lines: Buffer.concat(lines) }
  }
}

function isComplete({ isDeclined, lastSequence }: Import): boolean {
  return isDeclined || lastSequence !== null
}

function flushLine(exptime: number, number: number): Buffer {
  return Buffer.from(`flush_all ${exptime} ${number}\r\n`)
}

/** Returns an exptime that expires after `ms`, or up to a second later. */
function exptimeIn(ms: number, logTimeMs: number): number {
  const seconds = Math.max(1, Math.ceil(ms / 1_000))
  return seconds <= RELATIVE_EXPTIME_MAX ? seconds : Math.ceil((logTimeMs + ms) / 1_000)
}

const NO_PART = { last: null, lines: Buffer.alloc(0) }

interface EntryPart {
  readonly part: Buffer
  readonly count: number
}

/** Splits migration commands into log entries. Returns null if there is any other command. */
function entriesOf(lines: Buffer): EntryPart[] | null {
  const parts: EntryPart[] = []
  let start = 0
  let count = 0
  let end = 0
  while (end < lines.length) {
    const next = commandEnd(lines, end, lines.length)
    if (next === -1 || !isKnownMigrationLine(lines.subarray(end, next))) return null
    const isFull = count === GROUP_COMMANDS_MAX || next - start > ENTRY_BYTES
    if (count > 0 && isFull) {
      parts.push({ part: lines.subarray(start, end), count })
      start = end
      count = 0
    }
    count++
    end = next
  }
  if (count > 0) parts.push({ part: lines.subarray(start, end), count })
  return parts
}
