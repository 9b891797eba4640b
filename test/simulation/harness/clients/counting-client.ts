/**
 * Streams increments and reads of one counter over one connection, without waiting for replies.
 * The counter has no other writer, so each reply is determined by the requests before it.
 */
import type { Io, Stream } from '../../../../src/io/io.ts'
import type { Invariant } from '../checks/names.ts'
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { Host } from '../environment/host.ts'
import type { World } from '../environment/world.ts'

const IN_FLIGHT_MAX = 64

export class CountingClient {
  isStopped = false
  isClosed = false
  answeredCount = 0
  longestWaitMs = 0
  /** The first error reply or miss. Later replies are not checked. */
  error: string | null = null
  violation: readonly [Invariant, string] | null = null
  readonly #world: World
  readonly #stream: Stream
  readonly #key: string
  readonly #readRatio: number
  readonly #expected: { readonly line: string; readonly sentMs: number }[] = []
  #count = 0
  #text = ''

  constructor(world: World, io: Io, to: Host, key: string) {
    this.#world = world
    this.#key = key
    this.#readRatio = world.pick([0, 0, 0.1, 0.5])
    this.#stream = io.network.connect(
      { host: to.name, port: CLIENT_PORT },
      {
        onData: (chunk) => this.#receive(chunk),
        onEnd: () => this.#stream.destroy(),
        onClose: () => {
          this.isClosed = true
        },
      },
    )
    this.#send(`set ${key} 0 0 1\r\n0`, 'STORED')
    this.#sendNext()
  }

  get isAllAnswered(): boolean {
    return this.#expected.length === 0
  }

  #sendNext(): void {
    const world = this.#world
    if (this.isClosed || this.error !== null || (this.isStopped && this.isAllAnswered))
      return this.#stream.destroy()
    world.after(world.between(1, 40), () => this.#sendNext())
    if (this.isStopped || this.#expected.length >= IN_FLIGHT_MAX) return
    if (!world.chance(this.#readRatio)) return this.#send(`incr ${this.#key} 1`, `${++this.#count}`)
    const value = `${this.#count}`
    this.#send(`mg ${this.#key} v${world.pick(['', ' T9999'])}`, `VA ${value.length}`, value)
  }

  #send(request: string, ...lines: string[]): void {
    this.#stream.write(`${request}\r\n`)
    for (const line of lines) this.#expected.push({ line, sentMs: this.#world.nowMs })
  }

  #receive(chunk: Buffer): void {
    const lines = (this.#text + chunk.toString('latin1')).split('\r\n')
    this.#text = lines.pop() ?? ''
    for (const line of lines) {
      if (/^(SERVER_ERROR|NOT_FOUND|EN)/.test(line)) this.error ??= line
      if (this.error !== null) return
      const expected = this.#expected.shift()
      if (line !== expected?.line) {
        const what = `${this.#key} is ${line} instead of ${expected?.line}`
        this.violation ??= ['a relayed connection keeps its order', what]
      }
      this.answeredCount++
      this.longestWaitMs = Math.max(this.longestWaitMs, this.#world.nowMs - (expected?.sentMs ?? 0))
    }
  }
}
