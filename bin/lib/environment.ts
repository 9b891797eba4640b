/**
 * Creates commander programs whose flags can also be set by environment variables: `--auth-file` by
 * RAFTCACHED_AUTH_FILE, unless the option names another variable.
 *
 * A typed flag overrides its variable, and an empty variable is ignored. A boolean flag is enabled
 * by 1, true, yes or on, and disabled by 0, false, no or off.
 */

import { createRequire } from 'node:module'
import { Command, type Option } from 'commander'
import { printableMessage } from '../../src/protocol/printable.ts'
import { GroupedHelp } from './help-groups.ts'
import { withPriority } from './service-manager.ts'

const MANIFEST = createRequire(import.meta.url)('raftcached/package.json') as { version: string }

/** Follows an error in the arguments. The whole help would hide the error. */
export const HELP_HINT = 'Add --help to see the options.'

export const VERSION = MANIFEST.version

const PREFIX = 'RAFTCACHED_'

const COPY_FLAGS = ['--prefix', '--replace', '--resume', '--follow', '--state', '--dry-run']
/** They select what is changed, so a variable that was meant for another command must not set them. */
const TYPED_ONLY_BY_COMMAND: Readonly<Record<string, readonly string[]>> = {
  config: ['--add', '--remove'],
  delete: ['--prefix'],
  serve: ['--check'],
  takeover: ['--apply-addresses', '--undo', '--yes', '--replace', '--keep', '--except', '--evict'],
  import: ['--from-memcached', ...COPY_FLAGS],
  export: ['--to-memcached', ...COPY_FLAGS],
}

/** Flags without a variable: the first three permit irreversible changes; the rest select actions. */
const TYPED_ONLY = [
  '--force',
  '--overwrite',
  '--all',
  '--version',
  '--put',
  '--val',
  '--get',
  '--role',
  '--live',
  '--key',
  '--dry-run',
]

/** Groups of alternative flags, by attribute name. In a group, earlier ones override later ones. */
const ALTERNATIVES = [
  [['server'], ['lb'], ['lbip', 'lbport']],
  [['replicas'], ['copies']],
]

const ON = ['1', 'true', 'yes', 'on']
const OFF = ['0', 'false', 'no', 'off']

export function createProgram(name: string): Command {
  const program = new EnvironmentCommand(name)
  program.version(VERSION, '-V, --version', 'print the version')
  program.configureOutput({
    outputError: (text, write) => write(withPriority('error', printableError(text))),
  })
  return program.hook('preAction', (_, command) => {
    for (const one of [program, command]) {
      for (const option of one.options) readSwitch(one, option)
    }
    for (const group of ALTERNATIVES) preferTyped(command, group)
  })
}

/** Escapes the typed text, but keeps commander's suggestion on a line of its own. */
function printableError(text: string): string {
  const [error = '', guess = ''] = text.trimEnd().split(/(?=\n\(Did you mean [^\n]*$)/)
  return `${printableMessage(error)}${guess && `\n${printableMessage(guess.trimStart())}`}\n`
}

/** Assigns each option's variable before it is added: commander would not read one set later. */
class EnvironmentCommand extends Command {
  override createCommand(name?: string): Command {
    return new EnvironmentCommand(name)
  }

  override createHelp(): GroupedHelp {
    return Object.assign(new GroupedHelp(), this.configureHelp())
  }

  override addOption(option: Option): this {
    const isTypedOnly = TYPED_ONLY_BY_COMMAND[this.name()]?.includes(option.long ?? '')
    // The variable of `--x` also stands for `--no-x`.
    const isTwin =
      option.negate && this.options.some((each) => each.long === `--${option.long?.slice(5)}`)
    if (!isTypedOnly && !isTwin) addVariable(option)
    return super.addOption(option)
  }
}

/** Removes this program's variables, for child processes that get all settings by flags. */
export function environmentWithout(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(environment).filter(([name]) => !name.startsWith(PREFIX)),
  )
}

function addVariable(option: Option): void {
  const { long } = option
  if (!long || TYPED_ONLY.includes(long)) return
  const variable = option.envVar ?? PREFIX + long.slice(2).replaceAll('-', '_').toUpperCase()
  if (process.env[variable] === '') delete process.env[variable]
  option.env(variable)
}

/** Parses a boolean flag's variable. Commander alone would enable the flag for any value. */
function readSwitch(command: Command, option: Option): void {
  const { envVar } = option
  const name = option.attributeName()
  const isSwitch = option.isBoolean() || option.negate
  if (!isSwitch || envVar === undefined || command.getOptionValueSource(name) !== 'env') return
  const word = process.env[envVar]?.toLowerCase() ?? ''
  if (ON.includes(word)) return
  // With both `--x` and `--no-x`, off differs from absent.
  const hasNegation = command.options.some((each) => each.negate && each.attributeName() === name)
  if (OFF.includes(word) && hasNegation && !option.negate) {
    return void command.setOptionValueWithSource(name, false, 'env')
  }
  if (OFF.includes(word)) return forget(command, option)
  command.error(
    `error: option '${option.flags}' value '${word}' from env '${envVar}' is invalid. 1 for on, or 0 for off.`,
  )
}

/** A typed flag overrides the variables of its alternatives: `--lbport` ignores RAFTCACHED_LB. */
function preferTyped(command: Command, group: readonly string[][]): void {
  const isTyped = (name: string) => command.getOptionValueSource(name) === 'cli'
  const at = group.findIndex((names) => names.some(isTyped))
  for (const name of group.slice(0, Math.max(0, at)).flat()) {
    const option = command.options.find((one) => one.attributeName() === name)
    if (option && command.getOptionValueSource(name) === 'env') forget(command, option)
  }
}

function forget(command: Command, option: Option): void {
  const value = option.negate ? true : option.defaultValue
  command.setOptionValueWithSource(option.attributeName(), value, 'default')
}
