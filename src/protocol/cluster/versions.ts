/**
 * Peer protocol versions. The releases speak 6, and 10 to 18.
 *
 * To allow rolling upgrades, a server announces its version in its hello and sends only messages
 * that the peer's version supports. Once all members speak a later version, the configuration
 * records it, and from then on the log may use that version's features.
 */

/** The version of this program. */
export const PROTOCOL = 19

/** The oldest version that a peer may speak. */
export const OLDEST_PEER_PROTOCOL = 6

/** The version of a configuration that records none, such as an unsharded cluster's first. */
export const FIRST_PROTOCOL = 2

/** Whether a peer may speak this version. No release spoke 2 to 5 or 7 to 9. */
export function isSupportedPeer(protocol: number): boolean {
  return protocol === OLDEST_PEER_PROTOCOL || protocol >= 10
}

/** The version that added each feature. Those below 10 determine how stored data is read. */
export const SINCE = {
  /** Commands other than plain `set`, `add`, `cas` and `delete`; snapshot format 2. */
  commands: 3,
  /** Entries with several commands. */
  groups: 5,
  /** Sessions, which make retries of writes idempotent; snapshot format 3. */
  sessions: 8,
  /** Clusters of several shards, and migration of keys between them. */
  shards: 10,
  /** The option `keep` of canonical commands. */
  keep: 10,
  /** The option `replaced` of canonical commands. */
  replaced: 10,
  /** Client sessions that belong to one user. */
  owners: 10,
  /** Plans with a `base`, whose shards have several ranges. */
  layouts: 11,
  /** A `leave` names the term of its sender. */
  leaveTerm: 10,
  /** `stopping` and `stoppingResp`: a voter that stops passes its vote to a standby. */
  stopping: 11,
  /** The leader answers `reads` from a follower that is behind, in unsharded clusters too. */
  leaderReads: 11,
  /** Eviction settings, the option `pin`, the log lines `evict` and `sweep`, and faster sweeps. */
  eviction: 11,
  /** A `once` with `after`, or before a `get`. */
  orderedOnce: 11,
  /** Large datagrams in parts (parts.ts), brief reports, and gossip by beacons and streams. */
  smallDatagrams: 11,
  /** Shard 0's log records which servers change shards. */
  placement: 11,
  /** Shard 0's configuration records the results of backups. */
  backupRecord: 11,
  /** The configuration records lost servers, and every graceful stop sends `stopping`. */
  lostServers: 12,
  /** The configuration records when its client addresses last changed. */
  membersVersion: 12,
  /** Voters answer `term`, so that clients can confirm reads. */
  clientConfirmation: 12,
  /** The setting `cacheMode`, and the log lines of flush-lines.ts. */
  cacheMode: 12,
  /** The setting `growth`. */
  growth: 12,
  /** A `delete` that stands for a refused `set` (refused-sets.ts). */
  refusedSets: 13,
  /** The reply to an `append` or `prepend` that would be too long describes the item. */
  joinReasons: 13,
  /** `linkCheck`, `linkCheckResp` and `probe` (link-checks.ts). */
  linkChecks: 13,
  /** The options `no_disk` and `evict_all` (refused-sets.ts). */
  fullDisks: 13,
  /** The leader reports log time in `condition`, and followers check expiry for their own reads. */
  timeReports: 13,
  /** The eviction list `except`. */
  keepExceptions: 13,
  /** The setting `whenFull`, under which `evict` may name kept items. */
  whenFull: 14,
  /** Snapshots, hellos and link checks carry the checksums of the applied entries (history.ts). */
  history: 14,
  /** A read index names the pending fills, and forwarded fills and unchanged writes need no sync. */
  followerFills: 14,
  /** Heartbeats carry the leader's log time. */
  heartbeatTime: 15,
  /** The outcomes of forwarded writes are followed by the commit index (forward-server.ts). */
  commitWithOutcomes: 15,
  /** A `seek` carries hints and its sender's standing, and a token cluster logs its lineage (split-rules.ts). */
  splitRules: 15,
  /** A `seek` from a copy is answered with `copyResp` (clone-checks.ts). */
  clones: 15,
  /** A token cluster's configuration records the learners that have stopped gracefully. */
  stoppedLearners: 15,
  /** `uses` and `usesResp` (use-exchange.ts). */
  useExchange: 15,
  /** Followers store deletes in the last of their disk space. */
  lastDeletes: 15,
  /** A leader that steps down for lack of a quorum sends `quorumLost`. */
  quorumLost: 15,
  /** Followers hold read leases (grants.ts). */
  followerLeases: 16,
  /** Tunnels that carry the requests of a starting member (server/relay). */
  relay: 17,
  /** A follower that catches up sends `processed`. */
  catchUpReports: 17,
  /**
   * The eviction lists `keepId` and `exceptSuffix`. Forms need their own list: braces are legal in a
   * prefix, so version 0.7 would read a form in `keep` literally, and delete its keys.
   */
  keyForms: 17,
  /** The tunnel `state`, and `isForming` in the configuration (discovery/peer-list). */
  peerLists: 17,
  /** Every leader sends heartbeats often enough for `suspectMs` (raft.ts), and marks them during a snapshot. */
  quickFailover: 18,
  /** The setting `reads` may be `cache-lease`, or a recorded `quorum`. */
  cacheLeases: 18,
  /** Without shards, `flush_all` in cache mode removes the evictable items by itself. */
  flushesAtOnce: 18,
  /** The forms `{uuid}`, those of the alphabet `digits`, and those with a range of lengths. */
  variableForms: 19,
} as const
