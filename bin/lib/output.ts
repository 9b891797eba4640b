/** Writes long output with backpressure, and shows progress on a terminal. */
import type { Writable } from 'node:stream'
import type { Clock } from '../../src/io/io.ts'
import { MIB } from '../../src/protocol/bytes.ts'

const CHUNK_CHARACTERS = 256 * 1024
const PROGRESS_AFTER_MS = 1_000
const PROGRESS_EVERY_MS = 200

/** The reader of the output has closed it, as `| head` does. */
class ReaderGoneError extends Error {}

/** Buffers lines and writes them in large chunks. */
export class Output {
  readonly #stream: Writable
  #lines: string[] = []
  #characters = 0

  constructor(stream: Writable) {
    this.#stream = stream
  }

  get isEmpty(): boolean {
    return this.#lines.length === 0
  }

  /** Adds a line. Call `maybeFlush` or `flush` from time to time to write it. */
  line(text: string): void {
    this.#lines.push(text, '\n')
    this.#characters += text.length + 1
  }

  /** Flushes if the buffer is full. */
  async maybeFlush(): Promise<void> {
    if (this.#characters >= CHUNK_CHARACTERS) await this.flush()
  }

  /** Writes all lines, and resolves when the stream has accepted them. */
  async flush(): Promise<void> {
    if (this.isEmpty) return
    const text = this.#lines.join('')
    this.#lines = []
    this.#characters = 0
    await new Promise<void>((resolve, reject) => {
      this.#stream.write(text, (error) => (error ? reject(whyUnwritten(error)) : resolve()))
    })
  }
}

function whyUnwritten({ code }: NodeJS.ErrnoException): Error {
  const isGone = code === 'EPIPE' || code === 'ERR_STREAM_DESTROYED'
  return isGone ? new ReaderGoneError() : new Error(`standard output can't be written (${code})`)
}

/** Ignores errors of the standard streams, so that a command finishes its work without a reader. */
export function ignoreOutputErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
}

/** Runs a function that prints. A reader that closes the output early is not a failure. */
export async function printing(print: (out: Output) => Promise<void>): Promise<void> {
  const out = new Output(process.stdout)
  try {
    // Lines from before a failure are printed as well.
    await print(out).finally(() => out.flush())
  } catch (error) {
    if (!(error instanceof ReaderGoneError)) throw error
  }
}

const BAR_CHARACTERS = 24

/** Shows progress on a terminal, after the first second. */
export class ProgressLine {
  readonly #clock: Clock
  #startMs: number
  #total: number | null = null
  #bytes = 0
  #shownMs = 0
  #isShown = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#startMs = clock.monotonicMs()
  }

  /** Restarts the timer, and sets the expected total. */
  begin(totalBytes: number): void {
    this.#total = totalBytes
    this.#startMs = this.#clock.monotonicMs()
  }

  add(byteCount: number): void {
    this.#bytes += byteCount
    if (!process.stderr.isTTY) return
    const nowMs = this.#clock.monotonicMs()
    const elapsedMs = nowMs - this.#startMs
    if (elapsedMs < PROGRESS_AFTER_MS || nowMs - this.#shownMs < PROGRESS_EVERY_MS) return
    this.#shownMs = nowMs
    this.#isShown = true
    process.stderr.write(`\r${describeProgress(this.#bytes, this.#total, elapsedMs)}\x1b[K`)
  }

  /** Removes the progress line, so that other lines can be printed. */
  clear(): void {
    if (this.#isShown) process.stderr.write('\r\x1b[K')
    this.#isShown = false
  }
}

/** @param total null if the total is not known. */
export function describeProgress(bytes: number, total: number | null, elapsedMs: number): string {
  const seconds = elapsedMs / 1000
  if (total === null) return `${Math.floor(bytes / MIB)} MiB read, ${Math.floor(seconds)} s`
  const part = total === 0 ? 1 : bytes / total
  const bar = '#'.repeat(Math.floor(part * BAR_CHARACTERS)).padEnd(BAR_CHARACTERS, '.')
  const rate = (bytes / 1e6 / Math.max(seconds, 0.001)).toFixed(1)
  const percent = Math.floor(100 * part)
  return `[${bar}] ${percent}%  ${bytes} of ${total} bytes  ${rate} MB/s`
}

export function printProgress(line: string): void {
  process.stderr.write(`${line}\n`)
}
