/**
 * Moves keys between shards, as the leader of one of them. What is to happen next is decided in moving.ts.
 *
 * In: what is known of the other shards, and their answers. Out: entries of this shard's log, and questions
 * for items that come here. Nothing is kept that a later leader could not find out again.
 */
import type { Io } from '../../io/io.ts'
import { originOf } from '../../protocol/cluster-id.ts'
import { commandEnd, GROUP_COMMANDS_MAX } from '../../protocol/commands.ts'
import { isKnownMovingLine, loadLine, WIPED_MAX, wipeLine } from '../../protocol/moving-lines.ts'
import { firstSettings, type Gift, type ShardState } from '../../protocol/shards.ts'
import type { Node } from '../node.ts'
import type { PeerMessage, Pull, PullResp } from '../peers/peer-messages.ts'
import type { ServerId } from '../raft/types.ts'
import { readerOf } from '../requests/reads.ts'
import {
  type KnownShard,
  movesOf,
  newestPlan,
  nextStep,
  type Step,
  withGift,
  withoutGift,
} from './moving.ts'

/** After a refusal the items are asked for again after so long. */
const RETRY_MS = 50
/** Without an answer for so long another server is asked for the items. */
const PATIENCE_MS = 500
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
  readonly node: Node
  readonly group: string
  /** What is known of all other shards; null for one that nothing is known of. */
  readonly others: () => readonly (KnownShard | null)[]
  /** Of all shards. */
  readonly serverCount: () => number
  readonly membersOf: (group: string) => readonly ServerId[]
  readonly send: (message: PeerMessage) => number | null
  readonly flush: () => void
}

/** A gift whose items are on their way here. */
interface Taking {
  readonly gift: Gift
  readonly from: KnownShard
  readonly term: number
  /** The last key that came. */
  after: string | null
  /** The highest place that any command there can have had; null until all items have come. */
  place: number | null
  /** The last entry that was logged when there was no room for more; null if there was. */
  declinedIndex: number | null
  /** How often somebody was asked. */
  askedCount: number
  askAgainMs: number
}

export class Mover {
  readonly #options: MoverOptions
  #taking: Taking | null = null
  /** The newest `flush_all` that was logged here as another shard had carried it out. */
  #flushed = 0
  /** When there were servers enough for three a shard, or this server began to lead. */
  #enoughMs = 0
  /** Until when shards get nothing, as they had no room. */
  readonly #declined = new Map<string, number>()

  constructor(options: MoverOptions) {
    this.#options = options
  }

