/**
 * Carries out an operator's changes of a group: its members, its leader and its settings. A call takes
 * one step and says whether the change is done, so callers repeat it.
 */
import type { Clock } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { type BackupResult, withResult } from '../../protocol/cluster/backup-record.ts'
import { withChosenLists } from '../../protocol/cluster/chosen-lists.ts'
import {
  areSameLists,
  describeLists,
  type EvictionLists,
  type EvictionSettings,
  isNewer,
  NO_EVICTION,
  protocolForLists,
  withLists,
} from '../../protocol/cluster/eviction-settings.ts'
import {
  type Changed,
  type SettingName,
  settingNamed,
  withPortableReads,
  withSetting,
  wordOf,
} from '../../protocol/cluster/settings.ts'
import { declinesCacheMode } from '../../protocol/cluster/start-options.ts'
import { PROTOCOL } from '../../protocol/cluster/versions.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { isExpired } from '../keystore/expiry.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import type { Members } from '../members/members.ts'
import { withMembersVersion } from '../members/members-version.ts'
import type { VoteTransfer } from '../members/vote-transfer.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'
import { refusalText, WHY_OLDER, whyNotLeader } from '../peers/refusals.ts'
import { configProtocol } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, ServerId } from '../raft/types.ts'

/** How far a backup's time may be ahead of the leader's clock, as after a failover. */
const BACKUP_AHEAD_MS_MAX = 60_000

interface ConfigChange {
  readonly isCurrent: boolean
  readonly value: string
  readonly next: Config
  readonly logMessage: string
}

/** An idle server counts about three times as many items in a millisecond. */
const COUNTED_PER_MS = 500
/** Allows for the commit of new lists, with which their count begins. */
const COMMIT_MS = 500

export interface AdminOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly clocks: GroupClocks
  readonly members: Members
  readonly conditions: DiskConditions
  readonly voteTransfer: VoteTransfer
  readonly files: FileWatch
  readonly isStandalone: boolean
  readonly isUnconfirmed: boolean
  readonly isStopped: () => boolean
  readonly send: (message: PeerMessage) => boolean
  readonly tick: () => void
  readonly wake: () => void
  /** Returns a peer's protocol version; null if unknown. */
  readonly protocolOf: ((id: ServerId) => number | null) | undefined
}

export class Admin {
  /** null unless there is a volatile cache; see list-change.ts. */
  listChange: {
    readonly flushAtMs: number
    conflictsWith(lists: EvictionLists): boolean
    prepare(lists: EvictionLists, commit: () => Changed): Changed | null
  } | null = null
  readonly #options: AdminOptions
  /** The servers whose removal was requested, and which have not been told to stop. */
  readonly #removing = new Set<ServerId>()
  #onDeposed = (): void => {}

  constructor(options: AdminOptions) {
    this.#options = options
  }

