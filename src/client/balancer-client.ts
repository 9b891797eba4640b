/** Queries load balancers or servers: one request line per connection, answered up to `end`. */

import { type Address, addressText, type Io, isLoopback, TLS_WANTED, TlsError } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'
import { CANNOT_START, errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { WRONG_PROTOCOL } from '../protocol/words.ts'
import { exchange } from './exchange.ts'
import { FailedStartError, failedStartIn } from './failed-start.ts'
import { deniedBy, LoginError, WANTS_TLS } from './login.ts'

/** The kind of process to query. Servers answer the same queries on their client port. */
export type ProcessKind = 'load balancer' | 'server'

/** The default port of `raftcached serve`. */
const SERVE_PORT = 11_211
const TIMEOUT_MS = 3_000
/** The last line of a reply; or, without waiting for one, the start of the request for TLS, or a failed start. */
const TERMINATOR = new RegExp(
  `(^|\\r\\n)(end|END)\\r\\n|(?<=^${TLS_WANTED})|\\r\\n(?<=^${CANNOT_START}.*\\r\\n)`,
)

/** A peer port is easily confused with the client port. */
const PORT_HINTS: Readonly<Record<ProcessKind, string>> = {
  'load balancer': 'is that its port for clients (5002 by default)?',
  server: 'is that the right port?',
}

/** A refused connection whose reason is known. Its message needs no further hint. */
export class StoppedServerError extends Error {
  readonly code = 'ECONNREFUSED'
}

export interface QueryReply {
  /** Without the terminator. */
  readonly lines: string[]
  readonly asked: Address
  /** Whether the sender is on this machine. */
  readonly isLocal: boolean
  /** This machine's address on the connection, if it is known. */
  readonly localHost: string | undefined
}

/** Like `query`, but returns only the lines. */
export async function ask(...args: Parameters<typeof query>): Promise<string[]> {
  return (await query(...args)).lines
}

/**
 * @param command Such as `get-servers`, `status`, or a memcached command whose reply ends in `END`.
 * @param signal Cancels the query and closes its connection.
 * @throws Error with a one-line message that says what to check. Its `cause` is the bare reason.
 */
export function query(
  io: Io,
  address: Address,
  command: string,
  whom: ProcessKind,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<QueryReply> {
  // The library's `connect` takes a plain address for a load balancer, but a server answers too.
  const where = `${address.port === SERVE_PORT ? 'server' : whom} ${addressText(address)}`
  return new Promise((resolve, reject) => {
    const fail = (why: string, advice = '') =>
      end(new Error(`${where} ${why}${advice}`, { cause: new Error(why) }))
    const finish = () => {
      timer.cancel()
      signal?.removeEventListener('abort', onAbort)
      stream.destroy()
    }
    const end = (error: Error) => {
      finish()
      reject(error)
    }
    const onAbort = () => fail(`was not awaited: request cancelled`)
    signal?.addEventListener('abort', onAbort)
    const timer = io.timers.after(timeoutMs, () => fail(`did not answer within ${timeoutMs} ms`))
    const settle = (text: string | null): void => {
      if (text === null) return fail(WRONG_PROTOCOL)
      if (text === TLS_WANTED) return fail(WANTS_TLS)
      const failedStart = failedStartIn(text, address)
      if (failedStart) return end(failedStart)
      const lines = text === '' ? [] : text.split('\r\n')
      const [first = ''] = lines
      const { kind, message } = errorReplyOf(first) ?? {}
      const isExplained = kind === 'unknownCommand' && message !== first
      if (kind === 'connectionsFull' || isExplained) return fail(`answered ${first}`)
      const { isLocal = isLoopback(address.host), localHost } = stream
      finish()
      if (kind === 'denied') reject(deniedBy(where, first))
      else resolve({ lines, asked: address, isLocal, localHost })
    }
    const options = {
      request: `${command}\r\n`,
      waitsForOpen: true,
      terminator: TERMINATOR,
      replyBytesMax: MIB,
      onReply: (text: string | null) => void settle(text),
    }
    const stream = exchange(io, address, options, {
      onData: () => {},
      onEnd: () => fail('closed the connection without an answer', `: ${PORT_HINTS[whom]}`),
      onClose: (error) => {
        if (error instanceof StoppedServerError || error instanceof FailedStartError)
          return end(error)
        if (error instanceof LoginError || error instanceof TlsError) {
          const message = `${where} ${error.message}`
          const named =
            error instanceof LoginError
              ? new LoginError(message, error.isFinal)
              : new TlsError(message)
          return end(Object.assign(named, { cause: error }))
        }
        const code = error && 'code' in error ? String(error.code) : 'closed'
        const hint =
          code === 'EACCES' ? "use sudo, or join the socket's group" : startHint(whom, address)
        fail(`can't be reached (${code})`, `: ${hint}`)
      },
    })
  })
}

/** A server that does not answer may be of any kind, so only its address can suggest a command. */
function startHint(whom: ProcessKind, { host, port }: Address): string {
  if (port !== SERVE_PORT) return `is it running, and ${PORT_HINTS[whom]}`
  if (!isLoopback(host)) return 'is it running, and does it listen on that address?'
  return 'is it running? start one with: raftcached serve'
}

/**
 * Queries the load balancers in turn until one gives a reply that `read` accepts.
 * @param read Parses the lines of a reply, and throws if they are unusable.
 * @param timeoutMs The timeout per load balancer.
 * @throws LoginError as soon as a login is rejected; otherwise an Error that lists each failure.
 */
export async function askBalancers<T>(
  io: Io,
  addresses: readonly Address[],
  command: string,
  read: (lines: string[], reply: QueryReply) => T | Promise<T>,
  whom: ProcessKind = 'load balancer',
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const failures: string[] = []
  let cause: unknown
  for (const address of addresses) {
    try {
      const reply = await query(io, address, command, whom, timeoutMs)
      return await read(reply.lines, reply)
    } catch (error) {
      if (error instanceof LoginError) throw error
      cause = error instanceof Error ? error.cause : undefined
      failures.push(error instanceof Error ? error.message : String(error))
    }
  }
  throw new Error(failures.join('; ') || 'no load balancer was named', { cause })
}
