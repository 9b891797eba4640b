/** A memcached client that counts, and by what it hears knows whether each write happened once. */
import { expect } from 'vitest'
import type { ServerProcess } from './cluster.ts'
import { TextClient } from './text-client.ts'

/**
 * Counts, appends, and reads back what it has done, one request after the other. And it reads what another
 * one has counted: at least what anybody knew before, and at most what was begun. Of a number that one
 * client counts up, such a history is linearizable.
 */
export class Counter {
  readonly #name: string
  other: Counter = this
  /** The highest count that anybody was told, and the one that is under way. */
  #knownCount = 0
  #begunCount = 0
  #client: TextClient | null = null
  #isStopped = false
  #running: Promise<void> = Promise.resolve()
  count = 0
  readonly faults: string[] = []

  constructor(name: string) {
    this.#name = name
  }

  /** Makes the keys of the counters `n0`, `n1` and so on. */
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
    this.#isStopped = false
    this.#running = this.#run(this.#client as TextClient)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
    this.#client?.close()
  }

  async #run(client: TextClient): Promise<void> {
    while (!this.#isStopped) {
      const next = this.count + 1
      const piece = `${next};`
      this.#begunCount = next
      await this.#expect(client, `incr ${this.#name} 1\r\n`, `${next}`)
      this.#knownCount = next
      await this.other.#look(client, this.faults)
      const append = `append ${this.#name}-list 0 0 ${piece.length}\r\n${piece}\r\n`
      await this.#expect(client, append, 'STORED')
      await this.#expect(
        client,
        `gat 0 ${this.#name}\r\n`,
        `VALUE ${this.#name} 0 ${piece.length - 1}`,
      )
      await this.#expect(client, '', `${next}`)
      await this.#expect(client, '', 'END')
      this.count = next
    }
  }

  async #look(client: TextClient, faults: string[]): Promise<void> {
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
    this.#isStopped = true
  }
}
