/**
 * Decides whether `raftcached serve` offers keys, values and watches over HTTP. Pure.
 *
 * memcached answers no HTTP. With such routes, any application on the machine that fetches URLs for its
 * users could be made to read all sessions.
 */
import { type ServeFlags, variableOf } from './table.ts'

/** @param given Without the defaults. */
export function offersKeysOverHttp(given: Partial<ServeFlags>): boolean {
  const { hport, hip, authFile, tlsCa, tlsOptional, join } = given
  const needsLogin = authFile !== undefined || (tlsCa !== undefined && !tlsOptional)
  return needsLogin || hport !== undefined || hip !== undefined || join !== undefined
}

export function noKeysAt(port: number): string {
  return `this server offers no keys over HTTP: require a login, or set ${variableOf('serve', 'hport')}=${port} (--hport) to offer them to every program on this machine`
}
