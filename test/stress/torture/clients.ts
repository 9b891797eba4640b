/**
 * Torture clients. Each has one connection at a time, to a random server, and sends single or
 * pipelined requests with unique values.
 *
 * Checking a key takes up to exponential time in its history's length, so the shared keys are
 * retired: some soon, and others only after the longest pause of a server.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { Workload } from '../../simulation/harness/clients/workload.ts'
import { describeReply, encode } from '../../simulation/harness/codecs/requests.ts'
import type { Operation } from '../../simulation/harness/linearizability/model.ts'
import type { ServerProcess } from '../../support/cluster.ts'
import { type Pipelined, TextClient } from '../../support/text-client.ts'
import { FILL_SECONDS, forCacheMode } from './cache-mode.ts'
import { dice } from './dice.ts'
import type { History, Recorded } from './history.ts'

const CLIENT_COUNT = 12
/** Additional read-only clients, which keep observing a server while writes are blocked. */
const READER_COUNT = 4
/** Mean time between a reply and the next requests. */
const THINK_MS = 65
const BATCH_MAX = 6
/** Range of client timeouts: some are shorter than the server's, and some much longer. */
const TIMEOUT_MS = [1_000, 7_000] as const
/** Lifetimes of the concurrently used keys: 20 keys in 10 s. */
const KEY_LIVES_MS = [2_500, 2_500, 2_500, 2_500, 10_000, 10_000, 10_000, 10_000]

/** In cache mode, additional clients fill keys that are rarely contended, as an early reply needs. */
const FILLER_COUNT = 6
const FILLED_KEY_COUNT = 12
const FILLED_KEY_LIFE_MS = 8_000

/** Mean time between the reads of a steady reader: a tenth of a follower's lease. */
const STEADY_MS = 20
const STEADY_CONNECTIONS_MAX = 10

/** One entry for each key. */
interface Request {
  readonly text: string
  readonly entries: readonly Recorded[]
}

/** One in this many concurrently used keys holds numbers. */
const NUMBERS_EVERY = 4

export class Clients {
  readonly #servers: readonly ServerProcess[]
  readonly #history: History
  readonly #running: Promise<void>[]
  readonly #isCacheMode: boolean
  #isStopping = false

