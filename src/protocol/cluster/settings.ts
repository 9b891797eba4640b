/**
 * The cluster settings that have one value. Pure. Each group stores them in its configuration, and
 * new shards inherit those of shard 0. The eviction lists are versioned: see eviction-settings.ts.
 *
 * A row defines a setting's request, audit record, statistic and `raftcached config` entry.
 */
import { ITEM_SIZE_BOUNDS, ITEM_SIZE_MAX } from '../bounds.ts'
import { canonicalUint32 } from '../numbers.ts'
import { type EvictionLists, isEvicting } from './eviction-settings.ts'
import { isCount, oneOf, optional, type Shaped } from './shape.ts'
import { READ_MODES, type ReadMode } from './status.ts'
import { SINCE } from './versions.ts'

export const SETTING_VALUES = {
  /** Maximum value size in bytes. */
  itemSizeMax: optional(isCount),
  /**
   * Which reads use leases; see `leaseScopeOf`. Absent: none do.
   * Versions before 18 know only `lease`.
   */
  reads: optional(oneOf(...READ_MODES)),
  /** `on`: fills do not wait for the disk, and `flush_all` removes only evictable items. */
  cacheMode: optional(oneOf('on')),
  /** `evict`: as a last resort, the least used kept items are evicted. Absent: writes are refused. */
  whenFull: optional(oneOf('evict')),
  /** Absent: see `persistsSessions`. */
  persistSessions: optional(oneOf('on', 'off')),
  /**
   * `on`: the only voter accepts writes. The entry that adds a second voter removes the field. Only a
   * standalone server accepts the setting, and a restore or a recovery drops it.
   */
  growth: optional(oneOf('on')),
}
/** The field names are disk and wire format. An absent field has its default value. */
export type SettingValues = Shaped<typeof SETTING_VALUES>

export const WHEN_FULL = ['evict', 'refuse'] as const
export type WhenFull = (typeof WHEN_FULL)[number]

type Field = keyof SettingValues

interface Situation {
  readonly eviction: EvictionLists | undefined
  readonly isStandalone: boolean
  readonly isSharded: boolean
  /** Whether the data directory may be a copy, which a member of a cluster would not serve. */
  readonly isUnconfirmed: boolean
  readonly hasVolatileCache: boolean
}

export interface Setting {
  /** Its names in `raftcached config`, in the protocol, in `stats settings` and in the log. */
  readonly name: string
  readonly request: string
  readonly stat: string
  readonly title: string
  readonly field: Field
  /** Whether `raftcached config` lists it even while it has its default. */
  readonly isAlwaysListed?: boolean
  /** The peer protocol version that all members need, unless any will do. */
  readonly since?: number
  /** A value is one word in requests and statistics. */
  readonly defaultWord: string
  /** Whether the word is a number of bytes, which an operator may type with a unit. */
  readonly isSize?: boolean
  /** @returns the word in canonical form; null if it is invalid. */
  readonly canonical: (word: string) => string | null
  /** The error for an invalid word. */
  readonly rule: string
  /** Why a valid word is refused in this situation; null if it is not. */
  readonly whyRefused?: (word: string, situation: Situation) => string | null
  readonly stored: (word: string) => SettingValues[Field]
  /** The value for one group that is restored from the data of several shards. */
  readonly joined: (words: readonly string[]) => string
  readonly describe: (word: string) => string
  readonly help: readonly string[]
}

const READ_MODE_TEXTS: Readonly<Record<string, string>> = {
  quorum: 'a majority of the machines confirms each read',
  'cache-lease':
    'in cache mode with kept keys, each machine answers cached hits by itself; a majority confirms all other reads',
  lease: 'each machine answers by itself for as long as no other leader can be elected',
} satisfies Record<ReadMode, string>

