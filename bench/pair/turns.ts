/**
 * Measures systems in short turns: each has a load generator, and all but one generator are paused.
 * A shared machine changes its speed from second to second, but hardly from one turn to the next.
 * Work that a system defers, such as a snapshot, can fall into another's turn, so the method
 * understates a difference in such work.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { atEnd } from '../ending.ts'
import { Generator } from '../generator.ts'
import { endpointsOf, jobOf, throwError } from '../measurement.ts'
import type { Row } from '../rows.ts'
import type { System } from '../systems/system.ts'

/** No divisor of the servers' timer intervals, so that periodic work falls into all turns alike. */
const TURN_MS = 70

/** Both durations are for each system. */
export interface Durations {
  readonly leadInMs: number
  readonly measureMs: number
}

/** A generator that runs only during its turns. */
class PausedLoad {
  isDone = false
  readonly #generator: Generator
  readonly #system: System
  /** The length of the finished turns. */
  #pastMs = 0
  #turnStartMs: number | null = null

  constructor(system: System, generator: Generator) {
    this.#system = system
    this.#generator = generator
    generator.signal('SIGSTOP')
  }

  get #runningMs(): number {
    return this.#pastMs + (this.#turnStartMs === null ? 0 : performance.now() - this.#turnStartMs)
  }

  async takeTurn(): Promise<void> {
    this.#turnStartMs = performance.now()
    this.#generator.signal('SIGCONT')
    await sleep(TURN_MS)
    this.#generator.signal('SIGSTOP')
    this.#pastMs = this.#runningMs
    this.#turnStartMs = null
  }

  /** @returns the operations per second of running time. Call it before the first turn. */
  async rate(): Promise<number> {
    const { begun, ended, result } = this.#generator
    const runningMs = (): number => this.#runningMs
    const stop = atEnd(async () => this.#generator.signal('SIGKILL'))
    try {
      const [beginMs, endMs, load] = await Promise.all([
        begun.then(runningMs),
        ended.then(runningMs),
        result,
      ])
      throwError(this.#system, load)
      return (1_000 * load.count) / (endMs - beginMs)
    } finally {
      this.isDone = true
      await stop()
    }
  }
}

/** @returns the throughput of each system. */
export async function ratesInTurns(
  systems: readonly System[],
  row: Row,
  { leadInMs, measureMs }: Durations,
): Promise<number[]> {
  const endpoints = await Promise.all(systems.map((system) => endpointsOf(system, row)))
  const loads = systems.map((system, at) => {
    const generator = new Generator({
      ...jobOf(system, row, endpoints[at] ?? []),
      connectionCount: row.connectionCount,
      seed: 1,
      isFill: false,
      leadInMs: systems.length * leadInMs,
      measureMs: systems.length * measureMs,
      ratePerS: null,
    })
    return new PausedLoad(system, generator)
  })
  const [rates] = await Promise.all([Promise.all(loads.map((load) => load.rate())), rotate(loads)])
  return rates
}

async function rotate(loads: readonly PausedLoad[]): Promise<void> {
  while (loads.some(({ isDone }) => !isDone)) {
    for (const load of loads) await load.takeTurn()
  }
}
