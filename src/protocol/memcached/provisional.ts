/**
 * Provisional replies to idempotent writes (docs/reference/protocol.md). Pure.
 *
 * In cache mode, a leader acknowledges a fill before it is durable. If the fill is lost, so is the
 * record of its sequence number, and another copy of it could later replace a newer value. A client
 * that numbers its writes therefore has to ask for such replies, and is told which they are.
 */

/** Applies to the rest of its connection. Servers reply `OK`, or `ERROR` if they are older. */
export const ACCEPT_PROVISIONAL = 'accept-provisional'

/** Precedes the usual reply line. */
export const PROVISIONAL = 'PROVISIONAL '
