/** Where a server or a proxy accepts clients. */
import { findIps } from '../../src/io/find-ips.ts'
import { type Address, isWildcardAddress } from '../../src/io/io.ts'
import { inheritSockets, io } from './io.ts'

export interface Endpoints {
  readonly addresses: readonly Address[]
  /** Of a Unix socket. */
  readonly path: string | undefined
}

/**
 * Sockets from the service manager replace the defaults. Endpoints that the operator gave are opened
 * in addition, unless those sockets cover them.
 * @param areAddressesGiven Whether `configured.addresses` are more than a default.
 */
export async function withInherited(
  configured: Endpoints,
  areAddressesGiven: boolean,
): Promise<Endpoints & { readonly areSocketsKept: boolean }> {
  const inherited = inheritSockets()
  if (!inherited) return { ...configured, areSocketsKept: false }
  const addresses = [...inherited.addresses]
  for (const address of areAddressesGiven ? configured.addresses : []) {
    const ips = await findIps(io, address.host)
    const isCovered = inherited.addresses.some(({ host, port }) => {
      return port === address.port && (isWildcardAddress(host) || ips.includes(host))
    })
    if (!isCovered) addresses.push(address)
  }
  return { addresses, path: inherited.path ?? configured.path, areSocketsKept: true }
}
