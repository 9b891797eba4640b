/**
 * Reconciles the options of `raftcached serve` with the persistent settings. Pure.
 *
 * The configuration records the options that a start has applied. An option takes effect when it
 * differs from that record, so a start with unchanged options never undoes `raftcached config`.
 */

import { withChosenLists } from './chosen-lists.ts'
import {
  ALL_KEYS,
  coversPrefix,
  type EvictionLists,
  type EvictionSettings,
  isEvicting,
  LIST_NAMES,
  LISTS,
  type ListName,
  listNamed,
  listsOf,
  NO_EVICTION,
  type PrefixList,
  prefixesOf,
  shellWordsOf,
  unionOf,
  whyNoList,
  withoutPrefixes,
} from './eviction-settings.ts'
import {
  configCommand,
  describeLostProtection,
  removalCommand,
  uncovered,
} from './lost-protection.ts'
import type { SettingValues, WhenFull } from './settings.ts'
import {
  persistsSessions,
  SETTINGS,
  type SettingName,
  settingNamed,
  withSetting,
  wordOf,
} from './settings.ts'

/** An absent option leaves its setting as it is. The field names are disk format. */
export interface StartOptions {
  readonly itemSizeMax?: number | undefined
  /** False with `-M`, which also ends cache mode and `when-full evict`. */
  readonly evicts: boolean
  /** The memory limit, if the operator chose one. */
  readonly ownLimitBytes?: number | undefined
  readonly evict?: PrefixList | undefined
  readonly keep?: PrefixList | undefined
  readonly except?: PrefixList | undefined
  readonly keepId?: PrefixList | undefined
  readonly exceptSuffix?: PrefixList | undefined
  /** Whether evictable items live in memory only. It holds for this process alone. */
  readonly isVolatile?: boolean | undefined
  /** Whether a volatile cache leaves possible sessions on disk. */
  readonly persistsSessions?: boolean | undefined
  readonly isCacheMode?: boolean | undefined
  readonly whenFull?: WhenFull | undefined
}

/** The value with which each option was last given. */
export interface StartRecord extends StartOptions {
  /** A start has left eviction off to protect the items. Another `-m` may turn it on. */
  readonly isEvictionDeferred?: boolean | undefined
}

export interface StoredSettings extends SettingValues {
  readonly eviction?: EvictionSettings
  readonly protocol?: number
  /** Absent if no start has recorded its options: before version 0.5, and in most clusters. */
  readonly startOptions?: StartRecord
}

export interface StoredItems {
  readonly count: number
  readonly bytes: number
  /** Whether this is the first start after `raftcached restore`. */
  readonly areRestored?: boolean
}

const KEPT_LISTS: readonly ListName[] = ['keep', 'keepId']

export const NO_ITEMS: StoredItems = { count: 0, bytes: 0 }

/** The settings that a start with these options establishes, with the record of the options. */
export function withStartOptions<T extends StoredSettings>(
  stored: T,
  options: StartOptions,
  items: StoredItems,
  unixMs: number,
): T {
  const changed = changedOptions(stored, options)
  const lists = listsWith(stored, options, items)
  const isOff = !isEvicting(lists)
  const cacheMode = changed.isCacheMode === undefined ? undefined : onOrOff(changed.isCacheMode)
  // Without eviction, this would let cache traffic push out the restored data and sessions alike.
  const whenFull = isOff && hasRestoredItems(items) ? undefined : changed.whenFull
  const words: [SettingName, string | undefined][] = [
    ['item-size', changed.itemSizeMax?.toString()],
    ['cache-mode', isOff ? 'off' : cacheMode],
    ['when-full', changed.evicts === false ? 'refuse' : whenFull],
    ['persist-sessions', isOff ? undefined : persistWordOf(stored, options)],
  ]
  // Without a record, a first entry may be an old option that an upgrade applies again.
  const mayEnterCacheMode = !declinesCacheMode(stored, options) && !isOfUnknownOrigin(stored)
  let next = withChosenLists(stored, lists, unixMs, mayEnterCacheMode)
  for (const [name, word] of words) {
    if (word !== undefined) next = withSetting(next, settingNamed(name), word)
  }
  const isDeferred =
    isOff &&
    options.evicts &&
    !options.evict &&
    (asksForEviction(stored, changed, items) || stored.startOptions?.isEvictionDeferred === true)
  // A list that does not fit is not recorded, so the next start tries it again.
  const merged = mergedLists(stored, options)
  const unfit = LIST_NAMES.filter((name) => whyNoList(name, merged[name] ?? []) !== null)
  const applied = { ...options, ...Object.fromEntries(unfit.map((name) => [name, undefined])) }
  return { ...next, startOptions: recordOf(stored.startOptions, applied, isDeferred) }
}