  /** To be called often, and when there is another configuration, or news of other shards. */
  look(): void {
    const { node, io } = this.#options
    const { raft } = node
    if (raft.role !== 'leader') {
      this.#taking = null
      this.#flushed = 0
      this.#enoughMs = io.clock.monotonicMs()
      return
    }
    const { log } = raft
    const isSettled = log.termAt(node.machine.appliedIndex) === raft.term
    if (!isSettled || (log.config?.index ?? 0) > node.machine.appliedIndex) return
    if (this.#taking?.term !== raft.term) this.#taking = null
    this.#flushLate()
    const step = this.#nextStep()
    if (step?.kind === 'take') this.#take(step)
    else if (step) this.#change(step.state, step.gone)
    else this.#taking = null
  }

  /**
   * A `flush_all` of all shards may not have reached this one, and its client does not know what became of it.
   * That is done now, and not when keys move some day.
   */
  #flushLate(): void {
    const { node, others } = this.#options
    const flush = others()[0]?.flush ?? 0
    if (flush <= Math.max(node.machine.flushes.done, this.#flushed)) return
    if (node.logMoving(flushLine(flush), 1)) this.#flushed = flush
  }

  #nextStep(): Step | null {
    const { node, group, others, io } = this.#options
    const { shard: own, itemSizeMax, reads } = node.machine.config
    if (!own) return this.#olderThanShards()
    const settings = { ...(itemSizeMax && { itemSizeMax }), ...(reads && { reads }) }
    const nowMs = io.clock.monotonicMs()
    const { count: itemCount, bytes: itemBytes } = node.machine.items
    return nextStep({
      ...{ own, group, settings, others: others(), itemCount, itemBytes },
      votersMin: this.#votersMin(own, nowMs),
      mayGive: (to) => nowMs >= (this.#declined.get(originOf(to)) ?? 0),
    })
  }

  /**
   * This shard was recovered from data of a time when it was the only one: it has to hear from the others which
   * keys are left to it. Any other leader of the first shard has the plan in its log.
   */
  #olderThanShards(): Step | null {
    const plan = newestPlan(this.#options.others().map((other) => other?.state))
    if (!plan) return null
    const place = { index: 0, count: plan.groups.length }
    const moves = { ...movesOf({ index: 0, count: 1 }), isUnsure: true }
    return { kind: 'change', state: { ...place, moves }, gone: null }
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

  /** @param gone Has items that are to be removed first. */
  #change(shard: ShardState, gone: Gift['range'] | null): void {
    const { node, io } = this.#options
    const before = node.machine.config.shard
    const gift = before?.moves?.gift
    if (gone && !this.#wipe(gone)) return
    const settings = before ? firstSettings(before, shard) : {}
    if (!node.changeConfig({ ...node.raft.config, ...settings, shard })) return
    const isBack = gift && !gone && !shard.moves?.gift
    if (isBack) this.#declined.set(gift.to, io.clock.monotonicMs() + DECLINED_MS)
  }

  /** @returns false if the log takes nothing now. */
  #wipe(range: Gift['range']): boolean {
    const { node } = this.#options
    const count = node.machine.items.keysIn(range, Number.POSITIVE_INFINITY).length
    for (let left = count; left > 0; left -= WIPED_MAX) {
      if (!node.logMoving(wipeLine(range), 1)) return false
    }
    return true
  }

  // ---------------------------------------------------------------- taking

  #take({ gift, from }: Extract<Step, { kind: 'take' }>): void {
    const { node, io } = this.#options
    const nowMs = io.clock.monotonicMs()
    const isNew = this.#taking?.gift.id !== gift.id || this.#taking.from.group !== from.group
    if (isNew) {
      // Some may have come before, to an earlier leader.
      if (!this.#wipe(gift.range)) return
      const nothing = {
        after: null,
        place: null,
        declinedIndex: null,
        askedCount: 0,
        askAgainMs: 0,
      }
      this.#taking = { gift, from, term: node.raft.term, ...nothing }
    }
    const taking = this.#taking as Taking
    if (taking.declinedIndex !== null || taking.place !== null) this.#finish(taking)
    else if (nowMs >= taking.askAgainMs) this.#ask(taking, nowMs)
  }

  #ask(taking: Taking, nowMs: number): void {
    const { self, membersOf, send, flush } = this.#options
    const { gift, from, after } = taking
    const members = membersOf(from.group)
    const inOrder = [...members.filter((id) => id === from.leader), ...members]
    const to = inOrder[taking.askedCount++ % Math.max(1, inOrder.length)]
    taking.askAgainMs = nowMs + PATIENCE_MS
    if (to === undefined) return
    if (send({ type: 'pull', from: self, to, gift: gift.id, after }) === null) taking.askAgainMs = 0
    flush()
  }

  receive({ giver, gift, after, failure, last, flush, place, lines }: PullResp): void {
    const taking = this.#taking
    const { node, io } = this.#options
    if (
      taking?.from.group !== giver ||
      taking.gift.id !== gift ||
      taking.after !== after ||
      taking.place !== null
    )
      return
    if (node.raft.role !== 'leader' || node.raft.term !== taking.term) return
    if (failure !== null) {
      taking.askAgainMs = io.clock.monotonicMs() + RETRY_MS
      return
    }
    if (!this.#log(taking, lines, flush)) return
    taking.after = last
    taking.askAgainMs = 0
    taking.askedCount = 0
    if (last === null) taking.place = place
    if (taking.place !== null || taking.declinedIndex !== null) this.#finish(taking)
    else this.#ask(taking, io.clock.monotonicMs())
  }

  /** @returns false if the log has not taken all of it: then it is asked for again. */
  #log(taking: Taking, lines: Buffer, flush: number): boolean {
    const { node } = this.#options
    const { machine, raft } = node
    const entries = entriesOf(lines)
    if (entries === null) return false
    // A `flush_all` that has reached the other shard and not this one. There it may have been seen.
    const isFlushed = flush <= machine.flushes.done
    if (!isFlushed && !node.logMoving(flushLine(flush), 1)) return false
    for (const { part, count } of entries) {
      if (!node.hasRoomFor(part, count)) {
        taking.declinedIndex = raft.log.lastIndex
        return true
      }
      if (!node.logMoving(part, count)) return false
    }
    return true
  }

  /** Logs what came of a gift. If that can't be now, it is done with the next look. */
  #finish({ gift, from, place, declinedIndex }: Taking): void {
    const { node } = this.#options
    const { raft, machine } = node
    const { shard } = raft.config
    if (!shard || (raft.log.config?.index ?? 0) > machine.appliedIndex) return
    if (declinedIndex !== null) {
      if (machine.appliedIndex < declinedIndex || !this.#wipe(gift.range)) return
      node.changeConfig({ ...raft.config, shard: withoutGift(shard, gift, from) })
      return
    }
    const { firstPlace = 0 } = shard.moves ?? {}
    const next = Math.max(firstPlace, (place ?? 0) - raft.log.lastIndex * GROUP_COMMANDS_MAX)
    node.changeConfig({ ...raft.config, shard: withGift(shard, gift, from, next) })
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
      send({ ...head, failure, ...part, flush: flushes.done, place })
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

function flushLine(number: number): Buffer {
  return Buffer.from(`flush_all 0 ${number}\r\n`)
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
