/**
 * Log lines that remove the cached items whose invalidations may have failed. Since protocol 19.
 *
 *     noop outage\r\n                      a term's first entry, which also empties the cache
 *     empty <cause> <server>\r\n           empties the cache, unless that server has to wait
 *     empty_step\r\n                       continues either, if possible sessions have to stay
 *     delete <key> compare=0 missed\r\n    removes one item, if it is evictable
 */
import { keyCommand } from './commands.ts'

/** Why a server asks: its port was closed, it was silent, or it has lost the keys of refused writes. */
export type ServerCause = 'closed' | 'silent' | 'refused'

export const OUTAGE_NOOP = Buffer.from('noop outage\r\n')
export const EMPTY_STEP = Buffer.from('empty_step\r\n')

const EMPTY = /^empty (closed|silent|refused) ([!-~]{1,64})\r\n$/
const WAIT = 'WAIT '

export function emptyLine(cause: ServerCause, server: string): Buffer {
  return Buffer.from(`empty ${cause} ${server}\r\n`)
}

/** @returns null unless this is an `empty`. */
export function parseEmpty(command: Buffer): { cause: ServerCause; server: string } | null {
  const [, cause, server] = EMPTY.exec(command.toString('latin1')) ?? []
  return server === undefined ? null : { cause: cause as ServerCause, server }
}

export function missedLine(key: string): Buffer {
  return keyCommand('delete', key, ['compare=0', 'missed'])
}

/** The reply to an `empty` that has come too early. */
export function waitReply(waitMs: number): string {
  return `${WAIT}${waitMs}`
}

/** @returns null for any other reply. */
export function waitMsIn(reply: string): number | null {
  return reply.startsWith(WAIT) ? Number(reply.slice(WAIT.length)) : null
}
