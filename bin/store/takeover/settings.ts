/** Reads the operator's choice of keys, and records the settings of a takeover in serve.env. Pure. */
import {
  ALL_KEYS,
  describeList,
  LIST_NAMES,
  type ListName,
  type PrefixList,
  parsePrefixList,
} from '../../../src/protocol/cluster/eviction-settings.ts'
import type { ChosenLists, Recommendation } from '../../../src/transfer/memcached/recommendation.ts'
import { parsePrefixes, type ServeFlags } from '../serve/options.ts'

export interface PrefixLists {
  readonly keep?: readonly string[] | undefined
  readonly except?: readonly string[] | undefined
  readonly evict?: readonly string[] | undefined
}

/**
 * Flags override the lists in serve.env, and those override the lists in memcached.conf.
 * @param environment The text of serve.env.
 */
export function chosenLists(
  typed: PrefixLists,
  config: Partial<ServeFlags>,
  environment: string,
): ChosenLists {
  if (config.disableEvictions) {
    if (!LIST_NAMES.some((name) => typed[name])) return { evict: [] }
    throw new Error('memcached runs with -M, so every key is kept: give no prefixes')
  }
  const listOf = (name: ListName): PrefixList | undefined => {
    const text = variableIn(environment, name)
    const texts = typed[name] ?? (text ? parsePrefixes(text) : config[name])
    return texts && parsePrefixList(texts)
  }
  return { keep: listOf('keep'), except: listOf('except'), evict: listOf('evict') }
}

/** A mode that the operator has set stays, unless it would lose keys that are copied. @returns the new serve.env. */
export function withSettings(
  environment: string,
  config: Partial<ServeFlags>,
  { lists, isVolatile }: Recommendation,
): string {
  let text = environment
  const set = (name: string, value: string): void => {
    text = withVariable(text, name, value)
  }
  const textOfList = (list: PrefixList = []): string =>
    list.map((word) => describeList([word])).join()
  if (lists.evict.length === 0) {
    // An earlier takeover may have set these, and they need eviction.
    for (const name of ['cache_mode', 'volatile_cache', 'when_full']) set(name, '')
    set('evict', config.disableEvictions ? '' : 'none')
    return text
  }
  for (const name of ['keep', 'except'] as const)
    set(name, textOfList(lists[name]) || (config[name] ? 'none' : ''))
  set('evict', lists.evict[0] === ALL_KEYS && !config.evict ? '' : textOfList(lists.evict))
  if (config.volatileCache && !isVolatile) {
    throw new Error(
      'a volatile cache would lose keys that may be sessions: remove --volatile-cache from memcached.conf',
    )
  }
  const suggest = (name: string, configured: unknown, value: string): void => {
    if (configured === undefined && !variableIn(text, name)) set(name, value)
  }
  suggest('cache_mode', config.cacheMode, '1')
  if (isVolatile) suggest('volatile_cache', config.volatileCache, '1')
  else set('volatile_cache', '')
  suggest('when_full', config.whenFull, 'evict')
  return text
}

/** What the modes in serve.env mean for the keys. */
export function describeModes(environment: string): string[] {
  const lines: string[] = []
  if (variableIn(environment, 'volatile_cache') === '1') {
    lines.push('Volatile cache: only kept keys survive a restart or a flush.')
  } else if (variableIn(environment, 'cache_mode') === '1') {
    lines.push('Cache mode: all keys survive a restart, and kept keys a flush too.')
  }
  if (variableIn(environment, 'when_full') === 'evict') {
    lines.push('If kept keys fill the memory, the least used are evicted (when-full evict).')
  }
  return lines
}

function assignments(name: string): RegExp {
  return new RegExp(`^[ \\t]*RAFTCACHED_${name.toUpperCase()}[ \\t]*=(.*)$`, 'gm')
}

/** As systemd reads an `EnvironmentFile=`, except for values of several lines. */
export function variableIn(environment: string, name: string): string {
  const value = [...environment.matchAll(assignments(name))].at(-1)?.[1]?.trim() ?? ''
  if (/^'.*'$/.test(value)) return value.slice(1, -1)
  if (/^".*"$/.test(value)) return value.slice(1, -1).replace(/\\([\\"$`])/g, '$1')
  return value.replace(/\\(.)/g, '$1')
}

export function withVariable(environment: string, name: string, value: string): string {
  if (variableIn(environment, name) === value) return environment
  const word = /^[\w:.,/-]*$/.test(value) ? value : `"${value.replace(/[\\"$`]/g, '\\$&')}"`
  const line = `RAFTCACHED_${name.toUpperCase()}=${word}`
  if (assignments(name).test(environment)) return environment.replace(assignments(name), () => line)
  return `${environment}${/(^|\n)$/.test(environment) ? '' : '\n'}${line}\n`
}
