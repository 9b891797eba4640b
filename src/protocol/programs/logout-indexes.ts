/**
 * The keys by which a single logout finds a session. A session that outlives its index cannot be
 * logged out, so whatever keeps or copies the one must cover the other. Pure.
 */
import type { KnownKey } from './known-keys.ts'

export interface LogoutIndex extends KnownKey {
  /** The prefix of the sessions that it finds. */
  readonly sessionPrefix: string
}

/** The first group of `session` is the namespace, which both markers follow. */
const INDEXES = [
  {
    software: 'SimpleSAMLphp',
    session: /^(.*)\.session(\.|\.[0-9a-f]{32})?$/s,
    sessionMarker: '.session.',
    marker: '.saml.LogoutStore.',
  },
  // Any application could use these markers, so only a whole key counts. With
  // `OIDCCacheEncrypt Off`, the keys have no digest, and the operator must name both prefixes.
  { software: 'mod_auth_openidc', session: /^()s:[\w-]{43}$/, sessionMarker: 's:', marker: 'd:' },
] as const

/** @param keyOrPrefix That of a session, as a latin1 string. */
export function logoutIndexOf(keyOrPrefix: string): LogoutIndex | null {
  for (const { software, session, sessionMarker, marker } of INDEXES) {
    const namespace = session.exec(keyOrPrefix)?.[1]
    if (namespace === undefined) continue
    const [prefix, sessionPrefix] = [namespace + marker, namespace + sessionMarker]
    return { software, use: 'logoutIndex', prefix, sessionPrefix }
  }
  return null
}

export function logoutIndexesOf(prefixes: readonly string[]): LogoutIndex[] {
  return prefixes.flatMap((prefix) => logoutIndexOf(prefix) ?? [])
}