export const SETTINGS = [
  {
    name: 'item-size',
    request: 'item-size-max',
    stat: 'item_size_max',
    title: 'item size limit',
    field: 'itemSizeMax',
    isAlwaysListed: true,
    defaultWord: String(ITEM_SIZE_MAX),
    isSize: true,
    canonical: (word) => {
      const bytes = Number(canonicalUint32(word) ?? Number.NaN)
      return bytes >= ITEM_SIZE_BOUNDS.min && bytes <= ITEM_SIZE_BOUNDS.max ? String(bytes) : null
    },
    rule: `the maximum item size must be at least ${ITEM_SIZE_BOUNDS.min} and at most ${ITEM_SIZE_BOUNDS.max} bytes`,
    stored: Number,
    joined: (words) => String(Math.max(...words.map(Number))),
    describe: (bytes) => `values may have up to ${bytes} bytes`,
    help: [
      'Maximum size of a value, from 1k to 16m (default: 1m). Lowering it does not',
      'affect stored items.',
    ],
  },
  {
    name: 'reads',
    request: 'read-mode',
    stat: 'read_mode',
    title: 'read mode',
    field: 'reads',
    isAlwaysListed: true,
    defaultWord: 'quorum',
    canonical: (word) => READ_MODES.find((mode) => mode === word) ?? null,
    rule: `the read mode is one of ${READ_MODES.join(', ')}`,
    whyRefused: (word, { isSharded }) =>
      word === 'cache-lease' && isSharded
        ? 'cache-lease needs a cluster without shards: choose quorum or lease'
        : null,
    stored: (word) => READ_MODES.find((mode) => mode === word),
    joined: (words) => (words.every((word) => word === 'lease') ? 'lease' : 'quorum'),
    describe: (mode) => [mode, READ_MODE_TEXTS[mode] ?? []].flat().join(', '),
    help: [
      'quorum: a majority of the machines confirms each read. This does not depend on',
      'clocks, and is the default. Choose a lease only if no clock ever stops.',
      'cache-lease: servers answer hits of cached keys from their own memory. All other',
      'reads are as under quorum. It needs cache mode and a kept prefix or form.',
      'lease: servers answer kept keys from their own memory too. Clock rates must',
      'agree within 10 %, and a failover takes about a second.',
    ],
  },
  {
    name: 'cache-mode',
    request: 'cache-mode',
    stat: 'cache_mode',
    title: 'cache mode',
    field: 'cacheMode',
    defaultWord: 'off',
    canonical: (word) => (word === 'on' || word === 'off' ? word : null),
    rule: 'cache mode is either on or off',
    whyRefused: (word, { eviction }) =>
      word === 'on' && !isEvicting(eviction)
        ? 'cache mode needs eviction: first protect the sessions with raftcached config keep --add PREFIX, and then run raftcached config evict all'
        : null,
    stored: (word) => (word === 'on' ? word : undefined),
    // Only the setting of shard 0 decides what a flush removes.
    joined: (words) => (words.includes('on') ? 'on' : 'off'),
    describe: (word) =>
      word === 'on'
        ? 'on, new cache items do not wait for the disk, and a flush spares kept keys'
        : word,
    help: [
      'on: storing a new cache item does not wait for the disk, and flush_all',
      'removes only the cache. It needs evict. The first kept entry turns it on.',
    ],
  },
  {
    name: 'when-full',
    request: 'when-full',
    stat: 'when_full',
    title: 'when-full',
    field: 'whenFull',
    defaultWord: 'refuse',
    canonical: (word) => WHEN_FULL.find((each) => each === word) ?? null,
    rule: 'when-full is either evict or refuse',
    stored: (word) => (word === 'evict' ? word : undefined),
    joined: (words) => (words.every((word) => word === 'evict') ? 'evict' : 'refuse'),
    describe: (word) =>
      word === 'evict'
        ? 'evict, the least used kept items are evicted as a last resort'
        : `${word}, writes fail once kept items fill the memory`,
    help: [
      'What happens once kept items fill the memory. refuse (default): writes fail.',
      'evict: the least used kept items are evicted, which leaves an eighth of the',
      'memory for the cache. Locks are never evicted.',
    ],
  },
  {
    name: 'persist-sessions',
    request: 'persist-sessions',
    stat: 'possible_sessions',
    title: 'persist-sessions',
    field: 'persistSessions',
    since: SINCE.persistSessions,
    defaultWord: 'off',
    canonical: (word) => (word === 'on' || word === 'off' ? word : null),
    rule: 'persist-sessions is either on or off',
    whyRefused: (word, { hasVolatileCache }) =>
      hasVolatileCache
        ? `the options of this server decide that: restart it with ${word === 'on' ? '--persist-sessions' : '--volatile-cache in place of --persist-sessions'}`
        : null,
    stored: (word) => (word === 'on' ? word : 'off'),
    joined: (words) => (words.includes('on') ? 'on' : 'off'),
    describe: (word) =>
      word === 'on' ? 'on, cached keys that look like sessions are in backups and joins too' : word,
    help: [
      'on: backups and joins also carry the cached keys that look like sessions, and',
      'so can bring outdated cache back. raftcached serve --persist-sessions turns it',
      'on, and --volatile-cache turns it off. The default is off.',
    ],
  },
  {
    name: 'growth',
    request: 'growth',
    stat: 'growth',
    title: 'growth into a cluster',
    field: 'growth',
    defaultWord: 'off',
    canonical: (word) => (word === 'on' || word === 'off' ? word : null),
    rule: 'growth is either on or off',
    whyRefused: (word, { isStandalone, isUnconfirmed }) => {
      if (word === 'off') return null
      if (!isStandalone) {
        return 'only a standalone server can grow into a cluster: ask raftcached serve before you add --join'
      }
      return isUnconfirmed
        ? 'the data directory has been moved or copied: stop the server, run raftcached moved DIR, start it, and ask again'
        : null
    },
    stored: (word) => (word === 'on' ? word : undefined),
    joined: () => 'off',
    describe: (word) =>
      word === 'on'
        ? 'on, this server accepts writes alone until a second voter has its data'
        : word,
    help: [
      'on: raftcached serve keeps accepting writes after a restart with --join, while other',
      'servers copy its data. It turns itself off when the second server is a voter.',
    ],
  },
] as const satisfies readonly Setting[]

