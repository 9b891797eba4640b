/** Chooses the keys that a takeover keeps, and records the choice in serve.env. Pure. */
import { parsePrefixList, prefixesOf } from '../../../src/protocol/cluster/eviction-settings.ts'
import { textOf } from '../../../src/protocol/latin1.ts'
import { type Selection, selectByLists } from '../../../src/transfer/memcached/selection.ts'
import type { MemcachedSurvey } from '../../../src/transfer/memcached/survey.ts'
import { parsePrefixes, type ServeFlags } from '../serve/options.ts'

export interface PrefixLists {
  readonly keep?: readonly string[] | undefined
  readonly except?: readonly string[] | undefined
  readonly evict?: readonly string[] | undefined
}

export interface Choice {
  readonly selection: Selection
  /** The new text of serve.env. */
  readonly environment: string
}

const LISTS = ['keep', 'except', 'evict'] as const
const NO_SESSIONS =
  'no key in memcached looks like a session: name the prefixes of your sessions with --keep, or those of your cache with --evict, or give --keep none'

/**
 * Flags override the lists in the configuration, and those override the survey.
 * @param config The options in memcached.conf.
 * @param environment The text of serve.env.
 * @throws Error if nothing says which keys are sessions.
 */
export function chooseSettings(
  typed: PrefixLists,
  config: Partial<ServeFlags>,
  environment: string,
  survey: MemcachedSurvey,
): Choice {
  if (config.disableEvictions) {
    if (LISTS.some((name) => typed[name])) {
      throw new Error('memcached runs with -M, so every key is kept: give no prefixes')
    }
    // An earlier takeover may have set these, and they contradict -M.
    const names = ['evict', 'cache_mode', 'volatile_cache']
    const cleared = names.reduce((text, name) => withVariable(text, name, ''), environment)
    return { selection: selectByLists([], [], []), environment: cleared }
  }
  const [keep, except, evict] = LISTS.map((name) => {
    const text = variableIn(environment, name)
    return typed[name] ?? (text ? parsePrefixes(text) : config[name])
  })
  const hasSessions = survey.prefixes.some(({ known }) => known?.use === 'session')
  const suggested = (flag: string) => listIn(survey.flags, flag)
  if (!keep && !evict && !(hasSessions && suggested('--keep'))) throw new Error(NO_SESSIONS)
  const lists = {
    keep: keep ?? (evict ? undefined : suggested('--keep')),
    except: except ?? (evict ? undefined : suggested('--except')),
    evict,
  }

  let text = environment
  for (const name of LISTS) {
    const list = lists[name]
    if (list && list !== config[name]) text = withVariable(text, name, list.join(','))
  }
  const modes = { cache_mode: config.cacheMode, volatile_cache: config.volatileCache }
  for (const [name, configured] of Object.entries(modes)) {
    const isOpen = configured === undefined && !variableIn(text, name)
    if (isOpen && evict?.[0] !== 'none') text = withVariable(text, name, '1')
  }
  const prefixes = (list: readonly string[] = []) => prefixesOf(parsePrefixList(list))
  const selection = selectByLists(
    prefixes(lists.evict ?? ['all']),
    prefixes(lists.keep),
    prefixes(lists.except),
  )
  return { selection, environment: text }
}

/** The values of a flag in a command line. */
function listIn(words: readonly string[], flag: string): string[] | undefined {
  if (!words.includes(flag)) return undefined
  const rest = words.slice(words.indexOf(flag) + 1)
  const end = rest.findIndex((word) => word.startsWith('--'))
  return rest.slice(0, end === -1 ? undefined : end).map(textOf)
}

function assignments(name: string): RegExp {
  return new RegExp(`^[ \\t]*RAFTCACHED_${name.toUpperCase()}[ \\t]*=(.*)$`, 'gm')
}

/** As systemd reads an `EnvironmentFile=`, except for values of several lines. */
function variableIn(environment: string, name: string): string {
  const value = [...environment.matchAll(assignments(name))].at(-1)?.[1]?.trim() ?? ''
  if (/^'.*'$/.test(value)) return value.slice(1, -1)
  if (/^".*"$/.test(value)) return value.slice(1, -1).replace(/\\([\\"$`])/g, '$1')
  return value.replace(/\\(.)/g, '$1')
}

function withVariable(environment: string, name: string, value: string): string {
  if (variableIn(environment, name) === value) return environment
  const word = /^[\w:.,/-]*$/.test(value) ? value : `"${value.replace(/[\\"$`]/g, '\\$&')}"`
  const line = `RAFTCACHED_${name.toUpperCase()}=${word}`
  if (assignments(name).test(environment)) return environment.replace(assignments(name), () => line)
  return `${environment}${/(^|\n)$/.test(environment) ? '' : '\n'}${line}\n`
}
