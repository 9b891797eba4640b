/**
 * The JSON that servers send to the page. Times are Unix milliseconds on the sender's clock.
 * A page stays open across an upgrade, so fields may be added but never changed.
 */

export interface PageSnapshot {
  readonly atMs: number
  readonly cluster: string | null
  /** The ID of the sending server; null for a load balancer. */
  readonly from: string | null
  readonly access: PagePermissions
  /** The HTTP `host:port` of each server. */
  readonly addresses: readonly string[]
  readonly verdict: HealthSummary
  /** An unsharded cluster has one entry. */
  readonly shards: readonly Shard[]
  readonly move: Migration | null
  readonly requests: readonly Second[]
  /** null if no server reported them. */
  readonly cache: CacheFigures | null
  readonly events: readonly ClusterEvent[]
  /** Shown in place of the servers and shards, for a `serve` that has no other member. */
  readonly singleServer?: SingleServerView
  /** What a cluster keeps and caches; absent if no server reported it. */
  readonly items?: SingleServerView['groups'][number]
  /** Set in a token cluster, which cannot be resharded. */
  readonly hasToken?: true
}

export interface SingleServerView {
  readonly name: string
  readonly groups: readonly { readonly title: string; readonly topics: readonly ViewTopic[] }[]
}

export interface ViewTopic {
  readonly title: string
  readonly value: string
  readonly notes: readonly Phrase[]
  readonly command?: string
  readonly isAlarming?: boolean
  /** The parts of the memory limit, from 0 to 1. */
  readonly shares?: { readonly kept: number; readonly cache: number }
  /** The part of `shares` that this topic explains. */
  readonly legend?: 'kept' | 'cache'
}

/** Parts to be joined by spaces. A literal is exact text, such as a key prefix or a path. */
export type Phrase = readonly (string | { readonly literal: string })[]

/** Means over the last ten seconds; null if there were no such requests. */
export interface CacheFigures {
  /** From 0 to 1. */
  readonly hitRate: number | null
  readonly evictionsPerSecond: number
  readonly readMs: number | null
  readonly writeMs: number | null
}

/** The caller's permissions. */
export interface PagePermissions {
  /** Present if this server offers no keys over HTTP. */
  readonly whyNoKeys?: string
  /**
   * The user's role, or `noUsers` if logins are disabled. A load balancer reports `login` if the
   * servers have users, and `unknown` if no server is reachable.
   */
  readonly right: 'noUsers' | 'login' | 'unknown' | 'read' | 'write' | 'admin'
  /** The key prefix that the user is limited to. */
  readonly prefix: string
}

/** `cached` and `volatile` keys may be evicted, and a `volatile` key is in memory only. */
export type KeyKind = 'kept' | 'cached' | 'volatile'

export type Tone = 'well' | 'warn' | 'down'

export interface HealthSummary {
  readonly tone: Tone
  /** The main problem, and whether reads and writes are served. */
  readonly sentence: string
  /** How many more server failures the cluster tolerates; empty for a single server. */
  readonly margin: string
  readonly advice: string | null
  /** All problems, the most serious first. */
  readonly details: readonly string[]
  /** The `details` that are command lines; absent if there are none. */
  readonly commands?: readonly string[]
}

export interface Shard {
  readonly shard: number
  readonly leader: string | null
  /** Describes the voters and any membership change in progress. */
  readonly membership: string
  readonly items: number | null
  readonly ranges: readonly Range[]
  /** The leader history, oldest first; `reigns` is its serialized name. */
  readonly reigns: readonly LeadershipPeriod[]
  readonly servers: readonly ServerRow[]
}

/** The first and the last hash. */
export type Range = readonly [first: number, last: number]

export interface LeadershipPeriod {
  readonly term: number
  readonly leader: string
  readonly fromMs: number
  /** null for the current leader. */
  readonly untilMs: number | null
  /** The leaderless time before this period; null if no reachable server saw both ends of it. */
  readonly gapMs: number | null
  /** The server that measured the gap, if not the leader. It may have been partitioned. */
  readonly seenBy?: string
}

/** Unknown values are null. */
export interface ServerRow {
  readonly id: string
  readonly address: string
  readonly role: string
  readonly isMember: boolean
  readonly isVoter: boolean
  readonly isSilent: boolean
  readonly startedMs: number | null
  readonly heardMs: number | null
  readonly lag: number | null
  readonly isBehind: boolean
  readonly syncMs: number | null
  readonly memory: Gauge | null
  readonly disk: Gauge | null
  readonly connections: Gauge | null
  readonly requestsPerSecond: number | null
}

/** Resource usage relative to a limit. */
export interface Gauge {
  readonly text: string
  /** From 0 to 1; null where there is no limit. */
  readonly share: number | null
  readonly isNear: boolean
  /** A related figure, shown below the bar. */
  readonly note?: string
}

export interface Migration {
  readonly text: string
  readonly isStopped: boolean
  /** The target shard count; 0 if no server reported it. */
  readonly count: number
  /** The ranges that have yet to migrate. */
  readonly parts: readonly { readonly range: Range; readonly from: number; readonly to: number }[]
}

/** The requests of all servers in the second that ended at this Unix time. */
export type Second = readonly [atS: number, reads: number, writes: number, errors: number]

export interface ClusterEvent {
  /** On the clock of the process that logged the event, as in its log. */
  readonly atMs: number
  readonly number: number
  readonly server: string
  /** Unlike the server ID, the address stays the same when a server changes shards. */
  readonly address: string
  readonly level: 'info' | 'warn' | 'error'
  readonly text: string
  /** Whether it belongs to the audit trail, which only administrators see. */
  readonly isAudit?: boolean
}

/** The effects that a cluster change would have. */
export interface Preview {
  readonly effects: readonly string[]
  /** Why the change is not possible now. */
  readonly obstacle: string | null
  /** The equivalent `raftcached` command. */
  readonly command: string
}
