/**
 * Parses a typed line into a command with its arguments and options.
 *
 * Options follow the command name. A word is an argument rather than an option if it is quoted, if
 * the command has no such option, or if it follows `--`. `--name=value` is an option only if the
 * command would otherwise have too many arguments.
 */
import { CLI_OPTIONS, type CliCommand, type CliOptionName, type CliOptions } from './commands.ts'
import { UsageError } from './outcome.ts'
import { splitWords, type Word } from './words.ts'

export interface Param {
  /** The parameter's name; every key parameter is named `key`. */
  readonly name: string
  readonly isNeeded: boolean
  readonly isMany: boolean
}

export interface Invocation {
  readonly command: CliCommand
  readonly args: readonly Buffer[]
  readonly options: CliOptions
}

/** Parses the text in `CliCommand.params`. */
export function paramsOf({ params }: Pick<CliCommand, 'params'>): Param[] {
  return [...params.matchAll(/([<[])([\w-]+)(\.\.\.)?[>\]]/g)].map(([, bracket, name, dots]) => ({
    name: name ?? '',
    isNeeded: bracket === '<',
    isMany: dots !== undefined,
  }))
}

/** The command as it is typed, with its parameters and options. */
export function synopsisOf({ name, params, options }: CliCommand): string {
  const optional = options.map((option) => {
    const { value } = CLI_OPTIONS[option]
    return value === null ? `[--${option}]` : `[--${option} ${value}]`
  })
  return [name, params, ...optional].filter((part) => part !== '').join(' ')
}

/** @returns null if the line is empty or a `#` comment. @throws UsageError */
export function parseInvocation<C extends CliCommand>(
  line: string,
  commands: readonly C[],
): (Invocation & { command: C }) | null {
  if (/^[ \t]*(#|$)/.test(line)) return null
  const name = /^[ \t]*([^ \t]*)/.exec(line)?.[1] ?? ''
  const command = commands.find((command) => command.name === name.toLowerCase())
  if (!command) throw new UsageError(`no such command: ${name}; help lists them`)
  if (command.takesRest) return parseRest(line, command)
  const [, ...words] = splitWords(line)
  let { args, options } = takeOptions(words, command, false)
  if (args.length > paramsOf(command).length)
    ({ args, options } = takeOptions(words, command, true))
  assertFits(command, args.length)
  return { command, args: args.map(({ bytes }) => bytes), options }
}

/** Parses a command whose last parameter is the rest of the line: verbatim, unless fully quoted. */
function parseRest<C extends CliCommand>(line: string, command: C): Invocation & { command: C } {
  const afterName = line.replace(/^[ \t]*[^ \t]+/, '')
  const first = firstWord(afterName)
  if (!first) throw missing(command)
  // One space separates the two; further spaces belong to the rest.
  const rest = afterName.slice(first.end + 1)
  if (rest.trim() === '') throw missing(command)
  return { command, args: [first.bytes, unquotedRest(rest)], options: {} }
}

/** The first word of the text. The rest is not split: it may contain an unclosed quote. */
function firstWord(text: string): Word | null {
  const begin = /[^ \t]/.exec(text)?.index
  if (begin === undefined) return null
  const quote = text[begin]
  if (quote !== '"' && quote !== "'") {
    const length = /^[^ \t]+/.exec(text.slice(begin))?.[0].length ?? 0
    return splitWords(text.slice(0, begin + length))[0] ?? null
  }
  const pattern = quote === '"' ? /^"(?:[^"\\]|\\.)*"/ : /^'[^']*'/
  const length = pattern.exec(text.slice(begin))?.[0].length
  return splitWords(length === undefined ? text : text.slice(0, begin + length))[0] ?? null
}

function unquotedRest(rest: string): Buffer {
  if (!/^["']/.test(rest)) return Buffer.from(rest)
  try {
    const [word, other] = splitWords(rest)
    if (word?.isQuoted && !other) return word.bytes
  } catch {
    // The text begins with a quote, but is not quoted as a whole.
  }
  return Buffer.from(rest)
}

function takeOptions(
  words: readonly Word[],
  command: CliCommand,
  takesEquals: boolean,
): { args: Word[]; options: CliOptions } {
  const args: Word[] = []
  const options: Partial<Record<CliOptionName, string>> = {}
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as Word
    const text = String(word.bytes)
    if (text === '--' && !word.isQuoted) {
      args.push(...words.slice(at + 1))
      break
    }
    const joined = command.options.find((option) => text.startsWith(`--${option}=`))
    if (takesEquals && joined && CLI_OPTIONS[joined].value !== null && !word.isQuoted) {
      options[joined] = text.slice(`--${joined}=`.length)
      continue
    }
    const name = command.options.find((option) => text === `--${option}` && !word.isQuoted)
    if (name === undefined) {
      args.push(word)
      continue
    }
    if (CLI_OPTIONS[name].value === null) {
      options[name] = ''
      continue
    }
    const value = words[++at]
    if (!value) throw new UsageError(`--${name} needs ${CLI_OPTIONS[name].value}`)
    options[name] = String(value.bytes)
  }
  return { args, options }
}

function assertFits(command: CliCommand, count: number): void {
  const params = paramsOf(command)
  const needed = params.filter(({ isNeeded }) => isNeeded).length
  if (count < needed) throw missing(command)
  const takesMany = params.some(({ isMany }) => isMany)
  if (takesMany || count <= params.length) return
  const hint = params.length > 1 ? '; quote a value that contains spaces' : ''
  throw new UsageError(`too many words: ${synopsisOf(command)}${hint}`)
}

function missing(command: CliCommand): UsageError {
  return new UsageError(`too few words: ${synopsisOf(command)}`)
}
