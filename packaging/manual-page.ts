/** Writes raftcached(1) from the commands' own help. */
import type { Command } from 'commander'
import { clientProgram } from '../bin/client/program.ts'
import { VERSION } from '../bin/lib/environment.ts'
import { storeProgram } from '../bin/store/program.ts'

const FILES = {
  '/etc/raftcached/': 'The settings of the systemd units, as variables.',
  '/etc/memcached.conf': 'The options of raftcached-serve.service.',
  '/var/lib/raftcached-serve/': 'The data of raftcached-serve.service.',
  '/usr/share/doc/raftcached/docs/': 'The manual.',
}

export async function manualPage(): Promise<string> {
  const client = clientProgram()
  const lines = [
    `.TH RAFTCACHED 1 "" "raftcached ${VERSION}"`,
    '.ad l',
    '.SH NAME',
    'raftcached \\- a durable, replicated key-value store for memcached clients',
    '.SH SYNOPSIS',
    '.B raftcached',
    '[\\fBclient\\fR] \\fIcommand\\fR [\\fIoptions\\fR]',
    '.SH DESCRIPTION',
    'raftcached speaks the memcached protocol, and keeps its items through restarts and failures.',
    'Each command prints its defaults, variables and examples with \\fB\\-\\-help\\fR.',
    '.SH COMMANDS',
    ...commandsOf(await storeProgram()),
    '.SH CLIENT COMMANDS',
    ...optionsOf(client),
    ...commandsOf(client),
    '.SH FILES',
    ...Object.entries(FILES).flatMap(([path, about]) => entry(path, about)),
    '.SH SEE ALSO',
    '.BR memcached (1)',
  ]
  return `${lines.join('\n')}\n`
}

function commandsOf(program: Command): string[] {
  return program
    .createHelp()
    .visibleCommands(program)
    .filter((command) => command.name() !== 'help')
    .flatMap((command) => [
      `.SS ${escaped(`${program.name()} ${command.name()} ${command.usage()}`)}`,
      escaped(command.description()),
      ...optionsOf(command),
    ])
}

function optionsOf(command: Command): string[] {
  return command
    .createHelp()
    .visibleOptions(command)
    .filter(({ long }) => long !== '--help')
    .flatMap((each) => entry(each.flags, each.description))
}

function entry(term: string, about: string): string[] {
  return ['.TP', `\\fB${escaped(term)}\\fR`, escaped(about)]
}

function escaped(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^(?=[.'])/gm, '\\&')
}
