/** Arranges the flags in `--help` under headings, the most used first. */
import { type Command, Help, type Option } from 'commander'
import { TableOption } from '../../src/options/parser.ts'
import { HELP_GROUPS, SERVICE_COMMANDS } from '../../src/options/row.ts'
import { optionsOf } from '../../src/options/table.ts'

/** A short list is easier to read without headings. */
const UNGROUPED_FLAGS_MAX = 8

const PLAIN = 'Options:'
const NEW_DIRECTORY = 'Options for a new data directory:'
const RUNNING_STORE = 'Options for a running store:'
const KEYS = 'Options that choose the keys:'
const CONNECTION = 'Connection options:'
const LOGIN = 'Login and TLS options:'
const HEADINGS = [
  PLAIN,
  KEYS,
  NEW_DIRECTORY,
  RUNNING_STORE,
  CONNECTION,
  LOGIN,
  ...Object.values(HELP_GROUPS),
]
const PROCEDURE_FLAGS = ['--replace', '--undo', '--yes', '--help']
/** These flags end their group. */
const LAST = ['--force', '--json', '--timeout', '--sysexits', '--help']

export class GroupedHelp extends Help {
  override visibleOptions(command: Command): Option[] {
    const options = super.visibleOptions(command)
    const isGrouped = options.filter(({ long }) => long !== '--help').length > UNGROUPED_FLAGS_MAX
    // Copies, because commands can share the option --help.
    const copies = options.map((option) =>
      (Object.create(option) as Option).helpGroup(
        isGrouped ? headingOf(command.name(), option) : PLAIN,
      ),
    )
    if (!isGrouped) return copies
    copies.sort((a, b) => LAST.indexOf(a.long ?? '') - LAST.indexOf(b.long ?? ''))
    return HEADINGS.flatMap((heading) => copies.filter((each) => each.helpGroupHeading === heading))
  }

  /** Commander would order the groups by the definition of their flags. */
  override groupItems<T extends Command | Option>(
    _defined: T[],
    visible: T[],
    headingOf: (item: T) => string,
  ): Map<string, T[]> {
    return super.groupItems(visible, visible, headingOf)
  }
}

function headingOf(command: string, option: Option): string {
  const { long, helpGroupHeading = HELP_GROUPS.other } = option
  if (SERVICE_COMMANDS.some((name) => name === command)) return helpGroupHeading
  const connecting = optionsOf('client').find((each) => each.long === long)
  if (connecting) return connecting.group === 'security' ? LOGIN : CONNECTION
  if (command === 'takeover') return PROCEDURE_FLAGS.includes(long ?? '') ? PLAIN : KEYS
  if (command !== 'restore') return PLAIN
  if (long === '--help') return HELP_GROUPS.other
  return option instanceof TableOption || long === '--data' ? NEW_DIRECTORY : RUNNING_STORE
}