export type SettingName = (typeof SETTINGS)[number]['name']

export function settingNamed(name: SettingName): Setting {
  return SETTINGS.find((setting) => setting.name === name) as Setting
}

type RecordedValues = SettingValues & {
  readonly startOptions?: { readonly persistsSessions?: boolean | undefined }
}

/** Whether the operator has asked the store to guess at sessions. Before 0.10.0, only the start recorded that. */
export function persistsSessions({ persistSessions, startOptions }: RecordedValues): boolean {
  return persistSessions ? persistSessions === 'on' : startOptions?.persistsSessions === true
}

function valueIn(values: RecordedValues, field: Field): SettingValues[Field] {
  return field === 'persistSessions' && persistsSessions(values) ? 'on' : values[field]
}

export function wordOf({ field, defaultWord }: Setting, values: SettingValues = {}): string {
  return String(valueIn(values, field) ?? defaultWord)
}

/** @param word In canonical form. */
export function withSetting<T extends SettingValues>(values: T, setting: Setting, word: string): T {
  const { [setting.field]: _, ...rest } = values
  const stored = setting.stored(word)
  return (stored === undefined ? rest : { ...rest, [setting.field]: stored }) as T
}

/** Only the settings of a configuration. */
export function settingsOf(config: SettingValues): SettingValues {
  const entries = SETTINGS.map(({ field }) => [field, valueIn(config, field)])
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}

export function areSameSettings(a: SettingValues, b: SettingValues): boolean {
  return SETTINGS.every(({ field }) => a[field] === b[field])
}

/** The settings of one group that is restored from the data of several shards. */
export function joinedSettings(all: readonly SettingValues[]): SettingValues {
  let values: SettingValues = {}
  for (const setting of SETTINGS) {
    if (all.every((each) => valueIn(each, setting.field) === undefined)) continue
    values = withSetting(values, setting, setting.joined(all.map((each) => wordOf(setting, each))))
  }
  return withPortableReads(values)
}

/** Drops the values of `reads` for which shards have no use. */
export function withPortableReads<T extends SettingValues>(values: T): T {
  const { reads, ...rest } = values
  return reads === 'lease' ? values : (rest as T)
}

/** Whether a cached key is no session, so that `cache-lease` may serve its hits under a lease. */
export function suitsCacheLeases(settings: {
  readonly cacheMode?: 'on' | undefined
  readonly eviction?: EvictionLists | undefined
}): boolean {
  const { cacheMode, eviction } = settings
  return cacheMode === 'on' && Boolean(eviction?.keep.length || eviction?.keepId?.length)
}

/** Whether a change is committed, and if not, why. */
export interface Changed {
  readonly isDone: boolean
  readonly why: string
  /** Asking again cannot help. */
  readonly isRefused?: boolean
}
