/** The result of a command, before it is written in the form that the client's request asks for. */
import type { CasUnique } from '../cas-unique.ts'

export const FORMAT_ERROR = 'CLIENT_ERROR bad command line format'

/**
 * The error for a command that some members are too old to know; the client library looks for it.
 */
export const OLDER_SERVERS = 'the cluster has servers of an older version'

export interface CommandReply {
  /**
   * The reply of the classic command, without its line end: a word, a number or an error. Empty for
   * entries that no client sent.
   */
  readonly line: string
  /**
   * Always there for a get; for other commands only if the reply can't be made from the command
   * alone.
   */
  readonly item?: ItemReply | undefined
}

export interface ItemReply {
  readonly flags: number
  /** Seconds until the item expires, before the command and after it; -1 if it never expires. */
  readonly ttlBeforeS: number
  readonly ttlS: number
  readonly casUnique: CasUnique
  readonly valueBytes: number
  /**
   * The letters of the meta protocol that apply, in this order. Z: another client was already told
   * to fetch the value anew. X: the item is stale. W: this client shall fetch the value anew.
   */
  readonly marks: string
  /** Only there for a get. */
  readonly value?: Buffer | undefined
}

/** With the reason behind it: the user has no right to this request, and it had no effect. */
export const DENIED = 'CLIENT_ERROR access denied'

/** Why a request failed. Each protocol maps the code to its own status; the message is for people. */
export interface ReplyError {
  readonly code:
    | 'denied'
    | 'notNumber'
    | 'tooLarge'
    | 'noRoom'
    | 'notRead'
    | 'notStored'
    | 'unknown'
  readonly message: string
}

export const TOO_LARGE: ReplyError = { code: 'tooLarge', message: 'object too large for cache' }
export const NO_MEMORY: ReplyError = { code: 'noRoom', message: 'out of memory storing object' }

/** The reply of the text and meta protocols, without its line end. */
export function errorLine({ code, message }: ReplyError): string {
  return `${code === 'denied' || code === 'notNumber' ? 'CLIENT' : 'SERVER'}_ERROR ${message}`
}

/**
 * The error in a reply of the state machine; null if it is none. Released versions send these
 * replies to peers and store them in snapshots as bare lines, so the code is recovered here.
 */
export function errorIn(line: string): ReplyError | null {
  const isClientError = line.startsWith('CLIENT_ERROR ')
  if (!isClientError && !line.startsWith('SERVER_ERROR ')) return null
  const message = line.slice(line.indexOf(' ') + 1)
  if (isClientError) return { code: 'notNumber', message }
  return {
    code: /^(outcome unknown|session over)/.test(message) ? 'unknown' : 'notStored',
    message,
  }
}