/** The choice outlasts its option, because a member of a cluster has neither of the two options. */
function persistWordOf(stored: StoredSettings, options: StartOptions): string | undefined {
  if (options.persistsSessions) return 'on'
  return options.isVolatile && persistsSessions(stored) ? 'off' : undefined
}

/** Whether the latest option on the matter is `--no-cache-mode`. */
export function declinesCacheMode(stored: StoredSettings, options?: StartOptions): boolean {
  return (options?.isCacheMode ?? stored.startOptions?.isCacheMode) === false
}

/** The option that cannot take effect because eviction stays off, if it is new; otherwise null. */
export function optionNeedingEviction(
  stored: StoredSettings,
  options: StartOptions,
  items: StoredItems,
): string | null {
  if (isEvicting(listsWith(stored, options, items))) return null
  const changed = changedOptions(stored, options)
  if (!asksForEviction(stored, changed, items)) return null
  return changed.isVolatile ? volatileFlagOf(options) : changed.isCacheMode ? '--cache-mode' : null
}

export function volatileFlagOf(options: StartOptions): string {
  return options.persistsSessions ? '--persist-sessions' : '--volatile-cache'
}

export function listsWith(
  stored: StoredSettings,
  options: StartOptions,
  items: StoredItems,
): EvictionLists {
  const current = stored.eviction ?? NO_EVICTION
  const changed = changedOptions(stored, options)
  const merged = mergedLists(stored, options)
  const lists = listsOf(
    (name) => (whyNoList(name, merged[name] ?? []) === null ? merged[name] : current[name]) ?? [],
  )
  if (changed.evicts === false || changed.evict?.length === 0) return { ...lists, evict: [] }
  // Items that were stored without eviction may be data, so none of them may have to go.
  const fits = items.count === 0 || items.bytes <= (options.ownLimitBytes ?? 0)
  const turnsOn =
    lists.evict.length === 0 && options.evicts && fits && asksForEviction(stored, changed, items)
  return turnsOn ? { ...lists, evict: options.evict ?? [ALL_KEYS] } : lists
}

/**
 * Each setting that differs from its given option: the name, the value in force, and the option's. A list
 * may have more entries than its option.
 */
function differences(
  stored: StoredSettings,
  options: StartOptions,
): (readonly [string, string, string | undefined])[] {
  const lists = stored.eviction ?? NO_EVICTION
  const { itemSizeMax, isCacheMode, whenFull } = options
  const ofSetting = (name: SettingName, given: string | undefined) =>
    [name, wordOf(settingNamed(name), stored), given] as const
  const ofList = (name: ListName, given: PrefixList | undefined) =>
    [
      LISTS[name].word,
      shellWordsOf((lists[name] ?? []).toSorted()),
      given && shellWordsOf(given.toSorted()),
    ] as const
  return [
    ofSetting('item-size', itemSizeMax?.toString()),
    ofList('keep', options.keep),
    ofList('keepId', options.keepId),
    ofList('except', options.except),
    ofList('exceptSuffix', options.exceptSuffix),
    ofList('evict', options.evicts ? options.evict : []),
    ofSetting('cache-mode', isCacheMode === undefined ? undefined : onOrOff(isCacheMode)),
    ofSetting('when-full', options.evicts ? whenFull : 'refuse'),
    ofSetting('persist-sessions', options.persistsSessions ? 'on' : undefined),
  ].filter(
    ([name, inForce, given]) =>
      given !== undefined && given !== inForce && !isApplied(stored, options, name),
  )
}

/** Precedes a command that makes every key evictable. */
export const KEEP_SESSIONS_FIRST =
  'protect the sessions with raftcached config keep --add PREFIX, and then run'

/** One sentence for each given option that differs from the setting in force. */
export function describeOverridden(stored: StoredSettings, options: StartOptions): string[] {
  const merged = mergedLists(stored, options)
  const unfit = new Map<string, string | null>(
    LIST_NAMES.map((name) => [LISTS[name].word, whyNoList(name, merged[name] ?? [])]),
  )
  return differences(stored, options).map(([name, inForce, given]) => {
    const why = unfit.get(name)
    if (why)
      return `--${name} is not applied, because with the prefixes of raftcached config, ${why}: remove some`
    return `the options differ from the stored setting ${name}, which applies: it is "${inForce}", not "${given}"; update the options, or ${remedyFor(stored, name, given)}`
  })
}

