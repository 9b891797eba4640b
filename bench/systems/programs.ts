/** Runs the benchmark's child processes, each with its own directory and log file. */

import { type ChildProcess, spawn } from 'node:child_process'
import {
  accessSync,
  constants,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { eventually } from '../../test/support/eventually.ts'
import { kill } from '../../test/support/processes.ts'
import { atEnd } from '../ending.ts'
import { connectTo } from '../load/connect.ts'
import type { Endpoint } from '../load/job.ts'

const LOG_CHARACTERS = 2_000
/** A busy machine may take long to start a system. */
export const READY_MS = 60_000
const ASK_TIMEOUT_MS = 5_000

/** Searches PATH. @returns null if the program is not installed. */
export function findProgram(name: string): string | null {
  const directories = (process.env.PATH ?? '').split(delimiter)
  return directories.map((directory) => join(directory, name)).find(isExecutable) ?? null
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

/** A group of processes that are stopped together. */
export class Programs {
  readonly directory = mkdtempSync(join(tmpdir(), 'raftcached-bench-'))
  readonly #children = new Map<string, ChildProcess>()
  readonly #endSignal: NodeJS.Signals

  /** @param endSignal Use SIGTERM for a program that must stop its own children. */
  constructor(endSignal: NodeJS.Signals = 'SIGKILL') {
    this.#endSignal = endSignal
  }

  /** @param args Builds the arguments from the program's directory. */
  start(
    name: string,
    path: string,
    args: (directory: string) => readonly (string | number)[],
  ): void {
    const directory = join(this.directory, name)
    mkdirSync(directory)
    const output = openSync(this.#logOf(name), 'w')
    const child = spawn(path, args(directory).map(String), { stdio: ['ignore', output, output] })
    child.on('error', () => {})
    this.#children.set(name, child)
  }

  pidOf(name: string): number {
    return this.#children.get(name)?.pid ?? 0
  }

  /** Polls until `test` returns a value. Throws with the logs on a timeout or an early exit. */
  async ready<T>(what: string, test: () => Promise<T | null | false>): Promise<T> {
    const look = async () => this.#ended() ?? test()
    const found = await eventually<T | Error>(what, look, READY_MS).catch(asError)
    if (!(found instanceof Error)) return found
    const logs = [...this.#children.keys()].map((name) => readFileSync(this.#logOf(name), 'utf8'))
    const ends = logs.map((log) => log.slice(-LOG_CHARACTERS))
    throw new Error([found.message, ...ends].join('\n'))
  }

  #ended(): Error | null {
    for (const [name, { exitCode, signalCode }] of this.#children) {
      if (exitCode !== null || signalCode !== null) return new Error(`${name} ended`)
    }
    return null
  }

  /** Stops the processes and removes their directories. */
  readonly stop = atEnd(async () => {
    await Promise.all([...this.#children.values()].map((child) => kill(child, this.#endSignal)))
    // A child that Redis forked to rewrite its log can outlive it briefly, and create files.
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 10 })
  })

  #logOf(name: string): string {
    return join(this.directory, `${name}.log`)
  }
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}

/** Sends a request on a new connection, and returns the reply once it matches `end`. */
export function ask(endpoint: Endpoint, request: string, end: RegExp): Promise<string> {
  return new Promise((resolve, reject) => {
    let reply = ''
    const socket = connectTo(endpoint, () => socket.write(request))
    socket.setTimeout(ASK_TIMEOUT_MS, () => socket.destroy(new Error('no answer')))
    socket.on('data', (chunk) => {
      reply += chunk.toString('latin1')
      if (!end.test(reply)) return
      resolve(reply)
      socket.destroy()
    })
    socket.on('error', reject)
    socket.on('close', () => reject(new Error(`the connection was closed after: ${reply}`)))
  })
}
