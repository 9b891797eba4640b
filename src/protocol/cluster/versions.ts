/**
 * Peer protocol versions. A release talks to its own version and to that of the release before it.
 *
 * A server announces its version in its hello. Once all members speak a later version, the
 * configuration records it, and from then on the log may use that version's features.
 */

/** The version of this program. */
export const PROTOCOL = 19

/** The oldest version that a peer may speak. A leader records at least this one before it logs anything else. */
export const OLDEST_PEER_PROTOCOL = 18

/** The first release that speaks `OLDEST_PEER_PROTOCOL`. */
export const OLDEST_PEER_RELEASE = '0.9.0'

/** What the operator of an older process can do. */
export const UPGRADE_ADVICE = `either upgrade every server and load balancer to ${OLDEST_PEER_RELEASE} first, one at a time, or stop all of them and then start this version on each`

/** The version that added each feature that the previous release lacks. */
export const SINCE = {
  /** The forms `{uuid}`, those of the alphabet `digits`, and those with a range of lengths. */
  variableForms: 19,
  /** A server repeats a flush that the leader has refused because it counts its items. */
  repeatedFlushes: 19,
  /** The log lines of empty-lines.ts, `followsOutage` in votes, and `cache` in a relay's reports. */
  outages: 19,
  /** The record `decided` of the eviction settings, without which the server keeps nothing by itself. */
  knownSessions: 19,
  /** The setting `persistSessions`. */
  persistSessions: 19,
} as const
