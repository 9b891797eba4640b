/** Finds options of `raftcached serve` that ask for the same port, without opening any. */

import { covers } from '../../../src/io/endpoints.ts'
import { findIps } from '../../../src/io/find-ips.ts'
import { type Address, addressText } from '../../../src/io/io.ts'
import { PORT_STEP } from '../../../src/options/defaults.ts'
import { tcpAddresses } from '../../../src/options/memcached.ts'
import { listed } from '../../../src/protocol/words.ts'
import { io } from '../../lib/io.ts'
import { isClustered, type ResolvedFlags } from './flags.ts'

/**
 * Only `--check` calls this, because a server keeps serving its clients without its port for metrics.
 * @throws Error if the port for HTTP or for metrics is one that the server opens for another purpose.
 */
export async function assertDistinctPorts(
  flags: ResolvedFlags,
  listen: readonly Address[],
): Promise<void> {
  const { hip, hport, metricsAddress, join, sip, sport, given } = flags
  const taken = listen.map((address) => ({ address, purpose: 'clients' }))
  // Without --sip, a member of a token cluster may choose any address of its machine.
  const peer = { host: join ? sip : (given.sip ?? '::'), port: sport }
  if (isClustered(flags)) taken.push({ address: peer, purpose: 'peers' })

  const assertUnused = async (option: string, wanted: Address): Promise<void> => {
    for (const { address, purpose } of taken) {
      if (await overlap(wanted, address))
        throw new Error(`${option} is the port for ${purpose}: choose another`)
    }
  }
  if (hport) await assertUnused(`--hport ${hport}`, { host: hip, port: hport })
  const httpPort = httpPortOf(flags, listen)
  if (httpPort) taken.push({ address: { host: hip, port: httpPort }, purpose: 'HTTP' })
  if (metricsAddress)
    await assertUnused(`--metrics-address ${addressText(metricsAddress)}`, metricsAddress)
}

/** Only warns, because another machine may use such a port for its peers, and members know better addresses. */
export function listedPortWarnings(flags: ResolvedFlags): string[] {
  const { peers, sport, metricsAddress } = flags
  if (!peers) return []
  const listen = tcpAddresses(flags)
  const purposes = new Map([
    [metricsAddress?.port, 'metrics'],
    [httpPortOf(flags, listen), 'HTTP'],
    ...listen.map(({ port }) => [port, 'clients'] as const),
  ])
  return [...purposes].flatMap(([port, purpose]) => {
    if (!port || port === sport) return []
    const names = peers.filter((name) => name.port === port)
    if (names.length === 0) return []
    return `--peers lists ${listed(names.map(({ host }) => addressText({ host, port })))}, but ${port} is this server's port for ${purpose}: omit the ports, or list each server's port for peers (--sport, here ${sport})`
  })
}

function httpPortOf({ hport }: ResolvedFlags, listen: readonly Address[]): number | undefined {
  return hport ?? (listen[0] && listen[0].port + PORT_STEP)
}

async function overlap(a: Address, b: Address): Promise<boolean> {
  if (a.port !== b.port) return false
  const [ips, others] = await Promise.all([findIps(io, a.host), findIps(io, b.host)])
  return ips.some((ip) => others.some((other) => covers(ip, other) || covers(other, ip)))
}
