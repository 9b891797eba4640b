/** Warns of addresses that other machines can reach too easily, or not at all. */

import { CLOSE_PORTS } from '../../src/admin/problems.ts'
import { findIps } from '../../src/io/find-ips.ts'
import { type Address, addressText, isLoopback } from '../../src/io/io.ts'
import type { Logger } from '../../src/io/logger.ts'
import { describeOpenPorts } from '../../src/protocol/cluster/status.ts'
import type { Server } from '../../src/server/server.ts'
import { io } from './io.ts'

/** Logs the ports that need no login and are open to the network, and adds them to the status. */
export async function reportOpenPorts(
  { reports }: Server,
  logger: Logger,
  addresses: readonly Address[],
): Promise<void> {
  const { login, tls } = reports.access
  if (login || tls === 'mutual') return
  reports.openPorts = await warnOfOpenPorts(logger, addresses)
}

/** @param addresses Ports that need no login. @returns those that are open to the network. */
export async function warnOfOpenPorts(
  logger: Logger,
  addresses: readonly Address[],
): Promise<string[]> {
  const open: string[] = []
  for (const address of addresses.filter(({ host, port }) => port !== 0 && !isLoopback(host))) {
    const ips = await findIps(io, address.host)
    if (ips.length === 0 || !ips.every(isLoopback)) open.push(addressText(address))
  }
  if (open.length > 0) logger.warn({}, `${describeOpenPorts(open)}. ${CLOSE_PORTS}`)
  return open
}

/** Debian's /etc/hosts maps the machine's own name to 127.0.1.1. */
export async function warnOfLoopbackName(
  logger: Logger,
  flag: string,
  host: string,
): Promise<void> {
  const ips = isLoopback(host) ? [] : await findIps(io, host)
  if (ips.length === 0 || !ips.every(isLoopback)) return
  logger.warn(
    {},
    `${flag} ${host} resolves to the loopback address ${ips[0]}, which no other machine can reach: give this machine's IP address, or correct /etc/hosts`,
  )
}
