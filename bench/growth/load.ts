/** The writes of a site with a large cache, and a visitor who notices every stall. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Connection } from '../cache/connection.ts'
import type { Endpoint } from '../load/job.ts'
import { readProcess } from '../proc.ts'

export const SESSION_PREFIX = 'session:'
const VALUE = 'v'.repeat(300)
/** A little less than any of the systems needs for an item, so that each becomes full. */
const ITEM_BYTES = 360
const SESSIONS_PER_MIB = 25
const BATCH_COUNT = 2_000
/** 3,000 sets a second. */
const PACE = { count: 60, everyMs: 20 } as const
const VISIT_MS = 5
export const DAY_S = 86_400

export class Load {
  readonly #connection: Connection
  readonly #name: string
  #count = 0

  /** @param name Loads with the same name write the same keys. */
  constructor(endpoint: Endpoint, name: string) {
    this.#connection = new Connection(endpoint)
    this.#name = name
  }

  async fill(limitMib: number): Promise<void> {
    while (this.#count < SESSIONS_PER_MIB * limitMib)
      await this.#store(SESSION_PREFIX, BATCH_COUNT, [DAY_S])
    while (this.#count < (limitMib * 2 ** 20) / ITEM_BYTES)
      await this.#store('page:', BATCH_COUNT, [DAY_S])
  }

  /** Stores new pages with these lifetimes in turn. @returns the process's CPU time for each, in µs. */
  async pace(pid: number, lifetimesS: readonly number[], durationMs: number): Promise<number> {
    const [countBefore, { cpuS }] = [this.#count, readProcess(pid)]
    const endMs = performance.now() + durationMs
    while (performance.now() < endMs)
      await Promise.all([this.#store('page:', PACE.count, lifetimesS), sleep(PACE.everyMs)])
    return (1e6 * (readProcess(pid).cpuS - cpuS)) / (this.#count - countBefore)
  }

  flush(): Promise<void> {
    return expectReplies(this.#connection, ['flush_all\r\n'], 'OK')
  }

  close(): void {
    this.#connection.close()
  }

  #store(prefix: string, length: number, lifetimesS: readonly number[]): Promise<void> {
    const requests = Array.from({ length }, (_, at) => {
      const lifetimeS = lifetimesS[at % lifetimesS.length]
      return `set ${prefix}${this.#name}${this.#count++} 0 ${lifetimeS} ${VALUE.length}\r\n${VALUE}\r\n`
    })
    return expectReplies(this.#connection, requests, 'STORED')
  }
}

/** @returns the longest time that a read has taken while `work` ran, in ms. */
export async function longestStall(endpoint: Endpoint, work: Promise<unknown>): Promise<number> {
  const connection = new Connection(endpoint)
  let isDone = false
  const visit = async (): Promise<number> => {
    let longestMs = 0
    for (; !isDone; await sleep(VISIT_MS)) {
      const startMs = performance.now()
      await expectReplies(connection, [`mg ${SESSION_PREFIX}absent\r\n`], 'EN')
      longestMs = Math.max(longestMs, performance.now() - startMs)
    }
    return longestMs
  }
  const end = (): void => {
    isDone = true
  }
  const [longestMs] = await Promise.all([visit(), work.finally(end)])
  connection.close()
  return longestMs
}

async function expectReplies(to: Connection, requests: string[], reply: string): Promise<void> {
  const replies = (await to.ask(requests)) ?? ['the connection was closed']
  const error = replies.find((each) => each !== reply)
  if (error) throw new Error(`${requests[0]?.split('\r', 1)}: ${error}`)
}