  /** Updates the Raft core's clock, and schedules a turn of the loop to process its output. */
  #begin(): Raft<LogEntry> {
    this.#options.tick()
    this.#options.wake()
    return this.#options.raft
  }

  campaign(): void {
    this.#begin().campaign()
  }

  /** Asks the leader to remove a server. The request expires unless it is repeated. */
  remove(id: ServerId, isInsisted = false): { readonly isOut: boolean; readonly why: string } {
    const raft = this.#begin()
    if (raft.role !== 'leader') return { isOut: false, why: whyNotLeader(raft.leaderId) }
    const why = this.#options.members.remove(id, isInsisted)
    if (why !== null) {
      this.#removing.add(id)
      return { isOut: false, why }
    }
    this.#tellToStop(id)
    return { isOut: true, why: `server ${id} is not a member` }
  }

  /**
   * Tells a server to stop as soon as its removal is committed. That server gets no more heartbeats,
   * so it would lose its leader before the next request, and would refuse its clients' writes.
   */
  completeRemovals(): void {
    const { raft, members } = this.#options
    for (const id of this.#removing) {
      if (raft.role !== 'leader' || !members.isLeaving(id)) this.#removing.delete(id)
      else if (members.isOut(id)) this.#tellToStop(id)
    }
  }

  #tellToStop(id: ServerId): void {
    const { raft, send } = this.#options
    this.#removing.delete(id)
    send({ type: 'leave', from: raft.id, to: id, term: raft.term })
  }

  /** As the leader: removes a server for reassignment. Returns whether the removal is complete. */
  removeForReassignment(id: ServerId): boolean {
    this.#begin()
    this.#removing.delete(id)
    return this.#options.members.remove(id, true) === null
  }

  /** As the leader: proposes a configuration. Returns false, with no effect, if Raft refuses it. */
  changeConfig(next: Config): boolean {
    const raft = this.#begin()
    const config = withMembersVersion(raft.config, next, this.#options.clock.wallMs())
    return !('refused' in raft.proposeConfig(config))
  }

  /** @param word The value in canonical form. */
  changeSetting(name: SettingName, word: string): Changed {
    const { config } = this.#options.raft
    const setting = settingNamed(name)
    const value = setting.isSize ? `${word} bytes` : word
    const changed = withSetting(config, setting, word)
    // The record of a chosen `quorum` keeps a later `invite` from choosing another read mode.
    const next = word === 'quorum' && config.shard ? withPortableReads(changed) : changed
    const isCurrent = wordOf(setting, config) === word && next.reads === config.reads
    const { isStandalone, isUnconfirmed } = this.#options
    const situation = {
      eviction: config.eviction,
      isStandalone,
      isUnconfirmed,
      isSharded: Boolean(config.shard),
      hasVolatileCache: this.listChange !== null,
    }
    const why = isCurrent ? null : setting.whyRefused?.(word, situation)
    if (why && this.#options.raft.role === 'leader') return { isDone: false, isRefused: true, why }
    const tooOld = isCurrent || !setting.since ? null : this.#whyUnsupported(setting.since)
    if (tooOld) return tooOld
    return this.#changeConfigTo({
      isCurrent,
      value,
      next,
      logMessage: `${setting.title} set to ${value}`,
    })
  }

  /**
   * Replaces some of the eviction lists. Only shard 0 may do that.
   * @returns once the change is committed: the version of the settings, as `why`.
   */
  changeEviction(lists: Partial<EvictionLists>): Changed {
    const { clocks } = this.#options
    return this.#changeLists((config) =>
      withChosenLists(config, lists, clocks.unixMs, !declinesCacheMode(config)),
    )
  }

  /** Like `changeEviction`, but it changes no mode, and records no choice of an operator. */
  changeListsAlone(lists: Partial<EvictionLists>): Changed {
    const { clocks } = this.#options
    return this.#changeLists((config) => ({
      ...config,
      eviction: withLists(config.eviction ?? NO_EVICTION, lists, clocks.unixMs),
    }))
  }

  #changeLists(change: (config: Config) => Config): Changed {
    const { config } = this.#options.raft
    if (config.shard?.index) {
      return { isDone: false, isRefused: true, why: 'only shard 0 changes the eviction settings' }
    }
    const current = config.eviction ?? NO_EVICTION
    const next = change(config)
    const { eviction = NO_EVICTION } = next
    const isCurrent = areSameLists(eviction, current)
    const since = protocolForLists(eviction)
    const tooOld = isCurrent ? null : this.#whyUnsupported(since)
    if (tooOld) return tooOld
    if (this.listChange && eviction.evict.length === 0) {
      const why =
        'a volatile cache needs eviction: restart without --volatile-cache or --persist-sessions first'
      return { isDone: false, isRefused: true, why }
    }
    if (config.cacheMode && eviction.evict.length === 0) {
      const why = 'cache mode needs eviction: run raftcached config cache-mode off first'
      return { isDone: false, isRefused: true, why }
    }
    if (this.listChange?.conflictsWith(eviction)) {
      return { isDone: false, why: 'another change of the eviction settings is in progress' }
    }
    if (!isCurrent && this.#options.files.loss === null) {
      const unprepared = this.listChange?.prepare(eviction, () => this.#changeLists(change))
      if (unprepared) return unprepared
      if (this.#isFlushNear) return { isDone: false, why: 'a delayed flush is about to begin' }
    }
    const mode = next.cacheMode === config.cacheMode ? '' : ', and cache mode to on'
    return this.#changeConfigTo({
      isCurrent,
      value: String(current.version),
      next,
      logMessage: `eviction set to ${describeLists(eviction)}${mode}`,
    })
  }

  /** A delayed flush cannot wait for the count that new lists need, so the lists wait for the flush. */
  get #isFlushNear(): boolean {
    const { raft, state } = this.#options
    const { cache, items, flushesAtOnce } = state.machine
    const countedAtMs = raft.logTimeMs + COMMIT_MS + items.indexedCount / COUNTED_PER_MS
    const flushesAtMs = [cache.flushAtMs, this.listChange?.flushAtMs ?? 0]
    return flushesAtOnce && flushesAtMs.some((atMs) => isExpired(atMs, countedAtMs))
  }

  /** Whether this shard has committed this version of the settings. */
  awaitEviction(version: number): Changed {
    const { raft, state } = this.#options
    if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
    const applied = state.machine.evictionVersion
    const why = applied >= version ? String(applied) : 'the eviction settings have not arrived yet'
    return { isDone: applied >= version, why }
  }

  /** @returns as `why`, how many items of this shard the last lists have made kept, and evictable. */
  countReclassified(): Changed {
    const { evictable, reclassified } = this.#options.state.machine.items
    if (evictable?.isCounting) return { isDone: false, why: 'counting the items' }
    return { isDone: true, why: `${reclassified.keptCount} ${reclassified.evictableCount}` }
  }

  /**
   * As the leader: logs another shard's eviction settings if they are newer.
   * @returns false if they are newer and could not be logged now.
   */
  adoptEviction(eviction: EvictionSettings | undefined): boolean {
    const { config } = this.#options.raft
    if (!isNewer(eviction, config.eviction)) return true
    if (configProtocol(config) < protocolForLists(eviction)) return false
    return this.changeConfig({ ...config, eviction })
  }

  /** Records the result of a backup, unless a later one is recorded. Only shard 0 does that. */
  recordBackup(result: BackupResult): Changed {
    const { raft, clocks } = this.#options
    const { config } = raft
    const latestMs = clocks.unixMs + BACKUP_AHEAD_MS_MAX
    if (config.shard?.index) return { isDone: false, why: 'only shard 0 records backups' }
    if (result.atMs > latestMs) return { isDone: false, why: "the backup's time is in the future" }
    const backup = withResult(config.backup ?? {}, result, latestMs)
    return this.#changeConfigTo({
      isCurrent: backup === null,
      value: String(result.atMs),
      next: backup ? { ...config, backup } : config,
      logMessage: result.failure ? `a backup failed: ${result.failure}` : 'a backup succeeded',
    })
  }

  /** @param protocol The version that added a feature. */
  #whyUnsupported(protocol: number): Changed | null {
    const { raft, protocolOf } = this.#options
    if (configProtocol(raft.config) >= protocol) return null
    // Otherwise a member has not reported its version yet, or the leader is about to record it.
    const isRefused = raft.config.members.some(
      ({ id }) => (protocolOf?.(id) ?? PROTOCOL) < protocol,
    )
    return { isDone: false, isRefused, why: WHY_OLDER }
  }

  #changeConfigTo(change: ConfigChange): Changed {
    const { isCurrent, value, next, logMessage } = change
    const raft = this.#begin()
    if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
    if (this.#options.files.loss !== null)
      return { isDone: false, isRefused: true, why: this.#options.files.whyRefused }
    const isCommitted = (raft.log.config?.index ?? 0) <= raft.log.commitIndex
    if (isCurrent) return { isDone: isCommitted, why: isCommitted ? value : 'not committed yet' }
    const proposed = raft.proposeConfig(next)
    if ('refused' in proposed) return { isDone: false, why: refusalText(proposed.refused) }
    this.#options.logger.info({ term: raft.term }, logMessage)
    return { isDone: false, why: 'not committed yet' }
  }

  /** Gives up this server's vote before a stop. Resolves when done or impossible. */
  async transferVote(): Promise<void> {
    if (!this.#options.isStopped()) await this.#options.voteTransfer.run()
  }

  /** Transfers leadership to another voter. Resolves when that is done or impossible. */
  async transferLeadership(): Promise<void> {
    const { isStopped, conditions, raft, wake, logger } = this.#options
    if (isStopped() || !conditions.transferLeadership()) return
    logger.info({ term: raft.term }, 'asking another server to lead')
    await new Promise<void>((resolve) => {
      this.#onDeposed = resolve
      wake()
    })
  }

  /** Called by the loop when this server is not the leader, or has failed. */
  deposed(): void {
    this.#onDeposed()
  }

  /** Takes one step in transferring leadership away from server `id`. */
  transferLeadershipFrom(id: ServerId, reason = 'a client asked'): Changed {
    const raft = this.#begin()
    if (raft.role !== 'leader') return { isDone: false, why: whyNotLeader(raft.leaderId) }
    if (id !== raft.id) return { isDone: true, why: `server ${raft.id} leads` }
    if (!raft.isTransferringLeadership) {
      if (!this.#options.conditions.transferLeadership()) {
        return {
          isDone: false,
          isRefused: true,
          why: 'no other reachable voter can become the leader',
        }
      }
      this.#options.logger.info({ term: raft.term }, `transferring leadership: ${reason}`)
    }
    return { isDone: false, why: `server ${id} is transferring leadership` }
  }
}
