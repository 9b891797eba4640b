/** Connects a procedure to this machine, and to the operator's terminal and signals. */
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline/promises'
import type { ClientSecurity } from '../../src/admin/cluster.ts'
import { Users } from '../../src/auth/users.ts'
import { createSystemdHost } from '../../src/io/systemd-host.ts'
import { RUNTIME_UNITS } from '../../src/procedures/names.ts'
import type { Operator } from '../../src/procedures/run.ts'
import { ProcedureRun } from '../../src/procedures/run.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { readAuthFile } from './credentials/auth-file.ts'
import { printWarning } from './credentials/secret-file.ts'
import { askSecret } from './hidden-input.ts'
import { io } from './io.ts'
import { printProgress } from './output.ts'
import { onStopSignal, terminateIfHungUp } from './signals.ts'

const YES = /^y(es)?$/i
const NOT_CONFIRMED = 'cancelled'

export interface TerminalOptions {
  /** Whether the operator is asked before a change. */
  readonly asks?: boolean
  readonly security?: ClientSecurity
  /** Prints a line of the result, by default to standard output. */
  readonly print?: (line: string) => void
}

/** @param otherwise What to do without systemd. */
export function assertManagesServices(otherwise: string): void {
  if (!existsSync(RUNTIME_UNITS)) throw new Error(`this machine does not run systemd: ${otherwise}`)
  if (process.getuid?.() !== 0)
    throw new Error('only root can change services: run the command with sudo')
}

export function createRun(
  { asks, security, print = printResult }: TerminalOptions = {},
  signal: AbortSignal = new AbortController().signal,
): ProcedureRun {
  const operator: Operator = {
    signal,
    say(text) {
      for (const line of text.split('\n')) print(line)
    },
    note: printProgress,
    warn: printWarning,
    confirm: async (question) => (asks ? confirm(question, signal) : undefined),
    // Without a terminal, the rest of the plan is still shown, and `confirm` fails.
    choose: async (question, answers) =>
      asks && process.stdin.isTTY ? choose(question, answers, signal) : answers[0],
    async askSecret(question) {
      const answer = asks && process.stdin.isTTY ? await askSecret(question, signal) : ''
      if (answer === null) throw new Error(NOT_CONFIRMED)
      return answer.trim()
    },
  }
  return new ProcedureRun(createSystemdHost(io), operator, security)
}

/** A signal does not end the process. The procedure stops where that is safe. */
export async function withSignalsDeferred<T>(
  options: TerminalOptions,
  work: (run: ProcedureRun) => Promise<T>,
): Promise<T> {
  const controller = new AbortController()
  const run = createRun(options, controller.signal)
  const signals = onStopSignal(() => controller.abort())
  // A suspended command could hang memcached, or leave the port closed.
  process.on('SIGTSTP', () =>
    run.operator.say('The command cannot be suspended. Ctrl-C cancels it.'),
  )
  process.once('exit', terminateIfHungUp)
  try {
    return await work(run)
  } finally {
    signals.cancel()
  }
}

export async function readUsers(path: string): Promise<Users> {
  return new Users(await readAuthFile(io.disk, path))
}

function printResult(line: string): void {
  process.stdout.write(`${printableMessage(line)}\n`)
}

async function confirm(question: string, signal: AbortSignal): Promise<void> {
  if (!process.stdin.isTTY) throw new Error('there is no terminal to ask: add --yes to proceed')
  if (!YES.test(await readAnswer(`${question} [y/N] `, signal))) throw new Error(NOT_CONFIRMED)
}

/** The beginning of an answer is enough. */
async function choose<T extends string>(
  question: string,
  answers: readonly T[],
  signal: AbortSignal,
): Promise<T> {
  const typed = await readAnswer(
    `${question} [${answers.join('/')}, default ${answers[0]}] `,
    signal,
  )
  const answer = answers.find((each) => each.startsWith(typed.toLowerCase()))
  return answer ?? choose('Please answer', answers, signal)
}

/** @throws Error after Ctrl-C or Ctrl-D. */
async function readAnswer(question: string, signal: AbortSignal): Promise<string> {
  const prompt = createInterface({ input: process.stdin, output: process.stdout })
  const answer = await new Promise<string | null>((resolve) => {
    prompt.once('close', () => resolve(null))
    prompt.question(question, { signal }).then(resolve, () => resolve(null))
  })
  prompt.close()
  if (answer !== null) return answer.trim()
  // readline ends the prompt's line only after an answer or a signal.
  if (!signal.aborted) process.stdout.write('\n')
  throw new Error(NOT_CONFIRMED)
}
