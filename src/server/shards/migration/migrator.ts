/**
 * Moves keys between shards, as the leader of one of them. What is to happen next is decided in moving.ts.
 *
 * In: what is known of the other shards, and their answers. Out: entries of this shard's log, and questions
 * for items that come here. Nothing is kept that a later leader could not find out again.
 */
import type { Io, Timer } from '../../../io/io.ts'
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import { type HashRange, overlap } from '../../../protocol/cluster/hash-ranges.ts'
import { firstSettings, type Gift, type ShardState } from '../../../protocol/cluster/shard-map.ts'
import { commandEnd, GROUP_COMMANDS_MAX } from '../../../protocol/commands/commands.ts'
import {
  isKnownMovingLine,
  loadLine,
  WIPED_MAX,
  wipeLine,
} from '../../../protocol/commands/migration-lines.ts'
import { RELATIVE_EXPTIME_MAX } from '../../../protocol/numbers.ts'
import type { PeerMessage, Pull, PullResp } from '../../peers/peer-messages.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { readerOf } from '../../requests/reads.ts'
import {
  type KnownShard,
  nextStep,
  type Offer,
  outcomeOf,
  type Step,
  withGift,
  withoutGift,
} from './planner.ts'
import { Pace, type PieceSize } from './throttle.ts'

/** After a refusal the items are asked for again after so long. */
const RETRY_MS = 50
/** Without any part of an answer for so long another server is asked; each time for twice as long. */
const PATIENCE_MS = 500
const PATIENCE_MS_MAX = 4_000
/** So many items are removed before the log has to have applied that. */
const WIPED_AT_ONCE = 4 * WIPED_MAX
/** How soon it is looked whether the log has. */
const APPLIED_MS = 5
/** The state of a cluster that is not divided. */
const ALONE: ShardState = { index: 0, count: 1 }
/** One answer has so much at most, but for a single item. */
const PART_BYTES = 512 * 1024
const PART_LOOKS = 256
/** The commands of one entry. */
const ENTRY_BYTES = 16 * 1024
/** A shard that had no room gets nothing for so long. */
const DECLINED_MS = 10_000
/** Servers that change shards are members of none for a moment. So only after this time there are too few. */
const FEW_MS = 3_000

export interface MoverOptions {
  readonly io: Io
  readonly self: ServerId
  readonly node: Replica
  readonly group: string
  /** What is known of all other shards; null for one that nothing is known of. */
  readonly others: () => readonly (KnownShard | null)[]
  /** Groups that are heard of, and have no place among these. */
  readonly surplus: () => readonly KnownShard[]
  readonly ended: () => ShardState | null
  /** Of all shards. */
  readonly serverCount: () => number
  readonly membersOf: (group: string) => readonly ServerId[]
  readonly send: (message: PeerMessage) => number | null
  readonly flush: () => void
}

/** A gift whose items are on their way here. */
interface Taking extends Offer {
  /** The last key that came. */
  after: string | null
  /** The highest place that any command there can have had; null until all items have come. */
  place: number | null
  /** There was no room for more. */
  isDeclined: boolean
  /** Who was asked last, and how many did not answer or refused. */
  asked: ServerId | null
  askedCount: number
  askAgainMs: number
}

export class Mover {
  readonly #options: MoverOptions
  readonly pace = new Pace()
  #pauseTimer: Timer | null = null
  /** The term in which this server has looked last, as the leader. */
  #term = 0
  /** By the groups that give them. */
  readonly #takings = new Map<string, Taking>()
  /** Until this entry is applied it is not known which items there are to be removed. */
  #loggedIndex = 0
  /** The newest `flush_all` that was logged here as another shard had carried it out. */
  #flushed = 0
  /** When there were servers enough for three a shard, or this server began to lead. */
  #enoughMs = 0
  /** Until when shards get nothing, as they had no room. */
  readonly #declined = new Map<string, number>()

  constructor(options: MoverOptions) {
    this.#options = options
  }

  stop(): void {
    this.#pauseTimer?.cancel()
  }

