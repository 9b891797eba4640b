/** Makes the cluster keep what a joining machine brings along, which a flush or an outage would otherwise remove. */

import { changeEviction } from '../admin/change-eviction.ts'
import type { ClusterAccess } from '../admin/cluster.ts'
import {
  ALL_KEYS,
  coversPrefix,
  describeList,
  type EvictionLists,
  formsOf,
  hasDeclaredCache,
  hasKeptEntry,
  isEvicting,
  LISTS,
  type PrefixList,
  prefixesOf,
  unionOf,
  withoutPrefixes,
} from '../protocol/cluster/eviction-settings.ts'
import { commandsFor, keepAdviceFor } from '../protocol/cluster/unprotected-keys.ts'
import { fateOf } from '../transfer/memcached/fates.ts'
import type { SurveyedPrefix } from '../transfer/memcached/key-groups.ts'
import { selectKept } from '../transfer/memcached/selection.ts'
import { commandIfSessions } from '../transfer/memcached/session-scan.ts'
import { describeKeys } from '../transfer/memcached/user-groups.ts'
import { SETTING_MS } from './membership.ts'
import type { Operator } from './run.ts'

/** The exceptions come first, so that no lock is ever kept. */
const ADDED_LISTS = ['except', 'exceptSuffix', 'keep', 'keepId'] as const

export interface ArrivingKeys {
  /** The lists of the cluster. */
  readonly lists: EvictionLists
  /** Whether a restart of the cluster removes the keys that it does not keep. */
  readonly isVolatile: boolean
  /** The lists of the machine's own server; null for memcached. */
  readonly own: EvictionLists | null
  /** The machine's sessions and possible sessions that the cluster does not keep. */
  readonly missed: readonly SurveyedPrefix[]
}

interface Additions {
  readonly additions: Readonly<Record<(typeof ADDED_LISTS)[number], PrefixList>>
  /** The exceptions that must not be added. */
  readonly omitted: PrefixList
}

/** @throws Error if the operator says that keys which would stay behind are sessions. */
export async function askAboutUnknownKeys(
  operator: Operator,
  { own, missed }: ArrivingKeys,
): Promise<void> {
  const unknown = missed.filter((row) => !row.known && !(own && fateOf(row, own) !== 'copy'))
  if (unknown.length === 0) return
  const keys = describeKeys(unknown)
  const question = `The cluster does not keep ${keys}. What are they?`
  if ((await operator.choose(question, ['cache', 'sessions'])) === 'cache')
    return operator.warn(`the cluster does not keep ${keys}, so those keys stay behind as cache`)
  const commands = unknown.flatMap(commandIfSessions).join('; ')
  const remedy = commands
    ? `run ${commands} on a member`
    : "give them a prefix of their own in your application's settings"
  throw new Error(`those sessions would be lost: ${remedy}, and join again`)
}

export async function keepArrivingKeys(
  operator: Operator,
  cluster: ClusterAccess,
  keys: ArrivingKeys,
): Promise<void> {
  const { lists, isVolatile } = keys
  if (!isEvicting(lists)) return
  const { additions, omitted } = additionsFor(keys)
  // A first entry would expose the cluster's own sessions to the flush after an outage.
  if (!isVolatile && !hasDeclaredCache(lists)) {
    const commands = commandsFor(
      ADDED_LISTS.map((name) => [`${LISTS[name].word} --add`, additions[name]]),
    )
    if (commands.length === 0) return
    return operator.warn(
      `the cluster keeps no prefix, so this machine's sessions can be evicted like its own: keep the cluster's sessions, and then run ${commands.join('; ')}`,
    )
  }
  if (omitted.length > 0) {
    operator.warn(
      `the cluster does not adopt the exceptions ${describeList(omitted)}, which could cover keys that it keeps: check them with raftcached config`,
    )
  }
  for (const name of ADDED_LISTS) {
    const prefixes = additions[name]
    if (prefixes.length === 0) continue
    operator.say(`Adding ${describeList(prefixes)} to the cluster's list ${LISTS[name].word}`)
    await changeEviction(cluster, { name, how: 'add', prefixes }, SETTING_MS, operator.note)
  }
}

/**
 * The entries for the recognized keys, and for those that the machine's own server keeps. Pure.
 * @throws Error if the cluster's lists have no room for the recognized keys.
 */
function additionsFor({ lists, own, missed }: ArrivingKeys): Additions {
  const { keep, except = [] } = lists
  const found = missed
    .filter((row) => !own || fateOf(row, own) !== 'cache')
    .flatMap(({ known }) => known ?? [])
  const advice = keepAdviceFor({ keep, except, found, isVolatile: false })
  if (advice && !advice.additions)
    throw new Error(`${advice.text}. Change the list on a member, and join again`)
  const recognized = advice?.additions ?? {}
  const kept = selectKept(lists)
  const isExcepted = (word: string): boolean =>
    prefixesOf([word]).every((prefix) => coversPrefix(except, prefix))
  const ownKeep = (own?.keep ?? []).filter(
    (word) => word !== ALL_KEYS && !prefixesOf([word]).every(kept.includes) && !isExcepted(word),
  )
  const ownExcept = (own?.except ?? []).filter(
    (word) =>
      prefixesOf([word]).every((prefix) => coversPrefix(ownKeep, prefix)) && !isExcepted(word),
  )
  const ownForms = (own?.keepId ?? []).filter(
    (word) => !formsOf([word]).every(({ example }) => kept.includes(example)),
  )
  const exceptions = unionOf(recognized.except ?? [], ownExcept)
  const ownSuffixes = ownKeep.length + ownForms.length > 0 ? (own?.exceptSuffix ?? []) : []
  const suffixes = withoutPrefixes(
    unionOf(recognized.exceptSuffix ?? [], ownSuffixes),
    lists.exceptSuffix ?? [],
  )
  // An exception overrides every entry, so it must cover no key that is kept already.
  const keptPrefixes = [...prefixesOf(keep), ...formsOf(lists.keepId).map(({ prefix }) => prefix)]
  const overlaps = (word: string): boolean =>
    keptPrefixes.some((prefix) => coversPrefix([word], prefix)) ||
    prefixesOf([word]).some((prefix) => coversPrefix(keep, prefix))
  const omitted = [...exceptions.filter(overlaps), ...(hasKeptEntry(lists) ? suffixes : [])]
  const additions = {
    except: withoutPrefixes(exceptions, omitted),
    exceptSuffix: withoutPrefixes(suffixes, omitted),
    keep: unionOf(recognized.keep ?? [], ownKeep),
    keepId: unionOf(recognized.keepId ?? [], ownForms),
  }
  return { additions, omitted }
}
