/**
 * `raftcached config`: shows and changes cluster-wide settings, which each shard stores in its log.
 */

import { Argument, type Command, Option } from 'commander'
import { askAllLeaders, changeAllShards, withEndMarker } from '../../src/admin/ask-leader.ts'
import { changeEviction } from '../../src/admin/change-eviction.ts'
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { hasQuotedPrefix } from '../../src/options/prefixes.ts'
import { parseCount, parseItemSize } from '../../src/options/values.ts'
import {
  ALL_KEYS,
  describeList,
  LIST_NAMES,
  type ListName,
  listOfStat,
  type PrefixList,
  parsePrefixList,
  type Reclassified,
  SESSIONS_PERSIST,
  STILL_EVICTS,
  shellWordsOf,
  statOfList,
  withoutPrefixes,
} from '../../src/protocol/cluster/eviction-settings.ts'
import { SETTINGS, type Setting } from '../../src/protocol/cluster/settings.ts'
import { OLDEST_PEER_PROTOCOL } from '../../src/protocol/cluster/versions.ts'
import { parseStats, type StatLines } from '../../src/protocol/memcached/stat-lines.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { counted } from '../../src/protocol/words.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { printWarning } from '../lib/credentials/secret-file.ts'
import { io } from '../lib/io.ts'
import { printing, printProgress } from '../lib/output.ts'

const NAME_COLUMNS = 11
const VOLATILE_CACHE =
  'volatile-cache: on, evictable items are in memory only and a restart removes them'

interface ConfigFlags extends ClusterFlags {
  readonly timeout: number
  readonly add?: boolean
  readonly remove?: boolean
}

export function register(program: Command): void {
  addClusterFlags(program.command('config'))
    .addArgument(new Argument('[setting]', 'the setting to print or change').choices(SETTING_NAMES))
    .argument('[value...]', 'the new value; for evict, keep and except, a list')
    .description('print the cluster-wide settings, or change one')
    .addOption(new Option('--add', 'add the prefixes to the list').conflicts('remove'))
    .option('--remove', 'remove the prefixes from the list')
    .option('--timeout <ms>', 'fail after this long, and print the reason', parseCount, 30_000)
    .addHelpText(
      'after',
      `
Settings apply to all servers, and persist across restarts.

${SETTINGS.flatMap(helpOf).join('\n')}
  evict      The keys that may be evicted when memory is full: none (default), all, or a
             list of key prefixes.
  keep       Prefixes of keys that are not evictable, whatever evict says; or none (default).
             Set it before evict.
  except     Prefixes within those of keep that stay evictable; or none (default).

Without --add or --remove, the prefixes replace the whole list. Changing a list deletes no item.

Examples:
  raftcached config item-size 4m
  raftcached config reads lease
  raftcached config keep session: lock:
  raftcached config keep --add cart:
  raftcached config evict all
  raftcached config cache-mode on
  raftcached config when-full evict`,
    )
    .action(async (setting: string | undefined, values: string[], flags: ConfigFlags) => {
      const isListChange = LIST_NAMES.some((name) => name === setting) && values.length > 0
      if ((flags.add || flags.remove) && !isListChange) {
        throw new Error(
          '--add and --remove need a list and prefixes, as in raftcached config keep --add session:',
        )
      }
      const cluster = await clusterOf(io, flags)
      if (setting === undefined || values.length === 0) await printConfig(cluster, setting)
      else await changeConfig(cluster, setting, values, flags)
    })
}

/** A setting as this command handles it. */
interface Entry {
  /** The setting's name in `stats settings`. */
  readonly stat: string
  /** Its value while it is not set, if a leader may then omit it. The list omits it too. */
  readonly unset?: string | undefined
  /** Changes it in all shards. @returns the new value. @throws Error if that fails. */
  readonly change: (cluster: ClusterAccess, texts: string[], flags: ConfigFlags) => Promise<string>
  readonly describe: (value: string) => string
}

function helpOf({ name, help }: Setting): string[] {
  return help.map((line, at) => `  ${(at === 0 ? name : '').padEnd(NAME_COLUMNS)}${line}`)
}

function entryOf(setting: Setting): Entry {
  const { request, stat, isSize, canonical, rule, describe, since, defaultWord } = setting
  const change: Entry['change'] = async (cluster, [text = '', ...more], { timeout }) => {
    if (more.length > 0) throw new Error('too many arguments: this setting takes one value')
    const word = canonical(isSize ? String(parseItemSize(text)) : text)
    if (word === null) throw new Error(rule)
    await changeAllShards(cluster, withEndMarker(`${request} ${word}`), timeout, printProgress)
    return word
  }
  return { stat, change, describe, unset: since > OLDEST_PEER_PROTOCOL ? defaultWord : undefined }
}

