/** Turns the rows of the table into commander's options, and parses flags and variables with them. */

import { Command, InvalidArgumentError, Option } from 'commander'
import { REFUSED_FLAGS, TUNING_FLAGS } from './memcached.ts'
import type { OptionCommand } from './row.ts'
import { HELP_GROUPS } from './row.ts'
import type { CommandOption, FlagName, ServeFlags } from './table.ts'
import { optionsOf, variableOfFlag } from './table.ts'

export type Variables = Readonly<Record<string, string | undefined>>

const ON = ['1', 'true', 'yes', 'on']
const OFF = ['0', 'false', 'no', 'off']

/** An option of the table. Its value has the name of the row. */
export class TableOption extends Option {
  readonly rowName: FlagName

  constructor(name: FlagName, flags: string, help: string | null) {
    super(flags, help ?? '')
    this.rowName = name
    this.hideHelp(help === null)
  }

  override attributeName(): string {
    return this.rowName
  }
}

export function addOptions(command: Command, name: OptionCommand): Command {
  for (const option of optionsOf(name)) addTableOption(command, option)
  if (name === 'serve') addUnsupportedOptions(command)
  return command
}

export function addTableOption(command: Command, spec: CommandOption): void {
  const { name, long, parse, choices, variable, group, negationHelp } = spec
  const option = new TableOption(name, spec.flags, spec.help)
  if (parse) option.argParser(parse as (text: string) => unknown)
  if (choices) {
    const check = option.choices(choices).parseArg
    option.argParser((text, previous) => check?.(text.toLowerCase(), previous))
  }
  if (spec.default !== undefined) option.default(spec.default, spec.defaultText)
  if (variable !== null) option.env(variable)
  option.makeOptionMandatory(spec.isRequired ?? false)
  command.addOption(option.helpGroup(HELP_GROUPS[spec.isCommon ? 'common' : group]))
  if (negationHelp === undefined) return
  const negation = new TableOption(name, long.replace('--', '--no-'), negationHelp)
  command.addOption(negation.helpGroup(HELP_GROUPS[group]))
}

/**
 * systemd and Docker leave a trailing comment in a variable. This removes the comment, unless the
 * value is free text, in which `#` is legal.
 */
export function withoutComment(flags: string, text: string): string {
  return /<(path|dir|file|name|prefix)/.test(flags) ? text : text.replace(/^([^#/]*?)\s*#.*/, '$1')
}

function addUnsupportedOptions(command: Command): void {
  const add = (flags: string): Option => {
    const option = new Option(flags).hideHelp()
    command.addOption(option.env(variableOfFlag(option.long ?? '')))
    return option
  }
  for (const flags of TUNING_FLAGS) add(flags)
  for (const [flags, advice] of Object.entries(REFUSED_FLAGS)) {
    const name = add(flags).name()
    const refuse = () => command.error(`error: option '${flags}' is not supported: ${advice}`)
    for (const event of ['option', 'optionEnv']) command.on(`${event}:${name}`, refuse)
  }
}

function parseSwitch(text: string): boolean {
  const word = text.toLowerCase()
  if (ON.includes(word) || OFF.includes(word)) return ON.includes(word)
  throw new InvalidArgumentError('1 for on, or 0 for off.')
}

/** Parses a switch's variable. Commander alone would enable the switch for any value. */
export function readSwitch(command: Command, option: Option, variables: Variables): void {
  const { envVar } = option
  const name = option.attributeName()
  const isSwitch = option.isBoolean() || option.negate
  if (!isSwitch || envVar === undefined || command.getOptionValueSource(name) !== 'env') return
  const given = variables[envVar]
  if (given === undefined) return // the variable of its opposite has set it
  const text = withoutComment(option.flags, given)
  try {
    if (parseSwitch(text)) return
  } catch (error) {
    command.error(
      `error: option '${option.flags}' value '${text}' from env '${envVar}' is invalid. ${(error as Error).message}`,
    )
  }
  // With both `--x` and `--no-x`, off differs from absent.
  const hasNegation = command.options.some((each) => each.negate && each.attributeName() === name)
  if (hasNegation && !option.negate) command.setOptionValueWithSource(name, false, 'env')
  else resetOption(command, option)
}

export function resetOption(command: Command, option: Option): void {
  const name = option.attributeName()
  const positive = command.options.find((each) => !each.negate && each.attributeName() === name)
  command.setOptionValueWithSource(name, positive ? positive.defaultValue : true, 'default')
}

/** A parser of the options that memcached.conf may have. It throws its errors, and prints nothing. */
export function createServeParser(): Command {
  const command = new Command().helpOption(false)
  for (const option of optionsOf('serve')) {
    if (!option.isRefusedInFile) addTableOption(command, option)
  }
  addUnsupportedOptions(command)
  return command.exitOverride().configureOutput({ outputError: () => {} })
}

/** The options of `serve` that a flag or a variable has set. */
export function givenOptions(command: Command): Partial<ServeFlags> {
  const isGiven = (name: string) => (command.getOptionValueSource(name) ?? 'default') !== 'default'
  return Object.fromEntries(Object.entries(command.opts()).filter(([name]) => isGiven(name)))
}

/**
 * The options that another process of `serve` takes from its variables and arguments.
 * @throws Error if that process would refuse a value.
 */
export function parseServeOptions(
  variables: Variables,
  args: readonly string[] = [],
): Partial<ServeFlags> {
  const command = createServeParser()
  command.parseOptions([...args])
  for (const option of command.options) {
    const text = option.envVar && withoutComment(option.flags, variables[option.envVar] ?? '')
    if (!text || command.getOptionValueSource(option.attributeName()) === 'cli') continue
    // Commander reads only this process's variables, and announces each with this event.
    const events = command as Command & { emit(event: string, text?: string): void }
    events.emit(`optionEnv:${option.name()}`, option.required ? text : undefined)
    readSwitch(command, option, variables)
  }
  return givenOptions(command)
}
