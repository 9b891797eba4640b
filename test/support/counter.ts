/** A memcached client that increments a counter and checks that each write was applied once. */
import { expect } from 'vitest'
import type { ServerProcess } from './cluster.ts'
import { TextClient } from './text-client.ts'

/**
 * Increments, appends and reads back, one request at a time. It also reads another client's
 * counter, which must lie between the highest count observed and the highest count requested. For a
 * counter with a single writer, that makes the history linearizable.
 */
export class Counter {
  readonly #name: string
  other: Counter = this
  /** The highest count that any client has observed, and the count of the increment in flight. */
  #knownCount = 0
  #begunCount = 0
  #client: TextClient | null = null
  /** The count at which the client stops. */
  #lastCount = 0
  #running: Promise<void> = Promise.resolve()
  count = 0
  readonly faults: string[] = []

  constructor(name: string) {
    this.#name = name
  }

  /** Creates the keys of the counters `n0`, `n1` and so on. */
  static async prepare({ cport }: ServerProcess, count: number): Promise<void> {
    const client = await TextClient.connect(cport)
    for (let k = 0; k < count; k++) {
      for (const [key, value] of [
        [`n${k}`, '0'],
        [`n${k}-list`, ''],
      ] as const) {
        expect(await client?.set(key, value)).toBe('STORED')
      }
    }
    client?.close()
  }

  async start({ cport }: ServerProcess): Promise<void> {
    this.#client = await TextClient.connect(cport)
    this.#lastCount = Number.POSITIVE_INFINITY
    this.#running = this.#run(this.#client as TextClient)
  }

  /** Stops once the count has advanced by `more`, or at the first fault. */
  async stopAfter(more: number): Promise<void> {
    this.#lastCount = Math.min(this.#lastCount, this.count + more)
    await this.#running
    this.#client?.close()
  }

  async #run(client: TextClient): Promise<void> {
    while (this.count < this.#lastCount) {
      const next = this.count + 1
      const suffix = `${next};`
      this.#begunCount = next
      await this.#expect(client, `incr ${this.#name} 1\r\n`, `${next}`)
      this.#knownCount = next
      await this.other.#checkCount(client, this.faults)
      const append = `append ${this.#name}-list 0 0 ${suffix.length}\r\n${suffix}\r\n`
      await this.#expect(client, append, 'STORED')
      await this.#expect(
        client,
        `gat 0 ${this.#name}\r\n`,
        `VALUE ${this.#name} 0 ${suffix.length - 1}`,
      )
      await this.#expect(client, '', `${next}`)
      await this.#expect(client, '', 'END')
      this.count = next
    }
  }

  async #checkCount(client: TextClient, faults: string[]): Promise<void> {
    const leastCount = this.#knownCount
    const found = await client.get([this.#name])
    const count = Number(found?.get(this.#name) ?? Number.NaN)
    if (!(count >= leastCount && count <= this.#begunCount)) {
      faults.push(`${this.#name}: ${count} is not between ${leastCount} and ${this.#begunCount}`)
    }
    this.#knownCount = Math.max(this.#knownCount, count)
  }

  async #expect(client: TextClient, request: string, expected: string): Promise<void> {
    const line = request === '' ? await client.line() : await client.request(request)
    if (line === expected) return
    this.faults.push(`${request.trim()} -> ${line}`)
    this.#lastCount = 0
  }
}
