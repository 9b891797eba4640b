/**
 * Runs one sequence against one server over real connections, and returns the normalized replies to
 * each batch. A server that neither replies nor closes in time is `silent`.
 */
import net from 'node:net'
import {
  MISSING_BYTES_MAX,
  PREFIX,
  type Request,
  render,
  type Values,
  wordsOf,
} from '../../stress/fuzz/request.ts'
import { REMOVE_ALL_KEYS } from '../../stress/fuzz/words.ts'
import { Normalizer } from './even.ts'
import { isPacket, type Message, renderMessage } from './message.ts'
import { is, lastPacket, type Packet, removeAllKeys } from './packet.ts'
import type { Batch, Sequence } from './sequence.ts'

const SILENCE_MS = 10_000
/**
 * Padding that completes a pending data block; otherwise memcached drops its unsent replies. The
 * set then consumes the CAS unique that memcached gives to the next item after an ms with a bad
 * block, even on another connection.
 */
const PADDING = `${'mn\r\n'.repeat(MISSING_BYTES_MAX / 2)}set ${PREFIX}! 0 0 0 noreply\r\n\r\n`

export interface Endpoint {
  readonly host: string
  readonly port: number
  readonly isMemcached: boolean
}

export interface Answer {
  readonly lines: readonly string[]
  readonly end: 'answered' | 'closed' | 'silent'
}

/** @param prefix Key prefix: six characters, never used before. */
export async function converse(
  endpoint: Endpoint,
  { batches }: Sequence,
  prefix: string,
): Promise<Answer[]> {
  const normalizer = new Normalizer()
  const answers: Answer[] = []
  // One connection for each protocol.
  const wires = new Map<boolean, Wire>()
  for (const batch of batches) {
    const isBinary = batch.requests.some(isPacket)
    const wire = wires.get(isBinary) ?? (await Wire.open(endpoint))
    wires.set(isBinary, wire)
    const { newestUnique, earlierUnique } = normalizer
    const values = { prefix, newestUnique, earlierUnique }
    const texts = batch.requests.map((request) => textFor(endpoint, request, values))
    const isLoose = batch.requests.some(({ framing }) => framing === 'loose')
    await wire.send(texts.join('') + (isLoose ? render(PADDING, values) : ''), batch)
    const last = isBinary ? lastPacket(answers.length) : lastLine(`${prefix}${answers.length}`)
    const end = await wire.answered(batch.ends ? null : last)
    const text = wire.take()
    answers.push({ lines: isBinary ? normalizer.takePackets(text) : normalizer.take(text), end })
    if (end !== 'answered') wires.delete(isBinary)
  }
  for (const wire of wires.values()) wire.close()
  return answers
}

/** The sentinel request that ends a batch, and its unique reply. */
interface Sentinel {
  readonly question: string
  readonly answer: string
}

function lastLine(name: string): Sentinel {
  return { question: `mg ${name}! O${name}\r\n`, answer: `EN O${name}\r\n` }
}

/**
 * memcached's flush_all may spare items read in the same second. Delete the keys after it, so that
 * its intended effect is compared.
 */
function textFor({ isMemcached }: Endpoint, request: Message, values: Values): string {
  const text = renderMessage(request, values)
  if (!isMemcached) return text
  if (isPacket(request)) return packetFlushesNow(request) ? text + removeAllKeys(values) : text
  return flushesNow(request) ? text + render(REMOVE_ALL_KEYS, values) : text
}

function packetFlushesNow(request: Packet): boolean {
  return is(request, 'flush', 'flushq') && /^\0*$/.test(request.extras)
}

function flushesNow(request: Request): boolean {
  const [verb, when = '0', ...others] = wordsOf(request)
  const isNow = /^(?:\+?0+|-\d+)$/.test(when) || (when === 'noreply' && others.length === 0)
  return verb === 'flush_all' && isNow && request.line.startsWith(verb)
}

class Wire {
  readonly #socket: net.Socket
  #text = ''
  #isClosed = false
  #onChange = () => {}

  private constructor(socket: net.Socket) {
    this.#socket = socket
    socket.setEncoding('latin1')
    socket.on('data', (chunk) => {
      this.#text += chunk
      this.#onChange()
    })
    socket.on('error', () => {}) // 'close' follows
    socket.on('close', () => {
      this.#isClosed = true
      this.#onChange()
    })
  }

  static open({ host, port }: Endpoint): Promise<Wire> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ host, port, noDelay: true })
      const onError = (error: Error) => reject(new Error(`${host}:${port}: ${error.message}`))
      socket.once('error', onError)
      socket.once('connect', () => {
        socket.off('error', onError)
        resolve(new Wire(socket))
      })
    })
  }

  async send(text: string, { cuts, ends }: Batch): Promise<void> {
    let start = 0
    for (const cut of cuts) {
      const end = Math.floor(cut * text.length)
      if (end > start) this.#socket.write(text.slice(start, end), 'latin1')
      start = Math.max(start, end)
      await new Promise(setImmediate)
    }
    const last = text.slice(start)
    if (ends) this.#socket.end(last, 'latin1')
    else this.#socket.write(last, 'latin1')
  }

  /** Waits for the sentinel's reply or, without a sentinel, for the connection to close. */
  async answered(last: Sentinel | null): Promise<Answer['end']> {
    if (last) this.#socket.write(last.question, 'latin1')
    const end = await new Promise<Answer['end']>((resolve) => {
      const timer = setTimeout(() => resolve('silent'), SILENCE_MS)
      this.#onChange = () => {
        const isAnswered = last !== null && this.#text.endsWith(last.answer)
        if (!isAnswered && !this.#isClosed) return
        clearTimeout(timer)
        resolve(isAnswered ? 'answered' : 'closed')
      }
      this.#onChange()
    })
    if (last && end === 'answered') this.#text = this.#text.slice(0, -last.answer.length)
    else this.close()
    return end
  }

  take(): string {
    const text = this.#text
    this.#text = ''
    return text
  }

  close(): void {
    this.#socket.destroy()
  }
}
