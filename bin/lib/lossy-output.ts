/**
 * Writes lines to standard output or error without blocking, even on a full pipe, a terminal after
 * Ctrl-S, or a full disk.
 *
 * A line that is not accepted is queued and retried. If the queue is full or a write fails, lines
 * are dropped, and `onLost` receives their count when writes succeed again. On exit the queue is
 * flushed if the reader accepts it in time.
 */
import fs from 'node:fs'

const WAITING_BYTES_MAX = 256 * 1024
const RETRY_MS = 100
/** How long the process delays its exit for a slow reader. */
const END_MS = 250
const END_STEP_MS = 10

const sleeper = new Int32Array(new SharedArrayBuffer(4))

export class LossyOutput {
  readonly #fd: number
  readonly #onLost: (count: number) => void
  #waiting: Buffer[] = []
  #waitingBytes = 0
  #lostCount = 0
  #retry: NodeJS.Timeout | null = null
  #isEndAwaited = false

  constructor(fd: number, onLost: (count: number) => void = () => {}) {
    this.#fd = fd
    this.#onLost = onLost
  }

  write(text: string): void {
    const line = Buffer.from(text)
    const isFull = this.#waitingBytes + line.length > WAITING_BYTES_MAX || this.#lostCount > 0
    if (this.#waiting.length > 0 && isFull) {
      // Keep dropping until the queue is empty, so that the dropped lines form a single gap.
      this.#lostCount++
      return
    }
    this.#waiting.push(line)
    this.#waitingBytes += line.length
    this.#flush()
  }

  #flush(): void {
    let isWritten = false
    for (let line = this.#waiting[0]; line; line = this.#waiting[0]) {
      let count = line.length
      try {
        setNonBlocking(this.#fd)
        count = fs.writeSync(this.#fd, line)
        isWritten = true
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return this.#flushLater()
        this.#lostCount++
      }
      this.#waitingBytes -= count
      if (count < line.length) this.#waiting[0] = line.subarray(count)
      else this.#waiting.shift()
    }
    if (!isWritten || this.#lostCount === 0) return
    const lostCount = this.#lostCount
    this.#lostCount = 0
    this.#onLost(lostCount)
  }

  #flushLater(): void {
    this.#retry ??= setTimeout(() => {
      this.#retry = null
      this.#flush()
    }, RETRY_MS).unref()
    if (this.#isEndAwaited) return
    this.#isEndAwaited = true
    process.once('exit', () => this.#end())
  }

  #end(): void {
    for (let ms = 0; ms < END_MS && this.#waiting.length > 0; ms += END_STEP_MS) {
      Atomics.wait(sleeper, 0, 0, END_STEP_MS)
      this.#flush()
    }
  }
}

/**
 * Makes the stream non-blocking. Call it before each write: other processes may share the pipe, and
 * Node resets its mode whenever one of them exits. Files have no such mode, and need none.
 */
function setNonBlocking(fd: number): void {
  const stream = fd === 1 ? process.stdout : fd === 2 ? process.stderr : null
  const { _handle: handle } = (stream ?? {}) as {
    _handle?: { setBlocking?(isBlocking: boolean): void }
  }
  handle?.setBlocking?.(false)
}
