/**
 * Wraps an Io so that its streams log in first, as memcached text protocol clients do.
 *
 * The reply to the login is hidden from the stream's user. If a server rejects the login, or
 * requires one and there is none, the stream closes with a LoginError, and nothing written to it
 * has had an effect.
 *
 * A server that requires a login treats the first `set` as one, so a stream without a login first
 * sends `version`. Otherwise a value could be mistaken for a login, and the reply STORED would not
 * mean that it was stored.
 */

import { ADVICE } from '../io/connection-advice.ts'
import { type Address, type Io, TLS_WANTED } from '../io/io.ts'
import { textOf } from '../protocol/latin1.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { FORMAT_ERROR } from '../protocol/memcached/replies.ts'
import { WRONG_PROTOCOL } from '../protocol/words.ts'
import { exchange } from './exchange.ts'
import { failedStartIn } from './failed-start.ts'

export interface Login {
  /** The user name, without spaces. */
  readonly user: string
  readonly password: string
}

/** A server rejected this client's connection; no request had an effect. */
export class LoginError extends Error {
  /**
   * Whether the login itself is at fault, so a retry would fail too (unlike a connection limit).
   */
  readonly isFinal: boolean
  /** The server's reply to the login; empty if there was none. */
  readonly reply: string

  constructor(message: string, isFinal: boolean, reply = '') {
    super(message)
    this.isFinal = isFinal
    this.reply = reply
  }
}

/** @param line The server's "access denied" reply. */
export function deniedBy(server: string, line: string): LoginError {
  const why = textOf(errorReplyOf(line)?.message ?? line)
  return new LoginError(`${server}: ${why}: ${ADVICE.checkLogin.command}`, true)
}

export const WANTS_TLS = `speaks TLS: ${ADVICE.addTls.command}`

const REPLY_BYTES_MAX = 1_024

/** Its streams open only once the server has accepted the client. */
export function withLogin(io: Io, login: Login | null): Io {
  const errorOf = (line: string | null, remote: Address): Error | undefined => {
    if (line === null) return new LoginError(WRONG_PROTOCOL, false)
    const failedStart = failedStartIn(line, remote)
    if (failedStart) return failedStart
    const why = refusal(line, login)
    if (why === null) return undefined
    return new LoginError(why, errorReplyOf(line)?.isClientError === true, line)
  }
  const request = greeting(login)
  const options = { request, terminator: /\r\n/, replyBytesMax: REPLY_BYTES_MAX }
  const connect: Io['network']['connect'] = (remote, handler) =>
    exchange(io, remote, { ...options, onReply: (line) => errorOf(line, remote) }, handler)
  return { ...io, network: { ...io.network, connect } }
}

/**
 * Builds the first request of a stream. A login's flags and exptime are ignored, so this sends
 * invalid ones: a server that requires no login then rejects the line instead of storing the
 * password as a readable item. That server still makes the user the owner of the stream's sessions.
 */
function greeting(login: Login | null): Buffer {
  if (!login) return Buffer.from('version\r\n')
  const token = Buffer.from(`${login.user} ${login.password}`)
  return Buffer.concat([
    Buffer.from(`set auth - - ${token.length}\r\n`),
    token,
    Buffer.from('\r\n'),
  ])
}

/** @returns why the server rejected the client; null if the reply means that it was accepted. */
function refusal(line: string, login: Login | null): string | null {
  // A server that requires no login rejects the format of the line.
  if (line === 'STORED' || line === FORMAT_ERROR) return login ? null : `answered ${line}`
  if (line === TLS_WANTED) return WANTS_TLS
  switch (errorReplyOf(line)?.kind) {
    case 'wrongLogin':
      return `refused user ${login?.user}: ${ADVICE.checkLogin.command}`
    case 'unauthenticated':
      return `wants a login: ${ADVICE.addLogin.command}`
  }
  return !login && line.startsWith('VERSION ') ? null : `answered ${line}`
}
