/** What the takeover and `raftcached usage` say about the session of a cookie. Pure. */
import {
  type EvictionLists,
  namedCacheOf,
  prefixesOf,
  unionOf,
  whyNoPrefixList,
} from '../../protocol/cluster/eviction-settings.ts'
import { commandsFor, keepAdviceFor } from '../../protocol/cluster/unprotected-keys.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { textOf } from '../../protocol/latin1.ts'
import { SHORT_ID_LENGTH } from '../../protocol/programs/key-shapes.ts'
import { needsKeeping } from '../../protocol/programs/known-keys.ts'
import { ANY_ID, withCompanions } from '../../protocol/programs/session-values.ts'
import { counted } from '../../protocol/words.ts'
import { EvictionRule, possibleSessionsUnder } from '../../server/keystore/evictable.ts'
import type { Cookie } from './cookie.ts'
import { keyCountOf } from './neighbours.ts'
import type { FoundSession } from './search.ts'
import type { KeyGroup } from './tally.ts'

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
    "If no cookie finds a key, look for the sessions among all keys, or for their prefix in the program's settings.",
  ]
}

/** Whether the key is kept, and so are those of other users. */
export function isSafe(session: FoundSession, { lists, isCacheMode }: Modes): boolean {
  return isCacheMode && unkeptOf(session, lists).length === 0
}

function unkeptOf({ key, kin }: FoundSession, lists: EvictionLists): KeyGroup[] {
  const rule = new EvictionRule(lists)
  const sessions = kin.filter((group) => !group.otherPrefix || !isNamedCache(group.key, lists))
  return [{ key, count: 0 }, ...sessions].filter((group) => rule.allowsKey(group.key))
}

/** Whether the operator has said that a key is cache. Nothing else shows that a session can do without it. */
function isNamedCache(key: string, lists: EvictionLists): boolean {
  const isExcepted = prefixesOf(lists.exceptSuffix ?? []).some((suffix) => key.endsWith(suffix))
  return isExcepted || prefixesOf(namedCacheOf(lists)).some((prefix) => key.startsWith(prefix))
}

/** For `findSessions`. */
export function settledUnder(lists: EvictionLists): (key: string) => boolean {
  const rule = new EvictionRule(lists)
  return (key) => !rule.allowsKey(key) || isNamedCache(key, lists)
}

/** Whether the key is a known lock, or cache beside the session. */
export function isDispensable({ key, role, known }: FoundSession, { lists }: Modes): boolean {
  return role !== 'session' && (known ? !needsKeeping(known) : isNamedCache(key, lists))
}

export function isProven(found: readonly FoundSession[], modes: Modes): boolean {
  const needed = found.filter((each) => !isDispensable(each, modes))
  return needed.length > 0 && needed.every((each) => isSafe(each, modes))
}

export function describeFound({ name, cookieName, role, known }: FoundSession): string {
  const cookie = cookieName ? `cookie ${cookieName}` : 'cookie'
  const where = name === '<ID>' ? 'is a whole key, shown here as <ID>' : `is in the key ${name}`
  const finding = `The ID of the ${cookie} ${where}${known ? `, of ${known.software}` : ''}.`
  if (role === 'session') return finding
  return role === 'companion'
    ? `${finding} Another key is the session, but the session may need this key too.`
    : `${finding} That key may be the session, or something that is cached for the visitor.`
}

export function describeSurvival(session: FoundSession, modes: Modes): string {
  const { key, name, known } = session
  if (isSafe(session, modes)) return `The key ${name} is kept: it survives a restart and a flush.`
  const { lists, isVolatile, persistsSessions } = modes
  const copy = known?.use === 'cachedSession' ? ' The database has that session too.' : ''
  const unkept = unkeptOf(session, lists)
  if (unkept.length > 0 && unkept[0]?.key !== key) {
    const count = keyCountOf(unkept)
    if (count === 0)
      return `The key ${name} is kept, but the entries miss an ID of another length or with other characters, so a flush may log later users out. A few more sessions would show which IDs there are.`
    const prefixes = [...new Set(unkept.flatMap(({ otherPrefix }) => otherPrefix ?? []))]
    const isOneCache = prefixes.length === 1 && !ANY_ID.test(prefixes.join())
    const [command] = isOneCache ? commandsFor([['except --add', prefixes.map(escapeKey)]]) : []
    const ifCache = command ? ` If those keys are cache, say so with ${command}` : ''
    return `The key ${name} is kept, but the entries miss ${counted(count, 'similar key')}, so a flush can log other users out.${ifCache}`
  }
  if (unkept.length === 0)
    return `The key ${name} survives a restart, but a flush removes it, because cache mode is off.${copy}`
  const unexcepted = { ...lists, except: [], exceptSuffix: [] }
  const why = new EvictionRule(unexcepted).allowsKey(key) ? '' : ', because an exception covers it'
  const survivesRestart = persistsSessions ? possibleSessionsUnder(lists)(key) : !isVolatile
  return survivesRestart
    ? `The key ${name} is not kept${why}: an outage, a flush or an eviction can remove it.${copy}`
    : `The key ${name} is not kept${why}: a restart, a flush or an eviction removes it.${copy}`
}

/** What the entry would keep, or why there is none. */
export function describeEntry(session: FoundSession): string[] {
  const { known, entry } = session
  if (!entry) return [`No entry can select such keys: ${GIVE_A_PREFIX}.`]
  const { count, foreignCount, isShared } = entry
  const unlike = foreignCount === 1 ? 'does not look like a session' : 'do not look like sessions'
  const foreign = foreignCount === 0 ? 'all look like this key' : `${foreignCount} ${unlike}`
  const matches = `The entry ${textOf(entry.form ?? entry.prefix)} matches ${counted(Math.max(0, count - 1), 'other key')}${count > 1 ? `, of which ${foreign}` : ''}.`
  const ifShared = `A flush would spare those too, so rather ${GIVE_A_PREFIX}.`
  const ifUnknown = `If your cache has keys like these too, a flush would spare them, so first ${GIVE_A_PREFIX}.`
  return [
    isShared ? `${matches} ${ifShared}` : known ? matches : `${matches} ${ifUnknown}`,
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
  const { known, entry } = session
  const { keep, keepId = [], except = [], exceptSuffix = [] } = lists
  const mode = isCacheMode ? [] : ['raftcached config cache-mode on']
  const key = unkeptOf(session, lists)[0]?.key
  if (key === undefined) return lists.evict.length > 0 ? mode : []
  if (!entry) return []
  const having = (list: readonly string[], has: (text: string) => boolean): string[] =>
    list.filter((word) => prefixesOf([word]).some(has))
  const suffixes = having(exceptSuffix, (suffix) => key.endsWith(suffix))
  if (known && !known.form && suffixes.length === 0) {
    const commands = keepAdviceFor({ keep, except, found: [known], isVolatile: false })?.commands
    return commands?.length ? [...commands, ...mode] : []
  }
  const isListed = !new EvictionRule({ ...lists, except: [], exceptSuffix: [] }).allowsKey(key)
  const listed = entry.form ? keepId : keep
  const added = isListed ? [] : wordsOf(entry).filter((word) => !listed.includes(word))
  if (whyNoPrefixList(unionOf(listed, added)) !== null) return []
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
