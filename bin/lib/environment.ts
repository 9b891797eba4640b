/**
 * Creates commander programs whose flags can also be set by environment variables: `--auth-file` by
 * RAFTCACHED_AUTH_FILE, unless the option names another variable.
 *
 * A typed flag overrides its variable, and an empty variable is ignored. A boolean flag is enabled
 * by 1, true, yes or on, and disabled by 0, false, no or off.
 */

import { createRequire } from 'node:module'
import { Command, type Option } from 'commander'
import { readSwitch, resetOption, TableOption, withoutComment } from '../../src/options/parser.ts'
import { VARIABLE_PREFIX, variableOfFlag } from '../../src/options/table.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { GroupedHelp } from './help-groups.ts'
import { withPriority } from './service-manager.ts'

const MANIFEST = createRequire(import.meta.url)('raftcached/package.json') as { version: string }

/** Follows an error in the arguments. The whole help would hide the error. */
export const HELP_HINT = 'Add --help to see the options.'

export const VERSION = MANIFEST.version

const COPY_FLAGS = ['--prefix', '--replace', '--resume', '--follow', '--state', '--dry-run']
/** They select what is changed, so a variable that was meant for another command must not set them. */
const TYPED_ONLY_BY_COMMAND: Readonly<Record<string, readonly string[]>> = {
  config: ['--add', '--remove'],
  delete: ['--prefix'],
  takeover: [
    '--apply-addresses',
    '--undo',
    '--yes',
    '--replace',
    '--keep',
    '--keep-id',
    '--except',
    '--except-suffix',
    '--evict',
  ],
  usage: ['--scan'],
  import: ['--from-memcached', ...COPY_FLAGS],
  export: ['--to-memcached', ...COPY_FLAGS],
}

/** Flags without a variable: the first four permit irreversible changes; the rest select actions. */
const TYPED_ONLY = [
  '--force',
  '--accept-outdated',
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
  '--cookie',
]

/** Groups of alternative flags, by attribute name. In a group, earlier ones override later ones. */
const ALTERNATIVES = [
  [['server'], ['lb'], ['lbip', 'lbport']],
  [['replicas'], ['copies']],
]

export function createProgram(name: string): Command {
  const program = new EnvironmentCommand(name)
  program.version(VERSION, '-V, --version', 'print the version')
  program.configureOutput({
    outputError: (text, write) =>
      write(withPriority('error', printableError(withoutCredentials(withFileName(text))))),
  })
  return program.hook('preAction', (_, command) => {
    for (const one of [program, command]) {
      for (const option of one.options) readSwitch(one, option, process.env)
    }
    for (const group of ALTERNATIVES) preferTyped(command, group)
  })
}

/** No error repeats a cookie, or a surplus argument, which may be a cookie, a token or a password. */
function withoutCredentials(text: string): string {
  return text.startsWith("error: unknown option '--cookie=")
    ? 'error: --cookie takes no value: paste the cookie at the prompt, or pipe it into the command\n'
    : text.replace(/^(error: too many arguments.*? but got \d+): .*/s, '$1.\n')
}

/** Under a unit, an invalid variable is in a file that the operator must edit. */
function withFileName(text: string): string {
  const path = process.env.RAFTCACHED_ENVIRONMENT_FILE
  return path ? text.replace(/from env '(\w+)'/, `of $1 in ${path}`) : text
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
    if (!(option instanceof TableOption)) addVariable(this.name(), option)
    cleanVariable(option)
    return super.addOption(option)
  }
}

/** Removes this program's variables, for child processes that get all settings by flags. */
export function environmentWithout(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(environment).filter(([name]) => !name.startsWith(VARIABLE_PREFIX)),
  )
}

/** Commander reads `process.env` itself, and would reject a comment or an empty value. */
function cleanVariable({ envVar, flags }: Option): void {
  if (envVar === undefined) return
  const text = withoutComment(flags, process.env[envVar] ?? '')
  if (text === '') delete process.env[envVar]
  else process.env[envVar] = text
}

function addVariable(command: string, option: Option): void {
  const { long } = option
  if (!long || TYPED_ONLY.includes(long) || TYPED_ONLY_BY_COMMAND[command]?.includes(long)) return
  option.env(option.envVar ?? variableOfFlag(long))
}

/** A typed flag overrides the variables of its alternatives: `--lbport` ignores RAFTCACHED_LB. */
function preferTyped(command: Command, group: readonly string[][]): void {
  const isTyped = (name: string) => command.getOptionValueSource(name) === 'cli'
  const at = group.findIndex((names) => names.some(isTyped))
  for (const name of group.slice(0, Math.max(0, at)).flat()) {
    const option = command.options.find((one) => one.attributeName() === name)
    if (option && command.getOptionValueSource(name) === 'env') resetOption(command, option)
  }
}
