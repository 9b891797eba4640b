/**
 * Judges keys that no pattern of known-keys.ts matches. Pure. A cached page that is taken for a session
 * is merely copied, whereas a missed session logs a user out, so the rules are generous. They still
 * miss about one in 15,000 base64 IDs.
 *
 * Such keys are never kept unasked: a flush has to clear a cache, and many cached items match too.
 */
import { needsKeeping, recognizeKey } from './known-keys.ts'

/** Parts of the keys of well-known caches. Keystone's bare digests cannot be told from sessions. */
const KNOWN_CACHE = new RegExp(
  [
    // Django: utils/cache.py, core/cache/utils.py and sessions/backends/cached_db.py.
    /views\.decorators\.cache\.|template\.cache\.|django\.contrib\.sessions\.cached_db/,
    // Rails: `combined_fragment_cache_key`.
    /(^|:)views\//,
    // MediaWiki: WANObjectCache (also users), ParserCache, ResourceLoader, PageEditStash, Throttler.
    /WANCache:|:pcache:|:resourceloader-filter:|:stash-?edit|global:throttler:/,
    // Validated tokens: keystonemiddleware's auth_token/_cache.py, mod_auth_openidc's cache/cache.h.
    /^tokens\/[0-9a-f]{64}$|^a:[\w-]{43}$/,
    // WordPress: wp-includes.
    /\b(wp_query|get_terms|get_comments|get_pages|get_page_by_path|wp_get_archives):/,
  ]
    .map(({ source }) => source)
    .join('|'),
)
const SESSION_NAME = /(?<!as|ob|pos)sess|(^|[^a-z])sid[^a-z]/i
/** Matches whatever `SESSION_NAME` does, and fails much faster. */
const SESSION_HINT = /s(?:ess|id)/i
/** mod_auth_openidc's logout index ends in a digest, unless its cache is not encrypted. */
const PLAIN_LOGOUT_INDEX = /^d:.+@https?:/
const ANY_LOCK = /(^|[:._/-])(lock|mutex)([:./]|$)/i
/** CodeIgniter and PHP's extension memcache append this to the key of the session. */
const LOCK_SUFFIX = /[:.]lock$/
const TOKEN_LENGTH_MIN = 20
/** Tomcat and Jetty append the names of nodes to a session's ID. */
const NODE_SUFFIX = /([-.][a-z]{1,8}\d{1,3}){1,2}$/
/** The characters of a token or a node's suffix, by their code. */
const IS_IN_TAIL = Array.from({ length: 256 }, (_, code) =>
  /[\w,+/=.-]/.test(String.fromCharCode(code)),
)
const UUID_AT_END = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

export function isKnownCache(key: string): boolean {
  return KNOWN_CACHE.test(key)
}

export function mayBeSession(key: string): boolean {
  if (key.startsWith('d:') && PLAIN_LOGOUT_INDEX.test(key)) return true
  if (!hasLongTail(key) && !SESSION_HINT.test(key)) return false
  if (KNOWN_CACHE.test(key) || ANY_LOCK.test(key)) return false
  return endsInToken(key) || SESSION_NAME.test(key) || endsInToken(key.replace(NODE_SUFFIX, ''))
}

/** Whether a move must not lose this key, even if the store does not keep it. */
export function mustSurvive(key: string): boolean {
  // A shortcut for most of MediaWiki's keys, which are long, and so take the patterns the most time.
  if (key.startsWith('WANCache:')) return false
  const known = recognizeKey(key)
  return known ? needsKeeping(known) && known.use !== 'lock' : mayBeSession(key)
}

/** A copy of such a lock would outlive its holder. */
export function isSessionLock(key: string): boolean {
  const owner = key.replace(LOCK_SUFFIX, '')
  return recognizeKey(owner)?.use === (owner === key ? 'sessionLock' : 'session')
}

/** Rejects most keys by their last few characters, and allocates nothing. */
function hasLongTail(key: string): boolean {
  const start = key.length - TOKEN_LENGTH_MIN
  if (start < 0) return false
  for (let at = key.length - 1; at >= start; at--) {
    if (!IS_IN_TAIL[key.charCodeAt(at)]) return false
  }
  return true
}

/** Unlike the words of a title, a token with separators has capitals inside its parts. */
function endsInToken(key: string): boolean {
  const end = key.slice(-TOKEN_LENGTH_MIN)
  if (end.length < TOKEN_LENGTH_MIN || /[^\w,+/=-]/.test(end)) return false
  if (/^[A-Za-z0-9]+$/.test(end) || UUID_AT_END.test(key)) return true
  return /[A-Za-z0-9][A-Z]/.test(key.slice(-2 * TOKEN_LENGTH_MIN).replace(/^.*[^\w,+/=-]/s, ''))
}
