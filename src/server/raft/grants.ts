/**
 * The leader's side of the followers' read leases; held-lease.ts is the other side. Pure.
 *
 * Invariant: while a follower's lease holds, its log in memory has every committed entry. The safety
 * argument is in docs/internals/design/reads.md#leases-at-followers. Recalls and penalties only shorten
 * the waits of writes, and safety does not depend on them.
 *
 * Source: Moraru, Andersen and Kaminsky, Paxos Quorum Leases (2014).
 */
import type { ServerId } from './types.ts'

/**
 * A holder is late once it has delayed a commit for both times in turn. If the leader itself has stalled,
 * the second time lets it read the receipts that have arrived meanwhile.
 */
const LATE = { firstMs: 20, secondMs: 5 } as const
/** So is a holder whose delays above `ms` outnumber its other receipts by `count`, as on a thin link. */
const SLOW = { ms: 5, count: 8 } as const
/** A late member gets no grant for a time, which doubles if the member is late again soon after. */
const PENALTY = { firstMs: 2_000, maxMs: 32_000, rememberedMs: 5_000 } as const

/** A grant belongs to one process, which a clone or a restart of its member cannot answer for. */
export interface Holder {
  readonly member: ServerId
  readonly holder: number
}

interface Grant extends Holder {
  /** By the monotonic clock alone: neither a suspend nor a jump of the wall clock may end the wait. */
  untilMs: number
  receivedIndex: number
  /** The commit that has waited longest for this holder. */
  awaitedIndex: number
  awaitedSinceMs: number
  /** When the next time of `LATE` ends; Infinity if no commit waits. */
  lateAtMs: number
  isSuspected: boolean
  slowCount: number
  isRecalled: boolean
}

export class Grants {
  /** How many commits have waited for a holder. */
  delayedCount = 0
  #delayedIndex = 0
  /** The open grants. They outlive the removal of their members, and the leadership. */
  readonly #open = new Map<number, Grant>()
  readonly #penalties = new Map<ServerId, { readonly untilMs: number; readonly ms: number }>()
  readonly #sendRecall: (to: Holder) => void

  constructor(sendRecall: (to: Holder) => void) {
    this.#sendRecall = sendRecall
  }

  get isEmpty(): boolean {
    return this.#open.size === 0
  }

  /** When the last grant ends. */
  get untilMs(): number {
    let lastMs = Number.NEGATIVE_INFINITY
    for (const { untilMs } of this.#open.values()) lastMs = Math.max(lastMs, untilMs)
    return lastMs
  }

  /** When `tick` has something to do. */
  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY
    if (this.isEmpty) return dueMs
    for (const grant of this.#open.values()) dueMs = Math.min(dueMs, grant.untilMs, grant.lateAtMs)
    return dueMs
  }

  isHeldBy(member: ServerId): boolean {
    if (this.isEmpty) return false
    for (const grant of this.#open.values()) if (grant.member === member) return true
    return false
  }

  /** Opens or extends a grant. @returns false if the member is refused. */
  grant({ member, holder }: Holder, receivedIndex: number, nowMs: number, ms: number): boolean {
    if (nowMs < (this.#penalties.get(member)?.untilMs ?? nowMs)) return false
    const grant = this.#open.get(holder) ?? {
      member,
      holder,
      untilMs: nowMs,
      receivedIndex,
      awaitedIndex: 0,
      lateAtMs: Number.POSITIVE_INFINITY,
      awaitedSinceMs: nowMs,
      isSuspected: false,
      slowCount: 0,
      isRecalled: false,
    }
    if (grant.isRecalled) return false
    grant.untilMs = Math.max(grant.untilMs, nowMs + ms)
    this.#open.set(holder, grant)
    return true
  }

  /** The holder has the entries up to `index` in memory. */
  received(holder: number, index: number, nowMs: number): void {
    const grant = this.#open.get(holder)
    if (!grant || index <= grant.receivedIndex) return
    const isSlow =
      grant.awaitedIndex > grant.receivedIndex && nowMs > grant.awaitedSinceMs + SLOW.ms
    grant.receivedIndex = index
    if (index < grant.awaitedIndex) return
    grant.lateAtMs = Number.POSITIVE_INFINITY
    grant.isSuspected = false
    grant.slowCount = Math.max(0, grant.slowCount + (isSlow ? 1 : -1))
    if (grant.slowCount === SLOW.count) this.#penalize(grant.member, nowMs)
  }

  /** The holder will never use its lease again. */
  returned(holder: number): void {
    this.#open.delete(holder)
  }

  /** How much of what a quorum has stored may be committed. */
  limit(storedIndex: number, nowMs: number): number {
    if (this.isEmpty) return storedIndex
    let index = storedIndex
    for (const grant of this.#open.values()) {
      if (grant.receivedIndex >= storedIndex) continue
      index = Math.min(index, grant.receivedIndex)
      if (grant.awaitedIndex > grant.receivedIndex) continue
      grant.awaitedIndex = storedIndex
      grant.awaitedSinceMs = nowMs
      grant.lateAtMs = nowMs + LATE.firstMs
    }
    if (index < storedIndex && storedIndex !== this.#delayedIndex) {
      this.#delayedIndex = storedIndex
      this.delayedCount++
    }
    return index
  }

  /** Asks one member, or all members, to return their leases. */
  recall(member?: ServerId): void {
    for (const grant of this.#open.values()) {
      if (grant.isRecalled || (member !== undefined && grant.member !== member)) continue
      grant.isRecalled = true
      this.#sendRecall(grant)
    }
  }

  /** Ends the grants that are over, and recalls those of late holders. */
  tick(nowMs: number): void {
    for (const grant of this.#open.values()) {
      if (nowMs >= grant.untilMs) this.#open.delete(grant.holder)
      else if (nowMs >= grant.lateAtMs) {
        if (grant.isSuspected) this.#penalize(grant.member, nowMs)
        grant.lateAtMs = grant.isSuspected ? Number.POSITIVE_INFINITY : nowMs + LATE.secondMs
        grant.isSuspected = true
      }
    }
  }

  /** Call it on winning an election, which no holder's lease outlasts. */
  clear(): void {
    this.#open.clear()
  }

  #penalize(member: ServerId, nowMs: number): void {
    this.recall(member)
    for (const [each, { untilMs }] of this.#penalties) {
      if (nowMs > untilMs + PENALTY.rememberedMs) this.#penalties.delete(each)
    }
    const last = this.#penalties.get(member)
    if (last && nowMs < last.untilMs) return // the same stall
    const ms = last ? Math.min(PENALTY.maxMs, 2 * last.ms) : PENALTY.firstMs
    this.#penalties.set(member, { untilMs: nowMs + ms, ms })
  }
}
