/**
 * `raftcached config`: shows and changes cluster-wide settings, which each shard stores in its log.
 */

import { Argument, type Command, Option } from 'commander'
import {
  askAllLeaders,
  askFirstShard,
  changeAllShards,
  fetchShards,
  waitUntil,
  withEndMarker,
} from '../../src/admin/ask-leader.ts'
import { changeEviction } from '../../src/admin/change-eviction.ts'
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { isLoopback, sleep } from '../../src/io/io.ts'
import { socketPathOf } from '../../src/io/unix-address.ts'
import { formWarning, hasQuotedPrefix, wildcardWarning } from '../../src/options/prefixes.ts'
import { parseCount, parseItemSize } from '../../src/options/values.ts'
import {
  ALL_KEYS,
  describeList,
  type EvictionLists,
  keptEntriesOf,
  LIST_NAMES,
  LISTS,
  type ListName,
  listNamed,
  listOfStat,
  listsIn,
  type PrefixList,
  parseList,
  type Reclassified,
  SESSIONS_PERSIST,
  STILL_EVICTS,
  shellWordsOf,
  statOfList,
  withoutPrefixes,
} from '../../src/protocol/cluster/eviction-settings.ts'
import {
  describeLostProtection,
  removalCommand,
  uncovered,
} from '../../src/protocol/cluster/lost-protection.ts'
import { SETTINGS, type Setting } from '../../src/protocol/cluster/settings.ts'
import { parseStats, type StatLines } from '../../src/protocol/memcached/stat-lines.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { counted } from '../../src/protocol/words.ts'
import { listSelected } from '../../src/transfer/memcached/census.ts'
import { retrying } from '../../src/transfer/memcached/copy.ts'
import { ClusterPeer } from '../../src/transfer/memcached/peer.ts'
import { selectKept } from '../../src/transfer/memcached/selection.ts'
import {
  addClusterFlags,
  type ClusterFlags,
  clusterOf,
  typedClusterFlags,
} from '../lib/cluster-flags.ts'
import { printWarning } from '../lib/credentials/secret-file.ts'
import { io } from '../lib/io.ts'
import { printing, printProgress } from '../lib/output.ts'
import { isRefused } from '../lib/standalone.ts'

const NAME_COLUMNS = 11
/** A script may have started the server just before this command. */
const LISTEN_MS = 4_000
const POLL_MS = 100
const VOLATILE_CACHE =
  'volatile-cache: on, the cache is in memory only, and does not survive a restart'
const ENTERED_CACHE_MODE =
  'cache mode is now on, so a flush spares the kept keys, and an outage empties the cache'

interface ConfigFlags extends ClusterFlags {
  readonly timeout: number
  readonly add?: boolean
  readonly remove?: boolean
}

interface ChangeFlags extends ConfigFlags {
  /** Whether `--timeout` was given, which then also covers the wait for a server to start. */
  readonly isPatient: boolean
  /** For the commands that a warning suggests. */
  readonly clusterFlags: string
}

export function register(program: Command): void {
  addClusterFlags(program.command('config'))
    .addArgument(new Argument('[setting]', 'the setting to print or change').choices(SETTING_NAMES))
    .argument('[value...]', 'the new value; for keep, except, evict and their like, a list')
    .description('print the settings, such as the kept prefixes, or change one')
    .addOption(new Option('--add', 'add the prefixes to the list').conflicts('remove'))
    .option('--remove', 'remove the prefixes from the list')
    .option('--timeout <ms>', 'fail after this long, and print the reason', parseCount, 30_000)
    .addHelpText(
      'after',
      `
Settings apply to all servers, and persist across restarts.

  keep       The prefixes of the kept keys, such as sessions; or none.
  keep-id    The forms of further kept keys; or none. They are printed with keep. A form is an
             optional prefix and {ALPHABET:LENGTH}, {ALPHABET:MIN-MAX} or {uuid}, as in
             laravel_cache:{alnum:40}. The alphabets are digits, hex, base32 (0-9, a-v), alnum,
             base64url, php64 (alnum, comma and hyphen), and tomcat (hex in capitals, with any
             route). From 32 characters on, the wider alphabets match no hexadecimal digest.
  except     Prefixes within those of keep that are cache nevertheless; or none.
  except-suffix
             The same by the end of the key, such as :lock; or none.
  evict      Which of the other keys are cache, and may be evicted when memory is full:
             all, none, or a list of prefixes. Set keep first.
${SETTINGS.flatMap(helpOf).join('\n')}

Without --add or --remove, the prefixes replace the whole list. For keep and keep-id, that is
refused if it omits an entry that keeps items. Changing a list deletes no item.
The server adds the prefixes of well-known sessions to keep by itself, unless you have removed them.

Examples:
  raftcached config keep --add cart:
  raftcached config keep-id --add '{hex:64}'
  raftcached config item-size 4m
  raftcached config reads lease
  raftcached config keep session: lock:
  raftcached config evict all
  raftcached config when-full evict`,
    )
    .action(
      async (
        setting: string | undefined,
        values: string[],
        flags: ConfigFlags,
        command: Command,
      ) => {
        const isListChange = listNamed(setting) && values.length > 0
        if ((flags.add || flags.remove) && !isListChange) {
          throw new Error(
            '--add and --remove need a list and prefixes, as in raftcached config keep --add session:',
          )
        }
        const cluster = await clusterOf(io, flags)
        const isPatient = command.getOptionValueSource('timeout') !== 'default'
        if (setting === undefined || values.length === 0)
          return printConfig(
            await storedSettings(cluster, isPatient ? flags.timeout : null),
            setting,
          )
        const clusterFlags = typedClusterFlags(command)
        await changeConfig(cluster, setting, values, { ...flags, isPatient, clusterFlags })
      },
    )
}

