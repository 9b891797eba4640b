/** Generates docs/reference/cli.md from the definitions that `--help` prints. */
import type { Command, Option } from 'commander'
import { GENERATED, table } from './markdown.ts'

const INTRODUCTION = `\
# Command line

${GENERATED}

\`store\` runs and administers a cluster, and \`client\` reads and writes keys. \`raftcached COMMAND\` is the same as
\`store COMMAND\`, and \`raftcached client\` is the same as \`client\`.

A flag overrides its environment variable, and an empty variable is ignored. Set a switch's variable to \`1\` or \`0\`.`

export function cliPage(programs: readonly Command[]): string {
  return `${[INTRODUCTION, ...programs.flatMap(programSection)].join('\n\n')}\n`
}

function programSection(program: Command): string[] {
  const commands = program.commands
  const shared = sharedRows(commands)
  const links = commands.map((command) => [
    `[\`${command.name()}\`](#${program.name()}-${command.name()})`,
    command.description(),
  ])
  return [
    `## ${program.name()}`,
    table(['Command', 'Description'], links),
    ...optionTable(shared).flatMap((text) => ['Every command accepts these flags:', text]),
    ...notes(program),
    ...commands.flatMap((command) => commandSection(program, command, shared)),
  ]
}

function commandSection(program: Command, command: Command, shared: readonly Row[]): string[] {
  const name = `${program.name()} ${command.name()}`
  const described = command.registeredArguments.filter(({ description }) => description)
  const args = described.map((argument) => [`\`${argument.name()}\``, argument.description])
  return [
    `### ${name}`,
    fenced(`${name} ${command.usage()}\n\n${command.description()}`),
    ...command.aliases().map((alias) => `Alias: \`${program.name()} ${alias}\``),
    ...(args.length > 0 ? [table(['Argument', 'Description'], args)] : []),
    ...optionTable(rowsOf(command).filter((row) => !includes(shared, row))),
    ...notes(command),
  ]
}

type Row = readonly [flag: string, description: string, fallback: string, variable: string]

function rowsOf(command: Command): Row[] {
  return command.options.filter(({ hidden }) => !hidden).map(rowOf)
}

function rowOf(option: Option): Row {
  const { flags, description, argChoices, defaultValue, defaultValueDescription, envVar } = option
  const choices = argChoices ? ` (${argChoices.join(', ')})` : ''
  // A default that is computed at run time is stated in the description.
  const [, text = description, stated] = /^(.*) \(default: (.*)\)$/.exec(description) ?? []
  const fallback = stated ?? defaultValueDescription ?? String(defaultValue ?? '')
  return [`\`${flags}\``, text + choices, fallback, envVar ? `\`${envVar}\`` : '']
}

/** The flags that all these commands have in common. */
function sharedRows(commands: readonly Command[]): Row[] {
  const [first = [], ...others] = commands.map(rowsOf)
  return first.filter((row) => others.every((rows) => includes(rows, row)))
}

function includes(rows: readonly Row[], row: Row): boolean {
  return rows.some((other) => other.join() === row.join())
}

function optionTable(rows: readonly Row[]): string[] {
  return rows.length > 0 ? [table(['Flag', 'Description', 'Default', 'Variable'], rows)] : []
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
