/** Finds out where the page of `store up` will be. */

import { BALANCER_PORT, PORT_STEP } from '../../../src/http/app.ts'
import { isFreePort } from '../../../src/io/http.ts'
import type { UpOptions } from './options.ts'

/**
 * To be called before the members start. One whose usual port is taken goes without HTTP, and the page
 * at that port may be of another cluster.
 * @returns the load balancer's port, or else the first server's; null if neither will have one.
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
