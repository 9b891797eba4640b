/**
 * Judges keys that no pattern of known-keys.ts matches. Pure. A cached page that is taken for a session
 * is merely copied, whereas a missed session logs a user out, so the rules are generous. They still
 * miss about one in 15,000 base64 IDs.
 *
 * Such keys are never kept unasked: a flush has to clear a cache, and many cached items match too.
 */
import { needsKeeping, recognizeKey } from './known-keys.ts'

/** The keys of secret-caches.ts, ticket keys and OCSP responses. Nobody is logged out without them. */
const WEB_SERVER_CACHE =
  /^(mod_(ssl|tls)-s|mod_gnutls:|gnutls_session:|authn-socache:|h2o:ssl-session-|nghttpx:tls-)/

/** Parts of the keys of well-known caches. Keystone's bare digests cannot be told from sessions. */
const KNOWN_CACHE = new RegExp(
  [
    WEB_SERVER_CACHE,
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
/**
 * More caches, and locks, by the name around a long ID. The ID itself can spell a word, and a start deletes
 * the sessions that this file rejects. For the same reason, a lock's word must be next to the ID or begin
 * the key, because an application can be called `smart_lock`.
 *
 * Sources: Cache_Memcached.php of W3 Total Cache, the default prefixes of sorl-thumbnail,
 * django-compressor and Jinja, and `MemcachedLock` of dogpile.cache.
 */
const CACHE_NAME = /^w3tc_|(^|:)(sorl-thumbnail\|\||django_compressor\.|jinja2\/bytecode\/)/
const LOCK_WORD = '(?:[Ll]ock|LOCK|[Mm]utex|[Ss]emaphore)s?'
const ENDS_IN_LOCK = new RegExp(`((^|[^A-Za-z])${LOCK_WORD}|[a-z](Lock|Mutex))[^A-Za-z0-9]*$`)
const BEGINS_WITH_LOCK = new RegExp(`^[^A-Za-z0-9]*${LOCK_WORD}($|[^A-Za-z])`)
const DIGEST = /[0-9a-f]{32,}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/
const LONG_TOKEN = /(?<=[^A-Za-z0-9])[A-Za-z0-9]{32,}$/
/** Laravel's prefix is the name of the application, which may be any word. */
export const LARAVEL_ID = /[^A-Za-z0-9](?![0-9a-f]{40})[A-Za-z0-9]{40}$/
/** Tomcat appends the name of a node and any route to a session's ID. */
const TOMCAT_ID = /(^|[^A-Za-z0-9])[0-9A-F]{32}[-.]/
const TOMCAT_LENGTH_MIN = 33
export const SESSION_NAME = /(?<!as|ob|pos)sess|(^|[^a-z])sid[^a-z]/i
/** Matches whatever `SESSION_NAME` does, and fails much faster. */
const SESSION_HINT = /s(?:ess|id)/i
/** mod_auth_openidc's logout index ends in a digest, unless its cache is not encrypted. */
const PLAIN_LOGOUT_INDEX = /^d:.+@https?:/
const ANY_LOCK = /(^|[:._/-])(lock|mutex)([:./]|$)/i
/** CodeIgniter and PHP's extension memcache append this to the key of the session. */
const LOCK_SUFFIX = /[:.]lock$/
export const TOKEN_LENGTH_MIN = 20
/** Jetty appends the name of a node to a session's ID. */
const NODE_SUFFIX = /([-.][a-z]{1,8}\d{1,3}){1,2}$/
/** The characters of a token or a node's suffix, by their code. */
const IS_IN_TAIL = Array.from({ length: 256 }, (_, code) =>
  /[\w,+/=.-]/.test(String.fromCharCode(code)),
)
const UUID_AT_END = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

export function isKnownCache(key: string): boolean {
  return KNOWN_CACHE.test(key) || CACHE_NAME.test(namesAroundId(key)[0])
}

export function isLock(key: string): boolean {
  return ANY_LOCK.test(key) || LOCK_SUFFIX.test(key)
}

export function mayBeSession(key: string): boolean {
  if (key.startsWith('d:') && PLAIN_LOGOUT_INDEX.test(key)) return true
  const tomcatId = key.length < TOMCAT_LENGTH_MIN ? null : TOMCAT_ID.exec(key)
  if (tomcatId) {
    const name = key.slice(0, tomcatId.index + 1)
    return !KNOWN_CACHE.test(name) && !ANY_LOCK.test(name) && !LOCK_SUFFIX.test(key)
  }
  if (!hasLongTail(key) && !SESSION_HINT.test(key)) return false
  if (KNOWN_CACHE.test(key) || ANY_LOCK.test(key)) return false
  if (LARAVEL_ID.test(key)) return true
  const [before, after] = namesAroundId(key)
  if (CACHE_NAME.test(before) || ENDS_IN_LOCK.test(before) || BEGINS_WITH_LOCK.test(after))
    return false
  if (BEGINS_WITH_LOCK.test(before) && !SESSION_NAME.test(before)) return false
  return endsInToken(key) || SESSION_NAME.test(key) || endsInToken(key.replace(NODE_SUFFIX, ''))
}

/** Both are empty if the key has no long ID. */
function namesAroundId(key: string): readonly [before: string, after: string] {
  const id = DIGEST.exec(key) ?? LONG_TOKEN.exec(key)
  return id ? [key.slice(0, id.index), key.slice(id.index + id[0].length)] : ['', '']
}

/** Whether a move must not lose this key, even if the store does not keep it. */
export function mustSurvive(key: string): boolean {
  // A shortcut for most of MediaWiki's keys, which are long, and so take the patterns the most time.
  if (key.startsWith('WANCache:')) return false
  const known = recognizeKey(key)
  return known ? needsKeeping(known) : mayBeSession(key)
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
