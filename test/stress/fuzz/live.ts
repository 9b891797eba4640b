/**
 * Fuzzes a running server or load balancer, with one connection per input. Within a timeout it must
 * reply validly, close after the client does, and answer a probe on a new connection.
 */
import net from 'node:net'
import { Dice } from '../../support/random.ts'
import { type Dialect, REQUESTS } from './dialects.ts'

/** A large value may wait for memory until the clients that hold it are disconnected. */
const ANSWER_MS = 30_000

export interface Target {
  readonly host: string
  readonly port: number
}

/** @throws Error with the failing input. */
export async function fuzzLive(
  target: Target,
  firstSeed: number,
  count: number,
  parallel: number,
  onProgress: (done: number) => void = () => {},
  dialect = REQUESTS,
): Promise<void> {
  let started = 0
  let done = 0
  const work = async () => {
    while (started < count) {
      const seed = firstSeed + started++
      const dice = new Dice(seed)
      const text = dialect.input(dice)
      const fault = await findFault(target, text, dice, dialect)
      if (fault !== null) throw new Error(`live, seed ${seed}: ${fault}\n${JSON.stringify(text)}`)
      if (++done % 1_000 === 0) onProgress(done)
    }
  }
  await Promise.all(Array.from({ length: parallel }, work))
}

async function findFault(
  target: Target,
  text: string,
  dice: Dice,
  { findMalformed, probe, answer }: Dialect,
): Promise<string | null> {
  const replies = await exchange(target, text, dice.chance(0.3) ? dice.integer(0, text.length) : 0)
  if (replies === null) return `neither answered nor closed within ${ANSWER_MS} ms`
  const malformed = findMalformed(replies, text)
  if (malformed !== null) return malformed
  const answered = await exchange(target, probe, 0)
  if (answered !== null && answer.test(answered)) return null
  return `then ${JSON.stringify(probe)} is answered with ${JSON.stringify(answered)}`
}

/** Sends the text, half-closes and returns all replies; null if the server does not close. */
function exchange({ host, port }: Target, text: string, cut: number): Promise<string | null> {
  return new Promise((resolve, reject) => {
    let replies = ''
    const socket = net.connect({ host, port, noDelay: true }, () => {
      if (cut > 0) socket.write(text.slice(0, cut), 'latin1')
      setImmediate(() => socket.end(text.slice(cut), 'latin1'))
    })
    const timer = setTimeout(() => {
      socket.destroy()
      resolve(null)
    }, ANSWER_MS)
    socket.setEncoding('latin1')
    socket.on('data', (chunk) => {
      replies += chunk
    })
    socket.on('error', (error: NodeJS.ErrnoException) => {
      // A server may close early, while the client is still writing.
      if (error.code !== 'EPIPE' && error.code !== 'ECONNRESET') reject(error)
    })
    socket.on('close', () => {
      clearTimeout(timer)
      resolve(replies)
    })
  })
}
