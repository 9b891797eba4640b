/** Lets the leader keep the well-known sessions that known-sessions.ts chooses, and logs each new prefix. */
import type { Logger } from '../../io/logger.ts'
import {
  type EvictionLists,
  NO_EVICTION,
  type PrefixList,
  prefixesOf,
  shellWordsOf,
  withoutPrefixes,
} from '../../protocol/cluster/eviction-settings.ts'
import { type KeepingSettings, withKnownSessions } from '../../protocol/cluster/known-sessions.ts'
import type { Changed } from '../../protocol/cluster/settings.ts'
import { softwareOfPrefix } from '../../protocol/programs/known-keys.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'

const CHECK_MS = 200
/** A volatile cache examines all of its items for each attempt, and logs a failure. */
const RETRY_MS = 60_000

export interface SessionKeeperOptions {
  readonly logger: Logger
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  /** While trimming is paused, a start is about to log its own settings. */
  readonly limits: { readonly memoryLimitBytes: number; readonly isTrimmingPaused: boolean }
  readonly keep: (lists: EvictionLists) => Changed
}

export class SessionKeeper {
  readonly #options: SessionKeeperOptions
  #checkAtMs = 0
  #retryAtMs = 0
  /** The prefixes that need no message. */
  #announced: PrefixList

  constructor(options: SessionKeeperOptions) {
    this.#options = options
    this.#announced = options.raft.config.eviction?.decided ?? []
  }

  runDue(nowMs: number): void {
    if (nowMs < this.#checkAtMs) return
    this.#checkAtMs = nowMs + CHECK_MS
    const { raft, state, limits, keep } = this.#options
    this.#announce()
    if (raft.role !== 'leader' || limits.isTrimmingPaused || nowMs < this.#retryAtMs) return
    // The keys were seen under the applied lists, and all of them must have been counted.
    const { config } = raft
    if (config.shard?.index || config.eviction?.version !== state.machine.evictionVersion) return
    if (state.stores.some(({ evictable }) => evictable?.isCounting)) return
    const lists = listsForSessions(state, config, state.isAllCacheVolatile, limits.memoryLimitBytes)
    if (lists && keep(lists).isRefused) this.#retryAtMs = nowMs + RETRY_MS
  }

  #announce(): void {
    const { logger, state } = this.#options
    const { keep, decided = [] } = state.machine.config.eviction ?? NO_EVICTION
    for (const word of withoutPrefixes(decided, this.#announced)) {
      this.#announced = [...this.#announced, word]
      if (!keep.includes(word)) continue
      const software = softwareOfPrefix(prefixesOf([word])[0] as string) ?? 'a known program'
      const prefix = shellWordsOf([word])
      logger.warn(
        { namesKeys: true },
        `keys that begin with ${prefix} are now kept, because the sessions of ${software} need them. To undo that, run: raftcached config keep --remove ${prefix}`,
      )
    }
  }
}

/** `withKnownSessions` for the keys that have been seen in this state. */
export function listsForSessions(
  { stores, machine }: Pick<AppliedState, 'stores' | 'machine'>,
  settings: KeepingSettings,
  isVolatile: boolean,
  limitBytes: number,
): EvictionLists | null {
  const seen = stores.flatMap(({ evictable }) => evictable?.seenPrefixes.confirmed ?? [])
  if (seen.length === 0) return null
  const { keptBytes } = machine.items
  return withKnownSessions(settings, seen, isVolatile, { keptBytes, limitBytes })
}
