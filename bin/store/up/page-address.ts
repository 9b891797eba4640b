/** Determines the port of the web page of `store up`. */

import { BALANCER_PORT, PORT_STEP } from '../../../src/http/app.ts'
import { isFreePort } from '../../../src/io/http.ts'
import type { UpOptions } from './options.ts'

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
