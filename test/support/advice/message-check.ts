/** Finds the commands and flags in a message, and gives them to the real parsers. No command is run. */
import type { Command } from 'commander'
import { clientProgram } from '../../../bin/client/program.ts'
import { storeProgram } from '../../../bin/store/program.ts'
import { EXPRESSION } from './source-strings.ts'

/** Words that follow the program's name, or a command, when the sentence goes on. */
const PROSE = new Set(
  'again also and cluster has is listens needs on or server starts too version with'.split(' '),
)
/** A value that the reader has to supply. */
const PLACEHOLDER = new RegExp(`${EXPRESSION}|^[A-Z][A-Z:]*$|^<|\\$`)
const MENTION = /(?<![\w/.~-])raftcached(?= (.+?)(?: {2}|$))/gm
/** A flag without a command. Those in the command lines of other programs do not match. */
const FLAG =
  /(?<=^|[\s("`])(?<!\b(?:systemctl|journalctl|ulimit|chown|wsl|sh|pipe it through)\b[^,;:]*)(--[a-z][a-z-]*[a-z]|-[a-zA-Z])(?![\w-])/g

const program = (await storeProgram()).addCommand(clientProgram().name('client'))

function withDescendants(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withDescendants)]
}

for (const command of withDescendants(program)) {
  command
    .exitOverride()
    .configureOutput({ writeErr() {}, outputError() {} })
    .showHelpAfterError(false)
  for (const input of [...command.options, ...command.registeredArguments]) {
    const { parseArg } = input
    if (!parseArg) continue
    // Each value is parsed alone, because a command keeps the values of earlier messages.
    input.parseArg = <Value>(text: string, previous: Value) =>
      PLACEHOLDER.test(text) ? previous : parseArg(text, undefined as Value)
  }
}

export const COMMAND_NAMES = program.commands.map((command) => command.name())

function childOf(parent: Command, word = ''): Command | undefined {
  return parent.commands.find((child) => [child.name(), ...child.aliases()].includes(word))
}

function takes(command: Command, flag: string): boolean {
  return [program, ...withDescendants(command)].some(({ options }) =>
    options.some(({ long, short }) => [long, short, '--help', '-h'].includes(flag)),
  )
}

/** Splits the text up to the end of the clause, or of the shell command. */
function wordsOf(text: string): string[] {
  const words: string[] = []
  for (const word of text.match(/"[^"]*"|'[^']*'|\S*\$\(.*?\)|\S+/g) ?? []) {
    if (/^([|&>(#]|<$|2>)/.test(word)) break
    const isQuoted = /^["']/.test(word)
    const bare = isQuoted ? word.slice(1, -1) : word.replace(/[.,;:)"`]+$/, '')
    words.push(bare)
    if (!isQuoted && bare !== word) break
  }
  return words
}

/** In a sentence, the arguments end at the first plain word that is not the name of a setting. */
function argumentsIn(command: Command, words: readonly string[]): string[] {
  const hasChoices = command.registeredArguments[0]?.argChoices !== undefined
  const end = words.findIndex(
    (word, at) =>
      /^[a-z'-]+$/.test(word) &&
      !word.startsWith('-') &&
      (at > 0 || !hasChoices || PROSE.has(word)),
  )
  const own = end === -1 ? [...words] : words.slice(0, end)
  // A sentence may name a flag without its value.
  const last = command.options.find(
    ({ long, short }) => own.length > 0 && [long, short].includes(own.at(-1)),
  )
  return last?.required ? [...own, EXPRESSION] : own
}

/** @param isComplete Whether the reader is told to run exactly this. @throws Error if it is rejected. */
function parse(command: Command, words: readonly string[], isComplete: boolean): void {
  const { operands, unknown } = command.parseOptions(words.filter((word) => word !== '--help'))
  if (unknown.length > 0) throw new Error(`unknown option ${unknown[0]}`)
  const declared = command.registeredArguments
  operands.forEach((operand, at) => {
    const argument = declared[at] ?? declared.find(({ variadic }) => variadic)
    if (!argument && operand !== EXPRESSION) throw new Error(`excess argument ${operand}`)
    argument?.parseArg?.(operand, undefined)
  })
  if (!isComplete || words.includes('--help')) return
  const missing =
    command.options.find(({ mandatory, long = '' }) => mandatory && !words.includes(long)) ??
    declared.slice(operands.length).find(({ required }) => required)
  if (missing) throw new Error(`missing ${missing.name()}`)
}

/** @returns the command; null if the text names only the program. @throws Error if it is rejected. */
function parseMention(before: string, after: string): Command | null {
  const words = wordsOf(after)
  let command = program
  while (command.commands.length > 0) {
    const [word = ''] = words
    const child = childOf(command, word.replace(EXPRESSION, ''))
    if (!child) {
      if (/^[a-z]/.test(word) && !PROSE.has(word)) throw new Error(`unknown command ${word}`)
      if (command === program) return null
      command = childOf(command, 'prompt') ?? command
      break
    }
    command = child
    words.shift()
  }
  const isExample = /\n {2}(sudo |.*\| )?$/.test(before)
  const isOrder = /\b[Rr]un "?(sudo )?$/.test(before)
  parse(command, isExample ? words : argumentsIn(command, words), isExample || isOrder)
  return command
}

/**
 * @param readers The commands that must each take a lone flag, unless the message names a command that does.
 * Without readers, any command may take the flag.
 */
export function messageFaults(text: string, readers: readonly string[] = []): string[] {
  const faults: string[] = []
  const named: Command[] = []
  for (const { index, 1: after = '' } of text.matchAll(MENTION)) {
    try {
      const command = parseMention(text.slice(0, index), after)
      if (command) named.push(command)
    } catch (error) {
      faults.push(`raftcached ${after}: ${(error as Error).message}`)
    }
  }
  for (const { 0: flag, index } of text.matchAll(FLAG)) {
    if (named.some((command) => takes(command, flag))) continue
    // As in "--lb (--join for raftcached serve)".
    const excepted = /^\S+ \(\S+ for raftcached (\w+)\)/.exec(text.slice(index))?.[1]
    const commands = readers
      .filter((name) => name !== excepted)
      .map((name) => childOf(program, name) as Command)
    const rejecting = [...commands, program].find((command) => !takes(command, flag))
    if (rejecting) faults.push(`${rejecting.name()} rejects ${flag}`)
  }
  return faults
}
