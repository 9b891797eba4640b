/** What an operator does to `raftcached serve`. Every start has the same flags. */
import { expect } from 'vitest'
import { runCli } from '../../support/run-cli.ts'
import type { TestStandalone } from '../../support/standalone.ts'
import { argumentsOf } from './servers.ts'

export class Operator {
  /** The commands so far, for the report of a failure. */
  readonly history: string[] = []
  /** Whether the first action since the last round was `kill -9`. */
  hasKilledAtOnce = false
  #hasActed = false
  readonly #store: TestStandalone
  readonly #flags: readonly string[]

  constructor(store: TestStandalone, flags: readonly string[]) {
    this.#store = store
    this.#flags = flags
    this.history.push(`raftcached serve ${flags.join(' ')}`)
  }

  noteRound(text: string): void {
    this.history.push(text)
    this.hasKilledAtOnce = this.#hasActed = false
  }

  async restart(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.history.push(`restart by ${signal}`)
    this.hasKilledAtOnce ||= signal === 'SIGKILL' && !this.#hasActed
    this.#hasActed = true
    await this.#store.kill(signal)
    await this.#store.start(...this.#flags)
  }

  async edit(list: 'keep' | 'except', edit: '--add' | '--remove', prefix: string): Promise<void> {
    await this.#run(['config', list, edit, prefix, '--server', this.#store.address])
  }

  async keptPrefixes(): Promise<string[]> {
    const { keep_prefixes: stored = '' } = await this.#store.stats('settings')
    return stored.split(',').filter((prefix) => prefix && prefix !== 'none')
  }

  async replaceKeep(change: (prefixes: string[]) => string[]): Promise<void> {
    const prefixes = change(await this.keptPrefixes())
    const words = prefixes.length > 0 ? prefixes : ['none']
    await this.#run(['config', 'keep', ...words, '--server', this.#store.address])
  }

  /** Runs the `config` commands that `raftcached status` prints, after which it must print none. */
  async followAdvice(): Promise<void> {
    const commands = await this.#advice()
    for (const command of commands) await this.#run(argumentsOf(command))
    if (commands.length > 0) expect(await this.#advice()).toEqual([])
  }

  async #advice(): Promise<string[]> {
    const { stdout } = await runCli('store', [
      'status',
      '--verbose',
      '--server',
      this.#store.address,
    ])
    return stdout.match(/(?<=^ {4})raftcached config .*/gm) ?? []
  }

  async #run(args: readonly string[]): Promise<void> {
    this.history.push(`raftcached ${args.join(' ')}`)
    this.#hasActed = true
    // Advice that names no server must not go to the default port.
    const server = args.includes('--server') ? [] : ['--server', this.#store.address]
    await runCli('store', [...args, ...server])
    expect.soft(server, 'what the command lacks').toEqual([])
  }
}
