/**
 * Notices listed peers that belong to another cluster, as after several single servers were given
 * `--peers`, or after a restore into one of the directories. Clients would reach both clusters.
 *
 * A member stops if such strangers outnumber it (`judgeShare`). A sole member also stops for any
 * stranger at its start, and later for a stranger with a leader: a stranger without a leader may be a
 * newcomer that is loading its data, and that would serve in this member's place.
 *
 * A member records nothing, because the operator may choose its data, so every start asks again.
 */
import { FULL_LOOKUP_MS } from '../../../io/find-ips.ts'
import type { Io, Timer } from '../../../io/io.ts'
import type { HealthCondition } from '../../../protocol/cluster/conditions.ts'
import { quorumSize } from '../../../protocol/cluster/status.ts'
import { CHECK_MS } from '../../../protocol/cluster/tunnel.ts'
import { voterCount } from '../../raft/config.ts'
import type { Config } from '../../raft/types.ts'
import { SettingError } from '../../setting-error.ts'
import { judgeShare, type PeerReply, type PeerRound, strangersIn } from './formation-rules.ts'
import type { PeerList } from './peer-list.ts'

/** The pause between rounds. It is short while this member could acknowledge writes beside strangers. */
const PAUSE_MS = { usual: 5_000, exposed: 250 } as const
/** Of two sole members, the one that starts later has this long to stop first. It needs one round. */
const NEWCOMER_MS = CHECK_MS + 1_000

export interface StrangerWatchOptions {
  readonly io: Pick<Io, 'clock' | 'timers'>
  readonly peerList: PeerList
  readonly cluster: string
  /** This server's configuration; empty until it is known. */
  readonly config: () => Config
  /** Must end the server at once. */
  readonly onFailure: (error: Error) => void
}

export class StrangerWatch {
  conditions: readonly HealthCondition[] = []
  readonly #options: StrangerWatchOptions
  /** From then on, a sole member stops for a stranger with a leader; null while there is none. */
  #yieldsAtMs: number | null = Number.NEGATIVE_INFINITY
  #isFirstRound = true
  #timer: Timer | null = null
  #isStopped = false

  constructor(options: StrangerWatchOptions) {
    this.#options = options
  }

  /** Asks the list now, and from then on regularly. Resolves once the first round is decided. */
  start(): Promise<void> {
    // A sole member needs no peer to acknowledge a write, so a slow lookup must not hide a stranger.
    const lookupMs = this.#options.config().members.length === 1 ? FULL_LOOKUP_MS : undefined
    return new Promise((resolve) => void this.#ask(resolve, lookupMs))
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async #ask(onDecided: () => void = () => {}, lookupMs?: number): Promise<void> {
    const { io, peerList, cluster, config } = this.#options
    const nameCount = peerList.names.length
    const replies: PeerReply[] = []
    const add = (reply: PeerReply): void => {
      replies.push(reply)
      const share = judgeShare(replies, nameCount, cluster)
      this.#maybeStop(replies, share === 'outnumbered')
      if (share === 'majority' && config().members.length !== 1) onDecided()
    }
    await Promise.all(peerList.askEach(lookupMs).map((asked) => asked.then(add)))
    onDecided()
    this.#isFirstRound = false
    if (this.#isStopped) return
    const strangers = strangersIn(replies, cluster)
    this.conditions = strangers.map(({ text }) => ({ code: 'foreignData' as const, text }))
    if (!strangers.some(({ hasLeader }) => hasLeader)) this.#yieldsAtMs = null
    else this.#yieldsAtMs ??= io.clock.monotonicMs() + NEWCOMER_MS
    // If every write needs most of the list, Raft itself acknowledges nothing beside the strangers.
    const isExposed =
      2 * quorumSize(voterCount(config())) <= nameCount &&
      judgeShare(replies, nameCount, cluster) !== 'majority'
    this.#timer = io.timers.after(PAUSE_MS[isExposed ? 'exposed' : 'usual'], () => void this.#ask())
  }

  #maybeStop(replies: PeerRound, isOutnumbered: boolean): void {
    const { io, cluster, config, onFailure } = this.#options
    const isDue = this.#yieldsAtMs !== null && io.clock.monotonicMs() >= this.#yieldsAtMs
    // A cluster of several members goes on, because the stranger is the newcomer.
    const yields = isDue && config().members.length === 1
    const rival = strangersIn(replies, cluster).find(
      ({ hasLeader }) => isOutnumbered || (yields && (hasLeader || this.#isFirstRound)),
    )
    if (!rival || this.#isStopped) return
    this.stop()
    onFailure(new SettingError(rival.text))
  }
}
