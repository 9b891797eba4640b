/** Warns of the variables that a service ignores or may misread. Pure. No warning quotes a value. */

import { Command } from 'commander'
import { MISSING_OPTIONS } from './differences.ts'
import type { Variables } from './parser.ts'
import { addOptions, whySkipped } from './parser.ts'
import { parsePrefixes } from './prefixes.ts'
import type { ServiceCommand } from './row.ts'
import { SERVICE_COMMANDS } from './row.ts'
import type { CommandOption, FlagName } from './table.ts'
import { optionsOf, VARIABLE_PREFIX, variableOfFlag } from './table.ts'

/** The program sets or reads these variables without a flag. */
const WITHOUT_FLAG =
  /^RAFTCACHED_(HEALTH_FILE|HISTORY|IN_BACKGROUND|LOCK_JOBS|LOCK_TOKEN|STARTS_FILE)$/
/** Kubernetes adds these variables for each service whose name begins with raftcached. */
const SERVICE_LINK =
  /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$/
const SERVICE_URL = /^(tcp|udp|sctp):\/\//

/** @param loadClientVariables Is called only for a variable that the table lacks, because it is slow. */
export async function variableWarnings(
  command: ServiceCommand,
  variables: Variables,
  loadClientVariables: () => Promise<readonly string[]>,
): Promise<string[]> {
  const warnings = optionsOf(command).flatMap((option) => valueWarning(option, variables) ?? [])
  const { options } = addOptions(new Command(), command)
  const expected = [
    ...options.map(({ envVar }) => envVar),
    ...[...optionsOf(command), ...optionsOf('client')].map(({ variable }) => variable),
  ]
  let clientVariables: readonly string[] | undefined
  for (const [name, value] of Object.entries(variables)) {
    if (!value || !name.startsWith(VARIABLE_PREFIX) || expected.includes(name)) continue
    if (WITHOUT_FLAG.test(name) || isFromKubernetes(name, value)) continue
    const option = SERVICE_COMMANDS.flatMap(optionsOf).find(
      ({ long }) => variableOfFlag(long) === name,
    )
    // A process without a proxy already does what this value asks for.
    if (option?.name === 'proxy' && value === '0') continue
    if (!option) clientVariables ??= await loadClientVariables()
    if (!option && clientVariables?.includes(name)) continue
    const advice =
      (option && replacementOf(command, option.name)) ??
      `remove the variable, or see raftcached ${command} --help for its name`
    warnings.push(`raftcached ${command} ignores ${name}: ${advice}`)
  }
  return warnings
}

function isFromKubernetes(name: string, value: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && SERVICE_URL.test(value))
}

function valueWarning(option: CommandOption, variables: Variables): string | null {
  const { variable, parse } = option
  const why = whySkipped(option, variables)
  if (why !== null) return `${variable} is ignored, because its value is invalid: ${why}`
  if (variable === null || parse === parsePrefixes) return null
  return /^(["']).*\1$/.test(variables[variable] ?? '')
    ? `the quotation marks in ${variable} are part of its value, because no shell has removed them: check the variable`
    : null
}

function replacementOf(command: ServiceCommand, name: FlagName): string | undefined {
  const own = optionsOf(command).find((option) => option.name === name)
  if (own) return `use ${own.variable ?? own.long}`
  if (command !== 'serve' && command !== 'addsrv') return undefined
  return MISSING_OPTIONS[command].find(({ names }) => names.includes(name))?.instead
}
