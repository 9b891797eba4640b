/**
 * Lets every flag also be set by an environment variable: `--auth-file` by RAFTCACHED_AUTH_FILE, unless
 * the option names another one.
 *
 * It provides a commander program that knows its version. All commands that are added to it support
 * the variables; a typed flag overrides its variable, and `--help` names the variables. A switch is
 * turned on by 1, true, yes or on, and off by 0, false, no or off. An empty variable is ignored.
 */
import { createRequire } from 'node:module'
import { Command, type Option } from 'commander'
import { printableMessage } from '../../src/protocol/printable.ts'

const MANIFEST = createRequire(import.meta.url)('raftcached/package.json') as { version: string }

/** The version of this program. */
export const VERSION = MANIFEST.version

const PREFIX = 'RAFTCACHED_'

/**
 * Flags without a variable: `--force`, since it allows what can't be undone, has to be typed each
 * time; `--version` is only a question; and the others say what to do, not how.
 */
const TYPED_ONLY = ['--force', '--version', '--put', '--val', '--get', '--right']

/**
 * The flags that say where the cluster is, by their attribute names. Earlier ones override later
 * ones.
 */
const PLACES = [['server'], ['lb'], ['lbip', 'lbport']]

const ON = ['1', 'true', 'yes', 'on']
const OFF = ['0', 'false', 'no', 'off']

export function createProgram(name: string): Command {
  const program = new EnvironmentCommand(name)
  program.version(VERSION, '-V, --version', 'print the version')
  program.configureOutput({ outputError: (text, write) => write(printableError(text)) })
  return program.hook('preAction', (_, command) => {
    for (const one of [program, command]) {
      for (const option of one.options) readSwitch(one, option)
    }
    preferTypedPlace(command)
  })
}

/** What was typed stays on its line; a guess at what was meant has the next one. */
function printableError(text: string): string {
  const [error = '', guess = ''] = text.trimEnd().split(/(?=\n\(Did you mean [^\n]*$)/)
  return `${printableMessage(error)}${guess && `\n${printableMessage(guess.trimStart())}`}\n`
}

/**
 * A commander program whose options have their variables. They are set before an option is added,
 * because commander would only show them in the help if they were set later.
 */
class EnvironmentCommand extends Command {
  override createCommand(name?: string): Command {
    return new EnvironmentCommand(name)
  }

  override addOption(option: Option): this {
    addVariable(option)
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

/**
 * Reads a switch from its variable. Commander alone would turn it on whatever the variable's value
 * is.
 */
function readSwitch(command: Command, option: Option): void {
  const { envVar } = option
  const name = option.attributeName()
  const isSwitch = option.isBoolean() || option.negate
  if (!isSwitch || envVar === undefined || command.getOptionValueSource(name) !== 'env') return
  const word = process.env[envVar]?.toLowerCase() ?? ''
  if (ON.includes(word)) return
  if (OFF.includes(word)) return forget(command, option)
  command.error(
    `error: option '${option.flags}' value '${word}' from env '${envVar}' is invalid. 1 for on, or 0 for off.`,
  )
}

/**
 * Makes a typed place override the variables of the other places: with `--lbport 6002`,
 * RAFTCACHED_LB and RAFTCACHED_SERVER are ignored.
 */
function preferTypedPlace(command: Command): void {
  const isTyped = (name: string) => command.getOptionValueSource(name) === 'cli'
  const at = PLACES.findIndex((names) => names.some(isTyped))
  for (const name of PLACES.slice(0, Math.max(0, at)).flat()) {
    const option = command.options.find((one) => one.attributeName() === name)
    if (option && command.getOptionValueSource(name) === 'env') forget(command, option)
  }
}

function forget(command: Command, option: Option): void {
  const value = option.negate ? true : option.defaultValue
  command.setOptionValueWithSource(option.attributeName(), value, 'default')
}
