/**
 * A server that is filled beyond its memory limit, and restarted right after the last write, so a
 * snapshot or a rewrite of Redis's log may be in progress.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { eventually } from '../../test/support/eventually.ts'
import { kill, makeDirectory } from '../../test/support/processes.ts'
import { Connection } from '../cache/connection.ts'
import { ITEM_BYTES } from '../cache/overflow.ts'
import { atEnd } from '../ending.ts'
import type { Endpoint } from '../load/job.ts'
import { ask } from '../systems/programs.ts'
import type { Restarted } from './servers.ts'

/** One of this many items is a session. */
const SESSION_EVERY = 20
const BATCH_BYTES = 500_000
const START_TIMEOUT_MS = 600_000
const LOG_CHARACTERS = 2_000

export interface Outage {
  /** From the signal to the exit. */
  readonly stopMs: number
  /** From the signal to the first answered read. */
  readonly totalMs: number
}

export class FullServer {
  readonly #directory = makeDirectory()
  readonly #kind: Restarted
  readonly #endpoint: Endpoint
  readonly #command: readonly string[]
  readonly #value: string
  /** The number of items that fill the memory. */
  readonly #capacity: number
  #writeCount = 0
  #newestSession = 'session:0'
  #child: ChildProcess | null = null

  constructor(kind: Restarted, port: number, limitMib: number, valueBytes: number) {
    this.#kind = kind
    this.#endpoint = { host: '127.0.0.1', port }
    this.#command = kind.command(port, limitMib)
    // Redis would compress a repetitive value.
    this.#value = randomBytes(valueBytes).toString('hex').slice(0, valueBytes)
    this.#capacity = Math.ceil((limitMib * 2 ** 20) / (valueBytes + ITEM_BYTES))
  }

  /** Resolves at the first answered read. @returns whether the newest session exists. */
  async start(): Promise<boolean> {
    const { title, dialect } = this.#kind
    const [program = '', ...args] = this.#command
    const child = spawn(program, args, { cwd: this.#directory, detached: true })
    this.#child = child
    let log = ''
    const record = (output: unknown) => {
      log = `${log}${output}`.slice(-LOG_CHARACTERS)
    }
    child.on('error', record)
    child.stdout.on('data', record)
    child.stderr.on('data', record)
    const read = async () => {
      if (hasExited(child)) return new Error(`${title} did not start: ${log}`)
      const reply = await ask(this.#endpoint, dialect.lookUp(this.#newestSession), /\r\n$/)
      return [dialect.hit, dialect.miss].find((known) => reply.startsWith(known))
    }
    const outcome = await eventually(`${title} answers`, read, START_TIMEOUT_MS)
    if (outcome instanceof Error) throw outcome
    return outcome === dialect.hit
  }

  /** Writes this share of the memory limit. */
  async write(share: number): Promise<void> {
    const { title, dialect } = this.#kind
    const length = Math.ceil(BATCH_BYTES / (this.#value.length + ITEM_BYTES))
    const endCount = this.#writeCount + share * this.#capacity
    const connection = new Connection(this.#endpoint)
    try {
      while (this.#writeCount < endCount) {
        const requests = Array.from({ length }, () => dialect.set(this.#nextKey(), this.#value))
        const replies = (await connection.ask(requests)) ?? ['the connection was closed']
        const error = replies.find((reply) => reply !== dialect.stored)
        if (error) throw new Error(`${title}: a write failed: ${error}`)
      }
    } finally {
      connection.close()
    }
  }

  async restart(signal: 'SIGTERM' | 'SIGKILL'): Promise<Outage> {
    await this.#kind.dialect.assertFull?.(this.#endpoint)
    const startMs = performance.now()
    await (signal === 'SIGKILL' ? this.#killGroup() : kill(this.#child, signal))
    const stopMs = performance.now() - startMs
    const hasSession = await this.start()
    if (!hasSession) throw new Error(`${this.#kind.title} has lost a session after ${signal}`)
    return { stopMs, totalMs: performance.now() - startMs }
  }

  /** Kills the server, and removes its data. */
  readonly stop = atEnd(async () => {
    await this.#killGroup()
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 10 })
  })

  /** Also kills the child in which Redis rewrites its log, as systemd would. */
  async #killGroup(): Promise<void> {
    const child = this.#child
    if (child?.pid && !hasExited(child)) process.kill(-child.pid, 'SIGKILL')
    await kill(child)
  }

  /** Pages are always new. Sessions are overwritten, so their share of the memory stays the same. */
  #nextKey(): string {
    const number = this.#writeCount++
    const slot = number % this.#capacity
    if (slot % SESSION_EVERY !== 0) return `page:${number}`
    this.#newestSession = `session:${slot}`
    return this.#newestSession
  }
}

function hasExited({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null
}
