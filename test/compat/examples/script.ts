/** Runs an example program. Inside the project directory, it can import this package by name. */
import { type ChildProcess, spawn } from 'node:child_process'

export class Script {
  /** Standard output and standard error. */
  output = ''
  readonly #child: ChildProcess
  readonly #ended: Promise<number | null>
  #onOutput = (): void => {}

  constructor(command: string, args: readonly string[], env: NodeJS.ProcessEnv, cwd: string) {
    const stdio = ['ignore', 'pipe', 'pipe'] as const
    // Use a new process group, because killing a shell does not kill its children.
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

  /** Waits for the exit and returns the output. @throws if the program fails. */
  async end(): Promise<string> {
    const code = await this.#ended
    if (code !== 0) throw new Error(`ended with ${code}: ${this.output}`)
    return this.output
  }

  /** Waits for matching output. @throws if the program exits first. */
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

  /** Signals the process group, and resolves once its output is closed. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const { pid, exitCode, signalCode } = this.#child
    if (pid !== undefined && exitCode === null && signalCode === null) process.kill(-pid, signal)
    await this.#ended.catch(() => {})
  }
}
