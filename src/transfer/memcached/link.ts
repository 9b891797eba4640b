/** One connection to a server that speaks memcached's protocol. Its replies are awaited in order. */
import { whyClosed } from '../../client/cluster/connection.ts'
import { type ErrorCode, StoreError } from '../../client/errors.ts'
import { LoginError } from '../../client/login.ts'
import { type Address, addressText, type Io, type Stream } from '../../io/io.ts'
import { LF, NO_BYTES } from '../../protocol/bytes.ts'

/** A server that sends nothing for this long is given up. */
const SILENCE_MS = 15_000
const LINE_BYTES_MAX = 8_192

/** A failure that another attempt, on a new connection, may not meet. */
export class PassingError extends StoreError {
  constructor(message: string, code: ErrorCode = 'unreachable') {
    super(code, message)
  }
}

export class MemcachedLink {
  readonly name: string
  readonly #io: Io
  readonly #stream: Stream
  #input: Buffer = NO_BYTES
  #arrived: Buffer[] = []
  #isOpen = false
  #failure: Error | null = null
  #wake: () => void = () => {}

  private constructor(io: Io, address: Address, kind: string) {
    this.name = `${kind} ${addressText(address)}`
    this.#io = io
    const lose = (error: Error | null): void => {
      const message = `${this.name} ${whyClosed(error, this.#isOpen)}`
      const isFinal = error instanceof LoginError && error.isFinal
      this.#failure ??= isFinal ? new LoginError(message, true) : new PassingError(message)
      this.#wake()
    }
    this.#stream = io.network.connect(address, {
      onOpen: () => {
        this.#isOpen = true
        this.#wake()
      },
      onData: (chunk) => {
        this.#arrived.push(Buffer.from(chunk))
        this.#wake()
      },
      onEnd: () => lose(null),
      onClose: lose,
    })
  }

  /** @param kind What to call the server in messages. */
  static async open(io: Io, address: Address, kind: string): Promise<MemcachedLink> {
    const link = new MemcachedLink(io, address, kind)
    while (!link.#isOpen) await link.#change()
    return link
  }

  get localAddress(): Address {
    const { localHost: host = '', localPort: port = 0 } = this.#stream
    return { host, port }
  }

  get hasFailed(): boolean {
    return this.#failure !== null
  }

  send(chunks: readonly (Buffer | string)[]): void {
    const bytes = chunks.map((each) =>
      typeof each === 'string' ? Buffer.from(each, 'latin1') : each,
    )
    this.#stream.write(Buffer.concat(bytes))
  }

  /** The next line as latin1 text, without its line ending. */
  async line(): Promise<string> {
    const end = await this.#lineEnd()
    return this.#take(end + 1)
      .toString('latin1', 0, end)
      .replace(/\r$/, '')
  }

  /** All complete lines that have arrived; at least one. */
  async lines(): Promise<Buffer> {
    await this.#lineEnd()
    return this.#take(this.#input.lastIndexOf(LF) + 1)
  }

  async bytes(count: number): Promise<Buffer> {
    if (this.#input.length < count) await this.#receive(count)
    return this.#take(count)
  }

  close(): void {
    this.#stream.destroy()
  }

  async #lineEnd(): Promise<number> {
    for (;;) {
      const end = this.#input.indexOf(LF)
      if (end !== -1) return end
      if (this.#input.length > LINE_BYTES_MAX) {
        throw new StoreError('protocol', `${this.name} does not speak memcached's protocol`)
      }
      await this.#receive(this.#input.length + 1)
    }
  }

  #take(count: number): Buffer {
    const taken = this.#input.subarray(0, count)
    this.#input = this.#input.subarray(count)
    return taken
  }

  async #receive(count: number): Promise<void> {
    const chunks = [this.#input]
    for (let { length } = this.#input; length < count;) {
      while (this.#arrived.length === 0) await this.#change()
      for (const chunk of this.#arrived.splice(0)) {
        chunks.push(chunk)
        length += chunk.length
      }
    }
    this.#input = Buffer.concat(chunks)
  }

  async #change(): Promise<void> {
    if (this.#failure) throw this.#failure
    const timer = this.#io.timers.after(SILENCE_MS, () => {
      this.#failure ??= new PassingError(`${this.name} has sent nothing for ${SILENCE_MS / 1000} s`)
      this.close()
      this.#wake()
    })
    await new Promise<void>((resolve) => {
      this.#wake = resolve
    })
    timer.cancel()
  }
}
