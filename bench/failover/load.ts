/**
 * The clients of one trial. Each entrance has a client for each kind of request (keys.ts), which
 * pauses for about 20 ms between requests. A wait lasts until a request succeeds, across any errors.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../test/support/eventually.ts'
import { READY_MS } from '../systems/programs.ts'
import type { Request } from './keys.ts'
import type { Client, Entrance } from './system.ts'

const PAUSE_MS = 20
const RETRY_MS = 10

interface Wait {
  /** The kind of request, and the entrance. */
  readonly who: string
  readonly startMs: number
  readonly endMs: number
}

export class Load {
  readonly errors: string[] = []
  readonly #waits: Wait[] = []
  readonly #runs: Promise<void>[]
  #isStopped = false

  constructor(entrances: readonly Entrance[], requests: Record<string, Request>) {
    this.#runs = entrances.flatMap(({ name, open }) =>
      Object.entries(requests).map(([kind, send]) => this.#run(`${kind} at ${name}`, open(), send)),
    )
  }

  /** Waits until every client has completed a request that it began after this call. */
  async awaitReplies(): Promise<void> {
    const sinceMs = performance.now()
    const haveAll = () => {
      const later = this.#waits.filter(({ startMs }) => startMs > sinceMs)
      return new Set(later.map(({ who }) => who)).size === this.#runs.length
    }
    await eventually('a reply for every client', haveAll, READY_MS)
  }

  /** The longest of the completed waits that ended after this time. @param kind The start of `who`. */
  longestSince(sinceMs: number, kind = ''): { waitMs: number; who: string } {
    return this.#waits
      .filter(({ who, endMs }) => endMs > sinceMs && who.startsWith(kind))
      .map(({ who, startMs, endMs }) => ({ waitMs: Math.round(endMs - startMs), who }))
      .reduce((longest, each) => (each.waitMs > longest.waitMs ? each : longest))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#runs)
  }

  async #run(who: string, client: Client, send: Request): Promise<void> {
    for (let startMs = performance.now(); !this.#isStopped;) {
      try {
        await send(client)
        this.#waits.push({ who, startMs, endMs: performance.now() })
        await sleep(PAUSE_MS * (0.5 + Math.random()))
        startMs = performance.now()
      } catch (error) {
        this.errors.push(`${who}: ${error}`)
        await sleep(RETRY_MS)
      }
    }
    client.close()
  }
}
