/** Finds servers and load balancers whose client ports differ in login or TLS settings. Pure. */
import type { ClientAccess, TlsMode } from '../protocol/cluster/status.ts'

export interface NamedAccess extends ClientAccess {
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
  const modes = group(all, ({ tls }) => TLS_TEXTS[tls] ?? `TLS mode ${tls}`)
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

function group(all: readonly NamedAccess[], describe: (one: NamedAccess) => string): string[] {
  return [...new Set(all.map(describe))].map((text) => {
    const names = all.filter((one) => describe(one) === text).map(({ name }) => name)
    return `${text} on ${names.join(', ')}`
  })
}
