/** Where a server or a proxy accepts clients. */

import { findIps } from '../../src/io/find-ips.ts'
import { type Address, addressText } from '../../src/io/io.ts'
import { assertSocketPath, inheritSockets, io } from './io.ts'

export interface Endpoints {
  readonly addresses: readonly Address[]
  /** Of a Unix socket. */
  readonly path: string | undefined
}

/**
 * Sockets from the service manager replace the defaults. Endpoints that the operator gave are opened
 * in addition, unless those sockets cover them.
 * @param areAddressesGiven Whether `configured.addresses` are more than a default.
 * @throws Error if an endpoint cannot be opened beside those sockets.
 */
export async function withInherited(
  configured: Endpoints,
  areAddressesGiven: boolean,
): Promise<Endpoints & { readonly areSocketsKept: boolean }> {
  const inherited = inheritSockets()
  if (configured.path !== undefined && inherited?.path === undefined) {
    assertCreatable(configured.path, inherited !== null)
  }
  if (!inherited) return { ...configured, areSocketsKept: false }
  const addresses = [...inherited.addresses]
  for (const address of areAddressesGiven ? configured.addresses : []) {
    const ips = await findIps(io, address.host)
    const hosts = inherited.addresses
      .filter(({ port }) => port === address.port)
      .map(({ host }) => host)
    if (hosts.some((host) => ips.some((ip) => covers(host, ip)))) continue
    if (hosts.some((host) => ips.some((ip) => covers(ip, host)))) {
      throw conflict(
        addressText(address),
        hosts.map((host) => addressText({ ...address, host })).join(),
      )
    }
    addresses.push(address)
  }
  if (inherited.path && configured.path && !(await isSameFile(inherited.path, configured.path))) {
    throw conflict(configured.path, inherited.path)
  }
  return { addresses, path: inherited.path ?? configured.path, areSocketsKept: true }
}

function assertCreatable(path: string, hasSocketUnit: boolean): void {
  try {
    assertSocketPath(path)
  } catch (error) {
    const advice = hasSocketUnit
      ? `; under systemd, set ListenStream=${path} in the socket unit`
      : ''
    throw new Error(`${(error as Error).message}${advice}`)
  }
}

/** systemd replaces `/var/run` by `/run`, and other links may lead to the same socket. */
async function isSameFile(path: string, other: string): Promise<boolean> {
  if (path === other) return true
  const [id, otherId] = await Promise.all([path, other].map((each) => io.disk.fileId(each)))
  return Boolean(id) && id?.file === otherId?.file && id?.device === otherId?.device
}

function covers(host: string, ip: string): boolean {
  return host === ip || host === '::' || (host === '0.0.0.0' && !ip.includes(':'))
}

function conflict(configured: string, inherited: string): Error {
  return new Error(
    `the options ask for ${configured}, but the service manager has passed ${inherited}: set ListenStream=${configured} in the socket unit, or change the options`,
  )
}
