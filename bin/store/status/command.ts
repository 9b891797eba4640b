import type { Command } from 'commander'
import { parseCount } from '../../../src/options/values.ts'
import {
  addClusterFlags,
  type ClusterFlags,
  clusterOf,
  typedClusterFlags,
} from '../../lib/cluster-flags.ts'
import { io } from '../../lib/io.ts'
import { type StatusFlags, showStatus } from './show.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('status'))
    .description("print the cluster's problems, leaders, members and statistics")
    .option('--json', 'print one JSON object, described in docs/reference/status.md')
    .option('--watch', 'refresh every second until Ctrl-C')
    .option(
      '--check',
      'exit with status 1 if there is a problem (a line that begins with !, but not with "! warning:")',
    )
    .option('--wait', 'first wait until all voters are available, so that one can be restarted')
    .option(
      '--timeout <ms>',
      'with --wait: fail after this long, and print the reason',
      parseCount,
      300_000,
    )
    .addHelpText(
      'after',
      `
  behind    entries of the leader's log that the server is not known to have
  heard     time since the queried load balancer or server last heard from the server
  log       size of the log entries that are newer than the snapshot (keystore)
  reads/s   keys read per second by the server's clients; writes/s counts their writes

Examples:
  raftcached status --watch
  raftcached status --json | jq '.problems[].text'
  for host in a b c; do ssh $host systemctl restart raftcached && raftcached status --wait || break; done`,
    )
    .action(async (flags: ClusterFlags & StatusFlags, command: Command) =>
      showStatus(await clusterOf(io, flags), {
        ...flags,
        clusterFlags: typedClusterFlags(command),
      }),
    )
}
