import type { Command } from 'commander'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../../lib/cluster-flags.ts'
import { parseCount } from '../../lib/flags.ts'
import { io } from '../../lib/io.ts'
import { type StatusFlags, showStatus } from './show.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('status'))
    .description('print what is wrong, the members, what they hold and do, and who leads')
    .option('--json', 'print one JSON object; docs/reference/status.md has its fields')
    .option('--watch', 'again every second, in place on a terminal, until Ctrl-C')
    .option('--check', 'exit status 1 unless all is well: where a line begins with !')
    .option('--wait', 'first wait until the next server may be restarted: all voters are there')
    .option(
      '--timeout <ms>',
      'with --wait: give up after so long, and say why',
      parseCount,
      300_000,
    )
    .addHelpText(
      'after',
      `
  behind    entries of the leader's log that a server is not known to have
  heard     how long ago whom was asked last heard from it
  log       entries that the keystore file does not have; both are on its disk
  reads/s   keys read and writes made by the clients of that server

Examples:
  store status --watch
  store status --json | jq '.problems[].text'
  for host in a b c; do ssh $host systemctl restart raftcached && store status --wait || break; done`,
    )
    .action(async (flags: ClusterFlags & StatusFlags) =>
      showStatus(await clusterOf(io, flags), flags),
    )
}