  /** To be called often, and when there is another configuration, or news of other shards. */
  look(): void {
    const { node, io } = this.#options
    const { raft } = node
    if (raft.role !== 'leader') return
    if (raft.term !== this.#term) {
      this.#term = raft.term
      this.#takings.clear()
      this.#flushed = 0
      this.#loggedIndex = 0
      this.#enoughMs = io.clock.monotonicMs()
    }
    const { log } = raft
    const isSettled = log.termAt(node.machine.appliedIndex) === raft.term
    if (!isSettled || (log.config?.index ?? 0) > node.machine.appliedIndex) return
    const others = this.#options.others()
    // A new group has nothing to flush. With one voter it takes no commands, and has to log the plan all the same.
    const isNew = node.machine.config.shard?.moves?.had.length === 0
    const flush = Math.max(...others.map((other) => other?.flush ?? 0))
    if (!this.#flushUpTo(flush) && !isNew) return
    const step = this.#nextStep(others)
    if (step?.kind === 'take') this.#take(step.offers)
    else if (step) this.#change(step.state, step.gone)
  }

  /**
   * Carries out a `flush_all` that another shard has, and that did not reach this one or was lost in a recovery.
   * That is done now, and not when keys move some day.
   * @returns false if the log takes nothing now.
   */
  #flushUpTo(flush: number): boolean {
    const { node } = this.#options
    if (flush <= Math.max(node.machine.flushes.done, this.#flushed)) return true
    if (!node.logMoving(flushLine(0, flush), 1)) return false
    this.#flushed = flush
    return true
  }

  #nextStep(others: readonly (KnownShard | null)[]): Step | null {
    const { node, group, io } = this.#options
    const { config, items, appliedPlace: place } = node.machine
    const { shard: own = ALONE, itemSizeMax, reads } = config
    const settings = { ...(itemSizeMax && { itemSizeMax }), ...(reads && { reads }) }
    const nowMs = io.clock.monotonicMs()
    const gift = own.moves?.gift
    if (gift && outcomeOf(gift, group, others)) this.pace.arrived(nowMs)
    const pauseMs = this.pace.nextMs - nowMs
    if (pauseMs > 0) this.#lookAfter(pauseMs)
    return nextStep({
      own,
      group,
      settings,
      others,
      surplus: this.#options.surplus(),
      ended: this.#options.ended(),
      place,
      wallMs: io.clock.wallMs(),
      itemCount: items.count,
      itemBytes: items.bytes,
      pieceSize: this.pace.size,
      fits: (range, size) => this.#fits(range, size),
      votersMin: this.#votersMin(own, nowMs),
      mayGive: (to) => pauseMs <= 0 && nowMs >= (this.#declined.get(originOf(to)) ?? 0),
    })
  }

  #lookAfter(ms: number): void {
    this.#pauseTimer ??= this.#options.io.timers.after(Math.ceil(ms), () => {
      this.#pauseTimer = null
      this.look()
    })
  }

  #fits(range: HashRange, { count, bytes }: PieceSize): boolean {
    const found = this.#options.node.machine.items.itemsAfter(null, count + 1, range)
    const foundBytes = found.reduce((sum, [key, { value }]) => sum + key.length + value.length, 0)
    return found.length <= 1 || (found.length <= count && foundBytes <= bytes)
  }

  /**
   * With so many voters another shard gets keys: three if there are servers enough, to survive a failure. A
   * shard that ends does not wait for that, as its own servers may be the ones that lack there.
   */
  #votersMin({ index, moves, count }: ShardState, nowMs: number): number {
    const { node, serverCount } = this.#options
    if (node.raft.config.floor === 1) return 1
    const shards = moves?.plan?.firsts.length ?? count
    if (serverCount() >= 3 * shards) this.#enoughMs = nowMs
    const areFew = nowMs - this.#enoughMs > FEW_MS
    return index >= shards || areFew ? 2 : 3
  }

  /** @param gone Have items that are to be removed first. */
  #change(shard: ShardState, gone: readonly HashRange[]): void {
    const { node, io } = this.#options
    const before = node.machine.config.shard
    for (const [giver, { gift }] of this.#takings) {
      if (gone.some((range) => overlap(range, gift.range))) this.#takings.delete(giver)
    }
    if (gone.length > 0 && !this.#wipe(gone)) return
    const settings = before ? firstSettings(before, shard) : {}
    if (!node.admin.changeConfig({ ...node.raft.config, ...settings, shard })) return
    const nowMs = io.clock.monotonicMs()
    const [gift, next] = [before?.moves?.gift, shard.moves?.gift]
    if (next && next.id !== gift?.id) this.pace.given(nowMs)
    if (gift && !next && gone.length === 0) this.#declined.set(gift.to, nowMs + DECLINED_MS)
  }

  /** @returns whether what is logged by now removes all items of these ranges. If not, it looks again soon. */
  #wipe(ranges: readonly HashRange[]): boolean {
    const { machine } = this.#options.node
    if (machine.appliedIndex < this.#loggedIndex) {
      this.#lookAfter(APPLIED_MS)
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
    const { node } = this.#options
    if (!node.logMoving(lines, count)) return false
    this.#loggedIndex = node.raft.log.lastIndex
    return true
  }

  // ---------------------------------------------------------------- taking

  #take(offers: readonly Offer[]): void {
    const nowMs = this.#options.io.clock.monotonicMs()
    const takings = offers.flatMap((offer) => this.#takingOf(offer) ?? [])
    for (const taking of takings) {
      if (!isComplete(taking) && nowMs >= taking.askAgainMs) this.#ask(taking, nowMs)
    }
    // One configuration at a time: the piece that has waited longest.
    const next = [...this.#takings.values()].find(
      (each) => isComplete(each) && takings.includes(each),
    )
    if (next) this.#finish(next)
  }

  /** @returns null if it can't be begun now. */
  #takingOf({ gift, from }: Offer): Taking | null {
    const known = this.#takings.get(from.group)
    if (known?.gift.id === gift.id) return known
    // Some may have come before, to an earlier leader.
    if (!this.#wipe([gift.range])) return null
    const nothing = { after: null, place: null, isDeclined: false }
    const taking = { gift, from, ...nothing, asked: null, askedCount: 0, askAgainMs: 0 }
    this.#takings.set(from.group, taking)
    return taking
  }

  #ask(taking: Taking, nowMs: number): void {
    const { self, others, membersOf, send, flush } = this.#options
    const { gift, from, after, asked, askedCount } = taking
    const leader = others().find((other) => other?.group === from.group)?.leader
    const members = membersOf(from.group)
    // Who has answered is asked for the next part too.
    const next = members[(members.indexOf(asked ?? '') + 1) % members.length]
    const to = askedCount === 0 ? (asked ?? leader ?? next) : next
    if (to === undefined) return
    const isSent = send({ type: 'pull', from: self, to, gift: gift.id, after }) !== null
    const patienceMs = Math.min(PATIENCE_MS * 2 ** askedCount, PATIENCE_MS_MAX)
    taking.asked = to
    taking.askedCount++
    taking.askAgainMs = isSent ? nowMs + patienceMs : 0
    flush()
  }

  /** A long message of this server is still coming in: on a thin link a second one would only hold it up. */
  receiving(id: ServerId): void {
    const untilMs = this.#options.io.clock.monotonicMs() + PATIENCE_MS
    for (const taking of this.#takings.values()) {
      if (taking.asked === id) taking.askAgainMs = Math.max(taking.askAgainMs, untilMs)
    }
  }

  /** This server will not answer what it was asked. */
  lost(id: ServerId): void {
    const soonMs = this.#options.io.clock.monotonicMs() + RETRY_MS
    for (const taking of this.#takings.values()) {
      if (taking.asked === id) taking.askAgainMs = Math.min(taking.askAgainMs, soonMs)
    }
  }

  receive(answer: PullResp): void {
    const { from, giver, gift, after, failure, last, place } = answer
    const taking = this.#takings.get(giver)
    const { node, io } = this.#options
    if (taking?.gift.id !== gift || taking.after !== after || isComplete(taking)) return
    if (node.raft.role !== 'leader' || node.raft.term !== this.#term) return
    if (failure !== null) return this.lost(from)
    if (!this.#log(taking, answer)) return
    taking.after = last
    taking.asked = from
    taking.askedCount = 0
    if (last === null) taking.place = place
    if (isComplete(taking)) this.look()
    else this.#ask(taking, io.clock.monotonicMs())
  }

  /** @returns false if the log has not taken all of it: then it is asked for again. */
  #log(taking: Taking, { lines, flush, nextFlush, nextFlushMs }: PullResp): boolean {
    const { node } = this.#options
    const entries = entriesOf(lines)
    if (entries === null || !this.#flushUpTo(flush)) return false
    const { done, next } = node.machine.flushes
    if (nextFlush > Math.max(done, next)) {
      const exptime = exptimeIn(nextFlushMs, node.raft.logTimeMs)
      if (!node.logMoving(flushLine(exptime, nextFlush), 1)) return false
    }
    for (const { part, count } of entries) {
      taking.isDeclined = !node.proposer.hasRoomFor(part, count)
      if (taking.isDeclined) return true
      if (!this.#logLines(part, count)) return false
    }
    return true
  }

  /** Logs what came of a gift. If that can't be now, it is done with the next look. */
  #finish({ gift, from, place, isDeclined }: Taking): void {
    const { node } = this.#options
    const { config, log } = node.raft
    const { shard: own = ALONE } = config
    if (isDeclined && !this.#wipe([gift.range])) return
    const { firstPlace = 0 } = own.moves ?? {}
    const next = Math.max(firstPlace, (place ?? 0) - log.lastIndex * GROUP_COMMANDS_MAX)
    const shard = isDeclined ? withoutGift(own, gift, from) : withGift(own, gift, from, next)
    if (node.admin.changeConfig({ ...config, shard })) this.#takings.delete(from.group)
  }

  // ---------------------------------------------------------------- giving

  /** Answers the shard that takes a gift. Only who has all that was committed may do so. */
  answer({ from, gift, after }: Pull): void {
    const { node, self, send, flush, group: giver } = this.#options
    const head = { type: 'pullResp', from: self, to: from, giver, gift, after } as const
    const tell = (why: string | null) => {
      const { machine } = node
      const { flushes, appliedPlace: place } = machine
      const given = machine.config.shard?.moves?.gift
      const failure = why ?? (given?.id === gift ? null : 'this is not being given away')
      const part = failure === null && given ? this.#partOf(given, after) : NO_PART
      const nextFlushMs = Math.max(0, Math.ceil(machine.flushAtMs - node.raft.logTimeMs))
      send({
        ...head,
        failure,
        ...part,
        flush: flushes.done,
        nextFlush: machine.flushAtMs === 0 ? 0 : flushes.next,
        nextFlushMs,
        place,
      })
      flush()
    }
    if (node.canReadNow()) tell(null)
    else node.barrier(readerOf(tell))
  }

  #partOf({ range }: Gift, after: string | null): Pick<PullResp, 'last' | 'lines'> {
    const { machine } = this.#options.node
    const { items, last } = machine.itemsAfter(after, PART_LOOKS, range)
    const lines: Buffer[] = []
    let bytes = 0
    for (const [key, { flags, expiresAtMs, casUnique, marks, value }] of items) {
      const leftMs = expiresAtMs === 0 ? 0 : expiresAtMs - machine.timeMs
      const flush = machine.flushes.done
      const line = loadLine({ key, flags, leftMs, casUnique, marks, flush, value })
      bytes += line.length
      lines.push(line)
      if (bytes >= PART_BYTES) return { last: key, lines: Buffer.concat(lines) }
    }
    return { last, lines: Buffer.concat(lines) }
  }
}

/** Whether nothing more is to be fetched. */
function isComplete({ isDeclined, place }: Taking): boolean {
  return isDeclined || place !== null
}

function flushLine(exptime: number, number: number): Buffer {
  return Buffer.from(`flush_all ${exptime} ${number}\r\n`)
}

/** The exptime that is over after so long, or up to a second later. */
function exptimeIn(ms: number, logTimeMs: number): number {
  const seconds = Math.max(1, Math.ceil(ms / 1_000))
  return seconds <= RELATIVE_EXPTIME_MAX ? seconds : Math.ceil((logTimeMs + ms) / 1_000)
}

const NO_PART = { last: null, lines: Buffer.alloc(0) }

interface EntryPart {
  readonly part: Buffer
  readonly count: number
}

/** Cuts lines into parts that fit into an entry each. @returns null if there is anything else. */
function entriesOf(lines: Buffer): EntryPart[] | null {
  const parts: EntryPart[] = []
  let start = 0
  let count = 0
  let end = 0
  while (end < lines.length) {
    const next = commandEnd(lines, end, lines.length)
    if (next === -1 || !isKnownMovingLine(lines.subarray(end, next))) return null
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