/** A setting as this command handles it. */
interface Entry {
  /** The setting's name in `stats settings`. */
  readonly stat: string
  /** Its value while it is not set, if a leader may then omit it. The list omits it too. */
  readonly unset?: string | undefined
  /** Changes it in all shards. @returns the new value. @throws Error if that fails. */
  readonly change: (cluster: ClusterAccess, texts: string[], flags: ChangeFlags) => Promise<string>
  readonly describe: (value: string) => string
}

function helpOf({ name, help }: Setting): string[] {
  const lines = name.length < NAME_COLUMNS ? help : ['', ...help]
  return lines.map((line, at) =>
    `  ${(at === 0 ? name : '').padEnd(NAME_COLUMNS)}${line}`.trimEnd(),
  )
}

function entryOf(setting: Setting): Entry {
  const { request, stat, isSize, canonical, rule, describe, isAlwaysListed, defaultWord } = setting
  const change: Entry['change'] = async (cluster, [text = '', ...more], { timeout, isPatient }) => {
    if (more.length > 0) throw new Error('too many arguments: this setting takes one value')
    const word = canonical(isSize ? String(parseItemSize(text)) : text.toLowerCase())
    if (word === null) throw new Error(rule)
    if (!isPatient) await assertRunning(cluster)
    await changeAllShards(cluster, withEndMarker(`${request} ${word}`), timeout, printProgress)
    return word
  }
  return { stat, change, describe, unset: isAlwaysListed ? undefined : defaultWord }
}

/** @throws Error if nothing listens. A change would otherwise be retried, as during an election. */
async function assertRunning(cluster: ClusterAccess): Promise<void> {
  // A script may configure another machine, or another container, which is still starting.
  if (cluster.asked.some((each) => !isLoopback(each.host) && socketPathOf(each) === null)) return
  for (let waitedMs = 0; waitedMs < LISTEN_MS; waitedMs += POLL_MS) {
    const refusals = await Promise.all(cluster.asked.map((each) => isRefused(cluster.io, each)))
    if (refusals.includes(false)) return
    await sleep(io.timers, POLL_MS)
  }
  await fetchShards(cluster)
}

async function firstShardSettings(cluster: ClusterAccess, timeoutMs: number): Promise<StatLines> {
  let settings: StatLines = new Map()
  const read = (lines: string[]): null => {
    settings = parseStats(lines)
    return null
  }
  await waitUntil(
    cluster,
    () => askFirstShard(cluster, 'stats settings', read),
    timeoutMs,
    printProgress,
  )
  return settings
}

function prefixSetting(name: ListName): Entry {
  const { word, stat } = LISTS[name]
  return {
    stat,
    unset: '',
    change: async (cluster, texts, { add, remove, timeout, isPatient, clusterFlags }) => {
      // Keys are case-sensitive, so `--add ALL` and `--remove ALL` still name a prefix.
      const isWord = !add && !remove && /^(all|none)$/i.test(texts.join(' '))
      const prefixes = parseList(name, isWord ? texts.map((text) => text.toLowerCase()) : texts)
      if (add && prefixes.includes(ALL_KEYS))
        throw new Error(
          `all would replace the other prefixes of ${word}: omit --add if you want that`,
        )
      const joined = texts.find((text) => text.includes(','))
      if (joined) printWarning(`"${joined}" is one prefix: separate several with spaces`)
      if (!remove && hasQuotedPrefix(texts))
        printWarning(
          'the quotation marks are part of the prefixes: omit them unless the keys have them',
        )
      const instead = remove
        ? 'raftcached config keep-id --remove'
        : 'raftcached config keep-id --add'
      const misplaced = name !== 'keepId' && formWarning(name, prefixes, instead)
      const literal = wildcardWarning(name, prefixes) ?? misplaced
      if (literal && !remove) printWarning(literal)
      if (!isPatient) await assertRunning(cluster)
      const former = await firstShardSettings(cluster, timeout)
      const before = listsIn(former)
      const absent = remove ? withoutPrefixes(prefixes, before[name] ?? []) : []
      const form = name === 'keep' && absent.find((each) => before.keepId?.includes(each))
      if (form) throw new Error(`${shellWordsOf([form])} is a form: remove it with ${instead}`)
      if (absent.length > 0) printWarning(`${word} does not list ${shellWordsOf(absent)}`)
      const how = add ? 'add' : remove ? 'remove' : 'replace'
      if (how === 'replace') await assertKeepsItems(cluster, before, name, prefixes, clusterFlags)
      const counts = await changeEviction(cluster, { name, how, prefixes }, timeout, printProgress)
      const settings = await firstShardSettings(cluster, timeout)
      const after = listsIn(settings)
      for (const warning of describeLostProtection(before, after, clusterFlags))
        printWarning(warning)
      if (counts) printProgress(describeReclassified(counts))
      if (!isCacheModeIn(former) && isCacheModeIn(settings)) {
        // Shard 0 has changed its mode together with its lists.
        await changeAllShards(cluster, withEndMarker('cache-mode on'), timeout, printProgress)
        printProgress(ENTERED_CACHE_MODE)
      }
      if (name === 'evict') await warnIfStillEvicting(cluster)
      return statOfList(name === 'keep' ? keptEntriesOf(after) : (after[name] ?? []))
    },
    describe: (value) => describeList(listOfStat(value)),
  }
}

