/**
 * Asks load balancers, or servers, a question: sends one line, and receives lines up to `end`.
 *
 * Each question has a TCP connection of its own.
 */

import { type Address, addressText, type Io, TLS_WANTED, TlsError } from '../io/io.ts'
import { DENIED } from '../protocol/memcached/replies.ts'
import { deniedBy, LoginError, WANTS_TLS } from './login.ts'

/** Whom to ask. Servers answer the same questions, on their port for clients. */
export type Whom = 'load balancer' | 'server'

const TIMEOUT_MS = 3_000
const ANSWER_BYTES_MAX = 1024 * 1024

/**
 * @param command Such as `get-servers` or `status`; or a command of memcached whose reply ends with
 * `END`.
 * @param signal When it is aborted the question ends at once, and its connection is closed.
 * @returns the lines of the answer, without the last.
 * @throws Error with a message of one line that says what to check. Its `cause` is the bare reason.
 */
export function ask(
  io: Io,
  address: Address,
  command: string,
  whom: Whom,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<string[]> {
  const where = `${whom} ${addressText(address)}`
  const [start, port] = whom === 'server' ? ['addsrv', 7001] : ['addlb', 5002]
  /**
   * Load balancers and servers also have a port for servers, which is easily confused with this
   * one.
   */
  const isPort = `is that its port for clients (${port} by default)?`
  return new Promise((resolve, reject) => {
    let text = ''
    const fail = (why: string, advice = '') =>
      end(new Error(`${where} ${why}${advice}`, { cause: new Error(why) }))
    const finish = () => {
      timer.cancel()
      signal?.removeEventListener('abort', forget)
      stream.destroy()
    }
    const end = (error: Error) => {
      finish()
      reject(error)
    }
    const forget = () => fail(`was not awaited: request cancelled`)
    signal?.addEventListener('abort', forget)
    const timer = io.timers.after(timeoutMs, () => fail(`did not answer within ${timeoutMs} ms`))
    const stream = io.network.connect(address, {
      onData(chunk) {
        text += chunk.toString('latin1')
        if (text.startsWith(TLS_WANTED)) return fail(WANTS_TLS)
        const lines = text.split('\r\n')
        const end = lines.findIndex((line) => line === 'end' || line === 'END')
        if (end === -1) {
          if (text.length > ANSWER_BYTES_MAX) fail(`does not speak this protocol`)
          return
        }
        if (text.startsWith('ERROR ')) return fail(`answered ${lines[0]}`)
        finish()
        if (text.startsWith(DENIED)) return reject(deniedBy(where, lines[0] ?? ''))
        resolve(lines.slice(0, end))
      },
      onEnd: () => fail('closed the connection without an answer', `: ${isPort}`),
      onClose: (error) => {
        if (error instanceof LoginError || error instanceof TlsError) {
          const message = `${where} ${error.message}`
          const named =
            error instanceof LoginError
              ? new LoginError(message, error.isFinal)
              : new TlsError(message)
          return end(Object.assign(named, { cause: error }))
        }
        const code = error && 'code' in error ? String(error.code) : 'closed'
        fail(
          `can't be reached (${code})`,
          `: is it running, and ${isPort} start one with: store ${start}`,
        )
      },
    })
    stream.write(`${command}\r\n`)
  })
}

/**
 * Asks the load balancers one after the other, until one gives an answer that `read` accepts.
 * @param read Parses the lines of an answer. @throws if they do not have what is wanted.
 * @param timeoutMs How long each of them may take.
 * @throws LoginError as soon as one is refused; else an Error with what each of them said.
 */
export async function askBalancers<T>(
  io: Io,
  addresses: readonly Address[],
  command: string,
  read: (lines: string[]) => T,
  whom: Whom = 'load balancer',
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const failures: string[] = []
  let cause: unknown
  for (const address of addresses) {
    try {
      return read(await ask(io, address, command, whom, timeoutMs))
    } catch (error) {
      if (error instanceof LoginError) throw error
      cause = error instanceof Error ? error.cause : undefined
      failures.push(error instanceof Error ? error.message : String(error))
    }
  }
  throw new Error(failures.join('; ') || 'no load balancer was named', { cause })
}
