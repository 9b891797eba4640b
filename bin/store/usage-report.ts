/** The text of `raftcached usage`. Pure. */

import { shortSizeText } from '../../src/admin/format.ts'
import { withFlags } from '../../src/admin/store-view.ts'
import type { ClusterUsage } from '../../src/admin/usage.ts'
import { keyBytes } from '../../src/client/key-strings.ts'
import { textOf } from '../../src/protocol/latin1.ts'
import type { StatLines } from '../../src/protocol/memcached/stat-lines.ts'
import { printableKey, printableMessage } from '../../src/protocol/printable.ts'
import { withoutIds } from '../../src/protocol/programs/hidden-ids.ts'
import { groupedDigits } from '../../src/protocol/words.ts'
import type { SurveyedPrefix } from '../../src/transfer/memcached/key-groups.ts'
import type { SessionScan } from '../../src/transfer/memcached/session-scan.ts'
import { nameOfRow } from '../../src/transfer/memcached/survey-report.ts'

const SWITCH =
  'Once your sessions are kept, the cache can leave the disk: replace RAFTCACHED_PERSIST_SESSIONS=1 by RAFTCACHED_VOLATILE_CACHE=1, or run raftcached serve --cache-mode --volatile-cache in place of the present mode, and restart.'
const NO_SESSIONS =
  'No key looks like a session of a known program, so nothing shows that your sessions are kept. To find them, log in to your site, and give its cookie to raftcached usage --cookie.'
const NARROW_FORM =
  'If those values have a prefix, name it in raftcached config except --add PREFIX. Otherwise, give the sessions a prefix of their own.'
const NUMBER_COLUMNS = 11
const KIND_COLUMNS = 6

export function linesOfUsage(usage: ClusterUsage): string[] {
  const { items, bytes, isSampled, examinedItems, prefixes, largest } = usage
  const total = `${groupedDigits(items)} ${items === 1 ? 'item takes' : 'items take'} ${shortSizeText(bytes)}.`
  if (items === 0) return [total]
  const sampled = ` The figures below are estimated from a sample of ${groupedDigits(examinedItems)}.`
  return [
    isSampled ? total + sampled : total,
    '',
    lineOf(['items', 'memory'], '', 'prefix'),
    ...prefixes.map((row) => {
      const name = row.prefix === '' ? '(other keys)' : printableKey(keyBytes(row.prefix))
      return lineOf([groupedDigits(row.items), shortSizeText(row.bytes)], kindOf(row), name)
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

export function linesOfScan(
  scan: SessionScan,
  settings: StatLines,
  clusterFlags: string,
  ifNoSessions = NO_SESSIONS,
): string[] {
  const { missed, tooWide, hasSessions, commands, commandsIfSessions } = scan
  const section = (title: string, lines: readonly string[]): string[] =>
    lines.length === 0 ? [] : ['', title, ...lines]
  const indented = (lines: readonly string[]): string[] =>
    lines.map((line) => `  ${withFlags(line, clusterFlags)}`)
  const rowLine = (kind: string) => (row: SurveyedPrefix) =>
    lineOf(
      [groupedDigits(row.items), shortSizeText(row.bytes)],
      kind,
      printableMessage(nameOfRow(row)),
    )
  const allKept = [
    'A scan of all keys has found no session that is not kept. It can miss those of a program that we do not know, which raftcached usage --cookie usually finds.',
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
    ...(hasSessions ? [] : ['', ifNoSessions]),
    ...section(
      'These kept forms also match values that are not sessions, which a flush no longer removes:',
      tooWide.flatMap((row) => [
        rowLine('kept')({ ...row, mayBeSessions: false }),
        ...(row.readableKeys ?? []).map((key) =>
          lineOf(['', ''], '', `  such as ${printableMessage(textOf(withoutIds(key)))}`),
        ),
      ]),
    ),
    ...(tooWide.length > 0 ? [NARROW_FORM] : []),
  ]
}

function lineOf(numbers: readonly string[], kind: string, name: string): string {
  const cells = numbers.map((text) => text.padStart(NUMBER_COLUMNS))
  return `${cells.join('')}  ${kind.padEnd(KIND_COLUMNS)}  ${name}`
}

function kindOf({ isKept }: { readonly isKept: boolean }): string {
  return isKept ? 'kept' : 'cached'
}
