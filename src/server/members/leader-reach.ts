/**
 * Moves leadership to the voter that reaches the most members, when links have failed.
 *
 * Votes and heartbeats are datagrams, so a server whose streams fail can win an election and keep
 * its followers from electing another. The leader therefore acts, and the followers keep their
 * promise not to vote, on which leases and confirmed reads rely.
 *
 * A server is judged by the links that have not failed, and its rival by those that are reliable
 * (link.ts). So leadership never moves between equals.
 */
import type { Logger } from '../../io/logger.ts'
import type { LogEntry } from '../log/record.ts'
import { LINK_CHECK_MS, type Reach } from '../peers/link-checks.ts'
import { isQuorum, voterIds } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, ServerId } from '../raft/types.ts'

/** How long a server that is unfit to lead leaves an election to the others. */
export const DEFER_MS = 2_500
/** The pause after a transfer to a voter that merely reaches more members. */
const TRANSFER_PAUSE_MS = 10_000
/** How long acknowledgements alone keep a leader whose links have failed. It can confirm no read. */
const DEAF_MS = 2_500

type Reports = ReadonlyMap<ServerId, Reach>

export interface LeaderReachOptions {
  readonly raft: Raft<LogEntry>
  readonly logger: Logger
  /** Whether a voter would keep leadership: it is not stopping, and its disk is healthy. */
  readonly isFit: (id: ServerId) => boolean
}

export class LeaderReach {
  readonly #options: LeaderReachOptions
  #transferAgainAtMs = Number.NEGATIVE_INFINITY
  /** When this server last reached no quorum, while another voter did. */
  #cutOffMs = Number.NEGATIVE_INFINITY
  /** Since when no quorum's datagrams have arrived, as of the last judgement. */
  #deaf = { sinceMs: 0, lastMs: Number.NEGATIVE_INFINITY }

  constructor(options: LeaderReachOptions) {
    this.#options = options
  }

  judge(reports: Reports, nowMs: number): void {
    const { raft } = this.#options
    const { config, id: self } = raft
    const hasFailed = (from: ServerId, to: ServerId) => reports.get(from)?.unreached.includes(to)
    const isReliable = (from: ServerId, to: ServerId) => reports.get(from)?.reached.includes(to)
    const own = reachOf(config, self, (id) => !hasFailed(self, id) && !hasFailed(id, self))
    const reachOfRival = (rival: ServerId): number =>
      reachOf(config, rival, (id) => isReliable(rival, id) === true && !hasFailed(id, rival))
    const rivals = voterIds(config).filter((id) => id !== self && reachOfRival(id) > own)
    // The reports are datagrams too, so a server that receives none knows of no rival.
    const isDeaf = own === 0 && !isQuorum(config, (id) => reports.has(id))
    const isStillDeaf = isDeaf && nowMs - this.#deaf.lastMs <= 2 * LINK_CHECK_MS
    this.#deaf = { sinceMs: isStillDeaf ? this.#deaf.sinceMs : nowMs, lastMs: nowMs }
    const mustYield = raft.role === 'leader' && nowMs - this.#deaf.sinceMs >= DEAF_MS
    if (rivals.length === 0 && !mustYield) return
    if (own === 0) this.#standAside(rivals, nowMs)
    else this.#transferToOneOf(rivals.filter(this.#options.isFit), nowMs)
  }

  #standAside(rivals: readonly ServerId[], nowMs: number): void {
    const { raft, logger } = this.#options
    // Only for a while: this server may have entries without which no rival can win.
    const isNew = nowMs - this.#cutOffMs > DEFER_MS
    if (isNew || raft.leaderId !== null) raft.deferCampaigns(nowMs + DEFER_MS)
    this.#cutOffMs = nowMs
    if (raft.role !== 'leader' || raft.isTransferringLeadership) return
    logger.warn({ term: raft.term }, 'giving up leadership: the links to a quorum have failed')
    if (!raft.transferLeadership((id) => rivals.includes(id))) raft.stepDown()
  }

  #transferToOneOf(rivals: readonly ServerId[], nowMs: number): void {
    const { raft, logger } = this.#options
    if (nowMs < this.#transferAgainAtMs || raft.isTransferringLeadership) return
    if (!raft.transferLeadership((id) => rivals.includes(id))) return
    this.#transferAgainAtMs = nowMs + TRANSFER_PAUSE_MS
    logger.warn({ term: raft.term }, 'transferring leadership: another voter reaches more members')
  }
}

/** How many members a server reaches, itself included; 0 if they are no quorum. */
function reachOf(config: Config, server: ServerId, isLinked: (id: ServerId) => boolean): number {
  const isReached = (id: ServerId) => id === server || isLinked(id)
  return isQuorum(config, isReached) ? config.members.filter(({ id }) => isReached(id)).length : 0
}
