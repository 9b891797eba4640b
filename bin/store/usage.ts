/** `raftcached usage`: shows what is stored, by key prefix. */
import type { Command } from 'commander'
import { shortSizeText } from '../../src/admin/format.ts'
import { type ClusterUsage, fetchUsage } from '../../src/admin/usage.ts'
import { keyBytes } from '../../src/client/key-strings.ts'
import { printableJson, printableKey } from '../../src/protocol/printable.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { io } from '../lib/io.ts'
import { printing } from '../lib/output.ts'

const NUMBER_COLUMNS = 11
const KIND_COLUMNS = 6

export function register(program: Command): void {
  addClusterFlags(program.command('usage'))
    .description('print the items and bytes of each key prefix, and the largest items')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      `
A prefix is the part of a key before its first ID, or a longer prefix of raftcached config keep or
evict. Each prefix is "kept" or "cached". A shard with more than 10,000 items is sampled,
its long items by their sizes.

Examples:
  raftcached usage
  raftcached usage --json | jq '.prefixes[] | select(.isKept | not) | .prefix'`,
    )
    .action(async (flags: ClusterFlags & { json?: boolean }) => {
      const usage = await fetchUsage(await clusterOf(io, flags))
      await printing(async (out) => {
        for (const line of flags.json ? [printableJson(usage)] : linesOf(usage)) out.line(line)
      })
    })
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
