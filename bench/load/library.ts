/** One closed-loop client of the load generator that uses this project's library. */
import { type Client, connect } from '../../src/client/client.ts'
import type { Job } from './job.ts'
import { keyOf, type Script, valueFor } from './script.ts'

export interface LibraryEvents {
  readonly isOver: boolean
  replied(ms: number, scriptAt: number): void
  failed(what: string): void
}

export class LibraryConnection {
  readonly ready: Promise<void>
  readonly #load: LibraryEvents
  readonly #script: Script
  readonly #keys: readonly string[]
  readonly #value: Buffer
  #client: Client | null = null
  #at: number
  #busyCount = 0

  constructor(load: LibraryEvents, script: Script, startAt: number, job: Job) {
    this.#load = load
    this.#script = script
    this.#at = startAt
    this.#keys = Array.from({ length: job.keyCount }, (_, n) => keyOf(n))
    this.#value = valueFor(0, job.valueBytes)
    this.ready = connect({ servers: job.endpoints }).then((client) => {
      this.#client = client
    })
  }

  get isBusy(): boolean {
    return this.#busyCount > 0
  }

  /** Keeps `count` calls in flight until the load is over. */
  request(count: number): void {
    for (let left = count; left > 0; left--) {
      this.#busyCount++
      this.#callUntilOver(this.#client as Client)
        .catch((error: Error) => this.#load.failed(error.message))
        .finally(() => this.#busyCount--)
    }
  }

  async #callUntilOver(client: Client): Promise<void> {
    while (!this.#load.isOver) {
      const at = this.#at++
      const key = this.#keys[at % this.#keys.length] as string
      const startMs = performance.now()
      if (this.#script.writes[at % this.#script.length] === 1) await client.set(key, this.#value)
      else if ((await client.get(key)) === null) throw new Error(`${key} is missing`)
      this.#load.replied(performance.now() - startMs, at)
    }
  }

  close(): void {
    void this.#client?.close()
  }
}
