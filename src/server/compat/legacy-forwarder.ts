/**
 * Forwards writes while a member is too old to deduplicate them (`SINCE.sessions`). A write that may
 * have arrived is never sent again, so its outcome is unknown if the leader is lost.
 */
import { MIB } from '../../protocol/bytes.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { LogEntry } from '../log/record.ts'
import { inFrames, type PeerMessage } from '../peers/peer-messages.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { retryCode } from '../peers/refusals.ts'
import { voterCount } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { ClientState, Write } from '../requests/writes.ts'

/** Limit for the values cached for forwarded gets. */
const GET_VALUES_BYTES_MAX = 64 * MIB

/** The leader's answer to a forwarded get. The value is still missing. */
interface Valueless {
  readonly write: Write
  readonly outcome: Extract<WriteOutcome, { kind: 'applied' }>
}

export interface LegacyForwarderOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly nextId: () => number
  readonly send: (message: PeerMessage) => number | null
  /** Queues the write for another attempt. */
  readonly wait: (write: Write, why: string) => void
  readonly finish: (write: Write, outcome: WriteOutcome) => void
}

export class LegacyForwarder {
  readonly #options: LegacyForwarderOptions
  /** Writes that are not sent yet, by leader. */
  readonly #forwards = new Map<ServerId, Write[]>()
  /** Writes that were sent to the leader or are queued for it, by request ID. */
  readonly #forwarded = new Map<number, Write>()
  /** Whether a leader's answer to a forwarded write has shown that it has enough voters. */
  #hasSeenEnoughVoters = false
  /** How many forwarded gets are pending. While any is, the values of applied gets are cached. */
  #forwardedGetCount = 0
  readonly #values = new GetValues(GET_VALUES_BYTES_MAX)
  /** Answers to forwarded gets that are not applied here yet. */
  #valueless: Valueless[] = []

  constructor(options: LegacyForwarderOptions) {
    this.#options = options
  }

  /**
   * Whether a connection must wait for its forwarded writes: after a leader change, and while the
   * leader may still lack its second voter. A refused write could otherwise be overtaken.
   */
  mustWait(client: ClientState): boolean {
    const { term, config } = this.#options.raft
    return client.term !== term || (!this.#hasSeenEnoughVoters && voterCount(config) < 2)
  }

  add(write: Write, leaderId: ServerId): void {
    const { client } = write.waiter
    client.forwardedCount++
    client.term = this.#options.raft.term
    write.isForwarded = true
    write.id = this.#options.nextId()
    this.#forwarded.set(write.id, write)
    if (write.isGet) this.#forwardedGetCount++
    const queue = this.#forwards.get(leaderId)
    if (queue) queue.push(write)
    else this.#forwards.set(leaderId, [write])
  }

  remove(write: Write): void {
    if (!write.isForwarded) return
    this.#forwarded.delete(write.id)
    write.waiter.client.forwardedCount--
    if (write.isGet && --this.#forwardedGetCount === 0) this.#values.clear()
    write.isForwarded = false
    write.sentTo = null
  }

  get isAnyToSend(): boolean {
    return this.#forwards.size > 0
  }

  send(): void {
    if (this.#forwards.size === 0) return
    const { id: from, term } = this.#options.raft
    for (const [to, writes] of this.#forwards) {
      const pending = writes.filter(({ isDone }) => !isDone)
      // If a write cannot be sent, later ones must not be either, or they would overtake it.
      let isStuck = false
      for (const requests of inFrames(pending, ({ command }) => command.length)) {
        isStuck ||= requests.some(({ waiter }) => waiter.client.term !== term)
        const stream: number | null = isStuck
          ? null
          : this.#options.send({ type: 'forward', from, to, term, requests })
        isStuck = stream === null
        for (const write of requests) {
          if (stream === null) this.#options.wait(write, `server ${to} can't be reached`)
          else {
            write.sentTo = to
            write.stream = stream
          }
        }
      }
    }
    this.#forwards.clear()
  }

  /** Nothing that was sent on this stream arrived, so its writes may be sent again. */
  unheard(id: ServerId, stream: number): void {
    for (const write of this.#sentTo(id)) {
      if (write.stream === stream) this.#options.wait(write, `server ${id} can't be reached`)
    }
  }

  /** The connection on which the leader would have sent outcomes is lost: they stay unknown. */
  leaderLost(id: ServerId): void {
    const why = `the connection to the leader, server ${id}, was lost`
    for (const write of this.#sentTo(id)) this.#options.finish(write, { kind: 'unknown', why })
  }

  #sentTo(id: ServerId): Write[] {
    return [...this.#forwarded.values()].filter((write) => write.sentTo === id)
  }

  answered(id: number, outcome: WriteOutcome): void {
    const write = this.#forwarded.get(id)
    if (!write || write.sentTo === null) return
    if (outcome.kind === 'refused') return this.#options.wait(write, outcome.why)
    if (outcome.kind !== 'notStored' || retryCode(outcome) !== 'tooFewVoters') {
      this.#hasSeenEnoughVoters = true
    } else if (write.waiter.client.forwardedCount === 1)
      return this.#options.wait(write, outcome.why)
    // Outcomes arrive in log order, so no earlier get still needs its value.
    if (outcome.kind === 'applied') this.#values.forgetBefore(outcome.index)
    if (outcome.kind !== 'applied' || !outcome.item || !write.isGet) {
      return this.#options.finish(write, outcome)
    }
    write.sentTo = null // from now on the outcome is known, even if the leader is lost
    this.#valueless.push({ write, outcome })
    this.addValues()
  }

  /** Keeps the value that an applied command has read, while a forwarded get may need it. */
  applied(index: number, value: Buffer): void {
    if (this.#forwardedGetCount > 0) this.#values.add(index, value)
  }

  /** Answers the forwarded gets that have been applied here. */
  addValues(): void {
    if (this.#valueless.length === 0) return
    const { appliedSequence } = this.#options.state.machine
    const due = this.#valueless.filter(({ outcome }) => outcome.index <= appliedSequence)
    this.#valueless = this.#valueless.filter(({ outcome }) => outcome.index > appliedSequence)
    for (const { write, outcome } of due) {
      const value = this.#values.get(outcome.index)
      const { item } = outcome
      if (item && value) this.#options.finish(write, { ...outcome, item: { ...item, value } })
      else {
        const why = 'the value read was replaced by a snapshot, or is no longer retained'
        this.#options.finish(write, { kind: 'unknown', why })
      }
    }
  }
}

/**
 * Caches the values read by logged gets, by command sequence number. The leader answers a forwarded
 * get with that number only, to avoid sending the value. Evicts the oldest beyond `bytesMax`.
 */
export class GetValues {
  readonly #bytesMax: number
  readonly #values = new Map<number, Buffer>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** @param sequence The command's sequence number. It must increase with each call. */
  add(sequence: number, value: Buffer): void {
    this.#values.set(sequence, value)
    this.#bytes += value.length
    for (const [oldest, { length }] of this.#values) {
      if (this.#bytes <= this.#bytesMax) return
      this.#values.delete(oldest)
      this.#bytes -= length
    }
  }

  get(sequence: number): Buffer | undefined {
    return this.#values.get(sequence)
  }

  forgetBefore(sequence: number): void {
    for (const [before, { length }] of this.#values) {
      if (before >= sequence) return
      this.#values.delete(before)
      this.#bytes -= length
    }
  }

  clear(): void {
    this.#values.clear()
    this.#bytes = 0
  }
}
