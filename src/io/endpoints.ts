/** Compares the endpoints that the options name with the sockets of a service manager. */
import { FULL_LOOKUP_MS, findIps } from './find-ips.ts'
import type { Address, Io } from './io.ts'
import { addressText, isLoopback } from './io.ts'

export interface Endpoints {
  readonly addresses: readonly Address[]
  /** Of a Unix socket. */
  readonly path: string | undefined
}

/** @throws Error if an endpoint cannot be opened beside those sockets. */
export async function besideInherited(
  io: Io,
  inherited: Endpoints,
  configured: Endpoints,
  areAddressesGiven: boolean,
): Promise<Endpoints> {
  const addresses = [...inherited.addresses]
  for (const address of areAddressesGiven ? configured.addresses : []) {
    const ips = await findIps(io, address.host, FULL_LOOKUP_MS)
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
  if (
    inherited.path &&
    configured.path &&
    !(await isSameFile(io, inherited.path, configured.path))
  ) {
    throw conflict(configured.path, inherited.path)
  }
  return { addresses, path: inherited.path ?? configured.path }
}

/** The inherited addresses that are open to the network, although the options do not name them. */
export async function openBeyond(
  io: Io,
  inherited: Endpoints,
  configured: Endpoints,
): Promise<Address[]> {
  const ips = (await Promise.all(configured.addresses.map(({ host }) => findIps(io, host)))).flat()
  return inherited.addresses.filter(
    ({ host }) => !isLoopback(host) && !ips.some((ip) => covers(ip, host)),
  )
}

/** systemd replaces `/var/run` by `/run`, and other links may lead to the same socket. */
async function isSameFile(io: Io, path: string, other: string): Promise<boolean> {
  // The directory may be closed to this process.
  if (path === other || `/var${path}` === other) return true
  const [id, otherId] = await Promise.all([path, other].map((each) => io.disk.fileId(each)))
  return Boolean(id) && id?.file === otherId?.file && id?.device === otherId?.device
}

export function covers(host: string, ip: string): boolean {
  return host === ip || host === '::' || (host === '0.0.0.0' && !ip.includes(':'))
}

function conflict(configured: string, inherited: string): Error {
  return new Error(
    `the options ask for ${configured}, but the service manager has passed ${inherited}: set ListenStream=${configured} in the socket unit, or change the options`,
  )
}