/** The settings whose option has no effect, each with the advice that applies the option. */
export function overriddenSettings(
  stored: StoredSettings,
  options: StartOptions,
): { readonly name: string; readonly remedy: string }[] {
  return differences(stored, options).map(([name, , given]) => ({
    name,
    remedy: remedyFor(stored, name, given),
  }))
}

function isApplied({ eviction }: StoredSettings, options: StartOptions, setting: string): boolean {
  const name = listNamed(setting)
  if (!name || !options[name]?.length) return false
  return uncovered(options[name], eviction?.[name]).length === 0
}

function remedyFor(stored: StoredSettings, name: string, words = ''): string {
  const command = commandFor(stored, name, words)
  const exposesSessions = command.includes('config evict all') && !stored.eviction?.keep.length
  return `${exposesSessions ? KEEP_SESSIONS_FIRST : 'run'} ${command}`
}

/** Without `--add`, the command would drop the prefixes that the option lacks. */
function commandFor(stored: StoredSettings, name: string, words = ''): string {
  // Eviction cannot end while cache mode is on.
  if (name === 'evict' && words === 'none' && stored.cacheMode)
    return 'raftcached config cache-mode off && raftcached config evict none'
  const needsEviction = ['cache-mode on', 'when-full evict'].includes(`${name} ${words}`)
  if (needsEviction && !isEvicting(stored.eviction))
    return `raftcached config evict all && raftcached config ${name} ${words}`
  const isAddition = listNamed(name) && !/^(all|none)$/.test(words)
  return isAddition
    ? `raftcached config ${name} --add ${words}`
    : `raftcached config ${name} ${words}`
}

/** One sentence for each setting that a start changes, and for the keys that it stops keeping. */
export function describeChanged(before: StoredSettings, after: StoredSettings): string[] {
  const wordsOf = (stored: StoredSettings): (readonly [string, string])[] => [
    ...SETTINGS.map((setting) => [setting.name, wordOf(setting, stored)] as const),
    ...LIST_NAMES.map(
      (name) => [LISTS[name].word, shellWordsOf(stored.eviction?.[name] ?? [])] as const,
    ),
  ]
  const former = new Map(wordsOf(before))
  const changes = wordsOf(after)
    .filter(([name, word]) => word !== former.get(name))
    .map(
      ([name, word]) =>
        `the options have changed the setting ${name} from "${former.get(name)}" to "${word}"`,
    )
  return [
    ...changes,
    ...describeLostProtection(before.eviction ?? NO_EVICTION, after.eviction ?? NO_EVICTION),
    ...KEPT_LISTS.flatMap((name) => describeStaying(name, before, after)),
  ]
}

function describeStaying(name: ListName, before: StoredSettings, after: StoredSettings): string[] {
  const { word } = LISTS[name]
  const given = after.startOptions?.[name] ?? []
  const omitted = withoutPrefixes(before.startOptions?.[name] ?? [], given)
  const staying = omitted.filter((entry) => after.eviction?.[name]?.includes(entry))
  if (staying.length === 0) return []
  const command = staying.includes(ALL_KEYS)
    ? configCommand('', word, given)
    : removalCommand(name, staying)
  return [
    `--${word} no longer names ${shellWordsOf(staying)}, but those keys stay kept: to make them cache, run ${command}`,
  ]
}

/** The settings that the first server of a new cluster gives it. Unasked, a cluster does not evict. */
export function bootstrapSettings(options: StartOptions, unixMs: number): StoredSettings {
  const { isVolatile, isCacheMode = isVolatile, whenFull } = options
  const isCache = LIST_NAMES.some((name) => options[name]) || isCacheMode || whenFull === 'evict'
  const wanted = { ...options, isCacheMode, evicts: options.evicts && isCache }
  const { startOptions: _, ...settings } = withStartOptions<StoredSettings>(
    {},
    wanted,
    NO_ITEMS,
    unixMs,
  )
  return settings
}

/** Whether the stored lists may have come either from `raftcached config` or from options. */
function isOfUnknownOrigin({ startOptions, eviction }: StoredSettings): boolean {
  return startOptions === undefined && eviction !== undefined
}

