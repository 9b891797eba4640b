/**
 * A process that uses one client library against one server. It exercises the library's whole API,
 * and then follows this line protocol with the test:
 *
 *     program: ready               it waits, so that it does not slow down the programs that start later
 *     test:    write               all programs are ready
 *     program: writing             it now writes continuously
 *     test:    settled             the killed servers are back
 *     program: kept 812, 9 failed  the library recovered, and no acknowledged write is missing
 *     test:    flush               no other program needs its items any more
 *     program: done                flush_all worked; it exits with status 0
 *
 * On a failure it writes to standard error and exits.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { eventually } from '../../support/eventually.ts'
import { kill } from '../../support/processes.ts'

/** Far more than any step takes. */
const STEP_MS = 60_000
const ERRORS_SHOWN = 4_000

export const PROGRAMS = join(import.meta.dirname, 'programs')

export class Program {
  readonly #child: ChildProcessByStdio<Writable, Readable, Readable>
  #output = ''
  #errors = ''
  #ended: string | null = null

  constructor(command: string, args: readonly string[]) {
    this.#child = spawn(command, args, { cwd: PROGRAMS, stdio: 'pipe' })
    // Listen for both events: a missing command emits `error` and never exits.
    this.#child.on('error', (error) => {
      this.#ended = String(error)
    })
    this.#child.on('close', (status, signal) => {
      this.#ended = `ended with ${signal ?? `status ${status}`}`
    })
    this.#child.stdin.on('error', () => {}) // It has exited, which `hear` reports.
    this.#child.stdout.on('data', (chunk) => {
      this.#output += chunk
    })
    this.#child.stderr.on('data', (chunk) => {
      this.#errors = (this.#errors + chunk).slice(-ERRORS_SHOWN)
    })
  }

  /** Waits for matching output. @throws if the program exits first, or hangs. */
  async hear(line: RegExp): Promise<string> {
    const heard = () => this.#output.match(line)?.[0]
    await eventually(`${line}`, () => heard() ?? this.#ended, STEP_MS).catch((error) => {
      throw new Error(`${error.message}\n${this.#errors}`)
    })
    const found = heard()
    if (found === undefined) throw new Error(`${this.#ended} before ${line}\n${this.#errors}`)
    return found
  }

  say(line: string): void {
    this.#child.stdin.write(`${line}\n`)
  }

  stop(): Promise<void> {
    return kill(this.#child)
  }
}
