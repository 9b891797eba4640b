/** Declares `raftcached status` and its flags. */
import type { Command } from 'commander'
import { explain } from '../../../src/admin/explain.ts'
import { isOwnAddress } from '../../../src/io/own-addresses.ts'
import { socketPathOf } from '../../../src/io/unix-address.ts'
import { parseCount } from '../../../src/options/values.ts'
import {
  addClusterFlags,
  type ClusterFlags,
  clusterOf,
  typedClusterFlags,
} from '../../lib/cluster-flags.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { printing } from '../../lib/output.ts'
import { whatIsUnfinished } from '../../lib/stopped-service.ts'
import { localUnitWarnings } from '../../lib/unit-warnings.ts'
import { type StatusFlags, showStatus } from './show.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('status'))
    .description('say whether the server or cluster is healthy, and what it keeps')
    .option(
      '--verbose',
      "add the advice for every problem, and each server's replication and statistics",
    )
    .option('--json', 'print one JSON object, described in docs/reference/status.md')
    .option('--watch', 'refresh every second until Ctrl-C')
    .option(
      '--check',
      'exit with status 1 if there is a problem (a line that begins with !, but not with "! warning:")',
    )
    .option('--wait', 'first wait until the servers are ready for the next restart')
    .option(
      '--timeout <ms>',
      'with --wait: fail after this long, and print the reason',
      parseCount,
      300_000,
    )
    .addHelpText(
      'after',
      `
After --wait, a rolling restart can continue. With three or more voters in each shard, the others
serve while one is down. With fewer, no kept key is lost, but nothing is served while a voter is down,
such as the first of two machines.

Columns of --verbose:
  behind    entries of the leader's log that the server is not known to have
  heard     time since the queried load balancer or server last heard from the server
  log       size of the log entries that are newer than the snapshot (keystore)
  reads/s   keys read per second by the server's clients; writes/s counts their writes

Examples:
  raftcached status --watch
  raftcached status --json | jq '.problems[].text'
  for host in a b c; do ssh $host systemctl restart raftcached && raftcached status --wait || break; done`,
    )
    .action(async (flags: ClusterFlags & StatusFlags, command: Command) => {
      const unfinished = await reportUnfinished(flags)
      const cluster = await clusterOf(io, flags)
      try {
        await showStatus(cluster, { ...flags, clusterFlags: typedClusterFlags(command) })
      } catch (error) {
        const isRepeated = unfinished !== null && explain(error).includes(unfinished)
        throw isRepeated ? new Error('the server does not answer') : error
      } finally {
        for (const text of localUnitWarnings()) await report(text, flags.json, 'warning: ')
      }
    })
}

/** Only the local server's status has to do with this machine's procedures. @returns the printed text. */
async function reportUnfinished({
  server,
  lb,
  json,
  check,
}: ClusterFlags & StatusFlags): Promise<string | null> {
  const isLocal = server ? socketPathOf(server) !== null || isOwnAddress(server.host) : !lb
  const unfinished = isLocal ? await whatIsUnfinished(io.disk) : null
  if (unfinished === null) return null
  await report(unfinished, json)
  if (check) process.exitCode = 1
  return unfinished
}

async function report(text: string, isJson = false, label = ''): Promise<void> {
  if (isJson) printWarning(text)
  else await printing(async (out) => out.line(`! ${label}${text}`))
}
