/**
 * Learns the use of the items (keystore/item-use.ts) from the other members, by anti-entropy.
 *
 * Neither the log nor a snapshot records reads, and access hints reach only the members that are
 * listening. So each member cycles through the hashes of every other member, asks for one block at a
 * time, and merges it. The cycle is slow, except for one fast pass whenever this member may have
 * missed much: after a start, a snapshot, a lost stream or a change of the leader.
 *
 * Use is advice, so nothing waits for this exchange.
 *
 * A member that is elected before its first pass ends evicts by what it knows. Backups and migrations
 * between shards carry no use.
 */
import { HASHES } from '../../../protocol/cluster/hash-ranges.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import type { StateMachine } from '../../keystore/state-machine.ts'
import { decodeUses, encodeUses } from '../../keystore/use-blocks.ts'
import type { LogEntry } from '../../log/record.ts'
import type { PeerMessage, UsesRequest, UsesResp } from '../../peers/peer-messages.ts'
import type { Raft } from '../../raft/raft.ts'
import type { Config, ServerId } from '../../raft/types.ts'
import type { SnapshotExchange } from '../../snapshots/snapshot-exchange.ts'

/** A block takes about 12 kB, so it hardly delays the entries that share its stream. */
const BLOCK_ITEMS = 1_024
/** The slow cycles of all sources together ask for at most one block in this time, and at this rate. */
const INTERVAL_MS = 500
const SLOW_BYTES_PER_MS = 2
/** The wait for an answer doubles, so that blocks do not pile up on a slow link. */
const RETRY_MS = { first: 250, most: 8_000 } as const

/** The progress of learning from one other member. */
interface Source {
  readonly id: ServerId
  nextHash: number
  /** How many hashes remain of the fast pass. */
  urgentHashes: number
  /** When the last request was sent, and how long after that the next request is due. */
  askedMs: number
  waitMs: number
  isAnswered: boolean
  /** An answer that waits until this member has the items that it describes. */
  held: UsesResp | null
}

export interface UseExchangeOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly snapshots: SnapshotExchange
  readonly send: (message: PeerMessage) => boolean
  /**
   * Called after a fast pass, if this member had missed the reuse of an item. The use must then be
   * saved at once, because this member may crash when the member that told it is gone.
   */
  readonly onCaughtUp: () => void
}

export class UseExchange {
  readonly #options: UseExchangeOptions
  #sources: Source[] = []
  /** The state for which `#sources` was last updated. */
  #seen: { machine: StateMachine; config: Config; leaderId: ServerId | null } | null = null
  /** Whether any item has turned out to be reused since the last call of `onCaughtUp`. */
  #hasLearned = false

  constructor(options: UseExchangeOptions) {
    this.#options = options
  }

  /** Merges answers and sends requests. It needs no timer, because heartbeats cause turns. */
  runDue(nowMs: number): void {
    const { snapshots, state } = this.#options
    if (snapshots.isLoading) return
    this.#updateSources()
    for (const source of this.#sources) {
      if (source.held && source.held.index <= state.machine.appliedIndex)
        this.#merge(source, source.held)
      if (!source.held && nowMs >= source.askedMs + source.waitMs) this.#ask(source, nowMs)
    }
  }

  answer({ from, to, first }: UsesRequest): void {
    const { snapshots, send, state } = this.#options
    const { machine } = state
    if (snapshots.isLoading) return
    const { block, last } = encodeUses(machine.items, first, BLOCK_ITEMS)
    const index = machine.appliedIndex
    send({ type: 'usesResp', from: to, to: from, range: [first, last], index, block })
  }

  receive(answer: UsesResp): void {
    const source = this.#sourceOf(answer.from)
    if (source?.nextHash === answer.range[0]) source.held ??= answer
  }

  /** The link to this member was interrupted, so its access hints may have been lost. */
  linkLost(id: ServerId): void {
    const source = this.#sourceOf(id)
    if (source) beginFastPass(source)
  }

  #sourceOf(id: ServerId): Source | undefined {
    return this.#sources.find((source) => source.id === id)
  }

  #updateSources(): void {
    const { raft, state } = this.#options
    const { machine } = state
    const { config, leaderId } = raft
    const seen = this.#seen
    if (seen?.machine === machine && seen.config === config && seen.leaderId === leaderId) return
    this.#seen = { machine, config, leaderId }
    // A snapshot has replaced the items, and with them all that was learned.
    if (seen?.machine !== machine) this.#sources = []
    if (seen?.leaderId !== leaderId) this.#sources.forEach(beginFastPass)
    this.#sources = config.members
      .filter(({ id }) => id !== raft.id)
      .map(({ id }) => this.#sourceOf(id) ?? newSource(id))
  }

  #ask(source: Source, nowMs: number): void {
    const { raft, send } = this.#options
    const isSent = send({
      type: 'uses',
      from: raft.id,
      to: source.id,
      first: source.nextHash,
    })
    const isRepeated = isSent && !source.isAnswered
    source.askedMs = nowMs
    source.waitMs = isRepeated ? Math.min(2 * source.waitMs, RETRY_MS.most) : RETRY_MS.first
    source.isAnswered = false
  }

  #merge(source: Source, { range: [first, last], block }: UsesResp): void {
    const { uses, evictable } = this.#options.state.machine.items
    decodeUses(block, (hash, use) => {
      if (!uses.merge(hash, use)) return
      evictable?.policy.readElsewhere(hash)
      this.#hasLearned = true
    })
    const wasUrgent = source.urgentHashes > 0
    source.held = null
    source.isAnswered = true
    source.nextHash = (last + 1) % HASHES
    source.urgentHashes = Math.max(0, source.urgentHashes - (last + 1 - first))
    const intervalMs = Math.max(INTERVAL_MS, block.length / SLOW_BYTES_PER_MS)
    source.waitMs = source.urgentHashes > 0 ? 0 : intervalMs * this.#sources.length
    if (wasUrgent && source.urgentHashes === 0 && this.#hasLearned) {
      this.#hasLearned = false
      this.#options.onCaughtUp()
    }
  }
}

function newSource(id: ServerId): Source {
  const askedMs = Number.NEGATIVE_INFINITY
  return { id, nextHash: 0, urgentHashes: HASHES, askedMs, waitMs: 0, isAnswered: true, held: null }
}

/** The pass begins at the current hash, so that repeated interruptions starve no items. */
function beginFastPass(source: Source): void {
  source.urgentHashes = HASHES
  source.waitMs = source.isAnswered ? 0 : RETRY_MS.first
}