function prefixSetting(name: ListName): Entry {
  const storedList = async (cluster: ClusterAccess): Promise<PrefixList> => {
    const [value] = await askAllLeaders(cluster, 'stats settings', (lines) =>
      valueIn(parseStats(lines), entry),
    )
    return listOfStat(value)
  }
  const entry: Entry = {
    stat: `${name}_prefixes`,
    unset: '',
    change: async (cluster, texts, { add, remove, timeout }) => {
      const prefixes = parsePrefixList(texts)
      if (add && prefixes.includes(ALL_KEYS))
        throw new Error(
          `all would replace the other prefixes of ${name}: omit --add if you want that`,
        )
      const joined = texts.find((text) => text.includes(','))
      if (joined) printWarning(`"${joined}" is one prefix: separate several with spaces`)
      if (!remove && hasQuotedPrefix(texts))
        printWarning(
          'the quotation marks are part of the prefixes: omit them unless the keys have them',
        )
      const absent = remove ? withoutPrefixes(prefixes, await storedList(cluster)) : []
      if (absent.length > 0) printWarning(`${name} does not list ${shellWordsOf(absent)}`)
      const how = add ? 'add' : remove ? 'remove' : 'replace'
      const counts = await changeEviction(cluster, { name, how, prefixes }, timeout, printProgress)
      if (counts) printProgress(describeReclassified(counts))
      if (name === 'evict') await warnIfStillEvicting(cluster)
      return statOfList(how === 'replace' ? prefixes : await storedList(cluster))
    },
    describe: (value) => describeList(listOfStat(value)),
  }
  return entry
}

async function warnIfStillEvicting(cluster: ClusterAccess): Promise<void> {
  const [stillEvicts] = await askAllLeaders(cluster, 'stats settings', (lines) => {
    const stats = parseStats(lines)
    return (
      !valueIn(stats, entryNamed('evict')) && valueIn(stats, entryNamed('when-full')) === 'evict'
    )
  })
  if (stillEvicts) printWarning(STILL_EVICTS)
}

function describeReclassified({ keptCount, evictableCount }: Reclassified): string {
  const counts = `${counted(keptCount, 'item')} became kept, and ${evictableCount} became evictable`
  if (evictableCount === 0) return counts
  return `${counts}: those stay until their memory is needed, a flush, or the next restart of a volatile cache`
}

const ENTRIES = new Map<string, Entry>([
  ...SETTINGS.map((setting) => [setting.name, entryOf(setting)] as const),
  ['evict', prefixSetting('evict')],
  ['keep', prefixSetting('keep')],
  ['except', prefixSetting('except')],
])

const SETTING_NAMES = [...ENTRIES.keys()]

/** @param name One of `SETTING_NAMES`. */
function entryNamed(name: string): Entry {
  return ENTRIES.get(name) as Entry
}

/** @param only The setting to print; all of them by default. */
async function printConfig(cluster: ClusterAccess, only?: string): Promise<void> {
  const names = only ? [only] : SETTING_NAMES
  const replies = await askAllLeaders(cluster, 'stats settings', parseStats)
  const shards = replies.map((stats) => names.map((name) => valueIn(stats, entryNamed(name))))
  await printing(async (out) => {
    for (const [at, name] of names.entries()) {
      const values = shards.map((told) => told[at] ?? '')
      if (!only && values.every((value) => value === entryNamed(name).unset)) continue
      if (new Set(values).size === 1) out.line(lineOf(name, values[0] ?? ''))
      // A change is in progress, or was abandoned.
      else for (const [shard, value] of values.entries()) out.line(lineOf(name, value, shard))
    }
    if (!only && replies[0]?.get('volatile_cache') === 'on') out.line(VOLATILE_CACHE)
    if (!only && replies[0]?.has('persist_sessions'))
      out.line(`persist-sessions: on, ${SESSIONS_PERSIST}`)
  })
}

/** @throws Error with the reason why the setting is not changed. */
async function changeConfig(
  cluster: ClusterAccess,
  name: string,
  texts: string[],
  flags: ConfigFlags,
): Promise<void> {
  const value = await entryNamed(name).change(cluster, texts, flags)
  process.stdout.write(`${lineOf(name, value)}\n`)
}

/** @param shard The shard with this value, if the shards differ. */
function lineOf(name: string, value: string, shard?: number): string {
  const where = shard === undefined ? '' : ` in shard ${shard}`
  return printableMessage(`${name}${where}: ${entryNamed(name).describe(value)}`)
}

function valueIn(stats: StatLines, { stat, unset }: Entry): string {
  const value = stats.get(stat) ?? unset
  if (value === undefined)
    throw new Error(`the leader does not report ${stat}: it may run an older version`)
  return value
}
