/** The help of `raftcached serve`: one screen, and with `--verbose` every option and variable. */

import type { Command } from 'commander'
import { HELP_GROUPS } from '../../../src/options/row.ts'
import { optionsOf } from '../../../src/options/table.ts'
import { GroupedHelp } from '../../lib/help-groups.ts'

const COLUMNS = 80

const DETAILS = `
memcached's tuning options, such as -t and -f, are accepted and ignored. Flags override variables,
which override the file of --config. A -d in that file is ignored, as in Debian's scripts.

-I, -M, --keep, --keep-id, --except, --except-suffix, --evict, --cache-mode and --when-full change
the settings of raftcached config, which persist. Each takes effect when it is new or has changed,
so a restart does not undo raftcached config. --keep and --keep-id only add entries, but none
removes those that the option last named.
In a cluster, they apply only to a cluster that this server creates. If eviction was off, it is
turned on only by --evict, if the store is empty, or if -m is given and the items fit. For a
restored backup, -m is not enough.

With --cache-mode, a new cache item does not wait for the disk.
--volatile-cache holds only for this start, and removes the cache items that are on disk.
--persist-sessions does the same, except for keys that may be sessions. It implies --cache-mode,
and overrides --volatile-cache.

The server also accepts clients on the sockets that systemd passes to it. To add machines, see
raftcached invite --help. With --peers, three or more servers form a cluster by themselves, once all
of them run. A server without data founds no cluster while a listed peer has data or is silent.
`

const EXAMPLES = `
Examples:
  raftcached serve -m 64 --keep _session_id: --when-full evict
  raftcached serve --config /etc/memcached.conf`

export function addHelp(command: Command): Command {
  const fullHelp = command.helpInformation.bind(command)
  const isBrief = (): boolean => command.args.length > 0 && !command.opts().verbose
  command.helpInformation = (context) => (isBrief() ? briefHelp(command) : fullHelp(context))
  return command.addHelpText('after', () => (isBrief() ? EXAMPLES : DETAILS + EXAMPLES))
}

function briefHelp(command: Command): string {
  const help = Object.assign(new GroupedHelp(), { helpWidth: COLUMNS })
  const table = (rows: readonly (readonly [string, string])[]): string => {
    const width = Math.max(...rows.map(([term]) => term.length))
    return rows.map(([term, text]) => help.formatItem(term, width, text, help)).join('\n')
  }
  const options = optionsOf('serve').filter((option) => option.help !== null)
  const inGroup = (name: string) =>
    options.filter(({ group, isCommon }) => (isCommon ? 'common' : group) === name)
  const common = inGroup('common').map((option) => {
    const value = option.defaultText ?? option.default
    return [option.flags, `${option.help}${value ? ` (default: ${value})` : ''}`] as const
  })
  const { common: heading, ...groups } = HELP_GROUPS
  const others = Object.entries(groups).map(([name, title]) => {
    const flags = inGroup(name).map(({ long }) => long)
    return [title.replace(' options:', ''), flags.join(' ')] as const
  })
  return `Usage: ${help.commandUsage(command)}

${command.description()}

${heading}
${table(common)}

More options:
${table(others)}

For all options and their variables: raftcached serve --help --verbose
`
}
