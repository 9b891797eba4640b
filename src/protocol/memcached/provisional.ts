/**
 * Provisional replies to idempotent writes (docs/internals/formats.md). Pure.
 *
 * In cache mode, a leader acknowledges a fill before it is durable, and it never logs a write that
 * changes nothing. Without a record of its sequence number, another copy of such a write could later
 * replace or remove a newer value. A client that numbers its writes therefore has to ask for such
 * replies, and is told which they are.
 */

/** Applies to the rest of its connection. Servers reply `OK`, or `ERROR` if they are older. */
export const ACCEPT_PROVISIONAL = 'accept-provisional'

/** `fills` is the default. Servers that do not know `all` take it for `fills`. */
export type ProvisionalScope = 'fills' | 'all'

export function acceptProvisionalLine(scope: ProvisionalScope): string {
  return scope === 'all' ? `${ACCEPT_PROVISIONAL} all\r\n` : `${ACCEPT_PROVISIONAL}\r\n`
}

/** Precedes the usual reply line. */
export const PROVISIONAL = 'PROVISIONAL '
