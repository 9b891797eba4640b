/** The keys that one system has acknowledged, and the requests that write and read them. */
import { randomInt } from 'node:crypto'
import type { Client, Entrance, System } from './system.ts'

export const KEPT_PREFIX = 'session:'
const CACHED_PREFIX = 'page:'
/** Reads choose among this many of the newest keys, so that they reach every shard. */
const RECENT_COUNT = 16

export type Request = (client: Client) => Promise<void>

export class Keys {
  readonly #kept: string[] = []
  readonly #cached: string[] = []
  /** Acknowledged kept keys that a read did not find. */
  readonly #missed = new Set<string>()
  #count = 0

  /** The kinds of requests, by name. */
  requests(hasCache: boolean): Record<string, Request> {
    return {
      'kept set': (client) => this.#set(client, KEPT_PREFIX, this.#kept),
      'kept get': (client) => this.#check(client, recentOf(this.#kept)),
      ...(hasCache && {
        fill: (client) => this.#set(client, CACHED_PREFIX, this.#cached),
        'cached get': async (client) => void (await client.has(recentOf(this.#cached) ?? 'none')),
      }),
    }
  }

  /** Reads all kept keys. @returns their number. @throws Error if any read has ever missed one. */
  async verify(title: string, { entrances }: System): Promise<number> {
    const client = (entrances[0] as Entrance).open()
    for (const key of this.#kept) await this.#check(client, key)
    client.close()
    const [first] = this.#missed
    if (first === undefined) return this.#kept.length
    throw new Error(
      `${title}: reads missed ${this.#missed.size} acknowledged keys, such as ${first}`,
    )
  }

  async #set(client: Client, prefix: string, acknowledged: string[]): Promise<void> {
    const key = `${prefix}${this.#count++}`
    await client.set(key)
    acknowledged.push(key)
  }

  async #check(client: Client, key: string | undefined): Promise<void> {
    if (key !== undefined && !(await client.has(key))) this.#missed.add(key)
  }
}

function recentOf(keys: readonly string[]): string | undefined {
  return keys.at(-1 - randomInt(RECENT_COUNT))
}
