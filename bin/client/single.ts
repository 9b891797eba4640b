/**
 * Runs one command from the command line. Results go to standard output and negative answers to
 * standard error. With `--json`, both go to standard output, one object per line.
 */
import { printableJson } from '../../src/protocol/printable.ts'
import type { CliCommand, CliContext, CliOptions } from './commands.ts'
import { openInput, readValue } from './input.ts'
import { EXIT, UsageError } from './outcome.ts'
import { paramsOf } from './parse.ts'
import type { CliReply } from './reply.ts'

export interface SingleFlags extends CliOptions {
  readonly json?: boolean
  readonly raw?: boolean
}

/** The argument that reads the value from standard input. */
const STDIN = '-'

/** @returns the exit status. */
export async function runSingle(
  command: CliCommand,
  words: readonly string[],
  flags: SingleFlags,
  context: CliContext,
): Promise<number> {
  if (flags.raw && words.length !== 1) throw new UsageError('--raw is for one key')
  for (const word of words) assertIntact(word)
  const args = await argsOf(command, words)
  return printReplies(await command.run(context, args, flags), flags)
}

/** @returns the exit status. */
export function printReplies(replies: readonly CliReply[], flags: SingleFlags): number {
  for (const reply of replies) {
    if (flags.json) process.stdout.write(`${printableJson(reply.json)}\n`)
    else if (reply.isDone) process.stdout.write(outputOf(reply, flags.raw === true))
    else process.stderr.write(`raftcached client: ${reply.text}\n`)
  }
  return replies.every(({ isDone }) => isDone) ? EXIT.done : EXIT.no
}

/** The bytes to print. On a terminal control characters are escaped, unless `--raw` is given. */
function outputOf({ text, bytes, value }: CliReply, isRaw: boolean): Buffer {
  if (isRaw && value) return value
  const line = process.stdout.isTTY || !bytes ? Buffer.from(text) : bytes
  return Buffer.concat([line, Buffer.from('\n')])
}

/** Rejects U+FFFD, which Node substitutes for invalid UTF-8: the original bytes are lost. */
export function assertIntact(word: string): void {
  if (!word.includes('\ufffd')) return
  const ways = 'use - to read a value from standard input, or \\xHH for a byte in a script'
  throw new UsageError(`not UTF-8, or U+FFFD: ${word}; ${ways}`)
}

async function argsOf(command: CliCommand, words: readonly string[]): Promise<Buffer[]> {
  if (command.takesRest) {
    const [first = '', ...rest] = words
    return [Buffer.from(first), Buffer.from(rest.join(' '))]
  }
  const params = paramsOf(command)
  const args: Buffer[] = []
  for (const [at, word] of words.entries()) {
    const isInput = word === STDIN && params[at]?.name === 'value'
    args.push(isInput ? await readValue(openInput()) : Buffer.from(word))
  }
  return args
}
