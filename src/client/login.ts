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

import { type Io, type Stream, type StreamHandler, TLS_WANTED } from '../io/io.ts'
import { textOf } from '../protocol/latin1.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { FORMAT_ERROR } from '../protocol/memcached/replies.ts'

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
  return new LoginError(`${server}: ${why}: check --auth-file`, true)
}

export const WANTS_TLS = 'speaks TLS: add --tls or --tls-ca <path> (library option: tls)'

const REPLY_BYTES_MAX = 1_024

export function withLogin(io: Io, login: Login | null): Io {
  return {
    ...io,
    network: {
      ...io.network,
      connect(remote, handler) {
        const stream: Stream = io.network.connect(
          remote,
          awaitLogin(handler, login, () => stream.destroy()),
        )
        stream.write(greeting(login))
        return stream
      },
    },
  }
}

/**
 * Builds the first request of a stream. A login's flags and exptime are ignored, so this sends
 * invalid ones: a server that requires no login then rejects the line instead of storing the
 * password as a readable item.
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

/** Wraps `handler` so that it does not see the first line, which is the reply to the login. */
function awaitLogin(
  handler: StreamHandler,
  login: Login | null,
  destroy: () => void,
): StreamHandler {
  let head: Buffer | null = Buffer.alloc(0)
  let failure: LoginError | null = null
  const fail = (why: string, line = '') => {
    failure = new LoginError(why, errorReplyOf(line)?.isClientError === true, line)
    destroy()
  }
  return {
    // `handler.onOpen` is called only once the server has accepted the client, so the program sends
    // nothing before that.
    onData(chunk) {
      if (head === null) return handler.onData(chunk)
      head = Buffer.concat([head, chunk])
      const lineEnd = head.indexOf('\r\n')
      if (lineEnd === -1) {
        if (head.length > REPLY_BYTES_MAX) fail('does not speak this protocol')
        return
      }
      const line = head.toString('latin1', 0, lineEnd)
      const why = refusal(line, login)
      if (why !== null) return fail(why, line)
      const rest = head.subarray(lineEnd + 2)
      head = null
      handler.onOpen?.()
      if (rest.length > 0) handler.onData(rest)
    },
    onEnd: () => handler.onEnd(),
    onDrain: () => handler.onDrain?.(),
    onClose: (error) => handler.onClose(failure ?? error),
  }
}

/** @returns why the server rejected the client; null if the reply means that it was accepted. */
function refusal(line: string, login: Login | null): string | null {
  // A server that requires no login rejects the format of the line.
  if (line === 'STORED' || line === FORMAT_ERROR) return login ? null : `answered ${line}`
  if (line === TLS_WANTED) return WANTS_TLS
  switch (errorReplyOf(line)?.kind) {
    case 'wrongLogin':
      return `refused user ${login?.user}: check --auth-file (library option: login)`
    case 'unauthenticated':
      return 'wants a login: add --auth-file <path> (library option: login)'
  }
  return !login && line.startsWith('VERSION ') ? null : `answered ${line}`
}
