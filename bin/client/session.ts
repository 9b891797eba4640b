/** Runs and completes typed lines for the prompt and scripts. Remembers keys for completion. */
import { CLI_COMMANDS, CLI_OPTIONS, type CliCommand, type CliContext } from './commands.ts'
import { UsageError } from './outcome.ts'
import { paramsOf, parseInvocation, synopsisOf } from './parse.ts'
import { type CliReply, done } from './reply.ts'

const KEYS_MAX = 1_000

const HELP: CliCommand = {
  name: 'help',
  params: '[command]',
  options: [],
  help: 'list the commands, or describe one',
  example: 'help set',
  run: async (_context, [about]) => {
    if (about === undefined) return [done(overview(), { commands: WORDS.map(synopsisOf) })]
    const command = WORDS.find(({ name }) => name === String(about))
    if (!command) throw new UsageError(`no such command: ${about}; help lists them`)
    return [done(manual(command), { usage: synopsisOf(command), help: command.help })]
  },
}

const QUIT: CliCommand = {
  name: 'quit',
  params: '',
  options: [],
  help: 'exit (or press Ctrl-D)',
  example: 'quit',
  run: async () => [],
}

const EXIT: CliCommand = { ...QUIT, name: 'exit', example: 'exit' }

export const WORDS: readonly CliCommand[] = [...CLI_COMMANDS, HELP, QUIT, EXIT]

export class Session {
  readonly #context: CliContext
  /** The keys used so far, most recent last. */
  readonly #keys = new Set<string>()

  constructor(context: CliContext) {
    this.#context = context
  }

  /**
   * @param signal Ends the command early.
   * @returns the replies, or null if the line ends the session.
   * @throws UsageError, StoreError and others: see outcome.ts.
   */
  async run(line: string, signal?: AbortSignal): Promise<readonly CliReply[] | null> {
    const call = parseInvocation(line, WORDS)
    if (!call) return []
    const { command, args, options } = call
    if (command === QUIT || command === EXIT) return null
    const replies = await command.run({ ...this.#context, signal }, args, options)
    this.#rememberKeys(command, args)
    return replies
  }

  /** Completes the last word of a line, for node:readline. @returns the matches and that word. */
  complete(line: string): [hits: string[], word: string] {
    const words = line.trimStart().split(/[ \t]+/)
    const word = words.pop() ?? ''
    return [this.#hits(words, word).map((hit) => `${hit} `), word]
  }

  #hits(before: readonly string[], word: string): string[] {
    const [name] = before
    const matches = (text: string) => text.startsWith(word)
    if (name === undefined) return namesOf(WORDS).filter(matches)
    const command = WORDS.find((command) => command.name === name.toLowerCase())
    if (!command) return []
    if (word.startsWith('-')) return command.options.map((option) => `--${option}`).filter(matches)
    const params = paramsOf(command)
    const param = params[Math.min(before.length, params.length) - 1]
    if (!param || (before.length > params.length && !param.isMany)) return []
    if (param.name === 'command') return namesOf(WORDS).filter(matches)
    return param.name === 'key' ? [...this.#keys].filter(matches).sort() : []
  }

  #rememberKeys(command: CliCommand, args: readonly Buffer[]): void {
    const [param] = paramsOf(command)
    if (param?.name !== 'key') return
    for (const arg of param.isMany ? args : args.slice(0, 1)) {
      const key = String(arg)
      this.#keys.delete(key)
      this.#keys.add(key)
    }
    for (const key of this.#keys) {
      if (this.#keys.size <= KEYS_MAX) break
      this.#keys.delete(key)
    }
  }
}

function namesOf(commands: readonly CliCommand[]): string[] {
  return commands.map(({ name }) => name).sort()
}

function overview(): string {
  const rows = WORDS.map(({ name, params, help }) => [`${name} ${params}`.trimEnd(), help] as const)
  const width = Math.max(...rows.map(([usage]) => usage.length))
  return [
    ...rows.map(([usage, help]) => `  ${usage.padEnd(width)}  ${help}`),
    '',
    'Quote words that contain spaces: "a \\"b\\"\\n" with escapes, or \'verbatim\'. A line that starts',
    'with # is a comment. help <command> lists the options of a command.',
  ].join('\n')
}

function manual(command: CliCommand): string {
  const options = command.options.map((name) => {
    const { value, help } = CLI_OPTIONS[name]
    return `  ${`--${name} ${value ?? ''}`.padEnd(20)}  ${help}`
  })
  const example = `example: ${command.example}`
  return [synopsisOf(command), `  ${command.help}`, ...options, example].join('\n')
}