/** Without a record, all options count as changed, except those that would take something away. */
function changedOptions(stored: StoredSettings, options: StartOptions): Partial<StartOptions> {
  const record = stored.startOptions
  if (!record) {
    const { itemSizeMax, isCacheMode } = options
    const largest = itemSizeMax && Math.max(itemSizeMax, stored.itemSizeMax ?? 0)
    return { ...options, itemSizeMax: largest, isCacheMode: isCacheMode || undefined }
  }
  const textOfValue = (value: unknown) => String(Array.isArray(value) ? value.toSorted() : value)
  const entries = Object.entries(options).filter(([name, value]) => {
    return textOfValue(value) !== textOfValue(record[name as keyof StartOptions])
  })
  return Object.fromEntries(entries)
}

function hasRestoredItems({ areRestored, count }: StoredItems): boolean {
  return areRestored === true && count > 0
}

function asksForEviction(
  stored: StoredSettings,
  changed: Partial<StartOptions>,
  items: StoredItems,
): boolean {
  if (isOfUnknownOrigin(stored)) return false
  // The options differ from those of the backup's server, but nobody has changed them for its items.
  if (hasRestoredItems(items)) return false
  if (changed.evicts || changed.isCacheMode || changed.isVolatile) return true
  return stored.startOptions?.isEvictionDeferred === true && changed.ownLimitBytes !== undefined
}

function mergedLists(stored: StoredSettings, options: StartOptions): EvictionLists {
  const current = stored.eviction ?? NO_EVICTION
  return isOfUnknownOrigin(stored)
    ? keptByEither(current, options)
    : withChanges(current, changedOptions(stored, options), stored.startOptions)
}

/**
 * A changed list spares the prefixes that `raftcached config` has added, and omits those that it
 * has removed. A list of kept entries only grows, unless it is `none`: the options may be mistyped,
 * or belong to another server than a restored backup.
 */
function withChanges(
  current: EvictionLists,
  changed: Partial<StartOptions>,
  record: StartRecord | undefined,
): EvictionLists {
  return listsOf((name) => {
    const notAdded = name === 'evict' ? [ALL_KEYS] : []
    const [given, list = []] = [changed[name], current[name]]
    if (!given) return list
    const recorded = record?.[name] ?? []
    const wanted = withoutPrefixes(given, withoutPrefixes(recorded, list))
    const staying = KEPT_LISTS.includes(name) && given.length > 0 ? uncovered(recorded, wanted) : []
    const replaced = withoutPrefixes(recorded, staying)
    return unionOf(wanted, withoutPrefixes(list, [...replaced, ...notAdded]))
  })
}

/** Lists that keep every key which the stored lists or the options keep. */
function keptByEither(current: EvictionLists, options: StartOptions): EvictionLists {
  const { except: excepted = [] } = current
  const { evict = current.evict, keep = current.keep, except = excepted } = options
  const within = (list: PrefixList, other: PrefixList): PrefixList =>
    list.filter((word) => coversPrefix(other, prefixesOf([word])[0] as string))
  const common = (a: PrefixList, b: PrefixList): PrefixList => unionOf(within(a, b), within(b, a))
  const apart = (list: PrefixList, kept: PrefixList): PrefixList =>
    list.filter((word) => common([word], kept).length === 0)
  const evictable = common(current.evict, evict)
  return {
    // An empty list would end cache mode, and so expose the kept keys to a flush.
    evict: evictable.length > 0 ? evictable : current.evict,
    keep: unionOf(current.keep, keep),
    except: unionOf(common(excepted, except), [
      ...apart(excepted, keep),
      ...apart(except, current.keep),
    ]),
    keepId: unionOf(current.keepId ?? [], options.keepId ?? []),
    // A new suffix could match any kept key. The stored list stays until raftcached config changes it.
    exceptSuffix: current.exceptSuffix,
  }
}

/** Turning eviction off undoes other options, so they apply again when they are next given. */
function recordOf(
  before: StartRecord | undefined,
  options: StartOptions,
  isDeferred: boolean,
): StartRecord {
  const { keep, except, keepId, exceptSuffix, itemSizeMax } = before ?? {}
  const isOff = !options.evicts || options.evict?.length === 0
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  return {
    ...(isOff ? { keep, except, keepId, exceptSuffix, itemSizeMax } : before),
    ...Object.fromEntries(given),
    evicts: options.evicts,
    isEvictionDeferred: isDeferred || undefined,
  }
}

function onOrOff(isOn: boolean): string {
  return isOn ? 'on' : 'off'
}
