/**
 * Runs a program of the examples or of the docs. With the project's folder as its own it imports
 * this package by its name. Ends only what it started, and all of that: a shell does not take along
 * the programs that it runs.
 */
import { type ChildProcess, spawn } from 'node:child_process'

export class Script {
  /** What it wrote, errors included. */
  output = ''
  readonly #child: ChildProcess
  readonly #ended: Promise<number | null>
  #onOutput = (): void => {}

  constructor(command: string, args: readonly string[], env: NodeJS.ProcessEnv, cwd: string) {
    const stdio = ['ignore', 'pipe', 'pipe'] as const
    // With a process group of its own.
    this.#child = spawn(command, args, { cwd, env, stdio: [...stdio], detached: true })
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text) => {
        this.output += text
        this.#onOutput()
      })
    }
    this.#ended = new Promise((resolve, reject) => {
      this.#child.once('error', reject).once('close', resolve)
    })
  }

  /** What it wrote until its end. @throws where it failed. */
  async end(): Promise<string> {
    const code = await this.#ended
    if (code !== 0) throw new Error(`ended with ${code}: ${this.output}`)
    return this.output
  }

  /** Waits until it has written that. @returns the match. @throws where it ends before. */
  hear(pattern: RegExp): Promise<RegExpExecArray> {
    return new Promise((resolve, reject) => {
      this.#onOutput = () => {
        const match = pattern.exec(this.output)
        if (match) resolve(match)
      }
      this.#onOutput()
      this.#ended.then(() => reject(new Error(`ended without ${pattern}: ${this.output}`)), reject)
    })
  }

  /** Resolves when nothing is left of it that could write. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const { pid, exitCode, signalCode } = this.#child
    if (pid !== undefined && exitCode === null && signalCode === null) process.kill(-pid, signal)
    await this.#ended.catch(() => {})
  }
}
