/** Many keys whose values are known, and clients that read, change and check them. */
import net from 'node:net'
import { MemcacheClient } from 'memcache-client'
import { expect } from 'vitest'
import type { ServerProcess } from './cluster.ts'
import { TextClient } from './text-client.ts'

export interface Values {
  readonly keyCount: number
  readonly bytes: readonly [min: number, max: number]
}

/** Counters per client. */
const COUNTERS = 50
const FOR_EVER = { lifetime: 0 }

const DEPOSED = 'not stored: another leader took over'

const keyOf = (k: number) => `key-${k}`

/** The value encodes its key and version, and its length varies with both. */
function expectedOf({ bytes: [min, max] }: Values, k: number, version: number): string {
  const length = min + ((k * 7_919 + version * 104_729) % (max - min + 1))
  return `${k}.${version};`.padEnd(length, `${version % 10}`)
}

/** Stores version 0 of every key, in pipelined batches. */
export async function fill(
  { cport }: ServerProcess,
  values: Values,
  batchKiB = 256,
): Promise<void> {
  const socket = net.connect({ port: cport, host: '127.0.0.1' })
  const batch = Math.max(4, Math.floor((batchKiB * 1_024) / values.bytes[1]))
  for (let k = 0; k < values.keyCount; k += batch) {
    const count = Math.min(batch, values.keyCount - k)
    const sets = Array.from({ length: count }, (_, at) => {
      const value = expectedOf(values, k + at, 0)
      return `set ${keyOf(k + at)} 0 0 ${value.length}\r\n${value}\r\n`
    })
    const wanted = 'STORED\r\n'.repeat(count)
    const answer = new Promise<string>((resolve) => {
      let text = ''
      const take = (chunk: Buffer) => {
        text += chunk.toString('latin1')
        if (text.length < wanted.length) return
        socket.off('data', take)
        resolve(text)
      }
      socket.on('data', take)
    })
    socket.write(sets.join(''))
    expect(await answer).toBe(wanted)
  }
  socket.destroy()
}

/**
 * A client built on the npm package memcache-client. It owns every `step`th key, runs random sets,
 * gets and increments, and checks each result.
 */
export class Reader {
  readonly #values: Values
  readonly #first: number
  readonly #step: number
  readonly #versions = new Map<number, number>()
  readonly #counts = new Map<string, number>()
  readonly #times = { moving: [] as number[], resting: [] as number[], disturbed: [] as number[] }
  #isStopped = false
  #running: Promise<void> = Promise.resolve()
  #client: MemcacheClient | null = null
  /** Whether a server is down or has only just returned. */
  isDisturbed = false
  /** Whether a write may be refused by a leader that was replaced. Such a write must have no effect. */
  mayLoseLeader = false
  isMoving: (key: string) => boolean = () => false
  readonly faults: string[] = []

  constructor(values: Values, first: number, step: number) {
    this.#values = values
    this.#first = first
    this.#step = step
  }

  start({ cport }: ServerProcess): void {
    this.#client = new MemcacheClient({ server: `127.0.0.1:${cport}`, cmdTimeout: 60_000 })
    this.#isStopped = false
    this.#running = this.#run(this.#client).catch((error) => this.#fail(error.message))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
    this.#client?.shutdown()
  }

  async #run(client: MemcacheClient): Promise<void> {
    const count = Math.floor((this.#values.keyCount - this.#first - 1) / this.#step) + 1
    while (!this.#isStopped) {
      const k = this.#first + this.#step * Math.floor(Math.random() * count)
      const startMs = performance.now()
      const wasDisturbed = this.isDisturbed
      const counter =
        Math.random() < 0.3 ? `n${this.#first}-${Math.floor(Math.random() * COUNTERS)}` : null
      try {
        if (counter) await this.#count(client, counter)
        else if (Math.random() < 0.5) await this.#set(client, k)
        else await this.#get(client, k)
      } catch (error) {
        if (!this.mayLoseLeader || !`${error}`.includes(DEPOSED)) throw error
        // The next increment checks a counter.
        if (!counter) await this.#get(client, k)
      }
      const isDisturbed = wasDisturbed || this.isDisturbed
      const kind = isDisturbed
        ? 'disturbed'
        : this.isMoving(counter ?? keyOf(k))
          ? 'moving'
          : 'resting'
      this.#times[kind].push(performance.now() - startMs)
    }
  }

  async #count(client: MemcacheClient, key: string): Promise<void> {
    const next = (this.#counts.get(key) ?? -1) + 1
    if (next === 0) await client.set(key, '0', FOR_EVER)
    const count = next === 0 ? 0 : Number(await client.incr(key, 1))
    this.#counts.set(key, next)
    if (count !== next) this.#fail(`${key} is ${count} and not ${next}`)
  }

  async #set(client: MemcacheClient, k: number): Promise<void> {
    const version = (this.#versions.get(k) ?? 0) + 1
    await client.set(keyOf(k), expectedOf(this.#values, k, version), FOR_EVER)
    this.#versions.set(k, version)
  }

  async #get(client: MemcacheClient, k: number): Promise<void> {
    const value = (await client.get<string>(keyOf(k)))?.value
    const expected = expectedOf(this.#values, k, this.#versions.get(k) ?? 0)
    if (value !== expected) {
      this.#fail(`${keyOf(k)} is ${value?.slice(0, 20)} and not ${expected.slice(0, 20)}`)
    }
  }

  #fail(text: string): void {
    this.faults.push(text)
    this.#isStopped = true
  }

  /** Checks every key that this client owns. */
  async checkAll({ cport }: ServerProcess): Promise<void> {
    const client = (await TextClient.connect(cport)) as TextClient
    const own: number[] = []
    for (let k = this.#first; k < this.#values.keyCount; k += this.#step) own.push(k)
    const part = Math.max(1, Math.floor((64 * 1_024) / this.#values.bytes[1]))
    while (own.length > 0) {
      const some = own.splice(-part)
      const found = await client.get(some.map(keyOf))
      for (const k of some) {
        const expected = expectedOf(this.#values, k, this.#versions.get(k) ?? 0)
        if (found.get(keyOf(k)) !== expected) throw new Error(`${keyOf(k)} has another value`)
      }
    }
    const counts = await client.get([...this.#counts.keys()])
    for (const [key, count] of this.#counts) expect(counts.get(key), key).toBe(`${count}`)
    client.close()
  }

  /** Formats latency percentiles by cluster state, and clears the samples. */
  static describe(readers: readonly Reader[]): string {
    const kinds = ['moving', 'resting', 'disturbed'] as const
    return kinds
      .map((kind) => {
        const times = readers
          .flatMap((reader) => reader.#times[kind].splice(0))
          .sort((a, b) => a - b)
        const at = (part: number) => (times[Math.floor(part * (times.length - 1))] ?? 0).toFixed(0)
        return `${kind} ${times.length}: 50 % ${at(0.5)} ms, 99.9 % ${at(0.999)} ms, all ${at(1)} ms`
      })
      .join('; ')
  }
}
