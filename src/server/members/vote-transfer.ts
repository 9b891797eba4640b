/**
 * Delays a graceful stop until the leader has passed this server's vote to a standby.
 *
 * A stopping server sends `stopping` to all members, so that the next leader knows as well. The
 * leader changes the configuration (`membership.ts`) and answers whether the server may stop.
 * Without a standby, the message only tells the members that the server is not lost (losses.ts).
 * Stopping is safe at any moment: the wait only keeps a majority available, so it is bounded.
 */
import type { Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import type { LogEntry } from '../log/record.ts'
import type { Stopping, StoppingResp } from '../peers/peer-messages.ts'
import { configProtocol } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { LossTracker } from './loss-tracker.ts'
import type { Members } from './members.ts'

/** How often a stopping server repeats its message. */
const REPEAT_MS = 25
/** The longest wait, in election timeouts. Without an answer from a leader it is one. */
const TIMEOUTS_MAX = 5
/** The longest wait without a standby; enough to repeat a lost datagram. */
const NOTICE_MS = 4 * REPEAT_MS

export interface VoteTransferOptions {
  readonly io: Io
  readonly logger: Logger
  readonly raft: Raft<LogEntry>
  readonly members: Members
  readonly losses: LossTracker
  /** This process's incarnation ID. */
  readonly life: string | undefined
  readonly electionTimeoutMs: number
  readonly send: (message: Stopping | StoppingResp) => void
  /** Delivers a message to this server's own replica. */
  readonly deliver: (message: Stopping | StoppingResp) => void
}

export class VoteTransfer {
  readonly #options: VoteTransferOptions
  #onAnswer: ((mayStop: boolean) => void) | null = null

  constructor(options: VoteTransferOptions) {
    this.#options = options
  }

  /** Resolves when this server may stop; at once if the group is too small to do without it. */
  async run(): Promise<void> {
    const { io, logger, raft, life, electionTimeoutMs } = this.#options
    const { config } = raft
    if (configProtocol(config) < SINCE.stopping) return
    const keepsVote = config.members.every(({ voter }) => voter)
    const tracksLosses = configProtocol(config) >= SINCE.lostServers
    if (keepsVote && (!tracksLosses || config.members.length <= config.floor)) return
    const details = tracksLosses ? { life, keepsVote } : {}
    const waitMs = keepsVote ? NOTICE_MS : TIMEOUTS_MAX * electionTimeoutMs
    const startMs = io.clock.monotonicMs()
    let answeredMs = startMs
    const isConfirmed = await new Promise<boolean>((resolve) => {
      const finish = (mayStop: boolean): void => {
        this.#onAnswer = null
        resolve(mayStop)
      }
      this.#onAnswer = (mayStop) => {
        answeredMs = io.clock.monotonicMs()
        if (mayStop) finish(true)
      }
      const repeat = (): void => {
        if (!this.#onAnswer) return
        const endMs = Math.min(startMs + waitMs, answeredMs + electionTimeoutMs)
        if (io.clock.monotonicMs() >= endMs) return finish(false)
        io.timers.after(REPEAT_MS, repeat)
        for (const { id } of raft.config.members) {
          this.#send({ type: 'stopping', from: raft.id, to: id, ...details })
        }
      }
      repeat()
    })
    if (!isConfirmed && !keepsVote && raft.isVoter) {
      logger.info({}, 'stopping as a voter: no leader passed the vote to a standby in time')
    }
  }

  receive(message: Stopping | StoppingResp): void {
    if (message.type === 'stoppingResp') return this.#onAnswer?.(message.mayStop)
    const { raft, members, losses } = this.#options
    const { from, life, keepsVote } = message
    if (life !== undefined) losses.markStopped(from, life)
    if (!keepsVote) members.markStopping(from)
    if (raft.role !== 'leader') return
    if (keepsVote)
      return this.#send({ type: 'stoppingResp', from: raft.id, to: from, mayStop: true })
    const mayStop = members.transferVotes()
    // All are released together, as this leader may be one of them.
    for (const to of mayStop ? members.stoppingIds : [from]) {
      this.#send({ type: 'stoppingResp', from: raft.id, to, mayStop })
    }
  }

  #send(message: Stopping | StoppingResp): void {
    if (message.to === message.from) this.#options.deliver(message)
    else this.#options.send(message)
  }
}
