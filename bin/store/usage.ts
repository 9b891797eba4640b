/** `raftcached usage`: shows what is stored, by key prefix. */

import { type Command, Option } from 'commander'
import { explain } from '../../src/admin/explain.ts'
import { fetchUsage } from '../../src/admin/usage.ts'
import { keyString } from '../../src/client/key-strings.ts'
import { listsIn } from '../../src/protocol/cluster/eviction-settings.ts'
import { printableJson } from '../../src/protocol/printable.ts'
import { retrying } from '../../src/transfer/memcached/copy.ts'
import type { SurveyedPrefix } from '../../src/transfer/memcached/key-groups.ts'
import { ClusterPeer } from '../../src/transfer/memcached/peer.ts'
import { type SessionScan, scanSessions } from '../../src/transfer/memcached/session-scan.ts'
import {
  addClusterFlags,
  type ClusterFlags,
  clusterOf,
  typedClusterFlags,
} from '../lib/cluster-flags.ts'
import { printWarning } from '../lib/credentials/secret-file.ts'
import { io } from '../lib/io.ts'
import { printing, printProgress } from '../lib/output.ts'
import { checkCookie } from './usage-cookie.ts'
import { linesOfScan, linesOfUsage } from './usage-report.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('usage'))
    .description('print the items and bytes of each key prefix, and the largest items')
    .option('--scan', 'also examine all keys for sessions that are not kept')
    .addOption(
      new Option(
        '--cookie',
        'show whether the session of a cookie is kept, instead of the table',
      ).conflicts(['scan', 'json']),
    )
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      `
A prefix is the part of a key before its first ID, or an entry of raftcached config keep or
evict. Each prefix is "kept" or "cached". A shard with more than 10,000 items is sampled,
its long items by their sizes. Three dots stand for an ID, which may be that of a session.

--scan lists all keys, reads some values, and prints the commands that keep the sessions among
them. Without --json, a server that persists possible sessions is always scanned.

--cookie reads a session cookie from the terminal or standard input, and finds its key, for any
program. The exit status is 1 unless every key of the session is kept, and so are the similar keys
of other users. If the cookie finds no key, the command goes on with a scan.

Examples:
  raftcached usage
  raftcached usage --scan
  raftcached usage --cookie
  raftcached usage --json | jq '.prefixes[] | select(.isKept | not) | .prefix'`,
    )
    .action(
      async (
        flags: ClusterFlags & { json?: boolean; scan?: boolean; cookie?: boolean },
        command: Command,
      ) => {
        const clusterFlags = typedClusterFlags(command)
        const cluster = await clusterOf(io, flags)
        if (flags.cookie) return checkCookie(cluster, clusterFlags)
        const usage = await fetchUsage(cluster)
        if (!flags.json) await print(linesOfUsage(usage))
        const store = new ClusterPeer(cluster)
        try {
          const settings = flags.scan || !flags.json ? await store.stats('settings') : null
          const isScanned = settings && (flags.scan || settings.has('persist_sessions'))
          if (isScanned && usage.isSampled) printProgress('examining all keys')
          const scan = isScanned
            ? await retrying(io, [store], () => scanSessions(io, store, listsIn(settings)))
            : null
          if (flags.json)
            await print([printableJson(scan ? { ...usage, scan: jsonOf(scan) } : usage)])
          else if (scan && settings) await print(linesOfScan(scan, settings, clusterFlags))
        } catch (error) {
          if (flags.scan) throw error
          printWarning(`the keys were not examined for sessions: ${explain(error)}`)
        } finally {
          store.close()
        }
      },
    )
}

function print(lines: readonly string[]): Promise<void> {
  return printing(async (out) => {
    for (const line of lines) out.line(line)
  })
}

function jsonOf({ missed, tooWide, commands }: SessionScan): object {
  const rowOf = ({ prefix, form, items, known }: SurveyedPrefix): object => ({
    prefix: keyString(prefix),
    form: form ? keyString(form) : null,
    items,
    software: known?.software ?? null,
  })
  return { missed: missed.map(rowOf), tooWide: tooWide.map(rowOf), commands }
}
