/** An operator who reads `raftcached status`, and pastes the commands that it recommends into a shell. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, onTestFinished } from 'vitest'
import type { Overview } from '../../src/admin/overview.ts'
import type { Problem, ProblemCode } from '../../src/admin/problems.ts'
import { eventually } from './eventually.ts'
import { commandPath, kill } from './processes.ts'
import { runCli, tryCli } from './run-cli.ts'

type Words = readonly (string | number)[]

/** Defines the only command that every installation has. */
const PRELUDE = 'raftcached() { exec "$NODE" "$PROGRAM" "$@"; }'

/** The part of a text that matches. @throws Error if there is none. */
export function quote(text: string, pattern: RegExp): string {
  expect(text).toMatch(pattern)
  return pattern.exec(text)?.[0] as string
}

export class Operator {
  /** The flags with which commands reach the store. */
  at: readonly string[] = []
  /** The lines that were given to `run` and `start`. */
  readonly history: string[] = []

  async status(): Promise<Overview> {
    return JSON.parse((await runCli('store', ['status', '--json', ...this.at])).stdout)
  }

  async screen(): Promise<string> {
    const env = { ...process.env, FORCE_COLOR: '0' }
    return (await runCli('store', ['status', ...this.at], { env })).stdout
  }

  /** The exit statuses of `raftcached status --check` and `--wait`. */
  exitStatuses(): Promise<(number | null)[]> {
    const statusOf = async (flag: string) =>
      (await tryCli('store', ['status', flag, '--timeout', 15_000, ...this.at])).code
    return Promise.all(['--check', '--wait'].map(statusOf))
  }

  /** Waits for a problem with this code whose text matches. */
  find(code: ProblemCode, text = /./): Promise<Problem> {
    return this.#awaitProblems(`the problem ${code}, with ${text}`, (problems) =>
      problems.find((each) => each.code === code && text.test(each.text)),
    )
  }

  /** Waits until there is no problem, except with these codes. */
  async awaitHealth(...allowed: ProblemCode[]): Promise<void> {
    await this.#awaitProblems('no problem', (problems) =>
      problems.every(({ code }) => allowed.includes(code)),
    )
  }

  /** Runs the commands that have a line of their own on the screen, unchanged. */
  async followScreen(): Promise<void> {
    const lines = (await this.screen()).match(/(?<=^ {4})raftcached .*/gm) ?? []
    expect(lines).not.toEqual([])
    for (const line of lines) {
      // Otherwise it would change whatever runs at the default ports.
      expect(line).toContain(this.at.join(' '))
      await this.run(line)
    }
  }

  /** @returns the standard output. @throws Error unless the exit status is 0. */
  async run(line: string, ...operands: Words): Promise<string> {
    const { args, env } = this.#shell(line, operands)
    const running = promisify(execFile)('sh', args, { env })
    onTestFinished(() => kill(running.child))
    return (await running).stdout
  }

  /** Starts a command that runs until it is stopped, or the test ends. */
  start(line: string, ...operands: Words): ChildProcess {
    const { args, env } = this.#shell(line, operands)
    const child = spawn('sh', args, { env, stdio: 'ignore' })
    // `raftcached up` has children to stop.
    onTestFinished(() => kill(child, line.startsWith('raftcached up') ? 'SIGTERM' : 'SIGKILL'))
    return child
  }

  #shell(line: string, operands: Words) {
    this.history.push(line)
    const paths = {
      NODE: process.execPath,
      PROGRAM: commandPath('raftcached'),
    }
    const args = ['-c', `${PRELUDE}; ${line} "$@"`, 'sh', ...operands.map(String)]
    return { args, env: { ...process.env, ...paths } }
  }

  #awaitProblems<T>(
    what: string,
    pick: (problems: readonly Problem[]) => T | false | undefined,
  ): Promise<T> {
    return eventually(what, async () => {
      const { problems } = await this.status()
      const found = pick(problems)
      if (found) return found
      throw new Error(
        `status reports [${problems.map(({ code, text }) => `${code}: ${text}`).join('; ')}]`,
      )
    })
  }
}
