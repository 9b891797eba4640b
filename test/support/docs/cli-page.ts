/** Generates docs/reference/cli.md from the definitions that `--help` prints. */
import type { Command, Option } from 'commander'
import { GENERATED, table } from './markdown.ts'

const INTRODUCTION = `\
# Command line

${GENERATED}

\`raftcached\` runs and administers servers, and \`raftcached client\` reads and writes keys. An installation by npm
also has them under the names \`store\` and \`client\`.

Unless its description says otherwise, each flag has an environment variable: \`--auth-file\` is \`RAFTCACHED_AUTH_FILE\`.
A flag overrides its variable, and an empty variable is ignored. Set a switch's variable to \`1\` or \`0\`.`

/** A flag that this many commands define identically is described once for their program. */
const COMMON_FLAG_COMMANDS_MIN = 6

export function cliPage(programs: readonly Command[]): string {
  return `${[INTRODUCTION, ...programs.flatMap(programSection)].join('\n\n')}\n`
}

function programSection(program: Command): string[] {
  const commands = program.commands
  const common = commonRows(commands)
  const isUniversal = commands.every((command) => hasAll(command, common))
  const links = commands.map((command) => [
    `[\`${command.name()}\`](#${anchorOf(program)}-${command.name()})`,
    command.description(),
  ])
  return [
    `## ${program.name()}`,
    table(['Command', 'Description'], links),
    ...notes(program),
    `### Common flags of ${program.name()}`,
    isUniversal ? 'Every command accepts these flags:' : 'Several commands accept these flags:',
    ...optionTable(common),
    ...commands.flatMap((command) => commandSection(program, command, common, isUniversal)),
  ]
}

function anchorOf(program: Command): string {
  return program.name().replace(' ', '-')
}

function commandSection(
  program: Command,
  command: Command,
  common: readonly Row[],
  isUniversal: boolean,
): string[] {
  const name = `${program.name()} ${command.name()}`
  const described = command.registeredArguments.filter(({ description }) => description)
  const args = described.map((argument) => [`\`${argument.name()}\``, argument.description])
  const omitted = omittedRows(command, common)
  return [
    `### ${name}`,
    fenced(`${name} ${command.usage()}\n\n${command.description()}`),
    ...command.aliases().map((alias) => `Alias: \`${program.name()} ${alias}\``),
    ...(args.length > 0 ? [table(['Argument', 'Description'], args)] : []),
    ...optionTable(rowsOf(command).filter((row) => !includes(omitted, row))),
    ...(omitted.length === 0 || isUniversal ? [] : [commonFlagsLink(program, common, omitted)]),
    ...notes(command),
  ]
}

type Row = readonly [flag: string, description: string, fallback: string]

function rowsOf(command: Command): Row[] {
  return command
    .createHelp()
    .visibleOptions(command)
    .filter(({ long }) => long !== '--help')
    .map(rowOf)
}

function rowOf(option: Option): Row {
  const { flags, description, argChoices, defaultValue, defaultValueDescription } = option
  const choices = argChoices ? ` (${argChoices.join(', ')})` : ''
  // A default that is computed at run time is stated in the description.
  const [, text = description, stated] = /^(.*) \(default: (.*)\)$/.exec(description) ?? []
  const fallback = stated ?? defaultValueDescription ?? String(defaultValue ?? '')
  return [`\`${flags}\``, text + choices + variableNote(option), fallback]
}

/** Empty if the variable follows the rule in the introduction. */
function variableNote({ long = '', envVar }: Option): string {
  if (!envVar) return ' (no variable)'
  const regular = `RAFTCACHED_${long.slice(2).replaceAll('-', '_').toUpperCase()}`
  return envVar === regular ? '' : ` (variable \`${envVar}\`)`
}

/** The flags that many commands share, taken from the command that has the most of them. */
function commonRows(commands: readonly Command[]): Row[] {
  const tables = commands.map(rowsOf)
  const isCommon = (row: Row) =>
    tables.filter((rows) => includes(rows, row)).length >= COMMON_FLAG_COMMANDS_MIN
  return tables
    .map((rows) => rows.filter(isCommon))
    .reduce((most, rows) => (rows.length > most.length ? rows : most), [])
}

/** A command that has only a few of the common flags keeps them in its own table. */
function omittedRows(command: Command, common: readonly Row[]): Row[] {
  const rows = rowsOf(command).filter((row) => includes(common, row))
  return rows.length > common.length / 2 ? rows : []
}

function commonFlagsLink(
  program: Command,
  common: readonly Row[],
  omitted: readonly Row[],
): string {
  const link = `It also accepts the [common flags](#common-flags-of-${anchorOf(program)})`
  if (omitted.length === common.length) return `${link}.`
  return `${link} ${omitted.map(([flag]) => flag).join(', ')}.`
}

function hasAll(command: Command, rows: readonly Row[]): boolean {
  return rows.every((row) => includes(rowsOf(command), row))
}

function includes(rows: readonly Row[], row: Row): boolean {
  return rows.some((other) => other.join() === row.join())
}

function optionTable(rows: readonly Row[]): string[] {
  return rows.length > 0 ? [table(['Flag', 'Description', 'Default'], rows)] : []
}

/** The text that `--help` prints after the options, such as examples. */
function notes(command: Command): string[] {
  let help = ''
  command.configureOutput({
    writeOut: (part) => {
      help += part
    },
  })
  command.outputHelp()
  const text = help.replace(command.helpInformation(), '').replace(/^\n+/, '').trimEnd()
  return text ? [fenced(text)] : []
}

function fenced(text: string): string {
  return `\`\`\`text\n${text}\n\`\`\``
}
