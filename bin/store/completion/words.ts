/** Extracts the commands, flags and values to complete from a commander program. */
import type { Argument, Command, Option } from 'commander'

/** What a value can be: one of these words, a file, or something that can't be completed. */
export type ValueCompletion = readonly string[] | 'file' | 'anything'

export interface Flag {
  /** For example `--discover` or `-h`. */
  readonly names: readonly string[]
  readonly about: string
  /** null if the flag has no value. */
  readonly value: ValueCompletion | null
}

export interface CommandWords {
  /** The command's name and its aliases. */
  readonly names: readonly string[]
  readonly about: string
  readonly flags: readonly Flag[]
  readonly values: readonly ValueCompletion[]
  /** Whether the last value may be given several times. */
  readonly isVariadic: boolean
}

export interface ProgramWords {
  readonly name: string
  /** The flags that can be given without a command. */
  readonly flags: readonly Flag[]
  readonly commands: readonly CommandWords[]
}

/**
 * @param defaultCommand The command that runs if none is typed; its flags are then valid too.
 * @throws Error if a command has subcommands, which this does not support.
 */
export function wordsOf(program: Command, defaultCommand?: string): ProgramWords {
  const global = flagsOf(program)
  const all = program.commands.flatMap((command) => [command.name(), ...command.aliases()])
  const commands = program
    .createHelp()
    .visibleCommands(program)
    .map((command): CommandWords => {
      if (command.commands.length > 0) throw new Error(`${command.name()} has commands of its own`)
      const own = flagsOf(command)
      const names = new Set(own.flatMap((flag) => flag.names))
      const rest = global.filter((flag) => !flag.names.some((name) => names.has(name)))
      return {
        names: [command.name(), ...command.aliases()],
        about: command.description(),
        flags: [...own, ...rest],
        values: command.registeredArguments.map((argument) => valueOfArgument(argument, all)),
        isVariadic: command.registeredArguments.at(-1)?.variadic ?? false,
      }
    })
  const flags = commands.find(({ names }) => names[0] === defaultCommand)?.flags ?? global
  return { name: program.name(), flags, commands }
}

function flagsOf(command: Command): Flag[] {
  return command
    .createHelp()
    .visibleOptions(command)
    .map((option) => ({
      names: [option.long, option.short].filter((name) => typeof name === 'string'),
      about: option.description,
      value: valueOfOption(option),
    }))
}

function valueOfOption(option: Option): ValueCompletion | null {
  if (!option.required && !option.optional) return null
  return option.argChoices ?? valueNamed(/[<[]([^>\]]*)/.exec(option.flags)?.[1] ?? '')
}

/** @param commands The names of all commands, which `help` accepts as its value. */
function valueOfArgument(argument: Argument, commands: readonly string[]): ValueCompletion {
  if (argument.name() === 'command') return commands
  return argument.argChoices ?? valueNamed(argument.name())
}

function valueNamed(name: string): ValueCompletion {
  return /^(file|path|dir|image)$/i.test(name.replace('...', '')) ? 'file' : 'anything'
}
