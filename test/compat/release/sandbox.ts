/** Runs commands in a directory and a network of their own, because stored data names its ports. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { onTestFailed, onTestFinished } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { commandPath, kill } from '../../support/processes.ts'
import { run } from './files.ts'

const COMMAND_MS = 90_000

/** Everything in it is killed when the test ends. */
export class Sandbox {
  readonly directory = testDirectory()
  /** Its namespaces last as long as this process. */
  readonly #holder = spawn('unshare', [
    ...['--map-root-user', '--net'],
    ...['sh', '-c', 'ip link set lo up && echo && exec cat'],
  ])
  readonly #processes: ChildProcess[] = []
  #log = ''

  static async create(): Promise<Sandbox> {
    const sandbox = new Sandbox()
    onTestFailed(() => console.error(sandbox.#log))
    onTestFinished(async () => {
      await sandbox.killAll()
      await kill(sandbox.#holder)
    })
    await once(sandbox.#holder.stdout, 'data')
    return sandbox
  }

  /** @param command The arguments of `raftcached`, separated by spaces. */
  start(command: string): void {
    const child = spawn('nsenter', this.#argumentsFor(command), { cwd: this.directory })
    for (const output of [child.stdout, child.stderr]) {
      output.on('data', (text) => {
        this.#log += text
      })
    }
    this.#processes.push(child)
  }

  /** @returns the standard output. @throws Error unless the exit status is 0. */
  async run(command: string): Promise<string> {
    const options = { cwd: this.directory, timeout: COMMAND_MS, maxBuffer: 2 ** 26 }
    return (await run('nsenter', this.#argumentsFor(command), options)).stdout
  }

  async killAll(): Promise<void> {
    await Promise.all(this.#processes.splice(0).map((child) => kill(child)))
  }

  #argumentsFor(command: string): string[] {
    const namespaces = [`--target=${this.#holder.pid}`, '--user', '--net', '--preserve-credentials']
    const program = [process.execPath, commandPath('raftcached')]
    return [...namespaces, ...program, ...command.trim().split(/ +/)]
  }
}
