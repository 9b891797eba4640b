/**
 * Versions of the protocol between servers, and what each of them added.
 *
 * A server names its version in the first message of a connection, its hello; it talks to a peer of
 * an earlier version in that version. When all members know a later version the cluster's
 * configuration records it; from then on the log may have what that version added. So servers of
 * two versions can be in one cluster while it is upgraded.
 */

/** The version that this program has. */
export const PROTOCOL = 11

/** The version that all members have if the configuration names none. */
export const FIRST_PROTOCOL = 2

/** The version that added each of these. */
export const SINCE = {
  /** A follower whose next entries are deleted from the log gets a keystore file instead. */
  snapshots: 2,
  /**
   * All commands besides plain `set`, `add`, `cas` and `delete`; a configured limit for values;
   * format 2 of keystore files.
   */
  commands: 3,
  /**
   * Reads under a lease. Earlier versions would not keep the promise not to vote that it relies on.
   */
  leases: 4,
  /** Entries with several commands. */
  groups: 5,
  /** Frequent messages are lines of words instead of JSON. */
  lines: 5,
  /** The heartbeats that confirm reads go over the streams that carry appends. */
  confirm: 6,
  /** The option `keep` of canonical commands. */
  keep: 7,
  /** Sessions, by which writes may be sent again; format 3 of keystore files. */
  sessions: 8,
  /**
   * Clusters of several shards, and keys that move between them. Version 9 had shards that stayed as they were
   * founded: its servers can be members, but do not understand those of other shards that speak this one.
   */
  shards: 10,
  /** The option `replaced` of canonical commands. */
  replaced: 10,
  /** Sessions of clients that belong to one user. */
  owners: 10,
  /** A `leave` names the term of its sender. */
  leaveTerm: 10,
  /** `stopping` and `stoppingResp`: a voter that stops passes its vote to a standby. */
  stopping: 11,
} as const
