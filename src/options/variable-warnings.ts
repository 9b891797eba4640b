/** Warns of the variables that a service ignores or may misread. Pure. No warning quotes a value. */

import { Command } from 'commander'
import { MISSING_OPTIONS } from './differences.ts'
import type { Variables } from './parser.ts'
import { addOptions, withoutComment } from './parser.ts'
import { parsePrefixes } from './prefixes.ts'
import type { ServiceCommand } from './row.ts'
import { SERVICE_COMMANDS } from './row.ts'
import type { CommandOption, FlagName } from './table.ts'
import { optionsOf, VARIABLE_PREFIX, variableOfFlag } from './table.ts'

/** The program sets or reads these variables without a flag. */
const WITHOUT_FLAG =
  /^RAFTCACHED_(ENVIRONMENT_FILE|HEALTH_FILE|HISTORY|IN_BACKGROUND|LOCK_JOBS|LOCK_TOKEN|STARTS_FILE)$/
/** Kubernetes adds these variables for each service whose name begins with raftcached. */
const SERVICE_LINK =
  /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$/
const SERVICE_URL = /^(tcp|udp|sctp):\/\//

const BACKUP_VARIABLES = ['every', 'keep', 'to', 'with-cache'].map((name) =>
  variableOfFlag(`--backup-${name}`),
)
/** The other variables of the commands that end by themselves. A test compares this with their flags. */
const OF_SHORT_COMMANDS =
  /^RAFTCACHED_(ADDRESS|CANCEL|CAS|DELAY|EXPIRES|FLAGS|FOLLOW|FULL|JSON|LOCAL|LOST|(NO_)?POSSIBLE_SESSIONS|PREFIX|RAW|RESTORE_PREFIX|TIMEOUT|WAIT|WATCH)$/

/** Each option has no effect beside any of the listed ones. */
const SUPERSEDED_BY: { readonly [name in FlagName]?: readonly FlagName[] } = {
  lb: ['server'],
  lbip: ['server', 'lb'],
  lbport: ['server', 'lb'],
}

export type LongCommand = ServiceCommand | 'backup'

/** What a service manager gives to a process. */
export interface UnitFacts {
  readonly args: readonly string[]
  /** The variables in the unit's own file. Unlike a shell's, they cannot be meant for another command. */
  readonly names: readonly string[]
}

export function variableWarnings(
  command: LongCommand,
  variables: Variables,
  unit: UnitFacts = { args: [], names: [] },
): string[] {
  const options = [...optionsOf(command), ...(command === 'backup' ? optionsOf('client') : [])]
  const warnings = options.flatMap(
    (option) =>
      overrideWarning(option, options, variables, unit) ?? valueWarning(option, variables) ?? [],
  )
  const expected = [
    ...addOptions(new Command(), command).options.map(({ envVar }) => envVar),
    ...options.map(({ variable }) => variable),
    ...(command === 'backup' ? BACKUP_VARIABLES : []),
  ]
  for (const [name, value] of Object.entries(variables)) {
    if (!value || !name.startsWith(VARIABLE_PREFIX) || expected.includes(name)) continue
    if (WITHOUT_FLAG.test(name) || isFromKubernetes(name, value)) continue
    if (isOfShortCommand(name) && !unit.names.includes(name)) continue
    const option = SERVICE_COMMANDS.flatMap(optionsOf).find(
      ({ long }) => variableOfFlag(long) === name,
    )
    // A process without a proxy already does what this value asks for.
    if (option?.name === 'proxy' && value === '0') continue
    const advice =
      (option && replacementOf(command, option.name)) ??
      `remove the variable, or see raftcached ${command} --help for its name`
    warnings.push(`raftcached ${command} ignores ${name}: ${advice}`)
  }
  return warnings
}

function isOfShortCommand(name: string): boolean {
  const connects = optionsOf('client').some(({ variable }) => variable === name)
  return connects || BACKUP_VARIABLES.includes(name) || OF_SHORT_COMMANDS.test(name)
}

function overrideWarning(
  { name, flags, long, variable }: CommandOption,
  options: readonly CommandOption[],
  variables: Variables,
  { args }: UnitFacts,
): string | null {
  // Only the disk can tell whether two names of a directory differ.
  if (variable === null || !variables[variable] || name === 'data') return null
  const words = args.flatMap((word) => word.split('='))
  const at = words.findLastIndex((word) => flags.split(/[, ]+/).includes(word))
  const isSame = flags.includes('<')
    ? words[at + 1] === variables[variable]
    : /^(1|true|yes|on)$/i.test(variables[variable])
  if (at >= 0 && !isSame)
    return `${variable} has no effect, because the unit sets ${long}: remove the variable`
  const winner = options.find(
    (each) => SUPERSEDED_BY[name]?.includes(each.name) && variables[each.variable ?? ''],
  )
  return winner
    ? `${variable} has no effect beside ${winner.variable}: remove one of the two`
    : null
}

function isFromKubernetes(name: string, value: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && SERVICE_URL.test(value))
}

function valueWarning(option: CommandOption, variables: Variables): string | null {
  const { variable, parse } = option
  if (variable === null || parse === parsePrefixes) return null
  if (/\s#|#.*\s/.test(withoutComment(option.flags, variables[variable] ?? '')))
    return `the comment after ${variable} is part of its value: move the comment to a line of its own`
  return /^(["']).*\1$/.test(variables[variable] ?? '')
    ? `the quotation marks in ${variable} are part of its value, because no shell has removed them: check the variable`
    : null
}

function replacementOf(command: LongCommand, name: FlagName): string | undefined {
  const own = optionsOf(command).find((option) => option.name === name)
  if (own) return `use ${own.variable ?? own.long}`
  if (command !== 'serve' && command !== 'addsrv') return undefined
  return MISSING_OPTIONS[command].find(({ names }) => names.includes(name))?.instead
}
