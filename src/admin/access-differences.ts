/** Finds servers and load balancers whose client ports differ in login or TLS settings. Pure. */
import type { ClientAccess, TlsMode } from '../protocol/cluster/status.ts'

/** A setting that is not known is absent. */
export interface NamedAccess extends Partial<ClientAccess> {
  readonly name: string
}

const TLS_TEXTS: Readonly<Record<TlsMode, string>> = {
  off: 'no TLS',
  optional: 'TLS is optional',
  required: 'TLS is required',
  mutual: 'TLS with a client certificate is required',
}

/** @returns a line for the login and a line for TLS, each only if the processes differ in it. */
export function describeAccessDifferences(all: readonly NamedAccess[]): string[] {
  const known = all.flatMap(({ name, tls }) => (tls ? [{ name, tls }] : []))
  const modes = group(known, ({ tls }) => TLS_TEXTS[tls] ?? `TLS mode ${tls}`)
  return [
    ...describeLoginDifference(all),
    ...(modes.length > 1 ? [`TLS settings differ: ${modes.join('; ')}`] : []),
  ]
}

/** @returns a line if only some servers require a login. */
export function describeLoginDifference(all: readonly NamedAccess[]): string[] {
  const servers = all.filter(({ login }) => login !== undefined)
  const logins = group(servers, ({ login }) => (login ? 'required' : 'no --auth-file'))
  return logins.length > 1 ? [`not all servers require a login: ${logins.join('; ')}`] : []
}

function group<T extends NamedAccess>(all: readonly T[], describe: (one: T) => string): string[] {
  return [...new Set(all.map(describe))].map((text) => {
    const names = all.filter((one) => describe(one) === text).map(({ name }) => name)
    return `${text} on ${names.join(', ')}`
  })
}
