/**
 * Versions of the protocol between servers. The releases speak 6 and 10.
 *
 * A server names its version in its hello, and sends no message that its peer's version lacks. Once
 * all members speak a later version, the configuration records it, and from then on the log may hold
 * what that version added. This makes rolling upgrades possible.
 */

/** The version of this program. */
export const PROTOCOL = 11

/** The oldest version that a peer may speak. */
export const OLDEST_PEER_PROTOCOL = 6

/** The version of a configuration that names none, such as the first of an unsharded cluster. */
export const FIRST_PROTOCOL = 2

/** Whether a peer may speak this version. No release spoke 2 to 5 or 7 to 9. */
export function isSupportedPeer(protocol: number): boolean {
  return protocol === OLDEST_PEER_PROTOCOL || protocol >= 10
}

/** The version that added each feature. Those below 10 determine how logs and keystore files are read. */
export const SINCE = {
  /** Commands other than plain `set`, `add`, `cas` and `delete`; format 2 of keystore files. */
  commands: 3,
  /** Entries with several commands. */
  groups: 5,
  /** Sessions, which make retries of writes idempotent; format 3 of keystore files. */
  sessions: 8,
  /** Clusters of several shards, and migration of keys between them. */
  shards: 10,
  /** The option `keep` of canonical commands. */
  keep: 10,
  /** The option `replaced` of canonical commands. */
  replaced: 10,
  /** Sessions of clients that belong to one user. */
  owners: 10,
  /** A `leave` names the term of its sender. */
  leaveTerm: 10,
  /** `stopping` and `stoppingResp`: a voter that stops passes its vote to a standby. */
  stopping: 11,
} as const
