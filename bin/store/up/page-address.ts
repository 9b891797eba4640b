/** Determines the ports of `raftcached up` that it uses only if they are free: page and proxy. */

import { BALANCER_PORT } from '../../../src/http/app.ts'
import { isFreePort } from '../../../src/io/http.ts'
import { PORT_STEP, PROXY_PORT } from '../../../src/options/defaults.ts'
import type { UpOptions } from '../../../src/options/table.ts'
import { portsOf } from './server-ports.ts'

/**
 * Call it before the members start. A member whose default port is in use runs without HTTP, and
 * the page on that port may belong to another cluster.
 * @returns the load balancer's port, or else the first server's; null if neither is available.
 */
export async function pagePortOf(
  options: Pick<UpOptions, 'cip' | 'cport' | 'hport' | 'lbhport'>,
): Promise<number | null> {
  const { cip: host, cport, hport = cport + PORT_STEP, lbhport = hport && BALANCER_PORT } = options
  for (const port of [lbhport, hport]) {
    if (port !== 0 && (await isFreePort({ host, port }))) return port
  }
  return null
}

type Ports = Pick<
  UpOptions,
  'cip' | 'servers' | 'cport' | 'sport' | 'hport' | 'lbcport' | 'lbhport'
>

/** Whether the proxy's default port is free, and the proxy would take no port from a member. */
export async function mayOfferProxy(options: Ports): Promise<boolean> {
  const { cip: host, cport, sport, hport = cport + PORT_STEP, lbcport, lbhport } = options
  const isOwn = (port: number) =>
    [lbcport, lbhport].includes(port) ||
    [cport, sport, hport].some((first) => portsOf(options).includes(cport + port - first))
  if (isOwn(PROXY_PORT) || isOwn(PROXY_PORT + PORT_STEP)) return false
  return isFreePort({ host, port: PROXY_PORT })
}
