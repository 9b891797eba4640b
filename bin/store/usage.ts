/** `raftcached usage`: shows what is stored, by key prefix. */

import { type Command, Option } from 'commander'
import { explain } from '../../src/admin/explain.ts'
import { shortSizeText } from '../../src/admin/format.ts'
import { withFlags } from '../../src/admin/store-view.ts'
import { type ClusterUsage, fetchUsage } from '../../src/admin/usage.ts'
import { keyBytes, keyString } from '../../src/client/key-strings.ts'
import { listsIn } from '../../src/protocol/cluster/eviction-settings.ts'
import { textOf } from '../../src/protocol/latin1.ts'
import type { StatLines } from '../../src/protocol/memcached/stat-lines.ts'
import { printableJson, printableKey, printableMessage } from '../../src/protocol/printable.ts'
import { retrying } from '../../src/transfer/memcached/copy.ts'
import type { SurveyedPrefix } from '../../src/transfer/memcached/key-groups.ts'
import { ClusterPeer } from '../../src/transfer/memcached/peer.ts'
import { type SessionScan, scanSessions } from '../../src/transfer/memcached/session-scan.ts'
import { nameOfRow } from '../../src/transfer/memcached/survey-report.ts'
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

const SWITCH =
  'Once your sessions are kept, the cache can leave the disk: replace RAFTCACHED_PERSIST_SESSIONS=1 by RAFTCACHED_VOLATILE_CACHE=1, or run raftcached serve --cache-mode --volatile-cache in place of the present mode, and restart.'
const NO_SESSIONS =
  'No key looks like a session of a known program, so nothing shows that your sessions are kept. To find them, log in to your site, and give its cookie to raftcached usage --cookie.'
const NARROW_FORM =
  'If those values have a prefix, name it in raftcached config except --add PREFIX. Otherwise, give the sessions a prefix of their own.'
const NUMBER_COLUMNS = 11
const KIND_COLUMNS = 6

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
its long items by their sizes.

--scan lists all keys, reads some values, and prints the commands that keep the sessions among
them. Without --json, a server that persists possible sessions is always scanned.

--cookie reads a session cookie from the terminal or standard input, and finds its key, for any
program. The exit status is 1 unless the session is found, and is kept.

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
        if (!flags.json) await print(linesOf(usage))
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

function linesOfScan(scan: SessionScan, settings: StatLines, clusterFlags: string): string[] {
  const { missed, tooWide, hasSessions, commands, commandsIfSessions } = scan
  const section = (title: string, lines: readonly string[]): string[] =>
    lines.length === 0 ? [] : ['', title, ...lines]
  const indented = (lines: readonly string[]): string[] =>
    lines.map((line) => `  ${withFlags(line, clusterFlags)}`)
  const rowLine = (kind: string) => (row: SurveyedPrefix) =>
    lineOf([countOf(row.items), shortSizeText(row.bytes)], kind, printableMessage(nameOfRow(row)))
  const allKept = [
    'A scan of all keys has found no session that is not kept. It can miss those of a program that we do not know, which raftcached usage --cookie finds.',
    ...(settings.has('persist_sessions') ? [SWITCH] : []),
  ]
  return [
    ...section(
      'A scan of all keys has found these keys, which are not kept:',
      missed.map(rowLine('cached')),
    ),
    ...section('To keep the recognized keys, run:', indented(commands)),
    ...section(
      'Keep the other keys only if you know that all of them are sessions:',
      indented(commandsIfSessions),
    ),
    ...(hasSessions && missed.length === 0 ? ['', ...allKept] : []),
    ...(hasSessions ? [] : ['', NO_SESSIONS]),
    ...section(
      'These kept forms also match values that are not sessions, which a flush no longer removes:',
      tooWide.flatMap((row) => [
        rowLine('kept')({ ...row, mayBeSessions: false }),
        ...(row.readableKeys ?? []).map((key) =>
          lineOf(['', ''], '', `  such as ${printableMessage(textOf(key))}`),
        ),
      ]),
    ),
    ...(tooWide.length > 0 ? [NARROW_FORM] : []),
  ]
}

function linesOf(usage: ClusterUsage): string[] {
  const { items, bytes, isSampled, examinedItems, prefixes, largest } = usage
  const total = `${countOf(items)} ${items === 1 ? 'item takes' : 'items take'} ${shortSizeText(bytes)}.`
  if (items === 0) return [total]
  const sampled = ` The figures below are estimated from a sample of ${countOf(examinedItems)}.`
  return [
    isSampled ? total + sampled : total,
    '',
    lineOf(['items', 'memory'], '', 'prefix'),
    ...prefixes.map((row) => {
      const name = row.prefix === '' ? '(other keys)' : printableKey(keyBytes(row.prefix))
      return lineOf([countOf(row.items), shortSizeText(row.bytes)], kindOf(row), name)
    }),
    '',
    lineOf(['', 'value'], '', isSampled ? 'largest items of the sample' : 'largest items'),
    ...largest.map((item) => {
      return lineOf(
        ['', shortSizeText(item.valueBytes)],
        kindOf(item),
        printableKey(keyBytes(item.key)),
      )
    }),
  ]
}

function lineOf(numbers: readonly string[], kind: string, name: string): string {
  const cells = numbers.map((text) => text.padStart(NUMBER_COLUMNS))
  return `${cells.join('')}  ${kind.padEnd(KIND_COLUMNS)}  ${name}`
}

function kindOf({ isKept }: { readonly isKept: boolean }): string {
  return isKept ? 'kept' : 'cached'
}

function countOf(count: number): string {
  return count.toLocaleString('en-US')
}
