/** Reads the operator's choice of keys, and chooses the settings that a takeover records in serve.env. Pure. */
import type { Variables } from '../options/parser.ts'
import { parseServeOptions } from '../options/parser.ts'
import type { TypedLists } from '../options/prefixes.ts'
import { hasQuotedPrefix, intendedPrefixes } from '../options/prefixes.ts'
import type { FlagName, ServeFlags } from '../options/table.ts'
import { defaultsOf, variableOf } from '../options/table.ts'
import type { PrefixList } from '../protocol/cluster/eviction-settings.ts'
import {
  ALL_KEYS,
  describeList,
  LIST_NAMES,
  listsOf,
  SESSIONS_PERSIST,
} from '../protocol/cluster/eviction-settings.ts'
import type { ChosenLists, Recommendation } from '../transfer/memcached/recommendation.ts'

/** Where the service's options come from. Each source overrides the previous one. */
export interface OptionSources {
  /** The options in memcached.conf. */
  readonly config: Partial<ServeFlags>
  readonly variables: Variables
  readonly args: readonly string[]
}

/** The values of variables, by option. An empty text unsets the option. */
export type OptionTexts = { [name in FlagName]?: string }

/** The variables that must be assigned for these settings. */
export function changedVariables(current: Variables, settings: OptionTexts): Variables {
  const wanted = Object.entries(settings).map(
    ([name, text]) => [variableOf('serve', name as FlagName), text] as const,
  )
  return Object.fromEntries(wanted.filter(([name, text]) => (current[name] ?? '') !== text))
}

/** The options of the server, once serve.env has these settings. */
export function resolveOptions(
  { config, variables, args }: OptionSources,
  settings: OptionTexts = {},
): ServeFlags {
  const overrides = parseServeOptions(
    { ...variables, ...changedVariables(variables, settings) },
    args,
  )
  return { ...defaultsOf('serve'), ...config, ...overrides }
}

/** The command's flags override the lists of the service. */
export function chosenLists(typed: TypedLists, options: Partial<ServeFlags>): ChosenLists {
  if (options.disableEvictions) {
    if (!LIST_NAMES.some((name) => typed[name])) return { evict: [] }
    throw new Error('memcached runs with -M, so every key is kept: give no prefixes')
  }
  return listsOf((name) => {
    const texts = typed[name] ?? options[name]
    return texts && intendedPrefixes(name, texts)
  })
}

function isSet(sources: OptionSources, name: keyof ServeFlags): boolean {
  const variable = sources.variables[variableOf('serve', name)]
  return resolveOptions(sources)[name] !== undefined || Boolean(variable)
}

function isOff(sources: OptionSources, name: keyof ServeFlags): boolean {
  return isSet(sources, name) && !resolveOptions(sources)[name]
}

/** A mode that the operator has set stays, unless it would lose keys that are copied. */
export function settingsFor(
  sources: OptionSources,
  { lists, isVolatile, persistsSessions }: Recommendation,
): OptionTexts {
  const { config } = sources
  const options = resolveOptions(sources)
  if (lists.evict.length === 0) {
    // An earlier takeover may have set the modes, and they need eviction.
    const evict = options.disableEvictions ? '' : 'none'
    return { cacheMode: '', volatileCache: '', persistSessions: '', whenFull: '', evict }
  }
  const textOfList = (list: PrefixList = []): string =>
    list.map((word) => describeList([word])).join()
  const settings: OptionTexts = {
    keep: textOfList(lists.keep) || (config.keep ? 'none' : ''),
    keepId: textOfList(lists.keepId) || (config.keepId ? 'none' : ''),
    except: textOfList(lists.except) || (config.except ? 'none' : ''),
    exceptSuffix: textOfList(lists.exceptSuffix) || (config.exceptSuffix ? 'none' : ''),
    evict: lists.evict[0] === ALL_KEYS && !config.evict ? '' : textOfList(lists.evict),
  }
  // The operator's own spelling stays where it was written.
  const own = chosenLists({}, options)
  for (const name of LIST_NAMES) {
    if (hasQuotedPrefix(options[name] ?? []) && String(own[name]) === String(lists[name]))
      delete settings[name]
  }
  const suggest = (name: keyof ServeFlags, text: string): void => {
    if (!isSet(sources, name)) settings[name] = text
  }
  suggest('cacheMode', '1')
  if (isVolatile) suggest('volatileCache', '1')
  else if (!isOff(sources, 'volatileCache')) settings.volatileCache = ''
  if (persistsSessions || options.persistSessions)
    settings.persistSessions = persistsSessions ? '1' : ''
  suggest('whenFull', 'evict')
  return settings
}

/** What the modes mean for the keys. */
export function describeModes({
  persistSessions,
  volatileCache,
  cacheMode,
  whenFull,
}: ServeFlags): string[] {
  const lines: string[] = []
  if (persistSessions)
    lines.push(`After the takeover, ${SESSIONS_PERSIST}. Kept keys survive a restart and a flush.`)
  else if (volatileCache)
    lines.push('After the takeover, only kept keys survive a restart or a flush.')
  else if (cacheMode)
    lines.push('After the takeover, all keys survive a restart, and kept keys a flush too.')
  if (whenFull === 'evict') {
    lines.push('If kept keys fill the memory, the least used are evicted.')
  }
  return lines
}

export function isClosedToPlainClients({
  authFile,
  tlsCert,
  tlsOptional,
  socket,
}: Partial<ServeFlags>): boolean {
  return authFile !== undefined || (tlsCert !== undefined && !tlsOptional && socket === undefined)
}
