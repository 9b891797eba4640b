/**
 * Notices listed peers that belong to another cluster, as after several single servers were given
 * `--peers`, or after a restore into one of the directories. Clients would reach both clusters.
 */
import type { Timer, Timers } from '../../../io/io.ts'
import type { HealthCondition } from '../../../protocol/cluster/conditions.ts'
import { SettingError } from '../../setting-error.ts'
import { strangersIn } from './formation-rules.ts'
import type { PeerList } from './peer-list.ts'

const WATCH_MS = 5_000

export interface StrangerWatchOptions {
  readonly timers: Timers
  readonly peerList: PeerList
  readonly cluster: string
  /** The size of this server's configuration; 0 until it is known. */
  readonly memberCount: () => number
  readonly hasLeader: () => boolean
  readonly onFailure: (error: Error) => void
}

export class StrangerWatch {
  conditions: readonly HealthCondition[] = []
  readonly #options: StrangerWatchOptions
  #timer: Timer | null = null
  #isStopped = false

  constructor(options: StrangerWatchOptions) {
    this.#options = options
  }

  /** Checks now, and from then on regularly. */
  async check(): Promise<void> {
    const { timers, peerList, cluster, memberCount, hasLeader, onFailure } = this.#options
    const isWhole = hasLeader() && memberCount() >= peerList.names.length
    const strangers = isWhole ? [] : strangersIn(await peerList.askAll(), cluster)
    if (this.#isStopped) return
    this.conditions = strangers.map(({ text }) => ({ code: 'foreignData', text }))
    // A cluster of several members goes on, because the stranger is the newcomer.
    const rival = memberCount() === 1 && strangers.find((stranger) => stranger.hasLeader)
    if (rival) onFailure(new SettingError(rival.text))
    else this.#timer = timers.after(WATCH_MS, () => void this.check())
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }
}
