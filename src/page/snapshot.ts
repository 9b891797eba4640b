/**
 * What servers tell the page: types only. Times are Unix milliseconds by the clock of the process
 * that answers. A page stays open over an upgrade, so fields may be added and none may change.
 */

export interface Snapshot {
  readonly atMs: number
  readonly cluster: string | null
  /** The server that answers; null for a load balancer. */
  readonly from: string | null
  readonly access: Access
  /** Where servers answer HTTP, as `host:port`. */
  readonly addresses: readonly string[]
  readonly verdict: Verdict
  /** A cluster that is not divided has one. */
  readonly shards: readonly Shard[]
  readonly move: Move | null
  readonly requests: readonly Second[]
  readonly events: readonly ClusterEvent[]
}

/** What the one who asks may do. */
export interface Access {
  /**
   * `noUsers`: nobody can log in. A load balancer also says `login` where servers have users, and
   * `unknown` where none answers.
   */
  readonly right: 'noUsers' | 'login' | 'unknown' | 'read' | 'write' | 'admin'
  /** What the user's keys begin with. */
  readonly prefix: string
}

export type Tone = 'well' | 'warn' | 'down'

export interface Verdict {
  readonly tone: Tone
  /** What is wrong, and whether reads and writes go on. */
  readonly sentence: string
  /** Whether another server may fail now. */
  readonly margin: string
  readonly advice: string | null
  /** All that is wrong, the worst first. */
  readonly details: readonly string[]
}

export interface Shard {
  readonly shard: number
  readonly leader: string | null
  /** Its voters, and what is being done about members. */
  readonly membership: string
  readonly items: number | null
  readonly ranges: readonly Range[]
  /** The oldest first. */
  readonly reigns: readonly Reign[]
  readonly servers: readonly ServerRow[]
}

/** The first and the last hash. */
export type Range = readonly [first: number, last: number]

export interface Reign {
  readonly term: number
  readonly leader: string
  readonly fromMs: number
  /** null while it lasts. */
  readonly untilMs: number | null
  /** How long nobody led before it; null if no server that answers has seen both ends of that. */
  readonly gapMs: number | null
  /** Who saw that gap, if the leader can't tell itself. That server may have been cut off. */
  readonly seenBy?: string
}

/** What is not known is null. */
export interface ServerRow {
  readonly id: string
  readonly address: string
  readonly role: string
  readonly isMember: boolean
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

/** How near something is to its limit. */
export interface Gauge {
  readonly text: string
  /** From 0 to 1; null where there is no limit. */
  readonly share: number | null
  readonly isNear: boolean
}

export interface Move {
  readonly text: string
  readonly isStopped: boolean
  /** How many shards there shall be; 0 if no server has told. */
  readonly count: number
  /** What still has to move. */
  readonly parts: readonly { readonly range: Range; readonly from: number; readonly to: number }[]
}

/** The requests of all servers in the second that ended at this Unix time. */
export type Second = readonly [atS: number, reads: number, writes: number, errors: number]

export interface ClusterEvent {
  /** By the clock of its own process, as in that one's log. */
  readonly atMs: number
  readonly number: number
  readonly server: string
  /** Stays the same when a server changes shards, and so its id. */
  readonly address: string
  readonly level: 'info' | 'warn' | 'error'
  readonly text: string
}

/** What a change of the cluster would do. */
export interface Preview {
  readonly effects: readonly string[]
  /** Why it can't be made now. */
  readonly obstacle: string | null
  /** The same at a terminal. */
  readonly command: string
}
