/**
 * Delays a graceful stop until the leader has relieved this server of its vote.
 *
 * A stopping server sends `stopping` to all members, so that the next leader knows as well. The
 * leader changes the configuration (`membership.ts`) and answers whether the server may stop.
 * If the vote must stay, the message only tells the members that the server is not lost (losses.ts).
 * Stopping is safe at any moment: the wait only keeps a majority available, so it is bounded.
 */
import type { Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { quorumSize } from '../../protocol/cluster/status.ts'
import type { LogEntry } from '../log/record.ts'
import type { Stopping, StoppingResp } from '../peers/peer-messages.ts'
import { memberOf } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Members } from './members.ts'
import { FLOOR_MAX } from './membership.ts'
import type { StoppedMembers } from './stopped-members.ts'

/** How often a stopping server repeats its message. */
const REPEAT_MS = 25
/** The longest waits, in election timeouts: in all, and without an answer from a leader. */
const TIMEOUTS = { total: 5, unanswered: 1 } as const
/** The same for a vote that may be lost for good. These outlast an election, but not Docker's 10 s. */
const SCALE_IN_TIMEOUTS = { total: 12, unanswered: 5 } as const
/** The longest wait without a standby; enough to repeat a lost datagram. */
const NOTICE_MS = 4 * REPEAT_MS

export interface VoteTransferOptions {
  readonly io: Io
  readonly logger: Logger
  readonly raft: Raft<LogEntry>
  readonly members: Members
  readonly stopped: StoppedMembers
  readonly hasToken: boolean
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
    const { io, logger, raft, life, hasToken, electionTimeoutMs } = this.#options
    const { config } = raft
    const mayShrink = hasToken && config.members.length > FLOOR_MAX
    const keepsVote = !mayShrink && config.members.every(({ voter }) => voter)
    const announce = (): void => {
      for (const { id } of raft.config.members) {
        this.#send({ type: 'stopping', from: raft.id, to: id, life, keepsVote })
      }
    }
    if (keepsVote && config.members.length <= config.floor) {
      // The next machine that joins can then take this vote at once.
      if (hasToken) announce()
      return
    }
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
        const { total, unanswered } =
          mayShrink && this.#mayOthersGoOn ? SCALE_IN_TIMEOUTS : TIMEOUTS
        const waitMs = keepsVote ? NOTICE_MS : total * electionTimeoutMs
        const endMs = Math.min(startMs + waitMs, answeredMs + unanswered * electionTimeoutMs)
        if (io.clock.monotonicMs() >= endMs) return finish(false)
        io.timers.after(REPEAT_MS, repeat)
        announce()
      }
      repeat()
    })
    if (!isConfirmed && !keepsVote && raft.isVoter) {
      logger.info(
        {},
        'stopping, although this server still counts toward the majority: no other server took its place in time',
      )
    }
  }

  /** False during a shutdown of all machines, when no leader is worth waiting for. */
  get #mayOthersGoOn(): boolean {
    const { raft, stopped } = this.#options
    return raft.config.members.filter(({ id }) => !stopped.has(id)).length >= quorumSize(FLOOR_MAX)
  }

  receive(message: Stopping | StoppingResp): void {
    if (message.type === 'stoppingResp') return this.#onAnswer?.(message.mayStop)
    const { raft, members, stopped, hasToken } = this.#options
    const { from, life } = message
    // In a token cluster the leader decides, because a vote may go without a standby.
    const isNotice = hasToken ? !memberOf(raft.config, from) : message.keepsVote
    if (life !== undefined) stopped.add(from, life)
    if (!isNotice) members.markStopping(from)
    if (raft.role !== 'leader') return
    if (isNotice)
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
