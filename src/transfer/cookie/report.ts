/** What the takeover and `raftcached usage` say about the session of a cookie. Pure. */
import {
  type EvictionLists,
  prefixesOf,
  unionOf,
  whyNoPrefixList,
} from '../../protocol/cluster/eviction-settings.ts'
import { commandsFor, keepAdviceFor } from '../../protocol/cluster/unprotected-keys.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { textOf } from '../../protocol/latin1.ts'
import { SHORT_ID_LENGTH } from '../../protocol/programs/key-shapes.ts'
import { withCompanions } from '../../protocol/programs/session-values.ts'
import { counted } from '../../protocol/words.ts'
import { EvictionRule, possibleSessionsUnder } from '../../server/keystore/evictable.ts'
import type { Cookie } from './cookie.ts'
import { entryOf, type FoundSession } from './search.ts'

export const GIVE_A_PREFIX = 'give those sessions a prefix of their own'

/** The settings that decide what happens to a key. */
export interface Modes {
  readonly lists: EvictionLists
  readonly isCacheMode: boolean
  readonly isVolatile: boolean
  readonly persistsSessions: boolean
}

export function describeNotFound(cookie: Cookie): string[] {
  if (cookie.count === 0)
    return [
      `That text has no ID of at least ${SHORT_ID_LENGTH} characters, so no key can be found. Copy the whole value of the session cookie from the browser's developer tools.`,
    ]
  return [
    'No key of a session has the ID of this cookie, or a digest of that ID. So nothing shows that your sessions are kept.',
    'That does not mean that they are elsewhere. A program can encrypt its cookie, as Laravel does, or mix other text into the digest. The session may also have ended, or belong to another cookie of the site: log in again, and paste the whole Cookie header.',
    "If no cookie finds a key, look up the prefix in the program's settings.",
  ]
}

export function isSafe({ key }: FoundSession, { lists, isCacheMode }: Modes): boolean {
  return isCacheMode && !new EvictionRule(lists).allowsKey(key)
}

export function isProven(found: readonly FoundSession[], modes: Modes): boolean {
  const sessions = found.filter(({ role }) => role !== 'companion')
  return sessions.length > 0 && sessions.every((each) => isSafe(each, modes))
}

export function describeFound({ name, cookieName, role, known }: FoundSession): string {
  const cookie = cookieName ? `cookie ${cookieName}` : 'cookie'
  const where = name === '<ID>' ? 'is a whole key, shown here as <ID>' : `is in the key ${name}`
  const finding = `The ID of the ${cookie} ${where}${known ? `, of ${known.software}` : ''}.`
  if (role === 'session') return finding
  return role === 'companion'
    ? `${finding} Another key is the session, so this key is probably cache.`
    : `${finding} That key may be the session, or something that is cached for the visitor.`
}

export function describeSurvival(session: FoundSession, modes: Modes): string {
  const { key, name, known } = session
  if (isSafe(session, modes)) return `The key ${name} is kept: it survives a restart and a flush.`
  const { lists, isVolatile, persistsSessions } = modes
  const copy = known?.use === 'cachedSession' ? ' The database has that session too.' : ''
  if (!new EvictionRule(lists).allowsKey(key))
    return `The key ${name} survives a restart, but a flush removes it, because cache mode is off.${copy}`
  const unexcepted = { ...lists, except: [], exceptSuffix: [] }
  const why = new EvictionRule(unexcepted).allowsKey(key) ? '' : ', because an exception covers it'
  const survivesRestart = persistsSessions ? possibleSessionsUnder(lists)(key) : !isVolatile
  return survivesRestart
    ? `The key ${name} is not kept${why}: it survives a restart, but a flush or an eviction removes it.${copy}`
    : `The key ${name} is not kept${why}: a restart, a flush or an eviction removes it.${copy}`
}

/** What the entry would keep, or why there is none. */
export function describeEntry(session: FoundSession): string[] {
  const { known, entry } = session
  if (known) return []
  if (!entry) return [`No entry can select such keys: ${GIVE_A_PREFIX}.`]
  const text = textOf(entry.form ?? entry.prefix)
  const matches = `The entry ${text} matches ${counted(entry.count, 'key')}`
  return [
    entry.isShared
      ? `${matches}, of which some do not look like sessions. A flush would spare those too, so rather ${GIVE_A_PREFIX}.`
      : `${matches}. If your cache has keys like these too, a flush would spare them, so first ${GIVE_A_PREFIX}.`,
    ...(entry.missedCount > 0
      ? [
          `That entry misses ${counted(entry.missedCount, 'similar key')}. If those are other users' sessions, ${GIVE_A_PREFIX}.`,
        ]
      : []),
    ...(entry.mayMissOthers
      ? ["If a number in that entry differs between users, the entry misses other users' sessions."]
      : []),
  ]
}

/** The commands after which the session is safe. There are none without an entry, room in the list, and eviction. */
export function commandsToKeep(session: FoundSession, { lists, isCacheMode }: Modes): string[] {
  const { key, known } = session
  const { keep, keepId = [], except = [], exceptSuffix = [] } = lists
  const mode = isCacheMode ? [] : ['raftcached config cache-mode on']
  if (!new EvictionRule(lists).allowsKey(key)) return lists.evict.length > 0 ? mode : []
  const entry = entryOf(session)
  if (!entry) return []
  const having = (list: readonly string[], has: (text: string) => boolean): string[] =>
    list.filter((word) => prefixesOf([word]).some(has))
  const suffixes = having(exceptSuffix, (suffix) => key.endsWith(suffix))
  if (known && !known.form && suffixes.length === 0) {
    const commands = keepAdviceFor({ keep, except, found: [known], isVolatile: false })?.commands
    return commands?.length ? [...commands, ...mode] : []
  }
  const isListed = !new EvictionRule({ ...lists, except: [], exceptSuffix: [] }).allowsKey(key)
  const added = isListed ? [] : wordsOf(entry)
  if (whyNoPrefixList(unionOf(entry.form ? keepId : keep, added)) !== null) return []
  const commands = commandsFor([
    ['except --remove', having(except, (prefix) => key.startsWith(prefix))],
    ['except-suffix --remove', suffixes],
    [entry.form ? 'keep-id --add' : 'keep --add', added],
  ])
  return [...commands, ...mode]
}

function wordsOf({ prefix, form }: { prefix: string; form?: string }): string[] {
  return (form ? withCompanions(form) : [prefix]).map(escapeKey)
}
