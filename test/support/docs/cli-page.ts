/** Generates docs/reference/commands.md from the definitions that `--help` prints. */
import type { Command, Option } from 'commander'
import { GENERATED, table } from './markdown.ts'

const INTRODUCTION = `\
# Commands

${GENERATED}

\`raftcached\` runs and administers servers, and \`raftcached client\` reads and writes keys. An installation by npm
also has them under the names \`store\` and \`client\`.

Unless its description says otherwise, each flag has an environment variable: \`--auth-file\` is \`RAFTCACHED_AUTH_FILE\`.
A flag overrides its variable, and an empty variable is ignored. Set a switch's variable to \`1\` or \`0\`.
Set \`RAFTCACHED_LB\`, \`RAFTCACHED_LBPORT\` and the TLS variables for one process at a time, because they mean different things to servers and to clients.`

type Row = readonly [flag: string, description: string, fallback: string]

/** Something that these commands define identically. */
interface Group<T> {
  readonly item: T
  readonly commands: Command[]
}

const FLAG_COLUMNS = ['Flag', 'Description', 'Default']

export function cliPage(store: Command, client: Command): string {
  return `${[INTRODUCTION, ...storeSection(store), ...clientSection(client)].join('\n\n')}\n`
}

function storeSection(program: Command): string[] {
  const shared = flagsOf(program).filter(({ commands }) => commands.length > 1)
  const links = program.commands.map((command) => [
    `[\`${command.name()}\`](#${program.name()}-${command.name()})`,
    command.description(),
  ])
  return [
    `## ${program.name()}`,
    table(['Command', 'Description'], links),
    ...notes(program).map(fenced),
    ...program.commands.flatMap((command) => commandSection(program, command, shared)),
    '## Shared flags',
    flagTable(program, shared),
  ]
}

function commandSection(
  program: Command,
  command: Command,
  shared: readonly Group<Row>[],
): string[] {
  const name = `${program.name()} ${command.name()}`
  const described = command.registeredArguments.filter(({ description }) => description)
  const args = described.map((argument) => [`\`${argument.name()}\``, argument.description])
  const sharedFlags = shared
    .filter(({ commands }) => commands.includes(command))
    .map(({ item }) => longFlagOf(item))
  const ownRows = rowsOf(command).filter((row) => !sharedFlags.includes(longFlagOf(row)))
  return [
    `### ${name}`,
    fenced(`${name} ${command.usage()}\n\n${command.description()}`),
    ...command.aliases().map((alias) => `Alias: \`${program.name()} ${alias}\``),
    ...(args.length > 0 ? [table(['Argument', 'Description'], args)] : []),
    ...(ownRows.length > 0 ? [table(FLAG_COLUMNS, ownRows)] : []),
    ...(sharedFlags.length > 0 ? [`[Shared flags](#shared-flags): ${codeList(sharedFlags)}`] : []),
    ...notes(command).map(fenced),
  ]
}

/** The client's commands are small and alike, so they share their tables. */
function clientSection(program: Command): string[] {
  const usages = program.commands.map((command) => [
    `\`${command.name()}${command.usage().replace('[options]', '')}\``,
    command.description(),
  ])
  return [
    `## ${program.name()}`,
    '[Command-line client](client.md) has examples.',
    table(['Command', 'Description'], usages),
    flagTable(program, flagsOf(program)),
    ...notes(program).map(fenced),
    ...groupsOf(program, notesWithoutExamples).flatMap(({ item, commands }) => [
      `### ${program.name()} ${commands.map((command) => command.name()).join(', ')}`,
      fenced(item),
    ]),
  ]
}

function groupsOf<T>(program: Command, itemsOf: (command: Command) => T[]): Group<T>[] {
  const groups = new Map<string, Group<T>>()
  for (const command of program.commands) {
    for (const item of itemsOf(command)) {
      const key = JSON.stringify(item)
      groups.set(key, { item, commands: [...(groups.get(key)?.commands ?? []), command] })
    }
  }
  return [...groups.values()]
}

function flagsOf(program: Command): Group<Row>[] {
  return groupsOf(program, rowsOf).sort((a, b) =>
    longFlagOf(a.item).localeCompare(longFlagOf(b.item), 'en'),
  )
}

function flagTable(program: Command, flags: readonly Group<Row>[]): string {
  const rows = flags.map(({ item, commands }) => [
    ...item,
    commands.length === program.commands.length
      ? 'all'
      : codeList(commands.map((command) => command.name())),
  ])
  return table([...FLAG_COLUMNS, 'Commands'], rows)
}

function longFlagOf([flag]: Row): string {
  return /--[\w-]+/.exec(flag)?.[0] ?? flag
}

function codeList(words: readonly string[]): string {
  return words.map((word) => `\`${word}\``).join(', ')
}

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

function notesWithoutExamples(command: Command): string[] {
  return notes(command)
    .map((text) => text.replace(/^Examples?:\n.*/ms, '').trimEnd())
    .filter((text) => text !== '')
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
  return text ? [text] : []
}

function fenced(text: string): string {
  return `\`\`\`text\n${text}\n\`\`\``
}
