/**
 * The prefixes under which web servers cache TLS sessions and password hashes. A miss only costs them a
 * handshake or a lookup. Their shared ticket keys are not listed, because the servers depend on those.
 *
 * Sources: the names that mod_ssl, mod_tls, mod_gnutls and mod_authn_socache give to Apache's
 * mod_socache_memcache, and the default prefixes of H2O and nghttpx.
 */

export const SECRET_PREFIXES: readonly string[] = [
  'mod_ssl-sess',
  'mod_tls-sess',
  'mod_gnutls:',
  'gnutls_session:',
  'authn-socache:',
  'h2o:ssl-session-cache:',
  'nghttpx:tls-session-cache:',
]