  constructor(servers: readonly ServerProcess[], history: History, isCacheMode = false) {
    this.#isCacheMode = isCacheMode
    this.#servers = servers
    this.#history = history
    this.#running = [
      ...Array.from({ length: CLIENT_COUNT }, (_, at) => this.#run(`c${at + 1}`, false)),
      ...Array.from({ length: READER_COUNT }, (_, at) => this.#run(`r${at + 1}`, true)),
      ...Array.from({ length: isCacheMode ? FILLER_COUNT : 0 }, (_, at) => this.#fill(at)),
    ]
  }

  /** Adds a reader at each server, so that every follower keeps asking for a lease. */
  addSteadyReaders(): void {
    this.#running.push(
      ...this.#servers.map((server, at) => this.#readSteadily(`s${at + 1}`, server)),
    )
  }

  /** Resolves once the last request has completed or timed out. */
  async stop(): Promise<void> {
    this.#isStopping = true
    await Promise.all(this.#running)
  }

  async #run(name: string, isReader: boolean): Promise<void> {
    let server = dice.pick(this.#servers)
    let connection: TextClient | null = null
    const workload = new Workload(Math.random, name, 'memcached', isReader)
    /** A key whose CAS unique was just read, so that a cas can succeed. */
    let seenKey: string | null = null

    while (!this.#isStopping) {
      await delay(-Math.log(1 - Math.random()) * THINK_MS)
      if (!connection || connection.isClosed || dice.chance(0.07)) {
        connection?.close()
        server = dice.pick(this.#servers)
        connection = await connect(server)
        if (!connection) continue
      }
      const count = dice.chance(0.3) ? 2 + Math.floor(Math.random() * (BATCH_MAX - 1)) : 1
      const oneKey = seenKey ?? (dice.chance(0.5) ? currentKey() : null)
      const requests: Request[] = []
      for (let k = 0; k < count; k++) {
        const key = oneKey ?? currentKey()
        const isCas = k === 0 && seenKey !== null
        const drawn = isCas ? workload.compare(key) : workload.draw(key)
        const operation = this.#isCacheMode && !isReader ? forCacheMode(key, drawn) : drawn
        const isOnAll = operation.kind === 'flush_all'
        const keys = isOnAll ? ['*'] : workload.keysFor(operation, key, currentKey)
        let after = requests.at(-1)?.entries.at(-1)
        const entries = keys.map((key) => {
          after = this.#history.begin({
            key,
            client: name,
            server: String(server.cport),
            operation,
            startMs: performance.now(),
            after,
          })
          return after
        })
        requests.push({ text: encode(keys, operation), entries })
      }
      await this.#send(connection, requests)
      seenKey = null
      for (const { key, reply } of requests.flatMap(({ entries }) => entries)) {
        if (reply?.unique === undefined) continue
        workload.saw(key, reply.unique)
        if (!isReader && dice.chance(0.5)) seenKey = key
      }
    }
    connection?.close()
  }

  /**
   * Uses another connection instead of waiting for a reply: only a read that begins after a write
   * can show that a paused or partitioned server is stale.
   */
  async #readSteadily(client: string, server: ServerProcess): Promise<void> {
    const idle: TextClient[] = []
    const inFlight = new Set<Promise<unknown>>()
    const read = async () => {
      const connection = idle.pop() ?? (await connect(server))
      if (!connection || connection.isClosed) return
      const key = currentKey()
      const entry = this.#history.begin({
        key,
        client,
        server: String(server.cport),
        operation: { kind: 'gets' },
        startMs: performance.now(),
      })
      const request = { text: encode([key], entry.operation), entries: [entry] }
      await this.#send(connection, [request])
      if (!connection.isClosed) idle.push(connection)
    }
    while (!this.#isStopping) {
      const reading: Promise<unknown> = read().then(() => inFlight.delete(reading))
      inFlight.add(reading)
      // The backoff spreads the connections over a fault, and lets a slow server recover.
      await delay(dice.between(0, 2 * STEADY_MS * inFlight.size))
      if (inFlight.size >= STEADY_CONNECTIONS_MAX) await Promise.race(inFlight)
    }
    await Promise.all(inFlight)
    for (const connection of idle) connection.close()
  }

  /** Stays with one server, fills each miss, and invalidates half of the hits. */
  async #fill(at: number): Promise<void> {
    const server = this.#servers[at % this.#servers.length] as ServerProcess
    const client = `f${at + 1}`
    let connection: TextClient | null = null
    const ask = async (key: string, operation: Operation) => {
      if (!connection || connection.isClosed) connection = await connect(server)
      if (!connection) return undefined
      const startMs = performance.now()
      const entry = this.#history.begin({
        key,
        client,
        server: String(server.cport),
        operation,
        startMs,
      })
      await this.#send(connection, [{ text: encode([key], operation), entries: [entry] }])
      return entry.reply?.status
    }
    const close = () => connection?.close()
    for (let count = 1; !this.#isStopping; count++) {
      await delay(dice.between(0, THINK_MS))
      const slot = Math.floor(Math.random() * FILLED_KEY_COUNT)
      const key = `f${slot}-${Math.floor(performance.now() / FILLED_KEY_LIFE_MS)}`
      const status = await ask(key, { kind: 'gets' })
      const value = `${client}.${count};`
      if (status === 'END') await ask(key, { kind: 'set', value, exptime: FILL_SECONDS })
      else if (dice.chance(0.5)) await ask(key, { kind: 'delete' })
    }
    close()
  }

  /** Resolves once all requests have replies, or the connection is closed. */
  async #send(connection: TextClient, requests: readonly Request[]): Promise<void> {
    let why = 'connection lost'
    const timer = setTimeout(
      () => {
        why = 'no answer'
        connection.close()
      },
      dice.between(...TIMEOUT_MS),
    )
    await new Promise<void>((resolve) => {
      let left = requests.length
      connection.send(
        requests.map(({ text, entries }) => ({
          text,
          onReply: (reply) => {
            this.#history.end(entries, reply, why)
            if (--left === 0) resolve()
          },
        })),
      )
    })
    clearTimeout(timer)
  }
}

/** One of the current keys. Long-lived keys are drawn less often. */
function currentKey(): string {
  const slot = Math.floor(Math.random() * KEY_LIVES_MS.length)
  const lifeMs = KEY_LIVES_MS[slot] ?? 1
  if (lifeMs > 5_000 && dice.chance(0.4)) return currentKey()
  const nowMs = performance.now() + (slot * lifeMs) / KEY_LIVES_MS.length
  const kind = slot % NUMBERS_EVERY === 0 ? 'n' : 'k'
  return `${kind}${slot}-${Math.floor(nowMs / lifeMs)}`
}

/**
 * Reads every key through this server, and records the reads in the history.
 * @returns the value and CAS unique by key. @throws if a read fails.
 */
export async function readAll(
  server: ServerProcess,
  keys: readonly string[],
  history: History,
): Promise<Map<string, string>> {
  const connection = await connect(server)
  if (!connection) throw new Error(`no server is listening on ${server.place.cip}:${server.cport}`)
  const found = new Map<string, string>()
  const timer = setTimeout(() => connection.close(), 10_000)
  try {
    // Pipelined, so that the time does not grow with the length of the scenario.
    const reads = keys.map(async (key) => {
      const entry = history.begin({
        key,
        client: 'final',
        server: String(server.cport),
        operation: { kind: 'gets' },
        startMs: performance.now(),
      })
      await new Promise<void>((resolve) => {
        const onReply: Pipelined['onReply'] = (reply) => {
          history.end([entry], reply)
          resolve()
        }
        connection.send([{ text: encode([key], entry.operation), onReply }])
      })
      if (entry.reply === undefined) {
        throw new Error(`gets ${key} on ${server.place.cip}:${server.cport}: ${entry.line}`)
      }
      found.set(key, describeReply(entry.reply))
    })
    await Promise.all(reads)
  } finally {
    clearTimeout(timer)
    connection.close()
  }
  return found
}

function connect({ place, cport }: ServerProcess): Promise<TextClient | null> {
  return TextClient.connect(cport, place.cip, 1_000)
}
