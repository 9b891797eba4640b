/** Finds sessions in memcached by the operator's cookies, and asks whether to keep all keys like them. */

import { needsKeeping } from '../protocol/programs/known-keys.ts'
import { Cookie } from '../transfer/cookie/cookie.ts'
import {
  describeEntry,
  describeFound,
  describeNotFound,
  GIVE_A_PREFIX,
  isDispensable,
  isSafe,
  settledUnder,
} from '../transfer/cookie/report.ts'
import { type FoundSession, findSessions } from '../transfer/cookie/search.ts'
import { retrying } from '../transfer/memcached/copy.ts'
import type { GroupVerdict } from '../transfer/memcached/fates.ts'
import type { Peer } from '../transfer/memcached/peer.ts'
import type { ProvenEntry, Recommendation } from '../transfer/memcached/recommendation.ts'
import type { Operator, ProcedureRun } from './run.ts'

const ASK_AGAIN = 'Paste the cookie, or press Enter to go on without it: '
const ASK_FIRST = `No key looks like a session of a known program, but your browser can show which keys are sessions.
Log in to your site, and copy the session cookie from the browser's developer tools. It is neither shown nor stored.
${ASK_AGAIN}`
const ASK_ANOTHER = "Paste another program's cookie, or press Enter to go on: "
const QUESTION = 'Are such keys sessions, cache, or both?'

export interface CookieAnswers {
  /** All keys that were found. A key has a verdict only if it is not kept. */
  readonly answers: ReadonlyMap<FoundSession, GroupVerdict | null>
  readonly entries: readonly ProvenEntry[]
}

/** Without a given cookie, asks only if there are no sessions so far. */
export async function askCookies(
  { io, operator }: ProcedureRun,
  { memcached, cookie: given }: { readonly memcached: Peer; readonly cookie?: string | undefined },
  recommendation: Recommendation,
): Promise<CookieAnswers> {
  const answers = new Map<FoundSession, GroupVerdict | null>()
  const entries: ProvenEntry[] = []
  const isOffered = !recommendation.hasFoundSessions && recommendation.lists.evict.length > 0
  let typed = given ?? (isOffered ? await operator.askSecret(ASK_FIRST) : '')
  while (typed !== '') {
    const cookie = new Cookie(typed)
    operator.note('Examining all keys')
    const sessions = await retrying(io, [memcached], () =>
      findSessions(memcached, cookie, settledUnder(recommendation.lists)),
    )
    if (sessions.length === 0) for (const line of describeNotFound(cookie)) operator.say(line)
    for (const session of sessions) {
      operator.say(describeFound(session))
      const verdict = isOpen(session, recommendation) ? await askAbout(operator, session) : null
      const entry = verdict === 'sessions' && (session.known ?? session.entry)
      if (entry) entries.push(entry)
      answers.set(session, entry ? null : verdict)
    }
    typed = await operator.askSecret(sessions.length > 0 ? ASK_ANOTHER : ASK_AGAIN)
  }
  return { answers, entries }
}

function isOpen(session: FoundSession, recommendation: Recommendation): boolean {
  const modes = { ...recommendation, isCacheMode: true }
  if (session.known && !needsKeeping(session.known)) return false
  return !isDispensable(session, modes) && !isSafe(session, modes)
}

/** The cookie has shown that one key is a session, but not that all keys like it are. */
async function askAbout(operator: Operator, session: FoundSession): Promise<GroupVerdict> {
  const { role, known, entry } = session
  for (const line of describeEntry(session)) operator.say(line)
  if (!entry) return operator.choose(QUESTION, ['cache', 'sessions', 'both', 'unsure'])
  if (known && !known.form) return 'sessions'
  const verdict = await operator.choose(
    QUESTION,
    role === 'session' && !entry.isShared && !entry.missedCount
      ? ['sessions', 'cache', 'both', 'unsure']
      : ['cache', 'sessions', 'both', 'unsure'],
  )
  if (verdict === 'both')
    operator.say(`No entry can then keep the sessions alone: ${GIVE_A_PREFIX}.`)
  return verdict
}
