/** The inputs and outputs of the Raft core: entries, configurations and snapshots. */

import type { BackupRecord } from '../../protocol/cluster/backup-record.ts'
import type { EvictionSettings } from '../../protocol/cluster/eviction-settings.ts'
import type { SettingValues } from '../../protocol/cluster/settings.ts'
import { isCount, type Shaped } from '../../protocol/cluster/shape.ts'
import type { ShardState } from '../../protocol/cluster/shard-state.ts'
import type { StartRecord } from '../../protocol/cluster/start-options.ts'

export type ServerId = string

export const ENTRY_ID = {
  term: isCount,
  index: isCount,
}
/** A position in the log and the term that wrote it; `0/0` is before the first entry. */
export type EntryId = Shaped<typeof ENTRY_ID>

/** The fields of a log entry that the core uses. The driver's entries also carry the bytes. */
export interface Entry extends EntryId {
  /** Log time in Unix milliseconds; never less than that of the entry before. */
  readonly timeMs: number
  /** Size in bytes, for bounds on memory and messages. */
  readonly bytes: number
  /** The cluster's configuration from this entry on, in the entries that change it. */
  readonly config?: Config | undefined
}

/**
 * For commands that no client waits for: `hold` lets the leader hold their entry back, and `any`
 * neither begins nor ends a hold. See hold.ts.
 */
export type Pace = 'hold' | 'any'

/** The content of an entry. `command` is for the state machine; the other kinds are internal. */
export type Payload =
  /** One command, or `count` concatenated commands. */
  | {
      readonly kind: 'command'
      readonly command: Uint8Array
      readonly count?: number
      readonly pace?: Pace | undefined
    }
  | { readonly kind: 'config'; readonly config: Config }
  /** A leader's first entry. See `RaftOptions.followsOutage`. */
  | { readonly kind: 'noop'; readonly followsOutage?: true }
  | { readonly kind: 'time' }

export interface ConfigMember {
  readonly id: ServerId
  /** A voter counts toward quorums; a learner only receives entries. */
  readonly voter: boolean
  /** The client address. */
  readonly cip: string
  readonly cport: number
  /** The peer address. */
  readonly sip: string
  readonly sport: number
}

/** A member that was removed after it died without a graceful stop (members/losses.ts). */
export interface LostServer extends Omit<ConfigMember, 'voter'> {
  /** The cluster's time at the removal. */
  readonly removedMs: number
  /** The server counts as replaced once the whole cluster has this many servers again. */
  readonly clusterSize: number
}

export interface Config extends SettingValues {
  readonly members: readonly ConfigMember[]
  /** The minimum voter count; never decreases. The name is part of the disk and wire formats. */
  readonly floor: number
  /** The peer protocol version whose features the log may use; never decreases. Default: 2. */
  readonly protocol?: number
  /** When the members' client addresses last changed, in Unix seconds (members-version.ts). */
  readonly membersVersion?: number
  /** A cluster that a list of peers has founded accepts no write until it first has three voters. */
  readonly isForming?: true
  /** Only in a token cluster: the log times of the latest membership changes (lineage.ts). */
  readonly lineage?: readonly number[]
  /** Only in a token cluster: the incarnations of learners that have stopped (stopped-members.ts). */
  readonly stopped?: readonly { readonly id: ServerId; readonly life: string }[]
  /** Which items may be evicted (eviction-settings.ts); absent if that was never set. */
  readonly eviction?: EvictionSettings
  /** The options that `raftcached serve` has applied (start-options.ts). */
  readonly startOptions?: StartRecord
  /** The results of the latest backups (backup-record.ts); only in shard 0. */
  readonly backup?: BackupRecord
  /** Oldest first; absent if there are none. */
  readonly lost?: readonly LostServer[]
  /**
   * This group's shard index and hash ranges; absent if it owns all keys. Like the member list, it
   * takes effect when appended: the leader appends no later command for a key of another shard.
   */
  readonly shard?: ShardState
}

/** Term and vote. They must be durable before the messages of the same `Ready` are sent. */
export interface HardState {
  readonly term: number
  /** The candidate that this server voted for in `term`; empty if none. */
  readonly vote: ServerId
}

/** Keys that a read index does not cover: they have acknowledged writes up to the entry `last`. */
export interface PendingKeys {
  readonly last: EntryId
  readonly hashes: readonly number[]
}

/** A read may be served once this server has applied up to `index`. */
export interface ReadState {
  readonly id: number
  readonly index: number
  readonly pending?: PendingKeys | undefined
}

/** Asks the driver for entries that a peer needs and that are no longer in memory. */
export interface LogRead {
  readonly to: ServerId
  readonly firstIndex: number
  readonly bytesMax: number
}

/** The metadata of a snapshot received from the leader; it covers entries up to `last`. */
export interface Snapshot {
  readonly last: EntryId
  /** The configuration in force at `last`. */
  readonly config: Config
  /** Log time of `last`. */
  readonly timeMs: number
}
