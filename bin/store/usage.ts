/** `raftcached usage`: shows what is stored, by key prefix. */

import type { Command } from 'commander'
import { explain } from '../../src/admin/explain.ts'
import { shortSizeText } from '../../src/admin/format.ts'
import { type ClusterUsage, fetchUsage } from '../../src/admin/usage.ts'
import { keyBytes, keyString } from '../../src/client/key-strings.ts'
import { listsIn } from '../../src/protocol/cluster/eviction-settings.ts'
import type { StatLines } from '../../src/protocol/memcached/stat-lines.ts'
import { printableJson, printableKey, printableMessage } from '../../src/protocol/printable.ts'
import { retrying } from '../../src/transfer/memcached/copy.ts'
import { ClusterPeer } from '../../src/transfer/memcached/peer.ts'
import { type SessionScan, scanSessions } from '../../src/transfer/memcached/session-scan.ts'
import { nameOfRow } from '../../src/transfer/memcached/survey-report.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { printWarning } from '../lib/credentials/secret-file.ts'
import { io } from '../lib/io.ts'
import { printing, printProgress } from '../lib/output.ts'

const SWITCH =
  'Once your sessions are kept, the cache can leave the disk: replace RAFTCACHED_PERSIST_SESSIONS=1 by RAFTCACHED_VOLATILE_CACHE=1, or run raftcached serve --cache-mode --volatile-cache in place of the present mode, and restart.'
const NUMBER_COLUMNS = 11
const KIND_COLUMNS = 6

export function register(program: Command): void {
  addClusterFlags(program.command('usage'))
    .description('print the items and bytes of each key prefix, and the largest items')
    .option('--scan', 'also examine all keys for sessions that are not kept')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      `
A prefix is the part of a key before its first ID, or an entry of raftcached config keep or
evict. Each prefix is "kept" or "cached". A shard with more than 10,000 items is sampled,
its long items by their sizes.

--scan lists all keys, reads some values, and prints the commands that keep the sessions among
them. Without --json, a server that persists possible sessions is always scanned.

Examples:
  raftcached usage
  raftcached usage --scan
  raftcached usage --json | jq '.prefixes[] | select(.isKept | not) | .prefix'`,
    )
    .action(async (flags: ClusterFlags & { json?: boolean; scan?: boolean }) => {
      const cluster = await clusterOf(io, flags)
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
        else if (scan && settings) await print(['', ...linesOfScan(scan, settings)])
      } catch (error) {
        if (flags.scan) throw error
        printWarning(`the keys were not examined for sessions: ${explain(error)}`)
      } finally {
        store.close()
      }
    })
}

function print(lines: readonly string[]): Promise<void> {
  return printing(async (out) => {
    for (const line of lines) out.line(line)
  })
}

function jsonOf({ missed, commands }: SessionScan): object {
  const rows = missed.map(({ prefix, form, items, known }) => ({
    prefix: keyString(prefix),
    form: form ? keyString(form) : null,
    items,
    software: known?.software ?? null,
  }))
  return { missed: rows, commands }
}

function linesOfScan(
  { missed, commands, commandsIfSessions }: SessionScan,
  settings: StatLines,
): string[] {
  const maySwitch = settings.has('persist_sessions')
  if (missed.length === 0)
    return [
      `A scan of all keys has found no session that is not kept.`,
      ...(maySwitch ? [SWITCH] : []),
    ]
  const advice = (title: string, lines: readonly string[]): string[] =>
    lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)]
  return [
    'A scan of all keys has found these keys, which are not kept:',
    ...missed.map((row) =>
      lineOf(
        [countOf(row.items), shortSizeText(row.bytes)],
        'cached',
        printableMessage(nameOfRow(row)),
      ),
    ),
    ...advice('To keep the recognized keys, run:', commands),
    ...advice(
      'Keep the other keys only if you know that all of them are sessions:',
      commandsIfSessions,
    ),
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