/**
 * A forgotten `--add` must not turn sessions into cache. It cannot explain `none`, or a list that
 * replaces `all`.
 * @throws Error if the new list stops keeping stored items.
 */
async function assertKeepsItems(
  cluster: ClusterAccess,
  before: EvictionLists,
  name: ListName,
  list: PrefixList,
  clusterFlags: string,
): Promise<void> {
  if ((name !== 'keep' && name !== 'keepId') || list.length === 0) return
  const dropped = uncovered(before[name], list)
  if (dropped.length === 0 || dropped.includes(ALL_KEYS)) return
  // A store that does not evict yet would lose the items once it does.
  const lists = { ...before, evict: [ALL_KEYS] }
  const omitted = selectKept({ ...lists, keep: [], keepId: [], [name]: dropped })
  const remaining = selectKept({ ...lists, [name]: list })
  // The figures of `raftcached usage` are a sample, which can miss a rare prefix.
  const store = new ClusterPeer(cluster)
  const lostCount = await retrying(io, [store], async () => {
    let count = 0
    await listSelected(store, omitted, ({ key }) => remaining.includes(key) || count++)
    return count
  }).finally(() => store.close())
  if (lostCount === 0) return
  const removal = removalCommand(name, dropped, clusterFlags)
  throw new Error(
    `nothing was changed, because the new list omits ${shellWordsOf(dropped)} and would stop keeping ${counted(lostCount, 'item')}: give --add to extend the list, or first run ${removal}`,
  )
}

function isCacheModeIn(settings: StatLines): boolean {
  return valueIn(settings, entryNamed('cache-mode')) === 'on'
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
  const counts = `${counted(keptCount, 'item')} became kept, and ${evictableCount} became cache`
  if (evictableCount === 0) return counts
  return `${counts}, which a full memory, a flush or a restart can remove`
}

const ENTRIES = new Map<string, Entry>([
  ...SETTINGS.map((setting) => [setting.name, entryOf(setting)] as const),
  ...LIST_NAMES.map((name) => [LISTS[name].word, prefixSetting(name)] as const),
])

const SETTING_NAMES = [...ENTRIES.keys()]

/** @param name One of `SETTING_NAMES`. */
function entryNamed(name: string): Entry {
  return ENTRIES.get(name) as Entry
}

/** @param timeoutMs null asks only once. @returns the settings of each shard. */
async function storedSettings(
  cluster: ClusterAccess,
  timeoutMs: number | null,
): Promise<StatLines[]> {
  let replies: StatLines[] = []
  const ask = async (): Promise<null> => {
    replies = await askAllLeaders(cluster, 'stats settings', parseStats)
    return null
  }
  await (timeoutMs === null ? ask() : waitUntil(cluster, ask, timeoutMs, printProgress))
  return replies
}

/** @param only The setting to print; all of them by default. */
async function printConfig(replies: readonly StatLines[], only?: string): Promise<void> {
  const names = only ? [only] : SETTING_NAMES.filter((name) => name !== LISTS.keepId.word)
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
      out.line(`volatile-cache: on, but ${SESSIONS_PERSIST}`)
  })
}

/** @throws Error with the reason why the setting is not changed. */
async function changeConfig(
  cluster: ClusterAccess,
  name: string,
  texts: string[],
  flags: ChangeFlags,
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
  if (stat === LISTS.keep.stat) return statOfList(keptEntriesOf(listsIn(stats)))
  const value = stats.get(stat) ?? unset
  if (value === undefined) throw new Error(`the server does not report ${stat}`)
  return value
}
