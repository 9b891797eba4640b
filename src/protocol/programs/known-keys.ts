/**
 * Recognizes the keys under which well-known software stores what a cache must not lose. Pure.
 * Keys and prefixes are latin1 strings.
 *
 * Sources:
 * - Django: sessions/backends/cache.py and cached_db.py
 * - Rails: Action Pack's session/cache_store.rb, and Dalli's rack/session/dalli.rb
 * - PHP: php_memcached_session.c, and the default of `memcached.sess_prefix`
 * - Symfony: MemcachedSessionHandler.php
 * - MediaWiki: SessionManager.php
 * - CodeIgniter: Session/Handlers/MemcachedHandler.php; in version 3, Session_memcached_driver.php
 * - SimpleSAMLphp: Store/MemcacheStore.php, and SP/LogoutStore.php of the module saml
 * - Flask-Session: the default of `SESSION_KEY_PREFIX`
 * - Laravel: Bus/UniqueLock.php, Queue/Middleware/WithoutOverlapping.php and
 *   Console/Scheduling/Event.php. Its rate limits and other locks have no fixed prefix.
 * - Flask-Limiter: limits.py of the package limits
 * - rate-limiter-flexible: RateLimiterAbstract.js
 * - Celery: backends/base.py
 */

/** A `cachedSession` is the copy of a session in a database. */
export type KeyUse =
  'session' | 'logoutIndex' | 'cachedSession' | 'sessionLock' | 'lock' | 'rateLimit' | 'result'

export interface KnownKey {
  readonly software: string
  readonly use: KeyUse
  /** The key up to its ID: the argument for `--keep`, or for `--except` if it needs no keeping. */
  readonly prefix: string
  /** Present if only the value has revealed the software: the argument for `--keep-id`, instead of the prefix. */
  readonly form?: string
}

/** A key consists of the application's namespace, the software's marker and an ID. */
export interface KeyPattern {
  readonly software: string
  readonly use: KeyUse
  /** null if the marker begins the key. */
  readonly namespace: RegExp | null
  readonly marker: string
  readonly id: RegExp
}

export const MEDIAWIKI_SESSIONS = ':MWSession:'

const ANY = /^/
const BEFORE_COLON = /^$|:$/
/** For a marker that is a common word. Anything longer, or with digits, may be another ID. */
const ONE_NAME = /^([A-Za-z_.-]{1,20}:)?$/
/** SimpleSAMLphp's namespace is `simpleSAMLphp` by default, and empty in its shipped configuration. */
const ONE_WORD = /^[A-Za-z_-]{0,20}$/

const NOT_EMPTY = /./s
/** Rack stores a session under its ID, or under a versioned digest of it. */
const RACK_ID = /^(\d::)?[0-9a-f]{32,}$/
const PHP_ID = /^[A-Za-z0-9,-]{22,}$/
/** The cookie's name and the client's address may precede the ID. */
const CODEIGNITER_ID = /(^|:)[A-Za-z0-9,-]{22,}$/
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/
const FLASK_ID = new RegExp(`${UUID.source}|^[\\w-]{43}$`)
const LIMITS_ID = /\/\d+\/\d+\/(second|minute|hour|day|month|year)(\/|$)/

