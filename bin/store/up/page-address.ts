/** Determines the ports of `raftcached up` that it uses only if they are free: page and proxy. */

import { BALANCER_PORT } from '../../../src/http/app.ts'
import { isFreePort } from '../../../src/io/http.ts'
import { addressText } from '../../../src/io/io.ts'
import { PORT_STEP, PROXY_PORT } from '../../../src/options/defaults.ts'
import type { UpOptions } from '../../../src/options/table.ts'
import { portsOf } from './server-ports.ts'
import { localHostOf } from './text.ts'

export interface OptionalPorts {
  /** The flags that replace those of the user. */
  readonly flags: Pick<UpOptions, 'proxy' | 'lbhport'>
  readonly hasProxyHttp: boolean
  readonly pagePort: number | null
  /** A sentence for each port that another program has. */
  readonly notes: readonly string[]
}

/**
 * Call it before the members start. They are told to leave a port in use alone, because their own
 * warnings would name their own flags.
 */
export async function chooseOptionalPorts(
  options: Ports & Pick<UpOptions, 'proxy'>,
): Promise<OptionalPorts> {
  const { cip: host, cport, hport } = options
  const notes: string[] = []
  const noteIfTaken = async (port: number, effect: string): Promise<boolean> => {
    if (await isFreePort({ host, port })) return false
    notes.push(`Note: port ${port} belongs to another program, so ${effect}.`)
    return true
  }

  let { proxy, lbhport } = options
  if (proxy === undefined) {
    const server = addressText({ host: localHostOf(host), port: cport })
    const effect = `its clients do not reach this cluster. Point them at ${server}, or choose a port for the proxy with --proxy`
    if (await mayOfferProxy(options)) proxy = PROXY_PORT
    else await noteIfTaken(PROXY_PORT, effect)
  }
  if (lbhport === undefined && hport !== 0) {
    const effect =
      'only the servers have a web page. Choose another port for the load balancer with --lbhport'
    if (await noteIfTaken(BALANCER_PORT, effect)) lbhport = 0
  }
  let hasProxyHttp = hport !== 0
  if (proxy && hasProxyHttp) {
    const effect = 'the proxy serves no metrics. Choose another port for the proxy with --proxy'
    hasProxyHttp = !(await noteIfTaken(proxy + PORT_STEP, effect))
  }
  const flags = { ...(proxy !== undefined && { proxy }), ...(lbhport !== undefined && { lbhport }) }
  return { flags, hasProxyHttp, pagePort: await pagePortOf(options), notes }
}

/**
 * A member whose default port is in use runs without HTTP, and the page on that port may belong to
 * another cluster.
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