/** The first pattern that matches applies. */
export const KEY_PATTERNS: readonly KeyPattern[] = (
  [
    ['Django', 'cachedSession', ANY, 'django.contrib.sessions.cached_db', NOT_EMPTY],
    ['Django', 'session', ANY, 'django.contrib.sessions.cache', /^[a-z0-9]{32}$/],
    ['Rails', 'session', BEFORE_COLON, '_session_id:', RACK_ID],
    ['Rails', 'session', BEFORE_COLON, 'rack:session:', RACK_ID],
    ['PHP', 'sessionLock', ANY, 'memc.sess.key.lock.', NOT_EMPTY],
    ['PHP', 'session', ANY, 'memc.sess.key.', NOT_EMPTY],
    ['Symfony', 'session', null, 'sf2s', PHP_ID],
    ['MediaWiki', 'session', ANY, MEDIAWIKI_SESSIONS, /^[\w-]{32,}$/],
    ['CodeIgniter', 'session', null, 'ci_session:', CODEIGNITER_ID],
    ['SimpleSAMLphp', 'session', ONE_WORD, '.session.', /^[0-9a-f]{32}$/],
    ['SimpleSAMLphp', 'logoutIndex', ANY, '.saml.LogoutStore.', NOT_EMPTY],
    ['Flask-Session', 'session', ONE_NAME, 'session:', FLASK_ID],
    // These two have no marker of their own. Earlier manuals recommended this one.
    ['express-session', 'session', ONE_NAME, 'session:', /^[\w-]{32}$/],
    ['Laravel', 'session', null, 'session:', /^[A-Za-z0-9]{40}$/],
    ['Laravel', 'lock', ANY, 'laravel_unique_job:', NOT_EMPTY],
    ['Laravel', 'lock', ANY, 'laravel-queue-overlap:', NOT_EMPTY],
    ['Laravel', 'lock', ANY, 'framework/schedule-', /^[0-9a-f]{40}/],
    ['Flask-Limiter', 'rateLimit', null, 'LIMITER/', LIMITS_ID],
    ['rate-limiter-flexible', 'rateLimit', null, 'rlflx:', NOT_EMPTY],
    ['Celery', 'result', ANY, 'celery-task-meta-', NOT_EMPTY],
    ['Celery', 'result', ANY, 'celery-taskset-meta-', NOT_EMPTY],
    ['Celery', 'result', ANY, 'chord-unlock-', UUID],
  ] as const
).map(([software, use, namespace, marker, id]) => ({ software, use, namespace, marker, id }))

/** Rejects an ordinary key in one pass. */
const ANY_MARKER = new RegExp(
  KEY_PATTERNS.map(({ marker }) => marker.replaceAll('.', '\\.')).join('|'),
)

export function recognizeKey(key: string): KnownKey | null {
  if (!ANY_MARKER.test(key)) return null
  for (const { software, use, namespace, marker, id } of KEY_PATTERNS) {
    const start = key.indexOf(marker)
    if (start < 0 || !(namespace?.test(key.slice(0, start)) ?? start === 0)) continue
    const end = start + marker.length
    if (id.test(key.slice(end))) return { software, use, prefix: key.slice(0, end) }
  }
  return null
}

/** The software whose keys have this prefix; null unless there is exactly one. */
export function softwareOfPrefix(prefix: string): string | null {
  const [first, second] = patternsOfPrefix(prefix)
  return first && first.marker !== second?.marker ? first.software : null
}

/** What precedes the marker; null unless the prefix ends in one. */
export function namespaceOf(prefix: string): string | null {
  const [pattern] = patternsOfPrefix(prefix)
  return pattern ? prefix.slice(0, -pattern.marker.length) : null
}

function patternsOfPrefix(prefix: string): KeyPattern[] {
  return KEY_PATTERNS.filter(
    ({ namespace, marker }) =>
      prefix.endsWith(marker) &&
      (namespace?.test(prefix.slice(0, -marker.length)) ?? prefix === marker),
  )
}

/** A lock that is kept outlives a dead holder, whereas memcached frees it at a restart or a flush. */
export function needsKeeping({ use }: KnownKey): boolean {
  return use !== 'sessionLock' && use !== 'lock' && use !== 'cachedSession'
}

/** The prefixes of session locks that keeping these sessions would keep too. */
export function lockPrefixesOf(known: KnownKey): string[] {
  return prefixesWithin(known, 'sessionLock')
}

/** Likewise for the copies of sessions that are in a database. */
export function cachedSessionPrefixesOf(known: KnownKey): string[] {
  return prefixesWithin(known, 'cachedSession')
}

function prefixesWithin({ software, prefix }: KnownKey, wanted: KeyUse): string[] {
  const own = KEY_PATTERNS.filter((pattern) => pattern.software === software)
  const start = own.find(({ marker }) => prefix.endsWith(marker))?.marker
  return own
    .filter(({ use, marker }) => use === wanted && start && marker.startsWith(start))
    .map(({ marker }) => prefix + marker.slice(start?.length))
}

/** The suffixes of the session locks that keeping these sessions would keep too. */
export function lockSuffixesOf({ software, use }: KnownKey): string[] {
  return software === 'CodeIgniter' && use === 'session' ? [':lock'] : []
}

/** What a prefix that ends in a marker selects; null for any other prefix. */
export function recognizePrefix(prefix: string): KnownKey | null {
  const [pattern] = patternsOfPrefix(prefix)
  return pattern ? { software: pattern.software, use: pattern.use, prefix } : null
}
